#!/usr/bin/env bash
# Fuzzes the decoders with libFuzzer, under AddressSanitizer and UndefinedBehaviorSanitizer.
#
#   tools/fuzz.sh [SECONDS [TARGET...]]
#
# SECONDS  CPU time per target (default: 60), so that a busy machine does not shorten a run
# TARGET   name of a file in tests/fuzz, without .c (default: all except canary)
#
# Environment: CLANG (clang-22), PYTHON (.venv/bin/python), JOBS (1, the number of concurrent
# targets and compilers), VELOCITY_TEST_SEED (random).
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
    -Wno-bitwise-instead-of-logical -fsanitize=fuzzer-no-link,address,undefined
    -fno-sanitize-recover=all -Ivelocity/_core)

if ! command -v "$clang" > /dev/null; then
    echo "fuzz: $clang not found. Install it (Debian: clang-22, libclang-rt-22-dev) or set CLANG" >&2
    exit 1
fi
if [ ${#targets[@]} -eq 0 ]; then
    for file in tests/fuzz/*.c; do targets+=("$(basename "$file" .c)"); done
fi

# `decode` embeds an interpreter, and conda-forge has no libpython for 3.15.
tools/install-conda.sh libpython python=3.14.8 libpython=3.14.8
embedded=$PWD/build/libpython
compiler=("$clang" "${flags[@]}" "-I$embedded/include/python3.14")

build() {
    "${compiler[@]}" -fsanitize=fuzzer "tests/fuzz/$1.c" "$out/core.a" -o "$out/$1" -pthread -lm \
        -Wl,--as-needed "$embedded/lib/libpython3.14.so" "-Wl,-rpath,$embedded/lib"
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

# The linker takes from the archive what each target needs.
rm -rf "$out"/{velocity,core.a}
for layer in velocity/_core/{*,serve/*}/; do mkdir -p "$out/$layer"; done
find velocity/_core -name '*.c' | xargs -P "${JOBS:-1}" -I {} "${compiler[@]}" -c {} -o "$out/{}.o"
ar qcs "$out/core.a" "$out"/velocity/_core/{*,serve/*}/*.o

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
