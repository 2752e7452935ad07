#!/usr/bin/env bash
# Installs the package without extras in a new environment outside the tree, and runs the demo there.
#
#   tools/test-install.sh WHEEL|GIT_URL
set -euo pipefail
source=${1:?usage: $0 WHEEL|GIT_URL}
unset PYTHONPATH
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT

"${PYTHON:-python3}" -m venv "$directory/venv"
"$directory/venv/bin/pip" --disable-pip-version-check install -q "$source"
cd "$directory"
venv/bin/velocity demo
