#!/usr/bin/env bash
# Creates or updates build/KIND/.venv, in which test-build.sh tests other packages or another
# interpreter.
#
#   tools/test-environment.sh newest|freethreaded
#
# Environment: INTERPRETER (that of .venv, or conda-forge's free-threaded one), UV_CONSTRAINT (none;
# a file of pinned versions).
set -euo pipefail
cd "$(dirname "$0")/.."

case ${1:-} in
newest)
    extras=test,search,libraries,mongodb python=.venv/bin/python
    ;;
freethreaded)
    extras=test,files,metrics,tracing python=build/python-freethreading/bin/python3
    [ -n "${INTERPRETER:-}" ] || tools/install-conda.sh python-freethreading python-freethreading=3.14.3
    tools/allow-python-3.14.sh "build/$1"
    ;;
*)
    sed -n '2,8s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
venv=build/$1/.venv

make --no-print-directory -s .venv/.uv
[ -x "$venv/bin/python" ] || "${INTERPRETER:-$python}" -m venv --without-pip "$venv"
# The requirements of the build are resolved together with the others.
tools/build-requirements.sh |
    .venv/bin/uv pip compile -q --python "$venv" --extra "$extras" "build/$1/pyproject.toml" - > "$venv/requirements.txt"
.venv/bin/uv pip sync -q --python "$venv" "$venv/requirements.txt"
VELOCITY_EXTENSIONS='' .venv/bin/uv pip install -q --python "$venv" --no-deps --no-build-isolation -e "build/$1"
