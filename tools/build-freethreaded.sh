#!/usr/bin/env bash
# Builds a free-threaded CPython (--disable-gil), to test for races that the GIL hides.
#
#   tools/build-freethreaded.sh DESTINATION [TARBALL]
#
# DESTINATION  installation prefix; the interpreter is DESTINATION/bin/python3
# TARBALL      CPython source, .tar.xz or .tar.gz (default: Debian's source package, fetched by apt)
#
# Environment: PACKAGE (python3.13), SUITE (trixie), JOBS (all cores). The system's apt lists are not
# modified: the source entry is in a temporary directory. The build uses -O2 without PGO, because
# build time matters more here than interpreter speed.
set -euo pipefail

usage() {
    sed -n '2,7s/^# \{0,1\}//p' "$0" >&2
    exit 2
}

# Print the path of the upstream tarball of $PACKAGE, fetched into directory $1 and checked by apt.
fetch_source() {
    local work=$1 uri keyring=/usr/share/keyrings/debian-archive-keyring.gpg
    uri=$(apt-get indextargets --format '$(REPO_URI)' \
        'Origin: Debian' 'Component: main' 'Identifier: Packages' | awk 'NR == 1')
    if [ -z "$uri" ]; then
        echo "build-freethreaded: apt has no Debian archive. Run 'apt-get update' or pass a tarball" >&2
        return 1
    fi
    mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
    echo "deb-src [signed-by=$keyring] $uri $SUITE main" > "$work/source.list"
    local private=(
        -o Dir::Etc::sourcelist="$work/source.list" -o Dir::Etc::sourceparts=-
        -o Dir::State::lists="$work/lists" -o Dir::Cache="$work/cache" -o APT::Sandbox::User=root
    )
    (cd "$work" && apt-get "${private[@]}" -q update &&
        apt-get "${private[@]}" -q source --download-only "$PACKAGE") >&2
    ls "$work"/*.orig.tar.*z
}

[ $# -ge 1 ] && [ $# -le 2 ] || usage
case $1 in -*) usage ;; esac
PACKAGE=${PACKAGE:-python3.13}
SUITE=${SUITE:-trixie}
mkdir -p "$1"
destination=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

tarball=${2:-$(fetch_source "$work")}
mkdir "$work/source"
tar -xf "$tarball" -C "$work/source" --strip-components=1
cd "$work/source"

# --with-ensurepip requires the bundled wheel, which some source packages omit. A virtual
# environment created with the caller's pip works without it.
ensurepip=install
ls Lib/ensurepip/_bundled/pip-*.whl > /dev/null 2>&1 || ensurepip=no

./configure -q --prefix="$destination" --disable-gil --disable-test-modules \
    --with-ensurepip="$ensurepip" CFLAGS=-O2
make -s -j "${JOBS:-$(nproc)}"
PIP_ROOT_USER_ACTION=ignore make -s install > /dev/null
"$destination/bin/python3" - <<'PYTHON'
import sys
import sysconfig

if not sysconfig.get_config_var("Py_GIL_DISABLED") or sys._is_gil_enabled():
    sys.exit("build-freethreaded: the interpreter has a GIL")
print(f"{sys.executable}: {sys.version}")
PYTHON
