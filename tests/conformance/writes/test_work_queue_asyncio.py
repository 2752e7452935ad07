"""The job queue and the lock with asyncio, on every backend."""

import asyncio

import pytest

import velocity
from support.queues import HOUR
from support.waiting import DEADLINE, eventually, run_async
from velocity.py.aio.arguments import ITEMS_MAX
from velocity.py.runtime.runner import THREADS_MAX

pytestmark = pytest.mark.needs("atomic")


def test_waiting_tasks_get_each_job_once_and_leave_the_executor_free(scratch):
    async def work(queue, topic):
        async with await queue.claim(topic, wait=None) as job:
            return job.topic, job.body

    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", lease=HOUR)
            topics = [f"t{n}" for n in range(THREADS_MAX + 1)] + ["shared"] * 4
            workers = [asyncio.create_task(work(queue, topic)) for topic in topics]
            assert await queue.claim("shared", wait=0.01) is None
            for n, topic in enumerate(topics):
                await queue.put(n, topic=topic)
            assert sorted(await asyncio.gather(*workers)) == sorted(zip(topics, range(100)))
            assert await queue.jobs.count() == 0

    run_async(main())


def test_a_release_postpones_a_job(scratch):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", lease=HOUR)
            id = await queue.put(1)
            assert await (await queue.claim()).release(delay=HOUR)
            job = await queue.get(id)
            assert (job.state, job.attempts) == ("delayed", 0) and await queue.claim() is None

    run_async(main())


def test_a_cancelled_claim_keeps_no_job(scratch):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", lease=HOUR)
            waits = queue._sync._state._waits
            idle = asyncio.create_task(queue.claim(wait=None))
            await asyncio.to_thread(eventually, lambda: waits)
            idle.cancel()
            await asyncio.wait([idle])
            assert idle.cancelled()
            await asyncio.to_thread(eventually, lambda: not waits)
            id = await queue.put("a")
            await queue.put("b", topic="other")
            claiming = asyncio.create_task(
                queue.claim_many(ITEMS_MAX + 1, "default")
            )  # in a thread
            await asyncio.sleep(0)
            claiming.cancel()
            await asyncio.wait([claiming])
            info = await queue.get(id)
            assert claiming.cancelled() and (await queue.jobs.get(id))["claims"] == 1
            assert (info.state, info.attempts) == ("ready", 0) and (await queue.claim()).id == id

    run_async(main())


def test_transactions_and_results(scratch):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs", lease=HOUR, keep=HOUR)
            async with db.transaction() as tx:
                id = await tx.enqueue(queue, "a", topic="t", priority=2)
            result = asyncio.create_task(queue.wait(id, DEADLINE))
            [job] = await queue.claim_many(5, "t")
            assert await job.retry() and not job.lost
            with pytest.raises(velocity.ConflictError):
                async with db.transaction() as tx:
                    await tx.done(job)
            job = await queue.job((await queue.claim()).receipt)
            async with db.transaction() as tx:
                await tx.done(job, job.priority + job.attempts)
            assert (await result).result == 4 and await db.list_queues() == ["jobs"]

    run_async(main())


def test_a_lock_excludes_other_tasks(scratch):
    async def hold(db, inside):
        async with db.lock("a", lease=HOUR) as lock:
            inside.append(lock.fence)
            assert not await db.lock("a").acquire(wait=0) and await lock.locked()
            assert inside[-1] == lock.fence

    async def main():
        async with scratch.open_async() as db:
            inside = []
            await asyncio.gather(*(hold(db, inside) for _ in range(4)))
            assert inside == sorted(set(inside)) and len(inside) == 4
            acquiring = asyncio.create_task(db.lock("a").acquire())
            await asyncio.sleep(0)
            acquiring.cancel()
            await asyncio.wait([acquiring])
            assert acquiring.cancelled() and not await db.lock("a").locked()

    run_async(main())


@pytest.mark.needs("queue_rules")
def test_waiting_tasks_follow_pauses_keys_and_stored_settings(scratch):
    async def main():
        async with scratch.open_async() as db:
            queue = await db.queue("jobs")
            await queue.configure(lease=HOUR, keep=HOUR)
            await queue.pause("t")
            claiming = asyncio.create_task(queue.claim("t", wait=None))
            async with db.transaction() as tx:
                ids = [await tx.enqueue(queue, n, topic="t", key="k") for n in range(2)]
            assert await queue.claim(wait=0.01) is None and not claiming.done()
            await queue.resume("t")
            first, claiming = await claiming, asyncio.create_task(queue.claim("t", wait=None))
            assert first.key == "k" and not await first.fetch_cancelled()
            assert await queue.cancel(ids[0], running=True) and await first.fetch_cancelled()
            assert not claiming.done() and await first.release()
            assert await queue.done_many([await claiming], ["result"]) == [True]
            assert await queue.wait(ids[0]) is None
            assert (await queue.wait(ids[1])).result == "result"

    run_async(main())
