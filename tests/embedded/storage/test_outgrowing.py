"""In a container, the memory-first mode keeps what fits and reads the rest from disk."""

import asyncio
import threading

import pytest

import velocity
from support.container.imitated import MIB, using
from support.threads import run_threads
from support.waiting import eventually, run_async
from velocity._core import engine

SMALL = {"memory.max": 64}  # leaves a database its smallest budget
BUDGET = 8 * MIB
MOST = BUDGET * 5 // 4 + 12 * MIB  # with the tables, the write buffer and partly used regions
TEXT = "x" * 4000
PER_MIB = 256


def fill(pages, mebibytes, first=0):
    for start in range(first * PER_MIB, (first + mebibytes) * PER_MIB, 64):
        pages.put_many((str(n), {"n": n, "text": TEXT}) for n in range(start, start + 64))


def assert_complete(pages, mebibytes):
    count = mebibytes * PER_MIB
    assert len(pages) == pages.count({"text": TEXT}) == count
    assert all(pages[str(n)]["n"] == n for n in range(count))


def has_outgrown(db):
    health = db.health()
    assert health.ok
    return "does not fit in the container's memory limit" in health.checks["memory"]


def reads_no_document(call):
    """Whether this thread reads no log segment during the call."""
    caller, reads = threading.get_ident(), []

    def watch(point, path, *_):
        if point == "read" and path.endswith(".seg") and threading.get_ident() == caller:
            reads.append(path)

    engine.file_watch(watch)
    try:
        call()
    finally:
        engine.file_watch(None)
    return not reads


def test_data_that_fits_stays_in_memory_and_is_loaded_at_the_next_start(enter, tmp_path):
    enter(using(20, limit=192))  # the first budget is 24 MiB
    with velocity.open(tmp_path / "data") as db:
        fill(db.create_collection("pages"), 40)
        assert reads_no_document(lambda: assert_complete(db["pages"], 40))
        assert not has_outgrown(db)
    with velocity.open(tmp_path / "data") as db:
        eventually(lambda: db.stats().extra["record_memory"] > 40 * PER_MIB * len(TEXT))
        eventually(lambda: reads_no_document(lambda: assert_complete(db["pages"], 40)))
        assert not has_outgrown(db)
        assert db.stats().cache_hits == db.stats().cache_misses == 0


@pytest.mark.parametrize("round", range(8))
def test_a_collection_is_dropped_while_it_is_loaded(enter, tmp_path, round):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("points").put_many((str(n), {"n": n}) for n in range(200_000))
    enter(using(20))
    with velocity.open(tmp_path / "data") as db:
        db.drop_collection("points")  # the warm-up ends while the documents are being freed
        fill(db.create_collection("pages"), 2)
        assert_complete(db["pages"], 2)
        assert not has_outgrown(db)
    assert velocity.verify(tmp_path / "data").ok


def test_writes_continue_beyond_the_limit(enter, tmp_path):
    enter(SMALL)
    with velocity.open(tmp_path / "data") as db:
        pages = db.create_collection("pages")
        fill(pages, 4)
        assert not has_outgrown(db)
        fill(pages, 44, first=4)
        assert has_outgrown(db)
        assert_complete(pages, 48)
        assert db.stats().memory_usage < MOST
    assert velocity.verify(tmp_path / "data").ok


@pytest.mark.unsampled
@pytest.mark.parametrize("has_runs", [True, False])
def test_a_start_loads_only_what_fits(enter, tmp_path, has_runs):
    with velocity.open(tmp_path / "data") as db:
        fill(db.create_collection("pages"), 48)
    if not has_runs:
        (tmp_path / "data" / "RUNS").unlink()
    enter(SMALL)
    with velocity.open(tmp_path / "data") as db:
        eventually(lambda: has_outgrown(db))
        assert db.stats().extra["record_memory"] > BUDGET // 2
        assert_complete(db["pages"], 48)
        assert db.stats().memory_usage < MOST


