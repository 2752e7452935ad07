#!/usr/bin/env bash
# Runs a command with MongoDB's servers and dump tools on PATH, from conda-forge if necessary.
# MONGODB_VERSION selects a version of conda-forge, whatever is on PATH.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

if [ -n "${MONGODB_VERSION:-}" ] || ! command -v mongod > /dev/null || ! command -v mongos > /dev/null; then
    # conda-forge's 8.0 and 8.3 are debug builds, which are much slower.
    version=${MONGODB_VERSION:-7.0}
    "$root/tools/install-conda.sh" "mongodb-$version" "mongodb=$version"
    PATH=$root/build/mongodb-$version/bin:$PATH
fi
if ! command -v mongodump > /dev/null || ! command -v mongorestore > /dev/null; then
    "$root/tools/install-conda.sh" mongo-tools mongo-tools=100.13.0
    PATH=$PATH:$root/build/mongo-tools/bin
fi
exec "$@"
