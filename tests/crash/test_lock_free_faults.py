"""Kills, power loss, failed stores and a lost ownership after each step of a lock-free commit."""

import errno
import mmap
import os
import random
import shutil
import threading
from contextlib import suppress

import pytest

import velocity
from support.crash.claims import check_claims
from support.crash.disk import engine_watcher, write_files
from support.crash.files import image, overwrite, segments, used_size
from support.crash.power_loss import power_loss
from support.faults import fault
from support.lock_free import STEPS, UNDECIDED, UNSTORED, Counter, Pauses, warm_up
from support.processes.owner import Owner
from support.stalled_backup import stalled_backup
from support.store import Store
from support.suspension import without_waiting
from support.waiting import eventually, repeat_until
from velocity import StorageError
from velocity._core import engine

MODE = "memory-first"
pytestmark = pytest.mark.parametrize("durable_mode", [MODE])

HOLD = """
from support.lock_free import *
users = db.create_collection("users")
counter, other = Counter(users, "a"), Counter(users, "b", padding=2000)
warm_up(db, counter.increment)
pauses = Pauses().__enter__()
(holding := pauses.held(counter.increment, {step!r})).__enter__()
open({report!r}, "w").write(str(counter.acknowledged))
"""
# What other threads do before the kill. Each call finishes the commit.
MEANWHILE = {
    "nothing": "pass",
    "write": "other.increment()",
    "resize": "users.put_many((str(n), {}) for n in range(10_000))",
    "roll": "for _ in range(40): other.increment()",
    "snapshot": "snapshot = db.snapshot()",
}


def stored(db, id):
    document = db["users"][id]
    assert document["n"] == document.version - 1
    return document["n"]


@pytest.mark.parametrize(
    "meanwhile",
    [pytest.param(each, marks=() if each == "write" else pytest.mark.slow) for each in MEANWHILE],
)
@pytest.mark.parametrize("step", STEPS)
def test_kill_after_each_step(durable, tmp_path, step, meanwhile):
    report = tmp_path / "acknowledged"
    with Owner(durable.path, flush_interval=3600) as owner:
        if meanwhile == "roll":
            owner.do("from velocity._core import engine; engine.segment_size_set(16384)")
        owner.do(HOLD.format(step=step, report=str(report)))
        owner.do(MEANWHILE[meanwhile])
        owner.kill()
    durable.verify()
    db = durable.open()
    survivors = {0} if step in UNDECIDED else {1}
    if step in UNSTORED and meanwhile == "nothing":
        survivors = {0, 1}  # a background thread may have finished it
    assert stored(db, "a") - int(report.read_text()) in survivors
    assert stored(db, "b") == {"write": 1, "roll": 40}.get(meanwhile, 0)
    db["users"].put("c", {})
    assert "c" in durable.reopen()["users"]


@pytest.mark.parametrize("losses", [30, pytest.param(300, marks=pytest.mark.slow)])
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_power_loss_leaves_a_prefix(small_segments, disk, durable_mode, tmp_path, seed, losses):
    """Two documents are written in turn. A flush makes the writes before it durable."""
    chance, points, flushed = random.Random(seed), [], 0
    watch_files, writer = engine_watcher[0], threading.get_ident()

    def watch(point, *rest):
        if point != "lock_free":
            watch_files(point, *rest)
        elif threading.get_ident() == writer and chance.random() < 0.2:
            points.append((flushed, disk.image()))

    with Store(MODE, disk.directory).open(flush_interval=3600) as db:
        users = db.create_collection("users")
        counters = [Counter(users, id, padding=500) for id in "ab"]
        db.flush()
        with Pauses():
            engine.file_watch(watch, "lock_free", True)
            for turn in range(150):
                counters[turn % 2].increment()
                if turn % 23 == 22:
                    db.flush()
                    flushed = turn + 1
        engine.file_watch(watch_files)
    assert len(points) > 30
    store = Store(MODE, tmp_path / "after")
    for _ in range(losses):
        durable, before = chance.choice(points)
        check_claims(before)
        files, fate = power_loss(before, chance)
        write_files(store.path, files)
        assert (report := velocity.verify(store.path)).ok, (fate, report)
        with store.open() as db:
            first, second = stored(db, "a"), stored(db, "b")
        assert first - second in (0, 1) and first + second >= durable, fate
        shutil.rmtree(store.path)


