"""run_transaction: a function and its commit are retried after a conflict."""

import asyncio
from datetime import timedelta

import pytest

from support.blocks import outside
from support.queues import HOUR
from support.threads import run_threads
from support.waiting import run_async
from velocity import ConfigError, ConflictError

pytestmark = pytest.mark.needs("atomic")


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("counters").put("a", {"n": 0})
    return db


def increment(tx):
    n = tx.get("counters", "a")["n"] + 1
    tx.put("counters", "a", {"n": n})
    return n


def conflicting(db, conflicts, calls):
    def function(tx):
        calls.append(increment(tx))
        if len(calls) <= conflicts:
            outside(db.update, "counters", "a", {"$inc": {"n": 100}})
        return calls[-1]

    return function


def test_concurrent_increments_each_return_their_committed_result(db):
    def work(_):
        return [db.run_transaction(increment, timeout=None) for _ in range(10)]

    assert sorted(sum(run_threads(work, 4), [])) == list(range(1, 41))
    assert db.get("counters", "a")["n"] == 40


def test_each_attempt_reads_again(db):
    calls = []
    assert db.run_transaction(conflicting(db, 2, calls), max_attempts=3, timeout=HOUR) == 201
    assert calls == [1, 101, 201]


@pytest.mark.parametrize(
    ("limit", "attempts"),
    [({"max_attempts": 2}, 2), ({"timeout": 0}, 1), ({"timeout": timedelta()}, 1)],
    ids=["attempts", "seconds", "timedelta"],
)
def test_the_last_conflict_propagates(db, limit, attempts):
    calls = []
    with pytest.raises(ConflictError):
        db.run_transaction(conflicting(db, 99, calls), **limit)
    assert len(calls) == attempts and db.get("counters", "a")["n"] == 100 * attempts


def test_another_exception_rolls_back_without_a_retry(db):
    calls = []
    with pytest.raises(ZeroDivisionError):
        db.run_transaction(lambda tx: calls.append(increment(tx)) or 1 / 0)
    assert calls == [1] and db.get("counters", "a")["n"] == 0


def test_an_exception_after_outdated_reads_is_retried(db):
    db.put("counters", "b", {"n": 0})
    calls = []

    def check_equal(tx):
        a = tx.get("counters", "a")["n"]
        if not calls:
            outside(db.put_many, "counters", {"a": {"n": 1}, "b": {"n": 1}})
        calls.append(tx.put("counters", f"attempt {len(calls)}", {}))
        assert a == tx.get("counters", "b")["n"]

    db.run_transaction(check_equal, timeout=None)
    assert list(db["counters"]) == ["a", "attempt 1", "b"]


def test_a_function_that_has_committed_is_not_repeated(db):
    def function(tx):
        increment(tx)
        tx.commit()
        raise ConflictError("of a later call")

    with pytest.raises(ConflictError, match="later call"):
        db.run_transaction(function, max_attempts=3)
    assert db.get("counters", "a")["n"] == 1


def test_a_lost_lease_is_not_retried(db):
    queue = db.queue("jobs", lease=HOUR, consistency=db["counters"].consistency)
    queue.put("work")
    job, calls = queue.claim(), []
    queue.jobs.delete(job.id)

    def function(tx):
        calls.append(increment(tx))
        tx.done(job)

    with pytest.raises(ConflictError):
        db.run_transaction(function, max_attempts=3)
    assert job.lost and calls == [1] and db.get("counters", "a")["n"] == 0


def test_a_job_that_is_already_settled_is_not_retried(db):
    queue = db.queue("jobs", lease=HOUR)
    queue.put("work")
    job, calls = queue.claim(), []
    job.done()
    with pytest.raises(ConflictError, match="no longer held"):
        db.run_transaction(lambda tx: calls.append(tx.done(job)), max_attempts=3)
    assert len(calls) == 1


def test_invalid_arguments(db):
    async def coroutine(tx):
        increment(tx)

    with pytest.raises(TypeError, match="velocity.aio"):
        db.run_transaction(coroutine)
    for limit in ({"max_attempts": 0}, {"max_attempts": True}, {"timeout": -1}, {"timeout": "1"}):
        with pytest.raises(ConfigError, match=next(iter(limit))):
            db.run_transaction(increment, **limit)


def test_with_asyncio(scratch):
    async def increment(tx):
        n = (await tx.get("counters", "a"))["n"] + 1
        await asyncio.sleep(0)  # lets the other tasks read the same value
        await tx.put("counters", "a", {"n": n})
        return n

    async def main():
        async with scratch.open_async() as db:
            await (await db.create_collection("counters")).put("a", {"n": 0})
            calls = [db.run_transaction(increment, timeout=None) for _ in range(10)]
            assert sorted(await asyncio.gather(*calls)) == list(range(1, 11))

            async def conflicts(tx):
                await increment(tx)
                await asyncio.create_task(db.put("counters", "a", {"n": 0}))

            with pytest.raises(ConflictError):
                await db.run_transaction(conflicts, max_attempts=2)

            async def fails(tx):
                await increment(tx)
                raise KeyError

            with pytest.raises(KeyError):
                await db.run_transaction(fails)
            assert await db.get("counters", "a") == {"n": 0}

    run_async(main())
