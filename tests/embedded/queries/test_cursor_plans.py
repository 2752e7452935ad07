"""A cursor of an embedded collection outlives its plan, and holds little memory."""

import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

import velocity
from support.waiting import run_async
from velocity import QueryError, QueryTimeoutError

COUNT = 1000


@pytest.fixture
def jobs():
    with velocity.open() as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((f"j{n}", {"n": n, "rank": -n}) for n in range(COUNT))
        jobs.put_many((f"other{n}", {}) for n in range(10 * COUNT))
        jobs.create_index("n")
        yield jobs


@pytest.mark.parametrize("sort", [None, "n"])
@pytest.mark.parametrize(
    "change",
    [lambda c: c.drop_index("n_1"), lambda c: c.put("list", {"n": [-1, -2]})],
    ids=["dropped", "multikey"],
)
def test_the_index_changes(jobs, sort, change):
    assert jobs.explain({"n": {"$gte": 0}}, sort=sort)["plan"] == "index"
    cursor = jobs.cursor({"n": {"$gte": 0}}, sort=sort, batch_size=10)
    change(jobs)
    found = [each["n"] for each in cursor]
    assert (found if sort else sorted(found)) == list(range(COUNT))


def test_the_caller_may_modify_its_filter(jobs):
    filter = {"n": {"$gte": 0}}
    cursor = jobs.cursor(filter, batch_size=10)
    filter["n"]["$gte"] = COUNT
    jobs.drop_index("n_1")
    assert len(list(cursor)) == COUNT


def test_threads_share_a_cursor(jobs):
    cursor = jobs.cursor({"n": {"$gte": 0}}, batch_size=7)
    with ThreadPoolExecutor(4) as pool:
        parts = list(pool.map(lambda _: [each["n"] for each in cursor], range(4)))
    assert sorted(n for part in parts for n in part) == list(range(COUNT))


def test_a_timeout_stops_a_batch(jobs):
    with pytest.raises(QueryTimeoutError):
        jobs.cursor(timeout=1e-9)


@pytest.mark.parametrize(
    "open",
    [
        lambda c: c.cursor(),
        lambda c: c.cursor(sort="-n"),
        lambda c: c.aggregate_cursor([{"$match": {"n": {"$gte": 0}}}, {"$set": {"m": "$n"}}]),
    ],
    ids=["scan", "sort", "pipeline"],
)
def test_large_documents_make_batches_smaller(open):
    count, size = 200, 200_000
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"n": n, "payload": b"x" * size}) for n in range(count))
        c.aggregate([{"$count": "n"}])  # imports the stages
        tracemalloc.start()
        try:
            assert sum(1 for _ in open(c)) == count
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert peak < count * size / 2


@dataclass
class Numbered:
    n: int


def test_asyncio():
    async def main():
        async with velocity.aio.open() as db:
            c = await db.create_collection("c")
            await c.put_many((f"d{n}", {"n": n}) for n in range(20))
            assert [each["n"] async for each in c.cursor(sort="n", batch_size=3)] == list(range(20))
            async with db.aggregate_cursor("c", [{"$sort": {"n": -1}}], batch_size=3) as cursor:
                assert [each["n"] for each in await cursor.fetchmany(4)] == [19, 18, 17, 16]
            assert cursor.closed
            with pytest.raises(QueryError, match="the cursor is closed"):
                await anext(cursor)
            with pytest.raises(QueryError, match="sort must be"):
                await c.cursor(sort=1)
            typed = await db.collection("c", Numbered)
            assert [each async for each in typed.cursor({"n": 3})] == [Numbered(3)]

    run_async(main())
