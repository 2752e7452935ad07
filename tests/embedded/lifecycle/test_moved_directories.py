"""A directory that is removed, renamed, emptied or replaced while a database is open in it."""

import errno
import logging
import os
import shutil
import subprocess
import sys
import textwrap

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity import StorageError

pytestmark = pytest.mark.needs("directory")

FILL = [(str(n), {"n": n}) for n in range(1000)]


def fill(path, mode="memory-first", **settings):
    """Return an open database with 1,000 documents."""
    db = velocity.open(path, storage_mode=mode, **settings)
    db.create_collection("new").put_many(FILL)
    return db


def check(path):
    assert velocity.verify(path).ok
    with velocity.open(path) as db:
        assert db.list_collections() == ["new"]
        assert len(db["new"]) == 1000


def assert_raises_removed(call):
    with pytest.raises(StorageError) as caught:
        call()
    assert caught.value.errno == errno.ENOENT or "removed" in str(caught.value)


@pytest.mark.parametrize("closes", ["old first", "new first"])
def test_old_handle_does_not_harm_a_recreated_directory(durable, closes):
    old = durable.open()
    old.create_collection("old").put("a", {"n": 1})
    shutil.rmtree(durable.path)
    new = fill(durable.path, durable.mode)
    if closes == "new first":
        new.close()
    with pytest.raises(StorageError, match="removed"):
        old.close()
    new.close()
    check(durable.path)


def test_a_new_directory_renamed_into_place(durable):
    old = durable.open()
    olds = old.create_collection("old")
    olds.put("a", {"n": 1})
    fill(durable.path.with_name("next"), durable.mode).close()
    durable.path.rename(durable.path.with_name("before"))
    durable.path.with_name("next").rename(durable.path)
    olds.put_many(FILL)
    old.flush()
    old.compact()
    old.close()
    check(durable.path)
    with velocity.open(durable.path.with_name("before")) as db:
        assert len(db["old"]) == 1001


def test_retargeted_symlink_keeps_the_databases_separate(durable, tmp_path):
    link = tmp_path / "current"
    (tmp_path / "one").mkdir()
    link.symlink_to("one")
    old = velocity.open(link, storage_mode=durable.mode)
    olds = old.create_collection("old")
    fill(tmp_path / "two", durable.mode).close()
    link.unlink()
    link.symlink_to("two")
    new = velocity.open(link, storage_mode=durable.mode)
    olds.put("a", {"n": 1})
    old.compact()
    new.close()
    old.close()
    check(link)
    with velocity.open(tmp_path / "one") as db:
        assert db["old"].get("a") == {"n": 1}


OLD = """
    import sys, velocity
    db = velocity.open(sys.argv[1], storage_mode=sys.argv[2])
    db.create_collection("old").put("a", {"n": 1})
    print("ready", flush=True)
    sys.stdin.readline()
    if "close" in sys.argv:
        db.close()
"""


@pytest.mark.parametrize("end", ["close", "exit"])
def test_old_owner_process_does_not_harm_a_recreated_directory(durable, end):
    arguments = [sys.executable, "-c", textwrap.dedent(OLD), str(durable.path), durable.mode, end]
    old = Program(
        arguments,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    assert old.stdout.readline() == "ready\n"
    shutil.rmtree(durable.path)
    fill(durable.path, durable.mode).close()
    _, errors = old.communicate("\n")
    assert ("StorageError" in errors) == (end == "close")
    assert end == "close" or not errors  # deleting a temporary directory is not an error
    check(durable.path)


def test_deleted_directory_fails_writes_and_health_check(durable):
    db = durable.open()
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    db.flush()  # nothing is left to sync
    assert db.health().ok
    shutil.rmtree(durable.path)
    health = db.health()
    assert not health.ok
    assert "removed" in health.checks["log"]
    assert_raises_removed(db.flush)
    assert_raises_removed(db.compact)
    assert_raises_removed(lambda: db.create_collection("more"))
    assert users.get("a") == {"n": 1}
    assert_raises_removed(db.close)
    assert not durable.path.exists()


def test_synced_write_to_a_deleted_directory_raises(durable):
    db = durable.open(sync_writes=True)
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    shutil.rmtree(durable.path)
    assert_raises_removed(lambda: users.put("a", {"n": 2}))
    assert users.get("a") == {"n": 1}
    assert_raises_removed(db.close)


def test_emptied_directory_gets_no_partial_database(durable, caplog):
    db = durable.open()
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    for path in durable.path.iterdir():
        path.unlink()
    with caplog.at_level(logging.ERROR, "velocity"):
        assert_raises_removed(db.flush)
        with pytest.raises(StorageError):
            users.put_many(FILL)
            db.flush()
        assert_raises_removed(db.close)
    assert not [path.name for path in durable.path.iterdir() if path.suffix == ".seg"]
    fill(durable.path, durable.mode).close()
    check(durable.path)


def test_deleted_segment_is_reported(tmp_path):
    db = fill(tmp_path / "data")
    db.flush()
    for path in (tmp_path / "data").glob("*.seg"):
        path.unlink()
    assert_raises_removed(db.flush)
    assert "removed" in db.health().checks["log"]
    assert_raises_removed(db.close)


def test_deleted_lock_file_does_not_admit_a_second_owner(durable):
    db = durable.open()
    db.create_collection("users").put("a", {"n": 1})
    (durable.path / "LOCK").unlink()
    code = f"import velocity; velocity.open({str(durable.path)!r})"
    for _ in range(2):  # the first attempt creates a new LOCK, and the second finds it
        done = subprocess.run(
            [sys.executable, "-c", code], capture_output=True, text=True, timeout=DEADLINE
        )
        assert "DatabaseLockedError" in done.stderr
        assert f"process {os.getpid()}" in done.stderr
    with pytest.raises(StorageError, match="no longer owns"):
        db.close()
    with velocity.open(durable.path) as again:
        assert again["users"].get("a") == {"n": 1}
