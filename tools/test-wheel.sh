#!/bin/sh
# Runs the embedded conformance suite and a stress test on an installed wheel. This is the test
# command of cibuildwheel. It requires the dependency group `wheel-tests` of pyproject.toml.
#
#   tools/test-wheel.sh PYTHON [PYTEST ARGUMENT...]
#
# Paths must be absolute.
set -eu
python=${1:?usage: $0 PYTHON [PYTEST ARGUMENT...]}
shift
root=$(cd "$(dirname "$0")/.." && pwd)

# Neither pytest nor the processes that tests start may import the package from the source tree.
unset PYTHONPATH
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"

"$python" "$root/.ci/check_installed.py"
# The differential test compares the other backends with the embedded one.
"$python" -m pytest -q -rfE -n auto --dist worksteal -o pythonpath=tests -p no:cacheprovider \
    --expect-skip='could not import' --ignore="$root/tests/conformance/test_differential.py" \
    "$root/tests/stress/test_mixed_threads.py" "$root/tests/conformance" "$@"
