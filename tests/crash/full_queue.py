"""Drain a queue on a small file system that is full.

test_full_disk.py runs this script in a process that has the file system to itself.
"""

import os
import random
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from shared_disk import DATA, OTHER, fill_disk

import velocity
from velocity._core import engine

SEGMENT, HOUR = 1 << 20, 3600


def body(number: int, size: int) -> list:
    return [number, random.Random(number).randbytes(size)]


def fill_queue(db, size: int, other_size: int = 0) -> int:
    """Priorities spread the order of claims over all segments."""
    queue, others = db.queue("jobs"), db.create_collection("others")
    with pytest.raises(velocity.StorageError, match="No space left"):
        for number in count():
            queue.put(body(number, size), priority=number % 7)
            if other_size:
                others.put(str(number), {"x": body(-number, other_size)})
    return queue.counts()["ready"]


def drain(db, size: int, most: int = -1) -> list[int]:
    queue, numbers = db.queue("jobs", lease=HOUR), []
    while len(numbers) != most and (job := queue.claim()):
        assert job.body == body(job.body[0], size)
        assert job.extend(2 * HOUR) and job.done()
        numbers.append(job.body[0])
    return numbers


def log_size() -> int:
    return sum(each.stat().st_size for each in DATA.glob("*.seg"))


def drain_with_restarts(mode: str, jobs: int, size: int) -> None:
    numbers, before = [], log_size()
    for most in (1, jobs // 8, -1):
        fill_disk()
        with velocity.open(DATA, storage_mode=mode) as db:
            fill_disk()
            numbers += drain(db, size, most)
    assert sorted(numbers) == list(range(jobs))
    with velocity.open(DATA, storage_mode=mode) as db:
        db.compact()
        db.queue("jobs").put(body(0, size))
    assert before - log_size() > jobs * size // 2


def fill_and_drain(mode: str, size: int, other_size: int = 0) -> None:
    with velocity.open(DATA, storage_mode=mode) as db:
        jobs = fill_queue(db, size, other_size)
    drain_with_restarts(mode, jobs, size)


def large(mode: str) -> None:
    fill_and_drain(mode, SEGMENT * 15 // 16)


def small(mode: str) -> None:
    fill_and_drain(mode, 100)


def interleaved(mode: str) -> None:
    """No segment ever has enough garbage for an ordinary pass."""
    fill_and_drain(mode, 1000, 15_000)


def one_batch(mode: str) -> None:
    """The segment is too large to be rewritten."""
    with velocity.open(DATA, storage_mode=mode) as db:
        db.queue("jobs").put_many(body(number, SEGMENT // 10) for number in range(60))
    drain_with_restarts(mode, 60, SEGMENT // 10)


def compressed(mode: str) -> None:
    """The copy of one job is larger than the entire log."""
    with velocity.open(DATA, storage_mode=mode) as db:
        db.queue("jobs").put_many([bytes(SEGMENT * 15 // 16)] * 5)
        db.compact()
    fill_disk()
    with velocity.open(DATA, storage_mode=mode) as db:
        held = [db.queue("jobs", lease=HOUR).claim() for _ in range(5)]
        assert all(job.done() for job in held)


def workers(mode: str) -> None:
    size = SEGMENT // 5
    with velocity.open(DATA, storage_mode=mode, sync_writes=True) as db:
        jobs = fill_queue(db, size)
        fill_disk()
        with ThreadPoolExecutor(6) as pool:
            drained = pool.map(drain, [db] * 6, [size] * 6)
            assert sorted(number for each in drained for number in each) == list(range(jobs))


def upgraded(mode: str) -> None:
    """A directory of an earlier release has no reserve, and needs its free space for writes."""
    reserve, size = DATA / "RESERVE", SEGMENT // 50
    with velocity.open(DATA, storage_mode=mode) as db:
        db.queue("jobs").put_many(body(number, size) for number in range(100))
    reserve.unlink()
    OTHER.write_bytes(bytes(shutil.disk_usage(DATA).free - SEGMENT))
    for _ in range(3):
        with velocity.open(DATA, storage_mode=mode) as db:
            db.queue("jobs").put_many([body(0, size)] * 5)
            assert len(drain(db, size, 2)) == 2 and not reserve.exists()
    with velocity.open(DATA, storage_mode=mode) as db:
        OTHER.unlink()
        db.queue("jobs").put_many([body(0, size)] * 50)
        assert reserve.stat().st_size > SEGMENT


def incomplete(mode: str) -> None:
    """No segment can be rewritten, but each pass still renews the entire allowance."""
    with velocity.open(DATA, storage_mode=mode) as db:
        fill_queue(db, 4200, 20_000)
    os.truncate(DATA / "RESERVE", SEGMENT * 3 // 4)
    fill_disk()
    with velocity.open(DATA, storage_mode=mode) as db:
        assert len(drain(db, 4200, 200)) == 200
        assert db.stats().compactions < 25, db.stats().compactions


def watched(mode: str) -> None:
    """A stream that is not read loses its history, rather than keeping the disk full."""
    size = SEGMENT // 5
    with velocity.open(DATA, storage_mode=mode) as db:
        jobs = fill_queue(db, size)
        fill_disk()
        with db["jobs"].watch(since=0) as stream:
            assert sorted(drain(db, size)) == list(range(jobs))
            with pytest.raises(velocity.HistoryLostError):
                stream.next(timeout=0)


def exhausted(mode: str) -> None:
    """Kept results use up the part for queues, but not that for deletes."""
    with velocity.open(DATA, storage_mode=mode) as db:
        db.queue("jobs").configure(keep=HOUR)
        fill_queue(db, 10, 15_000)
        fill_disk()
        for number in count():
            job = db.queue("jobs").claim()
            assert job.done(body(number + 10_000, SEGMENT // 20))
            if error := db.queue("jobs").get(job.id).error:
                break
        assert error == "result dropped: no disk space"
        db["others"].clear()
        assert drain(db, 10)


if __name__ == "__main__":
    scenario, mode = sys.argv[1:]
    engine.segment_size_set(SEGMENT)
    globals()[scenario](mode)
    assert velocity.verify(DATA).ok
