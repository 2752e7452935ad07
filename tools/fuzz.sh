#!/usr/bin/env bash
# Fuzzes the decoders with libFuzzer, under AddressSanitizer and UndefinedBehaviorSanitizer.
#
#   tools/fuzz.sh [SECONDS [TARGET...]]
#
# SECONDS  CPU time per target (default: 60), so that a busy machine does not shorten a run
# TARGET   name of a file in tests/fuzz, without .c (default: all except canary)
#
# Environment: CLANG (clang-22), PYTHON (.venv/bin/python, which `decode` embeds), JOBS (1, the
# number of concurrent targets), VELOCITY_TEST_SEED (random).
# The fuzzer must first find the deliberate bug in the canary target.
# The seed corpus, tests/fuzz/corpus, is unpacked into build/fuzz/kept. New inputs are saved in
# build/fuzz/corpus, and failing inputs in build/fuzz/found. See docs/internals/testing.md.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=${1:-60}
shift $(($# > 0))
targets=("$@")
clang=${CLANG:-clang-22}
python=${PYTHON:-.venv/bin/python}
out=build/fuzz
flags=(-std=gnu23 -g -O1 -DVEL_DEBUG -fno-omit-frame-pointer -Wall -Wextra -Wno-unused-parameter
    -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all -Ivelocity/_core)
core=(entropy files locks pages threads
    base buffer xxh3 lz value value_check value_compare value_lookup value_merge value_key
    value_order names record fileio descriptors faults mapped directory segment compressed manifest
    run_manifest run_read backup_file path filter_build filter_match index_fields index_keys column
    group sort rfc3339 schema frame fast_path mailbox poller spin plain_call value_inline write_codec
    transaction_request queue_request limits merge_sort projection
    query_call query_call_filter query_call_update edit_check edit_apply
    cell key_table program evaluator operator_numbers operator_dates operator_containers
    operator_reshape join pipeline pattern_compile pattern_search nested_column
    decimal decimal_key decimal_text unknown_tags fence file_version lease random thread)
codec=(pynames pycodec pydecimal pydecode pydict pyshape pytime)

if ! command -v "$clang" > /dev/null; then
    echo "fuzz: $clang not found. Install it (Debian: clang-22, libclang-rt-22-dev) or set CLANG" >&2
    exit 1
fi
if [ ${#targets[@]} -eq 0 ]; then
    for file in tests/fuzz/*.c; do targets+=("$(basename "$file" .c)"); done
fi

# Prints the compiler or linker flags for the interpreter that `decode` embeds.
python_flags() {
    "$python" - "$1" <<'PYTHON'
import sys
import sysconfig

name = sysconfig.get_config_var
if sys.argv[1] == "compile":
    print(f"-I{sysconfig.get_path('include')}")
else:
    lib = name("LIBDIR")
    print(f"-L{lib} -Wl,-rpath,{lib} -lpython{name('LDVERSION')} {name('LIBS')}")
PYTHON
}

source_of() {
    find velocity/_core -name "$1.c"
}

build() {
    local target=$1 name objects=() link=(-pthread -lm)
    for name in "${core[@]}"; do objects+=("$out/core/$name.o"); done
    if [ "$target" = decode ]; then
        # shellcheck disable=SC2207
        local compile=($(python_flags compile))
        link+=($(python_flags link))
        for name in "${codec[@]}"; do
            "$clang" "${flags[@]}" "${compile[@]}" -c "$(source_of "$name")" \
                -o "$out/core/$name.o"
            objects+=("$out/core/$name.o")
        done
        flags+=("${compile[@]}")
    fi
    "$clang" "${flags[@]}" -c "tests/fuzz/$target.c" -o "$out/$target.o"
    "$clang" -fsanitize=fuzzer,address,undefined "$out/$target.o" "${objects[@]}" "${link[@]}" \
        -o "$out/$target"
}

# Runs target $2 for at most $1 seconds of CPU time. Other arguments are passed to libFuzzer.
bounded() (
    ulimit -S -t "$1"
    exec "$out/$2" -print_final_stats=1 "${@:3}" > "$out/$2.log" 2>&1
)

run() {
    local target=$1 corpus=$out/kept/$1
    rm -rf "$corpus"
    "$python" tests/fuzz/corpus_file.py unpack "$target" "$corpus"
    mkdir -p "$out/corpus/$target" "$out/found"
    bounded "$seconds" "$target" -max_len=2048 -timeout=20 -artifact_prefix="$out/found/$target-" \
        -seed="${VELOCITY_TEST_SEED:-0}" "$out/corpus/$target" "$corpus"
}

mkdir -p "$out/core"
for name in "${core[@]}"; do
    "$clang" "${flags[@]}" -c "$(source_of "$name")" -o "$out/core/$name.o"
done

build canary
if bounded 60 canary -artifact_prefix="$out/" ||
    ! grep -q heap-buffer-overflow "$out/canary.log"; then
    echo "fuzz: the fuzzer did not find the canary's deliberate bug. See $out/canary.log" >&2
    exit 1
fi

report() {
    if run "$1"; then
        grep 'stat::number_of_executed_units' "$out/$1.log" | sed "s/.*: */$1: inputs /"
    else
        tail -n 40 "$out/$1.log" >&2
        echo "fuzz: $1 failed. See $out/$1.log for the input" >&2
        return 1
    fi
}

pids=()
for target in "${targets[@]}"; do
    [ "$target" = canary ] && continue
    build "$target"
    while [ "$(jobs -rp | wc -l)" -ge "${JOBS:-1}" ]; do wait -n || true; done
    report "$target" &
    pids+=($!)
done
failed=0
for pid in "${pids[@]}"; do wait "$pid" || failed=1; done
exit $failed
