#!/usr/bin/env bash
# Runs a command with systemd-analyze on PATH, from Debian if necessary.
set -euo pipefail

if ! command -v systemd-analyze > /dev/null; then
    "$(dirname "$0")/install-debian.sh" systemd
fi
exec "$@"
