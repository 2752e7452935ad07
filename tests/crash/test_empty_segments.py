"""A write that begins a segment and then fails leaves it empty. Later segments must count."""

import errno
import mmap
import os
import struct

import pytest

import velocity
from support.crash.files import image, overwrite, sealed, segments
from support.store import Store
from support.waiting import eventually
from velocity import StorageError
from velocity._core import engine

HEADER_SIZE = 128
TOTALS_SIZE = 40  # of a segment in RUNS
LIVE_COUNT_FROM_END = 16  # of those totals
LARGER_THAN_A_SEGMENT = {"text": "x" * 100_000}


def fail_in_a_new_segment(users):
    """Remove the pages after the next segment's header, so that the mapped write fails."""

    def shrink(point, path, to, done, error):
        if point == "write" and done and str(path).endswith(".seg"):
            with open(path, "rb") as file:
                if not any(file.read(HEADER_SIZE)):
                    return
            os.truncate(path, mmap.PAGESIZE)
            engine.fault_set("write", 0, errno.EIO)

    engine.file_watch(shrink)
    try:
        with pytest.raises(StorageError):
            users.put("failed", {"text": "x" * 50_000})
    finally:
        engine.file_watch(None)
        engine.fault_clear()


def check(db, expected):
    users = db["users"]
    assert {id: dict(users[id]) for id in users} == expected
    assert len(users) == len(expected)
    assert users.count({"n": {"$gte": 0}}) == sum("n" in each for each in expected.values())


@pytest.mark.parametrize("ending", ["kill", "sync and kill", "close"])
@pytest.mark.parametrize("meanwhile", ["nothing", "compact", "reopen"])
def test_writes_after_an_empty_segment_survive(small_segments, durable, meanwhile, ending):
    expected = {str(n): {"n": n} for n in range(20)}
    db = durable.open(flush_interval=3600)
    db.create_collection("users").create_index("n")
    db["users"].put_many(expected)
    fail_in_a_new_segment(db["users"])
    if meanwhile == "compact":
        db.compact()
    if meanwhile == "reopen":
        db.close()
        db = durable.open(flush_interval=3600)
    later = {"large": LARGER_THAN_A_SEGMENT, "0": {"n": 100}, "new": {"n": 101}}
    db["users"].put_many(later)
    db["users"].delete("1")
    expected |= later
    del expected["1"]
    if ending == "sync and kill":
        db.flush()
    if ending == "close":
        db.close()
    copy = Store(durable.mode, image(durable.path, durable.path.parent / "copy"))
    copy.verify()
    with velocity.open(copy.path, read_only=True) as reader:
        check(reader, expected)
    for step in ("recover", "compact", "compacted"):
        with copy.open() as recovered:
            check(recovered, expected)
            if step == "compact":
                recovered.compact()
        copy.verify()


def test_a_checkpoint_covers_the_segments_after_an_empty_one(small_segments, durable):
    db = durable.open()
    users = db.create_collection("users")
    users.put_many((str(n), {"n": n}) for n in range(20))
    fail_in_a_new_segment(users)
    db = durable.reopen()
    db["users"].put_many((str(n), {}) for n in range(5))
    garbage = db.stats().garbage_bytes
    assert durable.reopen().stats().garbage_bytes == garbage


@pytest.mark.parametrize("omitted", [2, 1], ids=["still there", "compacted away"])
def test_a_checkpoint_that_stopped_at_an_empty_segment_is_rejected(
    small_segments, durable, omitted
):
    """In release 0.3.0, its runs included later writes, but its position and totals did not."""
    expected = {str(n): {"n": n} for n in range(200)}
    users = durable.open().create_collection("users")
    users.put("0", expected["0"])
    if omitted == 2:
        fail_in_a_new_segment(users)
    db = durable.reopen()
    first = (durable.path / "RUNS").read_bytes()
    expected["large"] = LARGER_THAN_A_SEGMENT
    db["users"].put_many(expected)
    db.close()
    last = (durable.path / "RUNS").read_bytes()
    assert (first[60], last[60]) == (1, 1 + omitted)  # the number of segments
    header = last[:16] + first[16:40] + last[40:60] + first[60:64]
    stopped = header + last[64 : -8 - omitted * TOTALS_SIZE]
    (durable.path / "RUNS").write_bytes(sealed(stopped))
    db = durable.open()
    assert "rebuilt" not in str(db.health())  # as it would be for a corrupt file
    db.compact()
    check(durable.reopen(), expected)


def test_a_checkpoint_with_a_negative_total_is_rejected(durable):
    """Release 0.3.0 subtracted deleted documents from segments whose totals it had omitted."""
    expected = {str(n): {"n": n} for n in range(20)}
    db = durable.open()
    db.create_collection("users").put_many(expected)
    db.close()
    runs = bytearray((durable.path / "RUNS").read_bytes()[:-8])
    struct.pack_into("<q", runs, len(runs) - LIVE_COUNT_FROM_END, -1)
    (durable.path / "RUNS").write_bytes(sealed(runs))
    check(durable.open(), expected)
    durable.reopen().close()
    runs = (durable.path / "RUNS").read_bytes()[:-8]
    assert struct.unpack_from("<q", runs, len(runs) - LIVE_COUNT_FROM_END) == (len(expected),)


def test_the_log_continues_after_a_failed_frame(small_segments, durable):
    """Release 0.3.0 began the next segment before it removed the frame."""
    expected = {"a": {"n": 0}, "large": LARGER_THAN_A_SEGMENT}
    db = durable.open(flush_interval=3600)
    users = db.create_collection("users")
    users.put("a", expected["a"])
    fail_in_a_new_segment(users)
    users.put("large", expected["large"])
    db.flush()
    copy = Store(durable.mode, image(durable.path, durable.path.parent / "copy"))
    truncated_frame = struct.pack("<I", 50_104) + b"x" * 100  # a length, and less than that
    overwrite(segments(copy.path)[1], HEADER_SIZE, truncated_frame)
    with velocity.open(copy.path, read_only=True) as reader:
        check(reader, expected)
    with copy.open() as recovered:
        check(recovered, expected)
    copy.verify()


def test_readers_of_the_log_pass_an_empty_segment(small_segments, durable):
    db = durable.open()
    users = db.create_collection("users")
    users.put("a", {})
    with velocity.open(durable.path, read_only=True) as reader, users.watch() as changes:
        fail_in_a_new_segment(users)
        users.put("large", LARGER_THAN_A_SEGMENT)
        db.flush()
        eventually(lambda: set(reader["users"]) == {"a", "large"})
        assert changes.next(timeout=30).id == "large"
