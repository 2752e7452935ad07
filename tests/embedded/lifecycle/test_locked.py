"""Errors for a data directory that is locked or invalid, and waiting for the lock."""

import copy
import fcntl
import os
import pickle
import signal
import subprocess
import sys
import threading
import time

import pytest

import velocity
from support.processes.children import run_in_fork, spawn
from velocity import ConfigError, DatabaseLockedError, StorageError

pytestmark = pytest.mark.needs("directory")

SPAWNED = """
import multiprocessing, sys
import velocity

db = velocity.open(sys.argv[1])  # at the top of the module

def work():
    pass

if __name__ == "__main__":
    child = multiprocessing.get_context(sys.argv[2]).Process(target=work)
    child.start()
    child.join()
    sys.exit(child.exitcode)
"""


@pytest.mark.slow
@pytest.mark.parametrize("method", ["spawn", "forkserver"])
def test_error_in_spawned_child_explains_where_to_open(method, tmp_path):
    program = tmp_path / "program.py"
    program.write_text(SPAWNED, encoding="utf-8")
    done = subprocess.run(
        [sys.executable, program, tmp_path / "data", method],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode != 0
    assert 'inside a function or under `if __name__ == "__main__":`' in done.stderr


def test_lock_error_names_the_host(tmp_path):
    """A pid alone is ambiguous: the first process of every container has pid 1."""
    velocity.open(tmp_path / "d").close()
    with open(tmp_path / "d" / "LOCK", "r+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(b"1 other-host\n")
        file.flush()
        with pytest.raises(DatabaseLockedError, match="1 on host other-host.*share=True") as caught:
            velocity.open(tmp_path / "d")
        assert caught.value.pid == 1


@pytest.mark.needs("same_process")
def test_error_in_grandchild_names_the_owner(persistent):
    db = persistent.open()
    db.create_collection("users")

    def grandchild():
        with pytest.raises(
            DatabaseLockedError, match=f"opened by process {owner} before"
        ) as caught:
            db.list_collections()
        assert caught.value.pid == owner

    def child():
        assert run_in_fork(grandchild) == ""

    owner = os.getpid()
    assert run_in_fork(child) == ""


def test_lock_timeout_waits_for_the_owner_to_exit(persistent):
    holder = spawn("hold", str(persistent.path), "persistent")
    holder.read_ack()
    begun = time.monotonic()
    with pytest.raises(DatabaseLockedError, match=str(holder.pid)):
        persistent.open(lock_timeout=0.3)
    assert time.monotonic() - begun >= 0.3
    threading.Timer(0.2, holder.kill).start()
    assert persistent.open(lock_timeout=60).list_collections() == ["held"]


@pytest.mark.parametrize("value", [-1, "5", None, True, float("nan")], ids=str)
def test_invalid_lock_timeout_is_rejected(tmp_path, value):
    with pytest.raises(ConfigError, match="lock_timeout"):
        velocity.open(tmp_path / "d", lock_timeout=value)


def test_pickling_error_explains_what_to_send(db):
    users = db.create_collection("users")
    for made in (pickle.dumps, copy.deepcopy):
        with pytest.raises(TypeError, match="Send its (data directory|path or address)"):
            made(db)
        with pytest.raises(
            TypeError, match=r"'users'.*(directory|address) and the collection('s)? name"
        ):
            made(users)
    assert copy.copy(db)["users"].name == "users"


def test_query_results_can_be_pickled(db):
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(5))
    found = pickle.loads(pickle.dumps(users.find({"n": {"$gt": 0}}, sort="n", limit=2)))
    assert [each.id for each in found] == ["u1", "u2"]
    assert (found.total, found.has_more) == (4, True)


def test_regular_file_is_rejected_as_data_dir(tmp_path):
    (tmp_path / "data").write_text("")
    with pytest.raises(StorageError, match="data: not a directory"):
        velocity.open(tmp_path / "data")


def test_dangling_symlink_error_suggests_mounting(tmp_path):
    (tmp_path / "data").symlink_to(tmp_path / "volume" / "data")
    for path in (tmp_path / "data", tmp_path / "data" / "one"):
        with pytest.raises(StorageError, match="data is a symbolic link to .*volume/data.*mounted"):
            velocity.open(path)
    assert not (tmp_path / "volume").exists()


def test_sqlite_style_memory_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with velocity.open(":memory:") as db:
        db.create_collection("users")
        assert db.config.data_dir is None
    assert list(tmp_path.iterdir()) == []
    with velocity.open(":memory:", storage_mode="persistent") as db:  # treated as a path
        db.create_collection("kept")
    with velocity.open(":memory:") as db:  # an existing directory takes precedence
        assert db.list_collections() == ["kept"]


def test_tilde_expands_to_the_home_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    velocity.open("~/data").close()
    assert (tmp_path / "home" / "data" / "MANIFEST").exists()
    assert velocity.verify("~/data").ok
    (tmp_path / "~").mkdir()
    velocity.open("~/data").close()
    assert (tmp_path / "~" / "data" / "MANIFEST").exists()  # an existing directory takes precedence


def test_a_path_that_is_too_long_leaves_no_directory(tmp_path):
    path = tmp_path.joinpath(*["x" * 200] * 5)
    with pytest.raises(ConfigError, match="data_dir must be at most 900 bytes"):
        velocity.open(path)
    assert list(tmp_path.iterdir()) == []


def test_a_signal_handler_may_open(tmp_path):
    """The main thread may be doing anything, including opening or closing a database."""

    inside = []

    def handle(*_):
        if not inside:  # a nested handler cannot open the directory that this one is opening
            inside.append(True)
            with velocity.open(tmp_path / "other") as db:
                db.create_collection("users", if_not_exists=True).put("a", {})
            inside.clear()

    before = signal.signal(signal.SIGALRM, handle)
    signal.setitimer(signal.ITIMER_REAL, 0.001, 0.003)
    try:
        for number in range(60):
            with velocity.open(tmp_path / "one") as db:
                db.create_collection("users", if_not_exists=True).put("a", {"n": number})
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
    assert velocity.open(tmp_path / "one")["users"]["a"]["n"] == 59
