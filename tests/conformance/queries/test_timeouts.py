"""The timeout of queries, pipelines and bulk writes."""

import asyncio
import time
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

import pytest

from support.slow_queries import ENDLESS, ENDLESS_FILTER, ENDLESS_PIPELINE, is_evaluating
from support.waiting import attempts, eventually, run_async
from velocity import BatchOperation, Query, QueryError, QueryTimeoutError

pytestmark = pytest.mark.unsampled

SHORT, EXPIRED, LONG = 0.01, 1e-9, 3600
DOCUMENTS = {f"d{n}": {"n": n} for n in range(3)}
# Only the last document takes long, so the others have been computed when the call ends.
LATE = [{"$set": {"n": {"$cond": [{"$eq": ["$n", 2]}, ENDLESS, -1]}}}]


@dataclass
class Item:
    n: int


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("items").put_many(DOCUMENTS.items())
    return db


def assert_unchanged(db):
    assert db.list_collections() == ["items"]
    assert {each.id: each.to_dict() for each in db["items"].scan()} == DOCUMENTS


def assert_time_out(db, calls, timeout=SHORT):
    for call, *args in calls:
        with pytest.raises(QueryTimeoutError, match=f"timeout of {timeout:g} s. Nothing was"):
            call(*args, timeout=timeout)
        assert_unchanged(db)


def test_queries_are_interrupted(db):
    items, by_id = db["items"], {"_id": {"$gte": "d"}, **ENDLESS_FILTER}
    calls = [(call, ENDLESS_FILTER) for call in (items.find, items.find_one, items.count)]
    calls += [(items.find, by_id), (items.distinct, "n", ENDLESS_FILTER)]
    calls += [(db.find, "items", ENDLESS_FILTER), (db.query, Query("items", ENDLESS_FILTER))]
    calls += [(partial(items.find, fields={"total": ENDLESS}),)]
    assert_time_out(db, calls)


@pytest.mark.needs("explain")
def test_explain_is_interrupted(db):
    assert_time_out(db, [(db["items"].explain, ENDLESS_FILTER)])


def test_exports_are_interrupted(db):
    pytest.importorskip("pandas")
    pytest.importorskip("pyarrow")
    items = db["items"]
    calls = [(items.column, "n"), (items.to_arrow, ["n"]), (items.to_pandas, None)]
    assert_time_out(db, [(*call, ENDLESS_FILTER) for call in calls])


def test_pipelines_are_interrupted(db):
    many = [{"$set": {"m": {"$range": [0, 1000]}}}, {"$unwind": "$m"}]
    nested = []
    for _ in range(4):
        nested = [
            *many,
            {"$lookup": {"from": "items", "let": {"m": "$m"}, "pipeline": nested, "as": "x"}},
        ]
    pipelines = [
        ENDLESS_PIPELINE,
        [{"$group": {"_id": None, "total": {"$sum": ENDLESS}}}],
        [*many * 5, {"$count": "n"}],
        nested,
    ]
    assert_time_out(db, [(db["items"].aggregate, each) for each in pipelines])


def test_constant_expressions_are_interrupted(db):
    """A backend may evaluate them while it plans the pipeline."""
    numbers, endless = {"$range": [0, 10_000]}, 0
    for _ in range(3):
        endless = {"$reduce": {"input": numbers, "initialValue": 0, "in": endless}}
    pipeline = [{"$set": {"size": {"$size": numbers}}}, {"$set": {"total": endless}}]
    assert_time_out(db, [(db["items"].aggregate, pipeline)], timeout=0.2)


@pytest.mark.needs("single_node")
@pytest.mark.parametrize("stage", ["$out", "$merge"])
def test_an_interrupted_pipeline_writes_nothing(db, stage):
    calls = [(db["items"].aggregate, [*LATE, {stage: name}]) for name in ("items", "new")]
    assert_time_out(db, calls)


@pytest.mark.needs("atomic")
def test_interrupted_writes_by_filter_write_nothing(db):
    items = db["items"]
    batch = [BatchOperation("delete", "items", "d0"), BatchOperation("update", "items", "d2", LATE)]
    calls = [(items.update_where, {}, LATE), (items.update_where, ENDLESS_FILTER, {"n": 9})]
    calls += [(items.delete_where, {"$or": [{"n": 0}, ENDLESS_FILTER]})]
    calls += [(items.find_one_and_update, {"n": 2}, LATE)]
    calls += [
        (items.find_one_and_delete, ENDLESS_FILTER),
        (db.batch, batch),
        (db.transact, [], batch),
    ]
    assert_time_out(db, calls)


def test_interrupted_writes_by_id_write_nothing(db):
    items = db["items"]

    def slowly(first, second):
        yield first
        time.sleep(2 * SHORT)
        yield second
        raise AssertionError("the call reads its argument after the deadline")

    pairs = ("a", {"n": 8}), ("b", {"n": 9})
    calls = [(items.put_many, slowly(*pairs)), (items.insert_many, slowly(*pairs))]
    assert_time_out(db, [*calls, (items.delete_many, slowly("d0", "d1"))])
    assert_time_out(db, [(items.clear,), (items.search, "text"), (items.put_arrow, None)], EXPIRED)


