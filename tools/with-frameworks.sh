#!/usr/bin/env bash
# Runs a command with the lowest or the highest versions of the frameworks that pyproject.toml allows.
#
#   tools/with-frameworks.sh lowest|highest COMMAND...
#
# They are installed in a virtual environment of their own, which takes all other packages from
# .venv. Its `python` comes first on PATH.
set -euo pipefail
cd "$(dirname "$0")/.."

case ${1:-} in
lowest) operator='==' ;;
highest) operator='>=' ;;
*)
    sed -n '2,7s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
venv=$PWD/build/frameworks-$1
shift

packages_of() {
    "$1/bin/python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))'
}

.venv/bin/python -m venv --clear --without-pip "$venv"
grep -E '^(apscheduler|celery|django|huey) = ' pyproject.toml | grep -o '"[^"]*"' |
    sed "s/\"//g; s/>=/$operator/" > "$venv/requirements.txt"
.venv/bin/python -m pip --python "$venv" install -q --no-compile -r "$venv/requirements.txt"
.venv/bin/python -m pip --python "$venv" freeze | xargs
echo "import site; site.addsitedir('$(packages_of .venv)')" > "$(packages_of "$venv")/base.pth"
PATH=$venv/bin:$PATH exec "$@"
