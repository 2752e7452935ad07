"""Regression tests for compaction. Each docstring gives the bug's cause and effect."""

import errno
import random

import pytest

from support.crash.files import flip, segments
from support.faults import fault
from support.waiting import eventually
from velocity import CorruptionError, StorageError
from velocity._core import engine

SMALL = 64 << 10


@pytest.fixture
def segment_size_set():
    yield engine.segment_size_set
    engine.segment_size_set(0)


def compact_in_background(db):
    """Trigger a background pass, which is less thorough than compact()."""
    garbage = db.create_collection("garbage")
    for _ in range(200):
        garbage.put("replaced", {"data": bytes(10_000)})
    eventually(lambda: db.stats().garbage_bytes < 1_500_000)


def test_retained_tombstones_count_towards_the_segment_size(segment_size_set, persistent):
    """Adjacent segments were merged if their live documents fitted in one segment, ignoring the
    tombstones that older segments still need. A manifest cannot list a segment larger than 1 GiB.
    """
    with persistent.open() as db:
        users = db.create_collection("users")
        users.put("replaced", {"n": 1})  # stays in the log, and with it all later deletes
        users.put_many((f"u{n}", {"data": bytes(100_000)}) for n in range(60))
        users.put("replaced", {"n": 2})
    segment_size_set(SMALL)
    db = persistent.open(flush_interval=3600, history_size=0)
    for n in range(300):
        id = f"{n}-{random.randbytes(500).hex()}"  # incompressible
        db["users"].put(id, {"data": bytes(20_000)})
        db["users"].delete(id)
    compact_in_background(db)
    db.close()  # compaction may still be removing files
    _, *sizes = [path.stat().st_size for path in segments(persistent.path)]
    assert len(sizes) < 50  # of 100
    assert sum(sizes) > 300_000
    assert max(sizes) < 1.1 * SMALL


def test_obsolete_segments_are_removed_by_the_next_pass(small_segments, durable):
    """If a pass could not store its manifest, its input segments used space until the next open,
    and disk_usage did not count them."""
    db = durable.open(flush_interval=3600)
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"data": bytes(4000)}) for n in range(20))
    users.delete_many([f"u{n}" for n in range(20)])
    db.flush()
    replaced = set(segments(durable.path))
    with fault("rename", errno.ENOSPC), pytest.raises(StorageError):
        db.compact()
    assert db.stats().disk_usage >= sum(path.stat().st_size for path in replaced)
    db.compact()
    assert not replaced & set(segments(durable.path))


def test_corrupt_segment_does_not_block_compaction_of_others(small_segments, persistent):
    """Every pass stopped at the first corrupt record, so the files only grew from then on."""
    with persistent.open() as db:
        users = db.create_collection("users")
        for n in range(3):
            users.put(f"old{n}", {"data": bytes(4000)})
        users.delete("old0")
        for n in range(30):
            users.put(f"u{n}", {"data": bytes(4000)})
    persistent.verified = False
    damaged = segments(persistent.path)[0]
    flip(damaged, 6000)
    db = persistent.open(flush_interval=3600, history_size=0)
    db["users"].delete_many([f"u{n}" for n in range(30)])
    with pytest.raises(CorruptionError, match=damaged.name):
        db.compact()
    assert damaged.exists()
    assert db.stats().disk_usage < 50_000
    compact_in_background(db)
    assert damaged.name in db.health().checks["compaction"]
    with pytest.raises(CorruptionError, match=damaged.name):
        db.compact()
    assert db["users"]["old2"]["data"] == bytes(4000)


def test_compacted_segment_is_never_larger_than_its_input(persistent):
    """The frame of a large batch was split into many, each with a header. For a segment of nearly 1
    GiB the output exceeded the size limit, and its last documents could not be addressed."""
    db = persistent.open(flush_interval=3600)
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(5000))
    db = persistent.reopen()
    size = segments(persistent.path)[0].stat().st_size
    db["users"].delete("u0")
    db.compact()
    assert segments(persistent.path)[0].stat().st_size < size
    assert len(db["users"]) == 4999


def test_files_of_many_short_sessions_are_merged(persistent):
    """Each session left a file that stays open, until the process ran out of file descriptors."""
    for n in range(140):
        with persistent.open(history_size=0) as db:
            db.create_collection("users", if_not_exists=True).put(f"u{n}", {"n": n})
    assert len(segments(persistent.path)) <= 130
    with persistent.open() as db:
        assert {id: user["n"] for id, user in db["users"].items()} == {
            f"u{n}": n for n in range(140)
        }


def test_isolated_small_segments_do_not_trigger_compaction(segment_size_set, persistent):
    """They triggered a merge but had no neighbour to merge with, so passes ran endlessly."""
    segment_size_set(SMALL)
    with persistent.open(flush_interval=3600) as db:
        users = db.create_collection("users")
        for n in range(40):
            users.put(f"small{n}", {"data": bytes(5_000)})
            users.put(f"large{n}", {"data": bytes(62_000)})
    assert len(segments(persistent.path)) > 40
    db = persistent.open(flush_interval=0.001, history_size=0)
    for n in range(20):
        db["users"].put("counter", {"n": n})
        db.flush()
    assert db.stats().compactions == 0
