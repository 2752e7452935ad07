"""A fast writer cannot outrun compaction, and a slow one writes little to the disk."""

import asyncio
import errno
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

import velocity
import velocity.aio
from support.compaction import slow_compaction
from support.faults import fault
from support.pauses import paused
from support.waiting import DEADLINE, attempts, eventually, run_async, wait_until_set
from velocity._core import engine
from velocity.py.embedded.backend import engine_of

pytestmark = pytest.mark.slow

MIB, COUNT, PAGE = 1 << 20, 400, {"text": bytes(1 << 16)}  # 25 MiB of documents
SMALL = {"text": bytes(15_000)}  # an event loop may write it


@pytest.fixture
def pages(tmp_path):
    engine.segment_size_set(2 * MIB)
    with velocity.open(tmp_path, history_size=0, flush_interval=3600) as db:
        db.create_collection("pages").put_many((str(n), PAGE) for n in range(COUNT))
        yield db
    engine.segment_size_set(0)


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


@contextmanager
def throttled(db):
    """Keep compaction at work, but so far behind that each write of a page owes a long delay."""
    with slow_compaction(0.02):
        for _ in attempts():
            for _ in range(16):
                engine.unthrottled(overwrite, db, 1)
            engine.take_unpaid_delay(engine_of(db))
            engine.unthrottled(db["pages"].put, "0", SMALL)
            if engine.take_unpaid_delay(engine_of(db)) > 0.005:
                break
            time.sleep(0.1)  # limits the size of the log
        yield


def test_a_server_answers_while_a_client_is_slowed_down(pages):
    address = velocity.serve(pages, "127.0.0.1:0").addresses[0]
    with velocity.connect(address) as db, ThreadPoolExecutor(1) as pool, throttled(pages):
        remote = db["pages"]
        for n, _ in enumerate(attempts()):
            write = pool.submit(remote.put, f"new{n}", SMALL)
            eventually(lambda n=n: f"new{n}" in pages["pages"], every=0)  # the delay follows
            for _ in range(20):
                remote.get("missing")
            if not write.done():
                break
        write.result(DEADLINE)


def test_an_event_loop_runs_while_a_task_is_slowed_down(pages, tmp_path):
    async def main():
        async with velocity.aio.open(tmp_path, history_size=0, flush_interval=3600) as db:
            collection = await db.collection("pages")
            for n in range(10):
                write = asyncio.ensure_future(collection.put(f"new{n}", SMALL))
                await asyncio.sleep(0)
                assert not write.done()
                await write

    with throttled(pages):
        run_async(main())


def test_an_inline_call_of_the_colonyos_server_never_sleeps(pages):
    def write_twice():
        other.put("first", {})
        pages["pages"].put("0", PAGE)

    with velocity.open() as memory, throttled(pages):
        other = memory.create_collection("other")
        engine.without_sync_wait(write_twice, True)
        assert engine.take_unpaid_delay(engine_of(pages))
        with pytest.raises(engine.WouldBlock):
            engine.without_sync_wait(lambda: pages["pages"].put("0", PAGE), True)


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
