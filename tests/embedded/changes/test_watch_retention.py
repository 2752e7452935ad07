"""Change history is retained by size and age, and for open streams."""

from contextlib import ExitStack

import pytest

import velocity
from support.idle import shifted_clock
from support.waiting import DEADLINE, eventually
from support.watching import drain

KIB, DAY = 1024, 86_400


def overwrite(db, count, size=KIB):
    """Return the sequence number before each write."""
    sessions, first = db.create_collection("sessions", if_not_exists=True), db.stats().sequence
    for _ in range(count):
        sessions.put("ada", {"state": bytes(size)})
    return range(first, first + count)


def can_resume(db, since):
    try:
        db["sessions"].watch(since=since).close()
    except velocity.HistoryLostError:
        return False
    return True


def test_a_closed_stream_does_not_block_compaction(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        users = db.create_collection("users")
        with users.watch() as stream:
            for n in range(100):
                users.put("ada", {"n": n})
            assert db.compact() == 0
        assert stream.closed and db.compact() > 0


def test_the_newest_32_mib_are_retained_by_default(tmp_path):
    with velocity.open(tmp_path) as db:
        positions = overwrite(db, 70, KIB * KIB)
        eventually(lambda: not can_resume(db, positions[-49]))
    with velocity.open(tmp_path) as db:
        assert len(drain(db["sessions"].watch(since=positions[-32]))) == 32


def test_history_size_sets_the_retention(tmp_path, small_segments):
    with velocity.open(tmp_path, history_size="200KiB") as db:
        positions = overwrite(db, 1000)
        eventually(lambda: not can_resume(db, positions[-220]))
        assert can_resume(db, positions[-180])


@pytest.mark.parametrize(("settings", "age"), [({}, DAY), ({"history_age": 9 * DAY}, 9 * DAY)])
def test_older_history_is_discarded(tmp_path, small_segments, settings, age):
    with velocity.open(tmp_path, **settings) as db, shifted_clock(db) as clock:
        old = overwrite(db, 100)
        clock.advance(age // 10)
        recent = overwrite(db, 100)
        clock.advance(age - age // 20)
        eventually(lambda: not can_resume(db, old[80]))
        assert can_resume(db, recent[0])


@pytest.mark.slow
def test_history_expires_without_further_writes(tmp_path, small_segments):
    with velocity.open(tmp_path, history_age=3) as db:
        overwrite(db, 1000)
        eventually(lambda: db.stats().disk_usage < 100 * KIB)


@pytest.mark.slow
def test_restarts_keep_the_history(tmp_path):
    for _ in range(150):
        with velocity.open(tmp_path) as db:
            overwrite(db, 1)
    with velocity.open(tmp_path) as db:
        assert len(drain(db["sessions"].watch(since=0))) == 150


@pytest.mark.parametrize("mode", ["memory-only", "persistent", "synced", "read-only"])
def test_an_idle_stream_needs_no_history(tmp_path, mode):
    path = ":memory:" if mode == "memory-only" else tmp_path
    with ExitStack() as stack:
        db = watching = stack.enter_context(velocity.open(path, sync_writes=mode == "synced"))
        users = db.create_collection("users")
        if mode == "read-only":
            watching = stack.enter_context(velocity.open(path, read_only=True))
        stream = stack.enter_context(watching["users"].watch())
        for id in ("ada", "bob"):
            positions = overwrite(db, 17, KIB * KIB)
            watching.refresh()  # the owner retains no log for a read-only process that lags
            db.compact()
            assert not can_resume(db, positions[0])
            users.put(id, {})
            assert stream.next(DEADLINE).id == id
