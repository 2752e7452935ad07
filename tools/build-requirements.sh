#!/usr/bin/env bash
# Prints the requirements of pyproject.toml's build system, one per line.
set -euo pipefail
grep '^requires = ' "$(dirname "$0")/../pyproject.toml" | grep -o '"[^"]*"' | tr -d '"'
