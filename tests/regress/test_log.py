"""Bugs of the log and of recovery after failures: each test says the cause and the harm."""

from __future__ import annotations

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


def test_a_write_is_not_taken_back_while_it_is_synced(persistent):
    """The first call to hear of another's failure took back all writes that were not on disk, also
    those being synced just then. put returned, its document was gone, and reopening was refused:
    frames that had been synced were missing."""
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
            engine.fault_set("write", 0, errno.EIO)  # what says that the entry is on disk

    with ThreadPoolExecutor() as pool:
        engine.file_watch(watch)
        failed = pool.submit(db.create_collection, "more")
        wait([failed])
        told = pool.submit(users.create_index, "n")
        wait([told], timeout=0.2)  # it must wait for the sync, and no call on files shows that
        go_on.set()
    engine.fault_clear()
    assert puts[0].result(DEADLINE) == 1
    assert isinstance(failed.exception(DEADLINE), StorageError)
    assert isinstance(told.exception(DEADLINE), StorageError)
    assert set(users) == {"first", "a"}
    with pytest.raises(StorageError):
        db.close()
    assert set(persistent.reopen()["users"]) == {"first", "a"}


def test_what_a_failed_sync_left_is_written_again(durable):
    """Reopening only synced the end of the log once more. After a failure the system may take for
    clean what is not on disk, and such a sync does nothing: power loss took what was served."""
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


def test_a_directory_that_was_there_is_synced_into_its_parent(durable_mode, tmp_path):
    """Only one that the database had just made was. Power loss took one that somebody else had, or
    an opening that then failed, with all that was acknowledged in it."""
    data = tmp_path / "data"
    data.mkdir()
    calls = []
    engine.file_watch(lambda point, path, to, done, error: calls.append((point, path, done)))
    velocity.open(data, storage_mode=durable_mode).close()
    engine.file_watch(None)
    assert ("sync_directory", str(tmp_path), True) in calls


def test_a_parent_that_may_not_be_read_is_left_to_others(durable_mode, tmp_path):
    """Else a directory that was made for the database by somebody with more rights is refused."""
    (tmp_path / "data").mkdir()
    with fault("sync_directory", errno.EACCES, once=True):
        velocity.open(tmp_path / "data", storage_mode=durable_mode).close()


def test_a_segment_that_was_extended_is_not_read_whole(durable, tmp_path):
    """Recovery took as much memory as the newest segment's file was long, were it only a hole."""
    db = durable.open(flush_interval=3600)
    db.create_collection("users").put("a", {"n": 1})
    db.flush()
    copy = image(durable.path, tmp_path / "killed")
    (segment,) = segments(copy)
    size = segment.stat().st_size
    cut(segment, 8 * SEGMENT_MAX)
    for after in count():  # each read of an opening fails in turn, and tells how much it was to be
        with fault("read", errno.EIO, after), pytest.raises(StorageError) as caught:
            velocity.open(copy, storage_mode=durable.mode)
        wanted = int(re.search(r"read (\d+) bytes", str(caught.value))[1])
        if wanted >= size:
            break
    assert wanted <= SEGMENT_MAX
