#!/usr/bin/env bash
# Runs a command with Chromium on PATH, from Debian if necessary.
set -euo pipefail

if ! command -v chromium > /dev/null && ! command -v google-chrome > /dev/null; then
    "$(dirname "$0")/install-debian.sh" chromium fonts-liberation
fi
exec "$@"
