"""Disk space is reclaimed automatically, so disk usage tracks the live data."""

import random
import time
from contextlib import ExitStack
from functools import partial

import pytest

import velocity
from support.idle import shifted_clock
from support.pauses import paused
from support.threads import running
from support.waiting import attempts, eventually, wait_until_set
from velocity._core import engine

pytestmark = pytest.mark.needs("directory", "unshared")

COUNT = 40_000


def disk(directory, pattern="*"):
    """Return the allocated bytes, including preallocated space but not the reserve."""
    total = 0
    for path in set(directory.glob(pattern)) - {directory / "RESERVE"}:
        try:
            total += path.stat().st_blocks * 512
        except FileNotFoundError:  # compaction removed it first
            continue
    return total


def wait_for_space(db, directory, usage, limit):
    """Leave it idle until usage() is within the limit. A failure shows the files."""

    def state():
        files = {path.name: disk(directory, path.name) for path in sorted(directory.iterdir())}
        return f"{usage()} bytes exceed {limit:.0f}\n{files}\n{db.stats()}\n{db.health().checks}"

    with shifted_clock(db) as clock:
        for _ in attempts(state):
            if usage() <= limit:
                return
            clock.advance()
            time.sleep(0.05)


def fields(n, revision):
    return {"name": f"User {n}", "age": n % 90, "email": f"u{n}@example.org", "n": revision}


@pytest.mark.slow
@pytest.mark.parametrize("order", ["in order", "at random"])
def test_disk_usage_tracks_live_data(durable, order):
    db = durable.open(flush_interval=0.01, history_size=0)
    users = db.create_collection("users")
    chance = random.Random(order)
    for revision in range(6):
        for start in range(0, COUNT, 100):
            numbers = range(start, start + 100)
            if order == "at random" and revision:
                numbers = chance.sample(range(COUNT), 100)
            users.put_many((f"u{n}", fields(n, revision)) for n in numbers)
    live = db.stats().live_bytes
    assert live > 2_000_000
    # Wherever the last pass fell, at most a quarter of the log is garbage. The runs may hold the
    # keydir, which is a fifth of the live bytes, up to three times.
    total, log = partial(disk, durable.path), partial(disk, durable.path, "*.seg")
    wait_for_space(db, durable.path, log, 1.4 * live)
    wait_for_space(db, durable.path, lambda: total() - log(), 0.6 * live)
    users.delete_many([f"u{n}" for n in range(COUNT) if n % 10])
    live = db.stats().live_bytes
    assert live < 400_000
    wait_for_space(db, durable.path, total, 1.6 * live + 65_536)
    db = durable.reopen()
    assert (durable.path / "RESERVE").stat().st_size <= log() / 16 + 24_576
    assert len(db["users"]) == COUNT // 10


@pytest.mark.slow
def test_documents_that_are_deleted_during_a_pass_are_reclaimed(durable, small_segments):
    db = durable.open(flush_interval=0.01, history_size=0)
    users = db.create_collection("users")
    users.put_many((f"u{n}", fields(n, 0)) for n in range(COUNT))
    with paused("compaction") as compacting:
        users.put_many((f"u{n}", fields(n, 1)) for n in range(COUNT))
        wait_until_set(compacting)
        users.delete_many([f"u{n}" for n in range(COUNT) if n % 10])
    limit = 1.6 * db.stats().live_bytes + 65_536
    wait_for_space(db, durable.path, partial(disk, durable.path), limit)


def test_the_time_before_an_open_counts_as_idle(tmp_path):
    with velocity.open(tmp_path) as db:
        users = db.create_collection("users")
        users.put_many((str(n % 400), {"x": bytes(10_000)}) for n in range(600))
    engine.clock_shift(2 * 86_400)
    try:
        with velocity.open(tmp_path) as db:
            eventually(lambda: db.stats().disk_usage < 1 << 20)
            assert db.stats().uptime < 30  # after which it would be idle anyway
    finally:
        engine.clock_shift(0)


def test_compact_compresses_a_log_without_garbage(durable, small_segments):
    db = durable.open()
    users = db.create_collection("users")
    expected = {f"u{n}": fields(n, 0) for n in range(3000)}
    for batch in zip(*[iter(expected.items())] * 100):
        users.put_many(batch)
    assert db.compact() > 0
    assert sum(path.stat().st_size for path in segments(durable)) < 0.5 * db.stats().live_bytes
    files = segments(durable)
    assert db.compact() == 0 and segments(durable) == files
    users = durable.reopen()["users"]
    assert {id: users[id].fields for id in expected} == expected


def test_compact_leaves_the_segments_written_after_it_began(durable, small_segments):
    """Otherwise continuous writes could keep it from returning."""
    db = durable.open()
    users = db.create_collection("users")
    users.put_many((f"old{n}", fields(n, 0)) for n in range(100))
    db.flush()
    with ExitStack() as threads, paused("compaction") as compacting:
        threads.enter_context(running(db.compact))
        wait_until_set(compacting)
        for first in range(0, 2000, 100):
            users.put_many((f"u{n}", fields(n, 0)) for n in range(first, first + 100))
    assert db.compact() > 0.4 * db.stats().live_bytes


def test_compact_keeps_the_changes_that_a_stream_has_not_read(durable, small_segments):
    db = durable.open()
    users = db.create_collection("users")
    for n in range(500):
        users.put(f"old{n}", fields(n, 0))
    with users.watch() as stream:
        for n in range(500):
            users.put(f"u{n}", fields(n, 0))
        assert db.compact() > 0
        assert [stream.next(timeout=0).id for _ in range(500)] == [f"u{n}" for n in range(500)]
    with pytest.raises(velocity.HistoryLostError):
        users.watch(since=0)


@pytest.mark.slow
def test_only_old_history_is_compressed_in_the_background(tmp_path):
    mebibyte, text = 1 << 20, "x" * (1 << 20)
    with velocity.open(tmp_path, storage_mode="persistent", flush_interval=0.01) as db:
        blobs = db.create_collection("blobs")
        with blobs.watch() as stream:
            for n in range(300):
                blobs.put(str(n), {"text": text})
            db.flush()
            events = [stream.next(timeout=0).sequence for _ in range(300)]
        wait_for_space(db, tmp_path, partial(disk, tmp_path, "*.seg"), 285 * mebibyte)
        with blobs.watch(since=events[-256]) as recent:
            assert recent.next(timeout=0).sequence == events[-255]
        with pytest.raises(velocity.HistoryLostError):
            blobs.watch(since=events[0])
        assert blobs["0"]["text"] == text and db.health().ok


def segments(store):
    return sorted(store.path.glob("*.seg"))


def test_empty_database_uses_almost_no_space(durable):
    with durable.open() as db:
        assert disk(durable.path) <= 16_384
        db.create_collection("users")
        assert disk(durable.path) <= 16_384
    assert disk(durable.path) <= 16_384
    assert not (durable.path / "RESERVE").exists()
