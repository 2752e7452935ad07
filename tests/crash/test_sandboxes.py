"""gVisor sandboxes on one volume. Each keeps its locks to itself."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

import velocity
from support.owners.contender import REPLACED, Contender, Refused, contents, stored_ids
from support.waiting import DEADLINE, eventually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not shutil.which("runsc"), reason="runsc is not installed"),
]

LOCKED = "DatabaseLockedError"


@pytest.fixture
def tmp_path():
    """pytest's may be in /dev/shm, of which each sandbox has its own."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        yield Path(directory)


@pytest.fixture
def start(tmp_path):
    started = []

    def runsc(access):
        flags = "--rootless", "--network=none", "--ignore-cgroups", f"--file-access={access}"
        shell = "sh", "-c", '"$@"; exit', "sh"  # PID 1 cannot be stopped
        return "runsc", "--root", tmp_path / "state", *flags, "do", "-force-overlay=false", *shell

    def start(access="shared"):
        started.append(Contender(runsc(access)))
        started[-1]("None")
        return started[-1]

    if subprocess.run(["unshare", "--user", "true"], timeout=DEADLINE).returncode:
        pytest.skip("cannot create namespaces on this machine")
    yield start
    for each in started:
        each.finish()


@pytest.fixture
def path(tmp_path):
    return tmp_path / "data"


def test_simultaneous_starts_give_one_owner(start, path):
    sandboxes = start(), start()
    for round in "abcde":
        for each in sandboxes:
            each.send(f"own('{path}', sync_writes=True)")
        (winner,) = (each for each in sandboxes if each.succeeds())
        winner(f"put('{round}'), db.compact(), close()")
    assert stored_ids(path) == set("abcde")


def test_host_and_sandbox_exclude_each_other(start, path):
    sandbox = start().own(path)
    with pytest.raises(velocity.DatabaseLockedError, match="another sandbox"):
        velocity.open(path)
    sandbox("put('sandbox'), close()")
    with velocity.open(path) as db:
        with pytest.raises(Refused, match=LOCKED):
            sandbox.own(path)
        db["orders"].put("host", {})
    assert stored_ids(path) == {"sandbox", "host"}


def test_sandbox_whose_cache_hides_the_heartbeat_is_refused(start, path):
    owner = start("exclusive").own(path, sync_writes=True)
    with pytest.raises(Refused, match=LOCKED):
        start("exclusive").own(path)
    owner("put('a'), close()")
    assert stored_ids(path) == {"a"}


@pytest.mark.parametrize("access", ["shared", "exclusive"])
def test_paused_owner_is_replaced_and_changes_nothing(start, path, tmp_path, access):
    old = start(access).own(path, flush_interval=3600)  # a paused sync still stores its watermark
    wait = f"until grep -q 1 {tmp_path}/resume; do sleep 0.1; done"
    (tmp_path / "resume").write_text("0")
    script = f"kill -STOP $PPID; : > {tmp_path}/paused; {wait}; kill -CONT $PPID"
    old.send(f"put('old'), os.system({script!r}), put('late')")
    try:
        eventually((tmp_path / "paused").exists)
        start(access).own(path)("put('new'), close()")
        before = contents(path)
    finally:
        (tmp_path / "resume").write_text("1")
    with pytest.raises(Refused, match=REPLACED):
        old.reply()
    old.finish()
    assert contents(path) == before
    assert stored_ids(path) == {"old", "new"}


def test_owner_that_was_killed_in_the_same_sandbox_is_replaced_at_once(start, path):
    sandbox = start()
    sandbox(f"os.wait() if os.fork() else (own('{path}'), put('a'), os._exit(0))")
    lock = (path / "LOCK").stat().st_ino
    assert sandbox.own(path)("list(orders)") == ["a"]
    assert (path / "LOCK").stat().st_ino == lock  # a timeout would have replaced the file
