#!/usr/bin/env bash
# Cross-builds a release wheel for aarch64, and installs it for build/arm-python/bin/emulated, which
# is free-threaded CPython under qemu. It requires Debian on x86-64, and `make .venv/.uv`.
#
# To repeat some tests after the stage `arm`:
#
#     tools/test-wheel.sh "$PWD/build/arm-python/bin/emulated" -k test_batches
set -euo pipefail
cd "$(dirname "$0")/.."
venv=$PWD/.venv copy=$PWD/build/arm prefix=$PWD/build/arm-python
python=$prefix/bin/emulated compiler=$PWD/build/arm-gcc/bin/aarch64-conda-linux-gnu-gcc
install=("$venv/bin/uv" pip install -q --python "$python")

tools/install-debian.sh qemu-user libc6-arm64-cross
# Debian's cross compiler lacks C23.
tools/install-conda.sh arm-gcc gcc_impl_linux-aarch64=15.2.0
tools/install-conda.sh arm-python --platform linux-aarch64 --no-pyc 'python=3.14.4=*_cp314t' libstdcxx
# This script becomes sys.executable, so subprocesses need no binfmt_misc.
cat > "$python" << END
#!/bin/sh
exec qemu-aarch64 -cpu neoverse-n1 -L /usr/aarch64-linux-gnu -0 "\$0" "$prefix/bin/python3" "\$@"
END
chmod +x "$python"
"${install[@]}" setuptools cython

# The copy keeps its object files, so an unchanged core is not rebuilt.
mkdir -p "$copy"
rm -rf "$copy"/{velocity,dist}
tar -cf - --exclude='*.so' --exclude=__pycache__ LICENSE README.md pyproject.toml setup.py velocity |
    tar -xf - -C "$copy"
tools/allow-python-3.14.sh "$copy"
cd "$copy"
# Only setup.py is emulated. The compiler and Cython, which it starts, run natively.
VELOCITY_BUILD=release CC=$compiler "$python" - "$venv/bin/python" << END
import sys
from setuptools import build_meta
sys.executable = sys.argv[1]
build_meta.build_wheel("dist", {"--global-option": "--quiet"})
END
extras=apscheduler,celery,cluster,django,files,huey  # for the data of earlier releases
"${install[@]}" --reinstall-package velocitydb "$(echo dist/*.whl)[$extras]" --group wheel-tests
