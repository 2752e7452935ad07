#!/usr/bin/env bash
# Installs Debian packages if any of them is missing, which requires root.
#
#   tools/install-debian.sh PACKAGE...
set -euo pipefail

[ "$(dpkg-query --status "$@" 2> /dev/null | grep -c '^Status: .* installed$')" != $# ] || exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get > /dev/null; then
    echo "This command requires the Debian packages $*. Install them, or run it as root" >&2
    exit 1
fi
echo "Installing $*." >&2
apt-get update -qq >&2
DEBIAN_FRONTEND=noninteractive apt-get install -qq --yes --no-install-recommends \
    -o DPkg::Lock::Timeout=600 "$@" >&2
