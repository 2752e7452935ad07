#!/usr/bin/env bash
# Runs a command with mongod and mongos on PATH. If they are missing, it installs conda-forge's
# package in build/mongodb with micromamba.
set -euo pipefail
prefix=$(cd "$(dirname "$0")/.." && pwd)/build/mongodb

if ! command -v mongod > /dev/null || ! command -v mongos > /dev/null; then
    if [ ! -e "$prefix/.installed" ]; then
        if ! command -v micromamba > /dev/null; then
            echo "mongod and mongos are not on PATH. Install MongoDB 7.0 or later with mongos," \
                "or install micromamba, with which this command installs them" >&2
            exit 1
        fi
        echo "Installing MongoDB in $prefix." >&2
        rm -rf "$prefix"
        micromamba create --quiet --yes --prefix "$prefix" --override-channels \
            --channel conda-forge "mongodb>=7" >&2
        touch "$prefix/.installed"
    fi
    PATH=$PATH:$prefix/bin
fi
exec "$@"
