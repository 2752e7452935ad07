"""A fast writer cannot outrun compaction, and a slow one writes little to the disk."""

from __future__ import annotations

import errno
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

import velocity
from support.faults import fault
from support.pauses import paused
from support.waiting import eventually, wait_until_set
from velocity._core import engine

pytestmark = pytest.mark.slow

MIB, COUNT, PAGE = 1 << 20, 400, {"text": bytes(1 << 16)}  # 25 MiB of documents


@pytest.fixture
def pages(tmp_path):
    engine.segment_size_set(2 * MIB)
    with velocity.open(tmp_path, history_size=0, flush_interval=3600) as db:
        db.create_collection("pages").put_many((str(n), PAGE) for n in range(COUNT))
        yield db
    engine.segment_size_set(0)


@contextmanager
def slow_compaction():
    engine.file_watch(lambda *_: time.sleep(0.001), "read")
    try:
        yield
    finally:
        engine.file_watch(None)


def overwrite(db, mebibytes):
    """Return the peak size of the log."""
    rng, peak = random.Random(mebibytes), 0
    for _ in range(mebibytes):
        for _ in range(16):
            db["pages"].put(str(rng.randrange(COUNT)), PAGE)
        db["pages"].add({})  # so that no segment can simply be removed
        peak = max(peak, db.stats().disk_usage)
    return peak


@pytest.mark.parametrize("threads", [1, 8])
def test_writers_are_slowed_down_to_the_speed_of_compaction(pages, threads):
    with slow_compaction(), ThreadPoolExecutor(threads) as pool:
        peaks = pool.map(overwrite, [pages] * threads, [640 // threads] * threads)
        assert max(peaks) < 260 * MIB


def test_a_writer_that_is_faster_than_the_disk_is_slowed_down(tmp_path):
    engine.file_watch(lambda *_: time.sleep(0.02), "sync")
    try:
        with velocity.open(tmp_path, history_size=0) as db:
            db.create_collection("pages")
            assert overwrite(db, 800) < 400 * MIB
    finally:
        engine.file_watch(None)


def test_writers_do_not_wait_for_a_compactor_that_hangs(pages):
    with paused("compaction") as compacting:
        assert overwrite(pages, 400) > 400 * MIB
        wait_until_set(compacting)
    eventually(lambda: pages.stats().disk_usage < 80 * MIB)


def test_writers_do_not_wait_for_a_compactor_that_fails(pages):
    with fault("compaction", errno.EIO):
        assert overwrite(pages, 400) > 400 * MIB
    eventually(lambda: pages.stats().disk_usage < 80 * MIB)


def bytes_written():
    counters = dict(line.split(": ") for line in Path("/proc/self/io").read_text().splitlines())
    return int(counters["wchar"]) + int(counters["write_bytes"])


@pytest.mark.skipif(not Path("/proc/self/io").exists(), reason="requires I/O accounting")
@pytest.mark.parametrize("interval", [0.1, 1.5])
def test_heartbeats_after_a_burst_write_a_few_pages(tmp_path, interval):
    with velocity.open(tmp_path) as db:
        items = db.create_collection("items")
        for n in range(600):
            items.put(str(n), PAGE, ttl=3600 if interval < 1 else None)

        def heartbeat():
            before = bytes_written()
            items.put("heartbeat", {})
            time.sleep(interval)
            return bytes_written() - before

        eventually(lambda: all(heartbeat() < 100_000 for _ in range(3)))
