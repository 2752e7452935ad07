#!/usr/bin/env bash
# Runs Clang's static analyzer on the C sources. It must first report a deliberate bug.
# Any finding that tools/analyze.known does not list is a failure.
#
#   tools/analyze.sh [FILE.c...]
#
# Environment: CLANG (clang-22), PYTHON (.venv/bin/python, for its headers).
set -euo pipefail
cd "$(dirname "$0")/.."

headers=$("${PYTHON:-.venv/bin/python}" -c 'import sysconfig; print(sysconfig.get_path("include"))')
# Fails if the analyzer has a new finding in this file. Assertions tell it which paths are impossible.
check() {
    local log new
    if log=$("${CLANG:-clang-22}" --analyze --analyzer-output text-minimal \
        -Xclang -analyzer-config -Xclang mode=shallow,max-nodes=20000 \
        -std=gnu23 -DVEL_DEBUG -Ivelocity/_core -isystem "$headers" -x c "$1" 2>&1); then
        new=$(sed -n "s|.* warning: .*\[\(.*\)\]$|${1#velocity/_core/} \1|p" <<< "$log" |
            sort | comm -23 - <(sort tools/analyze.known))
        [ -n "$new" ] || return 0
    fi
    echo "$log"
    return 1
}
export -f check
export headers LC_ALL=C

if found=$(check - <<< 'int canary(void) { int *p = 0; return *p; }') ||
    [[ $found != *core.NullDereference* ]]; then
    echo "analyze: the canary's bug was not reported. $found" >&2
    exit 1
fi
[ $# -gt 0 ] || set -- velocity/_core/*/*.c velocity/_core/*/*/*.c
printf '%s\n' "$@" | xargs -n 1 -P "$(getconf _NPROCESSORS_ONLN)" bash -c 'check "$0"'
echo "The analyzer has no new findings in $# C files."