@pytest.fixture
def counter(durable):
    db = durable.open(flush_interval=3600)
    counter = Counter(db.create_collection("users"), "a", padding=3000)
    warm_up(db, counter.increment)
    counter.db = db
    return counter


def state_after_a_kill(durable) -> int:
    copy = Store(MODE, image(durable.path, durable.path.parent / "copy"))
    copy.verify()
    with copy.open() as db:
        return stored(db, "a")


def fail_next_store(durable, counter):
    """Remove the pages after the log's tail, so that a store fails as on a full btrfs."""
    for _ in repeat_until(lambda: -used_size(segments(durable.path)[-1]) % mmap.PAGESIZE < 2900):
        counter.increment()
    segment = segments(durable.path)[-1]
    os.truncate(segment, -(-used_size(segment) // mmap.PAGESIZE) * mmap.PAGESIZE)


def test_a_failed_store_is_repeated_under_the_lock(durable, counter):
    for _ in range(10):
        fail_next_store(durable, counter)
        assert counter.increment() == counter.acknowledged + 1
        assert state_after_a_kill(durable) == counter.read() == counter.acknowledged
        warm_up(counter.db, counter.increment)


def test_a_failed_store_on_a_full_disk_changes_nothing(durable, counter):
    def fail_writes(step):
        if step == "decide":
            engine.fault_set("write", 0, errno.ENOSPC)

    def is_refused():
        fail_next_store(durable, counter)
        try:
            with pauses.calling(fail_writes):
                counter.increment()
        except StorageError as error:
            assert error.errno == errno.ENOSPC
            return True
        finally:
            engine.fault_clear()

    with Pauses() as pauses:
        for _ in repeat_until(is_refused):
            warm_up(counter.db, counter.increment)
    assert state_after_a_kill(durable) == counter.read() == counter.acknowledged
    warm_up(counter.db, counter.increment)
    assert counter.read(durable.reopen()["users"]) == counter.acknowledged


def test_an_aborted_frame_does_not_hide_the_next_segment(durable, counter):
    """A late store to an earlier page fails, so the next frame is complete, but aborted."""
    large = {str(n): {"text": "x" * (9 << 20)} for n in range(2)}  # more than a segment
    segment, small = segments(durable.path)[-1], Counter(counter.collection, "b")
    for _ in range(400):  # so that the held writes need no new memory, and keep the gate open
        small.increment()
    with Pauses() as pauses:
        with pauses.held(small.increment, "decide"):
            for _ in range(2 * mmap.PAGESIZE // 3000 + 1):
                without_waiting(counter.increment)
            data = segment.read_bytes()
            os.truncate(segment, mmap.PAGESIZE)
        overwrite(segment, 0, data)
        with pauses.held(small.increment, "verdict"):
            acknowledged = small.acknowledged
            without_waiting(lambda: counter.collection.put_many(large))
            copy = image(durable.path, durable.path.parent / "killed")
    with velocity.open(copy) as recovered:
        assert len(recovered["users"]) == 4 and stored(recovered, "b") >= acknowledged


@pytest.mark.parametrize("seed", [1], indirect=True)
def test_a_power_loss_does_not_bring_a_failed_frame_back(
    small_segments, disk, durable_mode, tmp_path, seed
):
    with Store(MODE, disk.directory).open(flush_interval=3600) as db:
        users = db.create_collection("users")
        users.put("a", {})
        os.truncate(segments(disk.directory)[-1], mmap.PAGESIZE)
        with fault("write", errno.ENOSPC), pytest.raises(StorageError):
            users.put("failed", {"text": "x" * mmap.PAGESIZE})
        db.flush()
        users.put("next", {"text": "x" * 100_000})  # begins a segment
        db.flush()
        before = disk.image()
    chance, store = random.Random(seed), Store(MODE, tmp_path / "after")
    for _ in range(30):
        files, fate = power_loss(before, chance)
        write_files(store.path, files)
        with store.open() as db:
            assert set(db["users"]) == {"a", "next"}, fate
        shutil.rmtree(store.path)


@pytest.mark.parametrize("error", [errno.EIO, errno.ENOSPC])
def test_a_failed_frame_that_cannot_be_truncated_hides_no_later_write(durable, error):
    acknowledged, copies = {"a"}, []

    def write_and_copy(*_):
        with suppress(StorageError):
            users.put("next", {})  # begins a segment
            acknowledged.add("next")
        copies.append(image(durable.path, durable.path.parent / f"killed{len(copies)}"))

    db = durable.open(flush_interval=3600)
    users = db.create_collection("users")
    users.put("a", {})
    users.put("a", {})
    db.flush()
    os.truncate(segments(durable.path)[-1], mmap.PAGESIZE)
    with fault("write", errno.EIO), pytest.raises(StorageError):
        users.put("failed", {"text": "x" * mmap.PAGESIZE})
    engine.file_watch(write_and_copy, "compaction")
    try:
        with fault("truncate", error, once=True), pytest.raises(StorageError):
            db.compact()
    finally:
        engine.file_watch(None)
    write_and_copy()
    with suppress(StorageError):
        db.close()
    for copy in copies:
        with velocity.open(copy) as recovered:
            assert set(recovered["users"]) == acknowledged


@pytest.fixture
def busy_reader(tmp_path):
    """Another database of the process stays in the middle of a read."""
    with velocity.open(storage_mode="memory-only") as other:
        other.create_collection("c").put_many((str(n), {"text": "x" * 300}) for n in range(10_000))
        yield stalled_backup(other, tmp_path / "backup")


def test_a_reader_does_not_delay_syncs(small_segments, durable, busy_reader):
    db = durable.open()
    counter = Counter(db.create_collection("users"), "a", padding=1000)
    with busy_reader:
        for _ in range(5):
            first = segments(durable.path)[-1]
            warm_up(db, counter.increment)
            for _ in repeat_until(lambda first=first: segments(durable.path)[-1] != first):
                counter.increment()
            eventually(lambda: (stats := db.stats()).durable_sequence == stats.sequence)


def test_a_reader_delays_neither_a_failed_store_nor_a_new_schema(durable, counter, busy_reader):
    with busy_reader:
        fail_next_store(durable, counter)
        without_waiting(counter.increment)
        for fields in ({"n": "int"}, {"n": "int", "text": "string"}):
            without_waiting(lambda fields=fields: counter.collection.evolve({"fields": fields}))
    assert state_after_a_kill(durable) == counter.acknowledged


@pytest.mark.parametrize("step", STEPS)
def test_lost_ownership_after_each_step(durable, counter, step):
    """The write is acknowledged only if its frame was stored before the loss was detected."""
    db, lock = counter.db, durable.path / "LOCK"
    with Pauses() as pauses, pauses.held(counter.increment, step) as held:
        before = counter.acknowledged
        lock.with_name("other").write_text("1 elsewhere\n")
        lock.with_name("other").replace(lock)
        assert not without_waiting(db.health).ok
    succeeded = held.exception(0) is None
    assert succeeded or isinstance(held.exception(0), StorageError)
    if step in UNDECIDED:
        assert not succeeded
    elif step not in (*UNSTORED, "frame"):  # else a background thread may have finished it first
        assert succeeded
    assert counter.read() == before + succeeded
    for _ in range(20):
        with pytest.raises(StorageError):
            counter.increment()
    assert state_after_a_kill(durable) >= before + succeeded
    with pytest.raises(StorageError):
        db.close()
    durable.verified = False
