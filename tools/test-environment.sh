#!/usr/bin/env bash
# Creates or updates build/KIND/.venv, in which test-build.sh tests another interpreter.
#
#   tools/test-environment.sh oldest|newest|freethreaded
#
# Environment: INTERPRETER (conda-forge's), EXTRAS (those that the tests use, separated by commas),
# UV_CONSTRAINT (none; a file of pinned versions).
set -euo pipefail
cd "$(dirname "$0")/.."

extras=test,search,libraries,mongodb resolution=highest
case ${1:-} in
oldest) package=python=3.10.22 resolution=lowest-direct ;;
newest) package=python=3.15 ;;
freethreaded) package=python-freethreading=3.14.3 extras=test,files,metrics,tracing ;;
*)
    sed -n '2,7s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
venv=build/$1/.venv

if [ ! -x "$venv/bin/python" ]; then
    [ -n "${INTERPRETER:-}" ] || tools/install-conda.sh "${package/=/-}" "$package"
    "${INTERPRETER:-build/${package/=/-}/bin/python3}" -m venv --without-pip "$venv"
fi
make --no-print-directory -s .venv/.uv
# The requirements of the build are resolved together with the others.
tools/build-requirements.sh |
    .venv/bin/uv pip compile -q --python "$venv" --resolution "$resolution" \
        --extra "${EXTRAS:-$extras}" pyproject.toml - > "$venv/requirements.txt"
.venv/bin/uv pip sync -q --python "$venv" "$venv/requirements.txt"
VELOCITY_EXTENSIONS='' .venv/bin/uv pip install -q --python "$venv" --no-deps --no-build-isolation -e "build/$1"
