#!/usr/bin/env bash
# Runs the engine's C stress tests (tests/stress/core_*.c) under ThreadSanitizer, without Python.
#
#   tools/stress-core.sh [ROUNDS]
#
# ROUNDS  operations per thread and storage mode (default: 3000)
#
# Environment: CC (gcc). The sanitizer must first report the deliberate race in a canary build.
set -euo pipefail
cd "$(dirname "$0")/.."

rounds=${1:-3000}
out=build/stress-core
rm -rf "$out"
mkdir -p "$out"
data=$(mktemp -d -p "$([ -w /dev/shm ] && echo /dev/shm || echo "$out")")
trap 'rm -rf "$data"' EXIT

# -Wno-tsan: gcc warns at each fence that ThreadSanitizer does not model it.
compiler=("${CC:-gcc}" -std=gnu23 -O1 -g1 -fsanitize=thread -fno-omit-frame-pointer -Wall -Wextra
    -Wno-unused-parameter -Wno-tsan -DVEL_DEBUG -DVEL_FREE_THREADED=1 -Ivelocity/_core)

build() {
    "${compiler[@]}" "${@:2}" tests/stress/core_*.c "$out"/velocity/_core/{*,serve/*}/*.o \
        -o "$out/$1" -pthread -lm
}

for layer in velocity/_core/{*,serve/*}/; do mkdir -p "$out/$layer"; done
find velocity/_core -name '*.c' ! -name 'py*' |
    xargs -P "$(getconf _NPROCESSORS_ONLN)" -I {} "${compiler[@]}" -c {} -o "$out/{}.o"
build canary -DCANARY
if "$out/canary" "$data/canary" 300 > "$out/canary.log" 2>&1 ||
    ! grep -q 'data race' "$out/canary.log"; then
    echo "stress-core: the canary's race was not reported ($out/canary.log)" >&2
    exit 1
fi
build core_threads
TSAN_OPTIONS=halt_on_error=1 "$out/core_threads" "$data" "$rounds"
