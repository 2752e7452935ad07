#!/usr/bin/env bash
# Runs a command with Chromium on PATH, and makes the browser tests fail instead of being skipped.
# If it is missing, it installs Debian's package, which requires root.
set -euo pipefail

if ! command -v chromium > /dev/null && ! command -v google-chrome > /dev/null; then
    if [ "$(id -u)" != 0 ] || ! command -v apt-get > /dev/null; then
        echo "chromium is not on PATH. Install Chromium or Google Chrome, or run this command" \
            "as root on Debian, where it installs Chromium" >&2
        exit 1
    fi
    echo "Installing Chromium." >&2
    apt-get update -qq >&2
    DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends \
        -o DPkg::Lock::Timeout=600 chromium fonts-liberation >&2
fi
export VELOCITY_REQUIRE_CHROMIUM=1
exec "$@"
