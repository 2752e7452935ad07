#!/usr/bin/env bash
# Writes the pinned versions in .ci/pins. It keeps those that still meet the requirements.
#
#   tools/pin-versions.sh [--upgrade | --upgrade-package NAME]
set -euo pipefail
cd "$(dirname "$0")/.."

# Not in .venv, which cannot be installed while the pins conflict with the requirements.
"${PYTHON:-python3}" -m venv build/pins
build/pins/bin/python -m pip --disable-pip-version-check install -q uv

pin() {
    tools/build-requirements.sh |
        build/pins/bin/uv pip compile -q pyproject.toml - --output-file ".ci/pins/$1.txt" \
            --python-version 3.10 --no-annotate --custom-compile-command "make pins" "${@:2}"
}

pin current --universal --extra dev,docs,libraries --group tools --group wheel-tests "$@"
pin oldest --python-platform linux --resolution lowest-direct --extra test,search,libraries,mongodb "$@"
