#!/usr/bin/env bash
# Runs a command with redis-server on PATH, from conda-forge if necessary.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

if ! command -v redis-server > /dev/null; then
    "$root/tools/install-conda.sh" redis redis-server
    PATH=$PATH:$root/build/redis/bin
fi
exec "$@"
