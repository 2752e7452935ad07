#!/usr/bin/env bash
# Lets a copy of the tree be built and installed on Python 3.14. The stages `freethreaded` and `arm`
# need this, because conda-forge has no free-threaded 3.15.
#
#   tools/allow-python-3.14.sh COPY
set -euo pipefail
sed -i.orig 's/^requires-python = .*/requires-python = ">=3.14"/' "${1:?usage: $0 COPY}/pyproject.toml"
