#!/usr/bin/env bash
# Installs packages of conda-forge in build/NAME with micromamba, unless that has been done.
#
#   tools/install-conda.sh NAME PACKAGE...
set -euo pipefail
prefix=$(cd "$(dirname "$0")/.." && pwd)/build/${1:?usage: $0 NAME PACKAGE...}
shift

[ ! -e "$prefix/.installed" ] || exit 0
if ! command -v micromamba > /dev/null; then
    echo "This command requires $*. Install that, or install micromamba, which then does so" >&2
    exit 1
fi
echo "Installing $* in $prefix." >&2
rm -rf "$prefix"
micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$@" >&2
touch "$prefix/.installed"
