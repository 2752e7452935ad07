#!/usr/bin/env bash
# Installs GCC 16 from conda-forge on Debian 12, whose own compiler lacks C23. It prints the
# directory to put first on PATH.
set -euo pipefail
cd "$(dirname "$0")/.."
prefix=$PWD/build/gcc programs=$PWD/build/gcc/for-debian

tools/install-conda.sh gcc gcc_impl_linux-64=16.2.0
mkdir -p "$programs"
# It uses Debian's headers and libraries, instead of those of conda-forge.
cat > "$programs/gcc" << END
#!/bin/sh
exec "$prefix/bin/x86_64-conda-linux-gnu-gcc" --sysroot=/ -idirafter /usr/include/x86_64-linux-gnu \\
    -B/usr/lib/x86_64-linux-gnu "\$@"
END
chmod +x "$programs/gcc"
ln -sf gcc "$programs/cc"
ln -sf ../bin/x86_64-conda-linux-gnu-gcov "$programs/gcov"
echo "$programs"
