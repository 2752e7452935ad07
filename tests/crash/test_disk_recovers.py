"""A disk that is full or fails for a while: no call hangs, writes resume, and health recovers."""

import errno
import os
import shutil
from contextlib import ExitStack, contextmanager, suppress

import pytest

import velocity
from support.faults import fault
from support.store import contents
from support.waiting import eventually
from velocity import StorageError
from velocity._core import engine

PAGE = os.sysconf("SC_PAGE_SIZE")


@contextmanager
def file_calls(watcher):
    """Call watcher(point, path, errno) after each file system call."""
    engine.file_watch(lambda point, path, to, done, error: done and watcher(point, path, error))
    try:
        yield
    finally:
        engine.file_watch(None)
        engine.fault_clear()


def with_garbage(db):
    users = db.create_collection("users")
    for turn in range(3):
        users.put_many((f"u{n}", {"turn": turn, "data": bytes(1000)}) for n in range(100))
    db.flush()
    return users


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO], ids=errno.errorcode.get)
def test_preallocation_gives_up_when_writes_fail(error, persistent):
    db = persistent.open()
    users = with_garbage(db)
    failures = []

    def count(point, path, code):
        if code:
            failures.append(point)
        if len(failures) > 1000:  # stop an unbounded retry loop
            engine.fault_clear()

    with file_calls(count):
        engine.fault_set("write", 0, error)
        with pytest.raises(StorageError):
            for n in range(5000):
                users.put(f"more{n}", {"data": bytes(1000)})
                db.flush()  # gives the preallocation thread time to run first
    assert len(failures) < 1000
    assert users.put("after", {}) == 1


def test_mapped_write_that_keeps_failing_raises(persistent):
    db = persistent.open()
    users = db.create_collection("users")
    users.put("a", {})
    (segment,) = persistent.path.glob("*.seg")
    losses = []

    def lose_pages(point, path, error):
        if point == "write" and path == str(segment) and len(losses) < 1000:
            losses.append(os.truncate(segment, PAGE))

    with (
        file_calls(lose_pages),
        pytest.raises(StorageError, match="write to the memory-mapped log"),
    ):
        users.put("b", {"data": os.urandom(100_000)})
    assert users.put("c", {"data": os.urandom(100_000)}) == 1
    assert set(persistent.reopen()["users"]) == {"a", "c"}


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO], ids=errno.errorcode.get)
def test_segment_is_sealed_when_truncation_fails(error, persistent, small_segments):
    db = persistent.open()
    with fault("truncate", error):
        users = with_garbage(db)
        db.compact()
        users.put_many((f"more{n}", {"data": bytes(1000)}) for n in range(5))
        expected = contents(users)
        assert db.health().ok
        persistent.close()
    persistent.verify()
    assert contents(persistent.open()["users"]) == expected


def test_synced_writes_continue_while_the_manifest_cannot_be_stored(
    persistent, small_segments, tmp_path
):
    db = persistent.open(sync_writes=True)
    users = db.create_collection("users")
    with fault("rename", errno.ENOSPC):
        for n in range(50):
            users.put(f"u{n}", {"data": bytes(1000)})
        assert "space" in db.health().checks["disk"]
        killed = tmp_path / "killed"
        killed.mkdir()
        for file in [persistent.path / "MANIFEST", *persistent.path.glob("*.seg")]:
            with suppress(FileNotFoundError):  # a preallocated segment
                shutil.copy(file, killed)
    assert velocity.verify(killed).ok
    with velocity.open(killed) as copy:
        assert len(copy["users"]) == 50
    eventually(lambda: db.health().ok)
    assert len(persistent.reopen()["users"]) == 50


def test_manifest_entry_is_valid_without_its_watermark_slot(persistent):
    db = persistent.open()
    with fault("write", errno.ENOSPC, after=1):
        users = db.create_collection("users")
    users.put("a", {})
    assert db.health().ok
    assert set(persistent.reopen()["users"]) == {"a"}


FAILURES = {
    "log": ("allocate", errno.ENOSPC, lambda db: db["users"].put("big", {"data": bytes(2 << 20)})),
    "manifest": ("write", errno.ENOSPC, lambda db: db.create_collection("more")),
    "compaction output": ("write", errno.ENOSPC, lambda db: db.compact()),
    "compaction input": ("read", errno.EIO, lambda db: db.compact()),
}


def test_health_recovers_in_an_idle_database(tmp_path):
    """The cases share one test so that their retry delays overlap."""
    with ExitStack() as stack:
        failed = {name: stack.enter_context(velocity.open(tmp_path / name)) for name in FAILURES}
        for db in failed.values():
            with_garbage(db)
        for name, (point, error, call) in FAILURES.items():
            with fault(point, error):
                with pytest.raises(velocity.VelocityError):
                    call(failed[name])
                assert not failed[name].health().ok, name
        for db in failed.values():
            eventually(lambda db=db: db.health().ok)
            assert db["users"].put("u0", {}) == 4


def test_health_check_keeps_failing_while_the_disk_is_full(persistent):
    db = persistent.open()
    users = with_garbage(db)
    probes = []
    with file_calls(lambda point, path, error: point == "allocate" and probes.append(error)):
        engine.fault_set("allocate", 0, errno.ENOSPC)
        with pytest.raises(StorageError):
            users.put("big", {"data": bytes(2 << 20)})
        probes.clear()
        eventually(lambda: probes)
        assert "space" in db.health().checks["disk"]