@pytest.mark.slow
def test_hash_tables_and_indexes_are_bounded_too(enter, tmp_path):
    count = 1_000_000
    enter(SMALL)
    with velocity.open(tmp_path / "data") as db:
        points = db.create_collection("points")
        points.create_index("n")
        for start in range(0, count, 2000):
            points.put_many((str(n), {"n": n}) for n in range(start, start + 2000))
        assert db.stats().memory_usage < MOST
    with velocity.open(tmp_path / "data") as db:
        eventually(lambda: has_outgrown(db))
        for n in range(0, count, 199):
            assert db["points"].find_one({"n": n}).id == str(n)
        assert db.stats().memory_usage < MOST


def test_the_memory_of_others_counts_and_is_taken_once_it_is_free(enter, tmp_path):
    enter(using(220, limit=256))
    with velocity.open(tmp_path / "data") as db:
        pages = db.create_collection("pages")
        fill(pages, 40)
        assert has_outgrown(db)
        assert db.stats().extra["record_memory"] < 34 * MIB
        enter(using(50, limit=256))
        eventually(lambda: reads_no_document(lambda: assert_complete(pages, 40)))


@pytest.mark.parametrize("is_reopened", [False, True])
def test_an_idle_database_gives_memory_back_when_others_need_it(enter, tmp_path, is_reopened):
    enter(using(20, limit=160))  # the budget is between 20 and 61 MiB
    db = velocity.open(tmp_path / "data")
    try:
        fill(db.create_collection("pages"), 64)
        if is_reopened:
            db.close()
            db = velocity.open(tmp_path / "data")
        eventually(lambda: has_outgrown(db))
        assert db.stats().extra["record_memory"] > 50 * MIB
        enter(using(140, limit=160))
        eventually(lambda: db.stats().memory_usage < 32 * MIB)
        assert_complete(db["pages"], 64)
    finally:
        db.close()


def test_an_explicit_max_memory_still_rejects_writes(enter, tmp_path):
    enter(SMALL)
    with velocity.open(tmp_path / "data", max_memory="24MB") as db:
        pages = db.create_collection("pages")
        fill(pages, 16)
        assert reads_no_document(lambda: assert_complete(pages, 16))
        with pytest.raises(velocity.MemoryLimitError, match="max_memory"):
            fill(pages, 16, first=16)
        assert not has_outgrown(db)


def test_a_transaction_then_reads_no_disk_on_the_event_loop(enter, tmp_path):
    async def main():
        async with velocity.aio.open(tmp_path / "data") as db:
            await asyncio.to_thread(fill, owner.create_collection("pages"), 16)
            async with db.transaction() as tx:
                assert (await tx.get("pages", "0"))["n"] == 0

    enter(SMALL)
    with velocity.open(tmp_path / "data") as owner:
        assert reads_no_document(lambda: run_async(main()))
        assert owner.stats().cache_misses


@pytest.mark.slow
@pytest.mark.parametrize("round", range(12))
def test_reads_are_right_while_eviction_begins(enter, tmp_path, round):
    count, ended = 30_000, threading.Event()
    total = count * (count - 1) // 2
    enter(SMALL)
    with velocity.open(tmp_path / "data") as db:
        points, pages = db.create_collection("points"), db.create_collection("pages")
        points.put_many((str(n), {"n": n}) for n in range(count))
        summed = [{"$match": {"n": {"$gte": 0}}}, {"$group": {"_id": 0, "n": {"$sum": "$n"}}}]
        reads = [
            lambda: points.count({"$expr": {"$gte": ["$n", 0]}}) == count,
            lambda: points.aggregate(summed)[0]["n"] == total,
            lambda: sum(each["n"] for each in points.find({}, limit=count)) == total,
            lambda: sum(each["n"] for each in points.cursor()) == total,
            lambda: sum(points.to_arrow(fields=["n"])["n"].to_pylist()) == total,
            lambda: points.compare_and_swap("7", {"n": 8}, {}).current_value == {"n": 7},
        ]

        def work(number):
            try:
                if number == 0:
                    fill(pages, 2)
                    pages.put_many((f"more{n}", {"text": TEXT}) for n in range(8 * PER_MIB))
                while number and not ended.is_set():
                    assert reads[(round + 3 * number) % len(reads)]()
            finally:
                ended.set()

        assert not has_outgrown(db)
        run_threads(work, 3)
        assert has_outgrown(db) and all(read() for read in reads)
