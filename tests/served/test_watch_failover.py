"""A lagging watch keeps its history when the owner of a shared directory changes."""

import signal
import subprocess
import sys

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

COUNT = 300
OWNER = f"""
import os, sys, velocity
with velocity.open(sys.argv[1], share=True) as db:
    users = db.create_collection("users")
    open(sys.argv[2], "w").close()
    ending = sys.stdin.readline()
    for n in range({COUNT}):
        users.put("a", {{"n": n, "data": bytes(1000)}})
    if ending == "kill":
        os.kill(os.getpid(), 9)
"""
COMPACT = "import sys, velocity; velocity.open(sys.argv[1], share=True).compact()"


@pytest.fixture(params=["new", "restored"])
def owner(request, tmp_path):
    """A process that owns tmp_path/data. When its input ends, it overwrites a document and exits."""
    if request.param == "restored":  # its sequence numbers have an offset
        with velocity.open() as empty:
            empty.backup(tmp_path / "backup")
        velocity.restore(tmp_path / "backup", tmp_path / "data")
    command = [sys.executable, "-c", OWNER, tmp_path / "data", tmp_path / "ready"]
    with open(tmp_path / "output", "w") as output:
        process = Program(command, stdin=subprocess.PIPE, stdout=output, stderr=output)
    try:
        eventually((tmp_path / "ready").exists)
        yield process
    finally:
        process.kill()
        process.wait(DEADLINE)


def read(watch, count):
    return [watch.next(DEADLINE).document["n"] for _ in range(count)]


@pytest.mark.parametrize("successor", ["consumer", "third process"])
@pytest.mark.parametrize(("ending", "status"), [(b"close", 0), (b"kill", -signal.SIGKILL)])
def test_history_survives_a_failover(ending, status, successor, owner, tmp_path):
    data = tmp_path / "data"
    with velocity.open(data, share=True, timeout=DEADLINE) as db, db["users"].watch() as watch:
        owner.communicate(ending)
        assert owner.returncode == status
        if successor == "consumer":
            db.compact()
        else:
            subprocess.run([sys.executable, "-c", COMPACT, data], check=True, timeout=DEADLINE)
        assert read(watch, COUNT) == list(range(COUNT))


def test_history_is_released_once_every_watch_has_read_it_or_closed(owner, tmp_path):
    with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
        users = db["users"]
        with users.watch() as fast, users.watch() as slow, users.watch() as unread:
            owner.communicate(b"close")
            assert read(fast, COUNT) == list(range(COUNT))
            db.compact()
            assert read(slow, COUNT) == list(range(COUNT))
            db.compact()
            assert db.stats().disk_usage > COUNT * 1000
            unread.close()
            db.compact()
            assert db.stats().disk_usage < COUNT * 100
