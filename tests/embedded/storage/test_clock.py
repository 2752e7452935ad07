"""After the clock was ahead, stored timestamps remain and later writes get the correct time."""

import re
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.blocks import outside
from velocity._core import engine

YEARS = 10 * 365 * 86400
MINUTE = timedelta(minutes=1)


@pytest.fixture
def clock():
    yield engine.clock_shift
    engine.clock_shift(0)


def now():
    return datetime.now(UTC)


def is_right(document):
    return abs(document.modified - now()) < MINUTE and document.created <= document.modified


@pytest.mark.parametrize("mode", ["memory-first", "persistent"])
def test_timestamps_recover_after_a_session_in_the_future(mode, tmp_path, clock):
    clock(YEARS)
    with velocity.open(tmp_path, storage_mode=mode) as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"n": n}) for n in range(10))
        users.delete("u9")
        db.compact()  # leaves segments with a future cleaned timestamp
    clock(0)
    with velocity.open(tmp_path, storage_mode=mode) as db:
        users = db["users"]
        assert users["u0"].modified > now() + timedelta(days=3000)  # as it was stored
        assert re.search("timestamps in the future.*clock was ahead", db.health().checks["clock"])
        assert db.health().ok
        before = users["u1"].modified
        users.put("u1", {"n": 11})
        users.insert("new", {})
        assert is_right(users["u1"])
        assert is_right(users["new"])
        assert users["u1"].modified < before
        assert users["u1"].version == 2
        assert users["u1"].modified < users["new"].modified
        users.delete("u2")
        db.compact()
    with velocity.open(tmp_path, storage_mode=mode) as db:  # no tombstone was dropped early
        db.compact()
        db["users"].put("newer", {})
        assert is_right(db["users"]["newer"])
    with velocity.open(tmp_path, storage_mode=mode) as db:
        assert "clock was ahead" in db.health().checks["clock"]
        assert sorted(db["users"]) == ["new", "newer", "u0", "u1", *(f"u{n}" for n in range(3, 9))]


@pytest.mark.parametrize("mode", ["memory-only", "memory-first"])
def test_clock_corrected_while_the_database_is_open(mode, tmp_path, clock):
    with velocity.open(None if mode == "memory-only" else tmp_path, storage_mode=mode) as db:
        users = db.create_collection("users")
        clock(3600)
        users.put("a", {})
        assert users["a"].modified > now() + 50 * MINUTE
        clock(0)
        users.put("a", {})
        assert is_right(users["a"])
        assert db.health().checks["clock"] != "ok"


def test_transaction_detects_a_conflict_across_a_clock_change(clock):
    with velocity.open() as db:
        users = db.create_collection("users")
        clock(3600)
        users.put("a", {"n": 1})
        with pytest.raises(velocity.ConflictError), db.transaction() as tx:
            tx.update("users", "a", {"n": tx.get("users", "a")["n"] + 1})
            clock(0)
            outside(users.put, "a", {"n": 5})
        assert users["a"]["n"] == 5


@pytest.mark.parametrize("behind", [0.5, 60 * 365 * 86400])
def test_small_step_back_or_clock_reset_keeps_timestamps_ordered(behind, clock):
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("a", {})
        clock(-int(behind))
        users.put("b", {})
        assert users["a"].modified <= users["b"].modified
        assert db.health().checks["clock"] == "ok" or behind > 1


def test_correct_clock_is_healthy(tmp_path):
    with velocity.open(tmp_path) as db:
        db.create_collection("users").put("a", {})
        assert db.health().checks["clock"] == "ok"
