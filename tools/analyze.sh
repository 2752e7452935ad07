#!/usr/bin/env bash
# Runs Clang's static analyzer on the C sources. It must first report a deliberate bug.
#
#   tools/analyze.sh [FILE.c...]
#
# Environment: CLANG (clang), PYTHON (.venv/bin/python, for its headers).
set -euo pipefail
cd "$(dirname "$0")/.."

headers=$("${PYTHON:-.venv/bin/python}" -c 'import sysconfig; print(sysconfig.get_path("include"))')
# With VEL_DEBUG, assertions tell the analyzer which paths are impossible.
analyze=("${CLANG:-clang}" --analyze --analyzer-output text-minimal -Xclang -analyzer-werror
    -Xclang -analyzer-config -Xclang mode=shallow,max-nodes=20000
    -std=gnu11 -DVEL_DEBUG -Ivelocity/_core -isystem "$headers")

if found=$("${analyze[@]}" -x c - <<< 'int canary(void) { int *p = 0; return *p; }' 2>&1) ||
    [[ $found != *core.NullDereference* ]]; then
    echo "analyze: the canary's bug was not reported. $found" >&2
    exit 1
fi
[ $# -gt 0 ] || set -- velocity/_core/*/*.c
printf '%s\n' "$@" | xargs -n 1 -P "$(getconf _NPROCESSORS_ONLN)" "${analyze[@]}"
echo "The analyzer found nothing in $# C files."
