"""No revision is used twice, even if the clock repeats its readings and writes are lost."""

import shutil
import time

import pytest

import velocity
from support.crash.files import image
from velocity._core.engine import set_fixed_time

HOUR = 3600 * 10**9


@pytest.fixture
def now():
    yield time.time_ns()
    set_fixed_time(0)


def lifetimes(db, count=3):
    """Create and delete one document repeatedly, and return its revisions."""
    leases, revisions = db.create_collection("leases", if_not_exists=True), []
    for _ in range(count):
        leases.insert("a", {})
        revisions.append(leases.pop("a").revision)
    return revisions


def are_distinct(revisions):
    return len(set(revisions)) == len(revisions)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_clock_that_is_corrected_passes_the_same_times_again(tmp_path, now, restarts):
    revisions, db = [], velocity.open(tmp_path)
    for _ in range(4):
        for reading in (now, now + HOUR, now + 2 * HOUR):
            set_fixed_time(reading)
            revisions += lifetimes(db)
        if restarts:
            db.compact()  # no record of these timestamps remains
            db.close()
            set_fixed_time(now)
            db = velocity.open(tmp_path)
    db.close()
    assert are_distinct(revisions)


@pytest.mark.parametrize("clock", ["stopped", "behind"])
@pytest.mark.parametrize("way", ["crash", "restore"])
def test_lost_writes_keep_their_revisions(tmp_path, now, clock, way):
    with velocity.open(tmp_path / "data") as db:
        kept = db.create_collection("leases").setdefault("kept").revision
        db.backup(tmp_path / "backup")
        db.flush()
        image(tmp_path / "data", tmp_path / "image")
    revisions = []
    for attempt in range(3):  # each starts from the same state, with the same readings
        path = tmp_path / str(attempt)
        if way == "crash":
            shutil.copytree(tmp_path / "image", path)
        else:
            velocity.restore(tmp_path / "backup", path)
        with velocity.open(path) as db:
            set_fixed_time(now + HOUR if clock == "stopped" else HOUR)
            revisions += lifetimes(db)
            set_fixed_time(0)
            assert db["leases"]["kept"].revision == kept
    assert are_distinct(revisions)


def test_databases_in_memory_differ_under_a_stopped_clock(now):
    set_fixed_time(now)
    revisions = []
    for _ in range(5):
        with velocity.open() as db:
            revisions += lifetimes(db)
    assert are_distinct(revisions)


def test_compaction_and_read_only_processes_keep_a_revision(tmp_path):
    with velocity.open(tmp_path) as db:
        revision = db.create_collection("leases").setdefault("kept").revision
        lifetimes(db)
        db.compact()
        with velocity.open(tmp_path, read_only=True) as reader:
            assert reader["leases"]["kept"].revision == db["leases"]["kept"].revision == revision
