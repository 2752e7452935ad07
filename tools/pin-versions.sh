#!/usr/bin/env bash
# Writes the pinned versions in .ci/pins/current.txt. It keeps those that still meet the requirements.
#
#   tools/pin-versions.sh [--upgrade | --upgrade-package NAME]
set -euo pipefail
cd "$(dirname "$0")/.."

# Not in .venv, which cannot be installed while the pins conflict with the requirements.
"${PYTHON:-python3}" -m venv build/pins
build/pins/bin/python -m pip --disable-pip-version-check install -q uv

tools/build-requirements.sh |
    build/pins/bin/uv pip compile -q pyproject.toml - --output-file .ci/pins/current.txt \
        --python-version 3.15 --universal --no-annotate --custom-compile-command "make pins" \
        --extra dev,docs,libraries --group tools --group wheel-tests "$@"
