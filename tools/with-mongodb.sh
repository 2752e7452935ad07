#!/usr/bin/env bash
# Runs a command with mongod and mongos on PATH, from conda-forge if necessary.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

if ! command -v mongod > /dev/null || ! command -v mongos > /dev/null; then
    "$root/tools/install-conda.sh" mongodb "mongodb>=7"
    PATH=$PATH:$root/build/mongodb/bin
fi
exec "$@"
