"""A job whose result cannot be stored is done without it, and its error has the reason."""

import pytest

import velocity
from support.queues import HOUR
from support.waiting import run_async

pytestmark = pytest.mark.needs("atomic")

UNSTORABLE = {
    "object": object,
    "2**63": lambda: {"n": 2**70},
    "surrogate": lambda: "\ud800",
    "at most": lambda: bytes(17 << 20),
}


def in_blocks(db, queue, jobs, results):
    for job, result in zip(jobs, results, strict=True):
        with job:
            assert job.done(result)


def together(db, queue, jobs, results):
    assert queue.done_many(jobs, results) == [True] * len(jobs)


def in_a_transaction(db, queue, jobs, results):
    with db.transaction() as tx:
        tx.put("effects", "a", {})
        for job, result in zip(jobs, results, strict=True):
            tx.done(job, result)
    assert "a" in db["effects"]


WAYS = [in_blocks, together, in_a_transaction]


def claimed(db, *bodies):
    db.create_collection("effects")
    queue = db.queue("jobs", lease=HOUR, keep=HOUR)
    queue.put_many(bodies)
    return queue, queue.claim_many(len(bodies))


def assert_dropped(info, reason):
    assert (info.state, info.attempts, info.result) == ("done", 1, None)
    assert info.error.startswith("result dropped: ") and reason in info.error


@pytest.mark.parametrize("complete", WAYS)
def test_only_the_invalid_results_are_dropped(db, complete, caplog):
    results = ["first", *(make() for make in UNSTORABLE.values()), "last"]
    queue, jobs = claimed(db, *range(len(results)))
    complete(db, queue, jobs, results)
    first, *dropped, last = (queue.get(job.id) for job in jobs)
    assert (first.result, first.error, last.result, last.error) == ("first", None, "last", None)
    for info, reason in zip(dropped, UNSTORABLE, strict=True):
        assert_dropped(info, reason)
    assert caplog.text.count("done without its result") == len(dropped)
    assert not any(job.lost for job in jobs)


@pytest.mark.parametrize("complete", WAYS)
def test_cyclic_and_too_deep_results_are_dropped(db, complete):
    cyclic, deep = [], 1
    cyclic.append({"parent": cyclic})
    for _ in range(200):
        deep = [deep]
    queue, jobs = claimed(db, 0, 1, 2)
    complete(db, queue, jobs, [cyclic, deep, "kept"])
    assert_dropped(queue.get(jobs[0].id), "")
    assert_dropped(queue.get(jobs[1].id), "")
    assert queue.get(jobs[2].id).result == "kept"


@pytest.mark.needs("unique_indexes")
@pytest.mark.parametrize("complete", WAYS)
def test_a_result_that_violates_a_unique_index_is_dropped(db, complete):
    queue, [first, second] = claimed(db, 0, 1)
    queue.jobs.create_index("result", unique=True, where={"result": "same"})
    first.done("same")
    complete(db, queue, [second], ["same"])
    assert queue.get(first.id).result == "same"
    assert_dropped(queue.get(second.id), "UniqueError")


@pytest.mark.slow
@pytest.mark.parametrize("complete", WAYS)
def test_a_job_is_done_also_if_its_result_exceeds_a_call_of_a_cluster(db, complete):
    queue, jobs = claimed(db, 0)
    complete(db, queue, jobs, [bytes(9 << 20)])
    info = queue.get(jobs[0].id)
    assert info.state == "done" and (info.result is None) == (info.error is not None)


@pytest.mark.slow
@pytest.mark.needs("large_writes", "single_node")
@pytest.mark.parametrize("complete", WAYS)
def test_a_result_that_does_not_fit_next_to_its_body_is_dropped(db, complete):
    queue, jobs = claimed(db, 0, bytes(9 << 20))
    complete(db, queue, jobs, ["kept", bytes(9 << 20)])
    assert queue.get(jobs[0].id).result == "kept"
    assert_dropped(queue.get(jobs[1].id), "")


@pytest.mark.parametrize("complete", WAYS)
def test_a_result_is_dropped_in_a_full_database(complete):
    with velocity.open(max_memory="8MB") as db:
        queue, jobs = claimed(db, 0)
        complete(db, queue, jobs, [bytes(14 << 20)])
        assert_dropped(queue.get(jobs[0].id), "no memory")


@pytest.mark.parametrize("complete", WAYS)
def test_default_converts_a_result_once_and_may_raise(complete):
    with velocity.open(default=list) as db:
        queue, jobs = claimed(db, 0, 1, 2)
        complete(db, queue, jobs, [iter([1]), iter([2**70]), object()])
        assert queue.get(jobs[0].id).result == [1]
        assert_dropped(queue.get(jobs[1].id), "2**63")
        assert_dropped(queue.get(jobs[2].id), "TypeError")


def test_a_transaction_that_fails_by_its_own_writes_completes_no_job():
    with velocity.open(max_memory="8MB") as db:
        queue, [job] = claimed(db, 0)
        with pytest.raises(velocity.MemoryLimitError), db.transaction() as tx:
            tx.put("effects", "a", {"data": bytes(14 << 20)})
            tx.done(job, "result")
        assert (queue.get(job.id).state, queue.get(job.id).error) == ("held", None)


def test_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", lease=HOUR, keep=HOUR)
            ids = await queue.put_many(range(3))
            first, second, third = await queue.claim_many(3)
            async with first:
                assert await first.done(object())
            assert await queue.done_many([second], [object()]) == [True]
            async with db.transaction() as tx:
                await tx.done(third, object())
            for id in ids:
                assert_dropped(await queue.get(id), "object")

    run_async(main())
