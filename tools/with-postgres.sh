#!/usr/bin/env bash
# Runs a command with PostgreSQL's server available, from conda-forge if necessary.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

if ! command -v initdb > /dev/null && ! compgen -G "/usr/lib/postgresql/*/bin/initdb" > /dev/null; then
    "$root/tools/install-conda.sh" postgres postgresql=18.6
    PATH=$PATH:$root/build/postgres/bin
fi
exec "$@"
