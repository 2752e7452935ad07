"""Cancelling a task loses neither its claim nor the cancellation, and does not undo a close."""

import asyncio
import contextlib
import threading

import pytest

import velocity
import velocity.aio
from support.pauses import paused
from support.waiting import DEADLINE, eventually, run_async, wait_until_set
from velocity.py.runtime.runner import THREADS_MAX

JOBS = 5


@pytest.fixture(params=["embedded", "served"])
def opened(request, tmp_path):
    """A function that opens a database with waiting jobs, whose writes are synced."""
    with velocity.open(tmp_path / "data", sync_writes=True) as db:
        db.create_collection("jobs").put_many((f"j{n}", {}) for n in range(JOBS))
        if request.param == "served":
            [address] = velocity.serve(db, "127.0.0.1:0").addresses
            yield lambda: velocity.aio.connect(address, timeout=DEADLINE)
            return
    yield lambda: velocity.aio.open(tmp_path / "data", sync_writes=True)


async def interrupted(work, interrupt):
    """Run `work` as a task, and call `interrupt` with that task while its first claim commits."""
    with paused("commit") as syncing:
        task = asyncio.create_task(work)
        await asyncio.to_thread(wait_until_set, syncing)
        interrupt(task)
        for _ in range(3):  # turns of the loop in which a timeout fires and reaches the task
            await asyncio.sleep(0)
    await asyncio.wait([task])
    return task


@pytest.mark.parametrize("by_name", [False, True])
@pytest.mark.parametrize("call", [("pop", "j0"), ("popitem",)], ids=lambda call: call[0])
def test_a_cancelled_pop_returns_the_document_that_it_has_removed(opened, call, by_name):
    name, *args = call
    taken = []

    async def work(db, jobs):
        pop = getattr(db, name)("jobs", *args) if by_name else getattr(jobs, name)(*args)
        taken.append(await pop)
        await asyncio.Event().wait()

    async def main():
        async with opened() as db:
            jobs = await db.collection("jobs")
            worker = await interrupted(work(db, jobs), lambda worker: worker.cancel())
            assert worker.cancelled()
            assert (len(taken), await jobs.count()) == (1, JOBS - 1)

    run_async(main())


@pytest.mark.parametrize("cancelled", ["the worker", "all new tasks"])
def test_a_worker_that_only_awaits_claims_stops_with_the_job_that_it_has(opened, cancelled):
    claimed = []

    async def work(jobs):
        while (job := await jobs.find_one_and_delete({})) is not None:
            claimed.append(job.id)

    async def main():
        def cancel(worker):
            for task in [worker] if cancelled == "the worker" else asyncio.all_tasks() - earlier:
                task.cancel()

        async with opened() as db:
            jobs, earlier = await db.collection("jobs"), asyncio.all_tasks()
            worker = await interrupted(work(jobs), cancel)
            assert worker.cancelled()
            assert (len(claimed), await jobs.count()) == (1, JOBS - 1)

    run_async(main())


def test_a_timeout_around_a_claim_does_not_revive_a_handled_cancellation(opened):
    timeouts = []

    async def work(jobs):
        asyncio.current_task().cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(0)
        async with asyncio.timeout(None) as timeout:
            timeouts.append(timeout)
            job = await jobs.find_one_and_delete({})
        await asyncio.sleep(0)
        return job

    async def main():
        async with opened() as db:
            jobs = await db.collection("jobs")
            worker = await interrupted(work(jobs), lambda _: timeouts[0].reschedule(0))
            assert timeouts[0].expired()
            assert not worker.cancelled() and await worker is not None

    run_async(main())


def test_a_close_that_is_cancelled_while_all_threads_are_busy_still_closes(opened):
    busy, released = threading.Barrier(THREADS_MAX + 1), threading.Event()

    def slow_ids():
        busy.wait(DEADLINE)
        wait_until_set(released)
        yield "j0"

    async def main():
        db = await opened()
        jobs = await db.collection("jobs")
        reads = [asyncio.create_task(jobs.get_many(slow_ids())) for _ in range(THREADS_MAX)]
        try:
            await asyncio.to_thread(busy.wait, DEADLINE)
            closing = asyncio.create_task(db.close())
            await asyncio.sleep(0)
            closing.cancel()
            await asyncio.wait([closing])
        finally:
            released.set()
        await asyncio.gather(*reads, return_exceptions=True)
        assert closing.cancelled()
        return db

    db = run_async(main())
    eventually(lambda: db.closed)
