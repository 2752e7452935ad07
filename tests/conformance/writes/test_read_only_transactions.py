"""run_transaction repeats a function that has only read on a snapshot."""

import asyncio

import pytest

from support.blocks import outside
from support.queues import HOUR
from support.threads import repeating
from support.waiting import run_async
from velocity import ConflictError

pytestmark = pytest.mark.needs("atomic", "queries_in_transactions", "snapshots")

READS = {
    "get": lambda tx, name: tx.get(name, "a")["n"],
    "get_many": lambda tx, name: tx.get_many(name, ["a", "z"])[0]["n"],
    "find": lambda tx, name: tx.find(name, {"n": {"$gte": 0}}).documents[0]["n"],
    "find_one": lambda tx, name: tx.find_one(name, sort="-n")["n"],
    "count": lambda tx, name: tx.count(name, {"added": True}),
    "total": lambda tx, name: tx.find(name, limit=0).total - 1,
    "scan": lambda tx, name: sum(each.get("n", 0) for each in tx.scan(name)),
}
each_read = pytest.mark.parametrize("read", READS.values(), ids=READS)


@pytest.fixture
def db(scratch):
    db = scratch.open()
    for name in ("left", "right", "log"):
        db.create_collection(name).put("a", {"n": 0})
    return db


def advance(db):
    """Add one to the result of each read, in both collections."""
    tx = db.transaction()
    for name in ("left", "right"):
        tx.update(name, "a", {"$inc": {"n": 1}})
        tx.add(name, {"added": True})
    outside(tx.commit)


def report(db, calls, read=READS["get"]):
    def function(tx):
        left = read(tx, "left")
        advance(db)
        calls.append((left, read(tx, "right")))
        return calls[-1]

    return function


@each_read
def test_the_second_call_reads_one_state_even_after_the_timeout(db, read):
    calls = []
    assert db.run_transaction(report(db, calls, read), timeout=0) == (1, 1)
    assert calls == [(0, 1), (1, 1)]


def test_max_attempts_still_limits_the_calls(db):
    calls = []
    with pytest.raises(ConflictError):
        db.run_transaction(report(db, calls), max_attempts=1)
    assert len(calls) == 1


def test_only_the_exception_from_one_state_propagates(db):
    kept = []

    def function(tx):
        kept.append(tx)
        raise LookupError(*report(db, [])(tx))

    with pytest.raises(LookupError) as raised:
        db.run_transaction(function, max_attempts=5)
    assert raised.value.args == (1, 1)
    assert not db.stats().extra.get("snapshots")


def test_a_conflict_that_the_function_raises_ends_at_the_timeout(db):
    calls = []

    def function(tx):
        calls.append(tx.get("left", "a"))
        raise ConflictError("of another call")

    with pytest.raises(ConflictError, match="another call"):
        db.run_transaction(function, timeout=0)
    assert len(calls) == 2


@each_read
@pytest.mark.parametrize("conflicts", [1, 2])
def test_a_write_on_the_snapshot_commits_only_if_the_reads_are_current(db, read, conflicts):
    calls = []

    def function(tx):
        tx.get("log", "a")  # the snapshot is older than the first read of "left"
        if calls and len(calls) < conflicts:
            advance(db)
        calls.append(read(tx, "left"))
        if len(calls) == 1:
            advance(db)
        else:
            tx.put("log", "a", {"n": calls[-1]})

    db.run_transaction(function, max_attempts=3, timeout=HOUR)
    assert calls == list(range(conflicts + 1)) and db.get("log", "a") == {"n": conflicts}


def test_a_job_that_is_completed_on_the_snapshot_is_committed(db):
    queue = db.queue("jobs", lease=HOUR, consistency=db["log"].consistency)
    queue.put("work")
    job, calls = queue.claim(), []
    db.run_transaction(lambda tx: tx.done(job) if calls else report(db, calls)(tx))
    assert job.id not in queue.jobs


def test_a_later_collection_is_read_live_and_validated(db):
    calls = []

    def function(tx):
        result = report(db, calls)(tx)
        if len(calls) == 2:
            outside(db.create_collection("later").put, "a", {"n": 7})
        return len(calls) > 1 and (*result, tx.get("later", "a")["n"])

    assert db.run_transaction(function, max_attempts=3, timeout=HOUR) == (2, 2, 7)


def test_reports_finish_concurrently_with_a_writer(db):
    def difference(tx):
        return READS["find_one"](tx, "left") - READS["count"](tx, "right")

    with repeating(lambda _: advance(db)):
        assert {db.run_transaction(difference, max_attempts=2) for _ in range(20)} == {0}


def test_with_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            counters = await db.create_collection("counters")
            await counters.put_many({id: {"n": 0} for id in "abc"})

            async def function(tx):
                first = await tx.get("counters", "a")
                await asyncio.create_task(counters.update_where({}, {"$inc": {"n": 1}}))
                return [first["n"], *[each["n"] async for each in tx.scan("counters")]]

            assert await db.run_transaction(function, timeout=0) == [1] * 4
            assert not (await db.stats()).extra.get("snapshots")

    run_async(main())
