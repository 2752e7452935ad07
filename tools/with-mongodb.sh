#!/usr/bin/env bash
# Runs a command with MongoDB's servers and dump tools on PATH, from conda-forge if necessary.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

if ! command -v mongod > /dev/null || ! command -v mongos > /dev/null; then
    # conda-forge's 8.0 and 8.3 are debug builds, which are much slower.
    "$root/tools/install-conda.sh" mongodb-7.0 mongodb=7.0
    PATH=$PATH:$root/build/mongodb-7.0/bin
fi
if ! command -v mongodump > /dev/null || ! command -v mongorestore > /dev/null; then
    "$root/tools/install-conda.sh" mongo-tools mongo-tools
    PATH=$PATH:$root/build/mongo-tools/bin
fi
exec "$@"
