"""Regression tests for the log and recovery. Each docstring gives the bug's cause and effect."""

import errno
import re
from concurrent.futures import ThreadPoolExecutor, wait
from itertools import count
from threading import Event

import pytest

import velocity
from support.crash.files import cut, image, segments
from support.faults import fault
from support.waiting import DEADLINE, wait_until_set
from velocity import StorageError
from velocity._core import engine

SEGMENT_MAX = 1 << 30  # bytes that a segment may have


def test_write_is_not_rolled_back_during_its_sync(persistent):
    """The first call to notice another call's failure rolled back all unsynced writes, including
    those being synced. put returned, its document was gone, and the next open failed because synced
    frames were missing."""
    db = persistent.open(sync_writes=True)
    users = db.create_collection("users")
    users.put("first", {"n": 0})
    puts, begun, go_on = [], Event(), Event()

    def watch(point, path, to, done, error):
        if point != "sync" or done:
            return
        if path.endswith(".seg"):
            begun.set()
            wait_until_set(go_on)
        else:  # the manifest of the new collection
            puts.append(pool.submit(users.put, "a", {"n": 1}))
            wait_until_set(begun)
            engine.file_watch(None)
            engine.fault_set("write", 0, errno.EIO)  # the write that marks the entry as durable

    with ThreadPoolExecutor() as pool:
        engine.file_watch(watch)
        failed = pool.submit(db.create_collection, "more")
        wait([failed])
        told = pool.submit(users.create_index, "n")
        wait([told], timeout=0.2)  # it must wait for the sync, which no file operation reveals
        go_on.set()
    engine.fault_clear()
    assert puts[0].result(DEADLINE) == 1
    assert isinstance(failed.exception(DEADLINE), StorageError)
    assert isinstance(told.exception(DEADLINE), StorageError)
    assert set(users) == {"first", "a"}
    with pytest.raises(StorageError):
        db.close()
    assert set(persistent.reopen()["users"]) == {"first", "a"}


def test_log_tail_is_rewritten_after_a_failed_sync(durable):
    """Open only synced the log tail again. After a failed sync the kernel may mark unwritten pages
    as clean, so that sync does nothing, and a power loss lost data that had been served."""
    db = durable.open(flush_interval=3600)
    users = db.create_collection("users")
    users.put("a", {"n": 1})
    db.flush()
    users.put("b", {"n": 2})
    with fault("sync", errno.EIO):
        for call in (db.flush, db.close):
            with pytest.raises(StorageError):
                call()
    (segment,) = segments(durable.path)
    calls = []
    engine.file_watch(lambda point, path, to, done, error: calls.append((point, path, done)))
    db = durable.reopen()
    engine.file_watch(None)
    written, synced = (calls.index((point, str(segment), True)) for point in ("write", "sync"))
    assert written < synced
    assert set(db["users"]) == {"a", "b"}


def test_parent_of_an_existing_directory_is_synced(durable_mode, tmp_path):
    """The parent was synced only if open had just created the directory. A power loss could remove
    a directory created by the user or by a failed open, with all acknowledged writes in it."""
    data = tmp_path / "data"
    data.mkdir()
    calls = []
    engine.file_watch(lambda point, path, to, done, error: calls.append((point, path, done)))
    velocity.open(data, storage_mode=durable_mode).close()
    engine.file_watch(None)
    assert ("sync_directory", str(tmp_path), True) in calls


def test_unreadable_parent_directory_does_not_fail_open(durable_mode, tmp_path):
    """Otherwise a data directory created by a more privileged user could not be opened."""
    (tmp_path / "data").mkdir()
    with fault("sync_directory", errno.EACCES, once=True):
        velocity.open(tmp_path / "data", storage_mode=durable_mode).close()


def test_recovery_bounds_its_read_of_an_oversized_segment(durable, tmp_path):
    """Recovery allocated as much memory as the size of the newest segment file, even if it was
    sparse."""
    db = durable.open(flush_interval=3600)
    db.create_collection("users").put("a", {"n": 1})
    db.flush()
    copy = image(durable.path, tmp_path / "killed")
    (segment,) = segments(copy)
    size = segment.stat().st_size
    cut(segment, 8 * SEGMENT_MAX)
    for after in count():  # fail each read of open in turn; the error gives its size
        with fault("read", errno.EIO, after), pytest.raises(StorageError) as caught:
            velocity.open(copy, storage_mode=durable.mode)
        wanted = int(re.search(r"read (\d+) bytes", str(caught.value))[1])
        if wanted >= size:
            break
    assert wanted <= SEGMENT_MAX