WRITES = {
    "put_many": lambda db: partial(db["items"].put_many, [("d0", {}), ("new", {})]),
    "delete_many": lambda db: partial(db["items"].delete_many, ["d0", "d1"]),
    "clear": lambda db: db["items"].clear,
    "update_where": lambda db: partial(db["items"].update_where, {}, {"$inc": {"n": 1}}),
    "delete_where": lambda db: partial(db["items"].delete_where, {"n": {"$gt": 0}}),
    "upsert": lambda db: partial(db["items"].find_one_and_update, {"n": 9}, {"m": 1}, upsert=True),
    "claim": lambda db: partial(
        db["items"].find_one_and_update, {}, {"m": 1}, sort="n", fields=["m"]
    ),
    "take": lambda db: partial(db["items"].find_one_and_delete, {}, sort="n"),
    "batch": lambda db: partial(db.batch, [BatchOperation("update", "items", "d0", LATE)]),
}


@pytest.mark.needs("atomic")
@pytest.mark.parametrize("name", WRITES)
def test_a_write_times_out_only_before_its_effect(db, name):
    """The deadline moves through the steps of the call, until the call succeeds."""
    write, timeout = WRITES[name](db), 1e-6
    for _ in attempts():
        try:
            write(timeout=timeout)
            break
        except QueryTimeoutError:
            assert_unchanged(db)
            timeout *= 1.3
    assert {each.id: each.to_dict() for each in db["items"].scan()} != DOCUMENTS
    assert all(each.version <= 2 for each in db["items"].scan())


def test_typed_collections_take_a_timeout(db):
    items = db.collection("items", type=Item)
    calls = [(items.find,), (items.find_one,), (items.count,), (items.find_one_and_delete, {})]
    calls += [(items.find_one_and_update, {}, {"n": 9})]
    calls += [(call, [("new", Item(9))]) for call in (items.put_many, items.insert_many)]
    assert_time_out(db, calls, EXPIRED)
    assert items.find_one({"n": 1}, timeout=LONG) == Item(1)


@pytest.mark.parametrize("timeout", [None, LONG, float("inf"), timedelta(hours=1)], ids=str)
def test_a_call_within_its_timeout_succeeds(db, timeout):
    items = db["items"]
    assert items.put_many(iter([("new", {"n": 3})]), timeout=timeout) == 1
    assert items.update_where({"n": 3}, {"$inc": {"n": 1}}, timeout=timeout) == 1
    found = items.find({"n": {"$gt": 0}}, sort="-n", limit=2, timeout=timeout)
    assert ([each["n"] for each in found], found.total) == ([4, 2], 3)
    assert items.aggregate([{"$count": "n"}], timeout=timeout) == [{"n": 4}]
    assert items.delete_many({"new"}, timeout=timeout) == 1
    items.clear(timeout=timeout)
    assert items.count(timeout=timeout) == 0


def test_an_invalid_timeout_is_rejected(db):
    items = db["items"]
    for timeout in (0, -1, float("nan"), True, "1", timedelta(0)):
        for call in (items.count, items.clear):
            with pytest.raises(QueryError, match="timeout must be a positive number of seconds"):
                call(timeout=timeout)
    assert_unchanged(db)


@pytest.mark.needs("atomic")
def test_tasks_time_out_and_stop_when_they_are_cancelled(scratch):
    async def main():
        async with await scratch.open_async() as db:
            items = await db.create_collection("items")
            await items.put_many(DOCUMENTS.items(), timeout=LONG)
            calls = [(items.aggregate, ENDLESS_PIPELINE), (items.find_one, ENDLESS_FILTER)]
            calls += [(items.update_where, {}, LATE)]
            for call, *args in calls:
                with pytest.raises(QueryTimeoutError):
                    await call(*args, timeout=SHORT)
                task = asyncio.ensure_future(call(*args))
                for _ in attempts():
                    if is_evaluating():
                        break
                    await asyncio.sleep(0.001)
                task.cancel()
                await asyncio.wait([task])
                await asyncio.to_thread(eventually, lambda: not is_evaluating())
            assert {each.id: each.to_dict() for each in await items.find()} == DOCUMENTS

    run_async(main())


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_a_transaction_continues_after_a_timeout(db):
    with db.transaction() as transaction:
        transaction.put("items", "new", {"n": 3})
        for call in (transaction.find, transaction.find_one, transaction.count):
            with pytest.raises(QueryTimeoutError):
                call("items", ENDLESS_FILTER, timeout=SHORT)
        assert transaction.count("items", timeout=LONG) == 4
    assert len(db["items"]) == 4
