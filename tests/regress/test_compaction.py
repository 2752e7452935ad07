"""Bugs of compaction: each test says the cause and the harm."""

from __future__ import annotations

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
    """A pass as it comes by itself, which is content with less than compact()."""
    before = db.stats().compactions
    db.create_collection("dropped")
    db.drop_collection("dropped")
    eventually(lambda: db.stats().compactions > before)


def test_deletes_that_are_kept_count_for_the_size_of_a_segment(segment_size_set, persistent):
    """Neighbours were merged as long as their live documents fitted one segment, with any number of
    deletes that older segments still need. No manifest can list one of more than 1 GiB."""
    with persistent.open() as db:
        users = db.create_collection("users")
        users.put("replaced", {"n": 1})  # stays in the log, and with it all later deletes
        users.put_many((f"u{n}", {"data": bytes(100_000)}) for n in range(21))
        users.put("replaced", {"n": 2})
    segment_size_set(SMALL)
    db = persistent.open(flush_interval=3600)
    for n in range(300):
        id = f"{n}-{random.randbytes(500).hex()}"  # that cannot be packed to little
        db["users"].put(id, {"data": bytes(900)})
        db["users"].delete(id)
    count = len(segments(persistent.path))
    compact_in_background(db)
    _, *sizes = [path.stat().st_size for path in segments(persistent.path)]
    assert len(sizes) < count - 1
    assert sum(sizes) > 300_000
    assert max(sizes) < 1.1 * SMALL


def test_segments_that_were_replaced_go_with_the_next_pass(small_segments, durable):
    """Those of a pass that could not store its manifest took room until the database was opened
    again, and disk_usage did not count them."""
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


def test_damage_in_one_segment_does_not_keep_the_garbage_of_others(small_segments, persistent):
    """Every pass ended at the first damaged record: from then on the files only grew."""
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
    db = persistent.open(flush_interval=3600)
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


def test_a_rewrite_is_never_larger_than_what_it_replaces(persistent):
    """A frame of a large batch became many, each with a header: of a segment of nearly 1 GiB the output was larger
    than a segment may be, and its last documents lay where no location leads."""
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
    """Each left a file behind that stays open, until there were more than a process may have."""
    for n in range(140):
        with persistent.open() as db:
            db.create_collection("users", if_not_exists=True).put(f"u{n}", {"n": n})
    assert len(segments(persistent.path)) <= 130
    with persistent.open() as db:
        assert {id: user["n"] for id, user in db["users"].items()} == {
            f"u{n}": n for n in range(140)
        }


def test_small_segments_between_large_ones_are_left_alone(segment_size_set, persistent):
    """They counted as reasons to merge but have no neighbour to merge with: passes came without end."""
    segment_size_set(SMALL)
    with persistent.open(flush_interval=3600) as db:
        users = db.create_collection("users")
        for n in range(40):
            users.put(f"small{n}", {"data": bytes(5_000)})
            users.put(f"large{n}", {"data": bytes(62_000)})
    assert len(segments(persistent.path)) > 40
    db = persistent.open(flush_interval=0.001)
    for n in range(20):
        db["users"].put("counter", {"n": n})
        db.flush()
    assert db.stats().compactions == 0
