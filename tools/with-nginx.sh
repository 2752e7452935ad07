#!/usr/bin/env bash
# Runs a command with nginx on PATH, from conda-forge if necessary.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)

if ! command -v nginx > /dev/null; then
    "$root/tools/install-conda.sh" nginx nginx=1.30
    PATH=$PATH:$root/build/nginx/sbin
fi
exec "$@"
