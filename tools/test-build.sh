#!/usr/bin/env bash
# Runs tests on a special build of the core. It uses a copy of the tree, so the in-place build stays.
#
#   tools/test-build.sh KIND [PYTEST ARGUMENT...]
#
# KIND          debug         assertions on every invariant
#               asan          debug, with AddressSanitizer, LeakSanitizer and UndefinedBehaviorSanitizer
#               tsan          ThreadSanitizer
#               coverage      debug, with gcov's counters
#               newest        debug, with the newest version of each package
#               freethreaded  debug, on CPython without the GIL
#
# The copy is in build/KIND and is updated on each run. The last two kinds have their own virtual
# environment (test-environment.sh). See docs/internals/testing.md.
set -euo pipefail
cd "$(dirname "$0")/.."

kind=${1:-}
[ $# -eq 0 ] || shift
root=$PWD copy=$PWD/build/$kind venv=$PWD/.venv
preload=() compiler=${CC:-cc}

case $kind in
debug)
    export VELOCITY_DEBUG=1
    ;;
asan)
    export VELOCITY_DEBUG=1 VELOCITY_SANITIZE=address
    preload=(libasan.so libubsan.so)
    # Python objects come from malloc, so that the sanitizer detects use after free. It does not
    # handle SIGSEGV, because a test expects that signal.
    export PYTHONMALLOC=malloc
    export ASAN_OPTIONS=detect_leaks=1:handle_segv=0:log_path=$copy/report:log_exe_name=1
    # This also moves the redzones off the C stack, which greenlet copies.
    ASAN_OPTIONS+=:detect_stack_use_after_return=1
    export UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1
    export LSAN_OPTIONS=print_suppressions=0:suppressions=$root/tools/lsan.supp
    ;;
tsan)
    export VELOCITY_BUILD=development VELOCITY_SANITIZE=thread
    preload=(libtsan.so)
    export TSAN_OPTIONS=halt_on_error=1:suppressions=$root/tools/tsan.supp
    ;;
coverage)
    export VELOCITY_DEBUG=1 GCOV_ERROR_FILE=/dev/null  # tests that switch users cannot write counts
    compiler+=" --coverage -fprofile-update=atomic -fprofile-exclude-files=build/generated"
    [ ! -d "$copy" ] || find "$copy" -name '*.gcda' -delete
    ;;
newest | freethreaded)
    export VELOCITY_DEBUG=1
    venv=$copy/.venv
    ;;
*)
    sed -n '2,14s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac

# The copy keeps its object files, so only changed files are rebuilt.
mkdir -p "$copy"
find "$copy" \( -path "$copy/build" -o -path "$copy/.venv" \) -prune \
    -o -type f ! -name '*.so' -exec rm -f {} +
tar -cf - --exclude=./build --exclude=./dist --exclude='./.venv*' --exclude='./.*_cache' \
    --exclude=./.git --exclude='*.so' --exclude=__pycache__ . | tar -xf - -C "$copy"
if [ "$venv" = "$root/.venv" ]; then
    make --no-print-directory -s .venv/.test
else
    tools/test-environment.sh "$kind"
fi
CC=$compiler make --no-print-directory -C "$copy" VENV="$venv" --old-file="$venv/.base" build

cd "$copy"
[ "$kind" != asan ] || cp tools/lsan_imports.py sitecustomize.py
[ "$kind" != freethreaded ] || export PYTHON_GIL=0  # even if an imported extension requires the GIL
export PYTHONPATH=$copy
if [ ${#preload[@]} -gt 0 ]; then
    LD_PRELOAD=$(printf -- '-print-file-name=%s\n' "${preload[@]}" | xargs -n 1 ${CC:-cc} | xargs)
    export LD_PRELOAD
fi
# --capture=sys shows the output of a sanitizer or an assertion that aborts the process.
status=0
"$venv/bin/python" -m pytest -p no:cacheprovider --capture=sys -n auto --dist worksteal "$@" ||
    status=$?
# Fail on any AddressSanitizer report, including leaks in workers whose exit status is ignored.
if compgen -G "report.python*" >&2; then
    cat report.python* >&2
    status=1
fi
exit $status
