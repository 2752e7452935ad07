"""The core checks the limits of the running call, and they belong to one thread or task."""

import asyncio
import errno
import random

import pytest

import velocity
from support.faults import fault
from support.threads import run_threads
from support.waiting import run_async
from velocity import MemoryLimitError, QueryTimeoutError
from velocity._core.engine import Sorter
from velocity._core.limits import Limits, Meter, check, is_limited, unlimited

pytestmark = pytest.mark.unsampled

COUNT = 70_000  # a sort of this many merges several blocks
SOME = {"m": {"$gte": 1}}
CALLS = {
    "scan": lambda c: c.find(SOME),
    "count": lambda c: c.count({"inner.m": {"$gte": 1}}),
    "index": lambda c: c.find({"n": {"$gte": 1}}, sort="n"),
    "index count": lambda c: c.count({"n": {"$lt": 500}, "inner.m": 1}),
    "sort": lambda c: c.find(SOME, sort="inner.m", limit=5),
    "ids": lambda c: c.count({"_id": {"$gte": "1"}, "inner.m": 1}),
    "group": lambda c: c.aggregate([{"$group": {"_id": "$inner.m", "n": {"$sum": 1}}}]),
    "expression": lambda c: c.aggregate(
        [{"$group": {"_id": 0, "n": {"$sum": {"$add": ["$m", 1]}}}}]
    ),
    "distinct": lambda c: c.distinct("inner.m"),
    "columns": lambda c: c._columns(["inner.m"]),
}


@pytest.fixture(scope="module")
def items():
    numbers = random.Random(1).choices(range(1000), k=COUNT)
    with velocity.open() as db:
        items = db.create_collection("items")
        items.put_many((str(n), {"n": n, "m": m, "inner": {"m": m}}) for n, m in enumerate(numbers))
        items.create_index("n")
        yield items


def cancelled():
    """Entering these limits checks nothing, so only the work within them can raise."""
    limits = Limits()
    limits.cancel()
    return limits


@pytest.mark.parametrize("name", CALLS)
def test_the_work_of_a_cancelled_call_stops(items, name):
    with pytest.raises(QueryTimeoutError, match="cancelled"), cancelled():
        CALLS[name](items)


def test_a_cancelled_pipeline_stops_before_it_finds_a_row(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        db.create_collection("items").put_many((str(n), {}) for n in range(1000))
    with velocity.open(tmp_path, storage_mode="persistent") as db:
        with pytest.raises(QueryTimeoutError), fault("read", errno.EIO), cancelled():
            db["items"].distinct("inner.m")


def test_the_last_step_of_a_sort_is_interrupted(items):
    limits = Limits()

    def documents():
        yield from items.scan()
        limits.cancel()

    sorter = Sorter(items, (("m", 1),), None)
    with limits:
        sorter.add(documents())
        with pytest.raises(QueryTimeoutError):
            sorter.take(1)


def test_an_interruptible_sort_has_the_same_order(items):
    expected = [each.id for each in items.find(sort="inner.m")]
    assert [each.id for each in items.find(sort="inner.m", timeout=3600)] == expected


def test_limits_apply_to_the_calls_within_them_unless_they_are_suspended():
    with cancelled():
        with pytest.raises(QueryTimeoutError), Limits(3600):
            check()
        with unlimited():
            check()
        assert run_threads(lambda _: is_limited(), 1) == [False]
    assert not is_limited()


def test_only_the_thread_that_entered_limits_may_leave_them():
    def leave(_):
        with pytest.raises(RuntimeError, match="thread that entered them"):
            limits.__exit__(None, None, None)

    with Limits(3600) as limits:
        run_threads(leave, 1)
        assert is_limited()
    assert not is_limited()


def test_measuring_a_value_stops_at_the_limits():
    class Leaf:
        visits = 0

        def __sizeof__(self):
            Leaf.visits += 1
            assert Leaf.visits < 100_000, "the walk must end long before its 2**60 leaves"
            return 1000

    value = Leaf()
    for _ in range(60):
        value = [value, value]  # as `$reduce` can build it
    with Limits(memory=100_000), pytest.raises(MemoryLimitError):
        Meter().add(value)
    with cancelled(), Limits(memory=1 << 60), pytest.raises(QueryTimeoutError):
        Meter().add(value)
    assert Leaf.visits


def test_coroutines_of_one_thread_have_their_own_limits():
    async def first(entered, other_entered):
        with cancelled():
            entered.set()
            await other_entered.wait()
            with pytest.raises(QueryTimeoutError):
                check()

    async def main():
        entered, other_entered = asyncio.Event(), asyncio.Event()
        task = asyncio.ensure_future(first(entered, other_entered))
        await entered.wait()
        assert not is_limited()
        with Limits(3600):
            other_entered.set()
            await task  # it leaves its limits before these end
            check()
            assert is_limited()
        assert not is_limited()

    run_async(main())
