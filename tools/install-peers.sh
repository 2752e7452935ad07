#!/usr/bin/env bash
# Installs the benchmark peers that have no build for Python 3.15 in build/peers-3.14. It requires
# `make .venv/.base`, and takes Python 3.14 from PATH or from conda-forge.
set -euo pipefail
cd "$(dirname "$0")/.."

python=python3.14 venv=build/peers-3.14
if ! "$python" -c '' 2> /dev/null; then
    tools/install-conda.sh python-3.14 python=3.14
    python=build/python-3.14/bin/python3
fi
"$python" -m venv --without-pip "$venv"
install=(.venv/bin/python -m pip --disable-pip-version-check --python "$venv" install -q)
"${install[@]}" --constraint .ci/pins/current.txt --group peers-on-314
"${install[@]}" --group leveldb > "$venv/leveldb.log" 2>&1 ||
    echo "LevelDB is skipped. Install libleveldb-dev, and run $0 again. See $venv/leveldb.log" >&2
