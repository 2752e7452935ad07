#!/usr/bin/env bash
# Runs a command with PostgreSQL's server available, and makes the tests that need it fail instead
# of being skipped. If it is missing, it installs conda-forge's package in build/postgres with
# micromamba.
set -euo pipefail
prefix=$(cd "$(dirname "$0")/.." && pwd)/build/postgres

if ! command -v initdb > /dev/null && ! compgen -G "/usr/lib/postgresql/*/bin/initdb" > /dev/null
then
    if [ ! -e "$prefix/.installed" ]; then
        if ! command -v micromamba > /dev/null; then
            echo "initdb is not on PATH. Install PostgreSQL's server, or install micromamba, with" \
                "which this command installs it" >&2
            exit 1
        fi
        echo "Installing PostgreSQL in $prefix." >&2
        rm -rf "$prefix"
        micromamba create --quiet --yes --prefix "$prefix" --override-channels \
            --channel conda-forge "postgresql>=15" >&2
        touch "$prefix/.installed"
    fi
    PATH=$PATH:$prefix/bin
fi
export VELOCITY_REQUIRE_POSTGRES=1
exec "$@"
