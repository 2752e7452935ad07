"""Commands work as PID 1, with a read-only root file system and fresh volumes."""

import os
import shutil
import subprocess
import sys

import pytest

import velocity
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

UNSHARE = "unshare --user --map-root-user --mount --pid --fork --kill-child".split()
# Each volume is a mount point in a read-only directory.
SETUP = """
mount -t tmpfs none /mnt
for each in old new; do mkdir /mnt/$each; mount --bind $each /mnt/$each; done
for each in /mnt /tmp /var/tmp; do mount --rbind $each $each; mount -o remount,bind,ro $each; done
cd /mnt
unset TMPDIR TEMP TMP
exec "$@"
"""


@pytest.fixture
def run(tmp_path):
    def inside(*command, stdin=""):
        return subprocess.run(
            [*UNSHARE, "sh", "-ec", SETUP, "sh", *command],
            cwd=tmp_path,
            env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=DEADLINE,
        )

    def run(command, stdin=""):
        done = inside(sys.executable, "-m", "velocity", *command.split(), stdin=stdin)
        assert done.returncode == 0, done.stderr

    for name in "lost+found", ".snapshot":
        (tmp_path / "new" / name).mkdir(parents=True)
    with velocity.open(tmp_path / "old/data") as db:  # larger than SQLite's cache
        db.create_collection("users").put_many((str(n), {"x": "x" * 10_000}) for n in range(400))
        db.backup(tmp_path / "old/full.vdb")
    if not shutil.which("unshare") or inside("true").returncode:
        pytest.skip("cannot create namespaces on this machine")
    yield run
    assert {"lost+found", ".snapshot"} <= set(os.listdir(tmp_path / "new"))


@pytest.mark.parametrize(
    "command", ["restore old/full.vdb -d new", "repair old/data new", "copy old/data new"]
)
def test_a_fresh_volume_receives_a_database(run, command, tmp_path):
    run(command)
    with velocity.open(tmp_path / "new") as db:
        assert len(db["users"]) == 400


@pytest.mark.parametrize(
    ("command", "created"),
    [
        ("cluster init -d new --node-id n1", "MANIFEST"),
        ("cluster init-certs new n1=127.0.0.1", "n1.pem"),
        ("demo --jobs 100 --keep new", "MANIFEST"),
    ],
)
def test_other_commands_accept_a_fresh_volume(run, command, created, tmp_path):
    run(command)
    assert list((tmp_path / "new").rglob(created))


@pytest.mark.parametrize("extension", ["csv.gz", "sqlite", "xlsx"])
def test_export_and_import_need_no_temporary_directory(run, extension, tmp_path):
    if extension == "xlsx":
        pytest.importorskip("openpyxl")
    (tmp_path / f"old/users.{extension}.1.1.tmp").touch()  # of a killed export
    run(f"export -d old/data users -o old/users.{extension}")
    run(f"import -d new --collection users --id-field _id old/users.{extension}")
    run("import -d new --collection users --auto-id --format csv -", stdin="x,y\na,1\n")
    with velocity.open(tmp_path / "new") as db:
        assert len(db["users"]) == 401
