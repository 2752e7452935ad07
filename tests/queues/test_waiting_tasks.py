"""Any number of asyncio tasks wait for jobs, locks and results on a few threads and connections."""

import asyncio
import os
import random
import threading
from functools import partial

import pytest

import velocity
from support.queues import BRIEF, HOUR
from support.waiting import attempts, eventually, run_async
from velocity import aio
from velocity.py.aio.waiting import WAITS_MAX, waiters_of
from velocity.py.api.queue.waits import finished_jobs, ready_topics
from velocity.py.runtime.runner import THREADS_MAX

many = pytest.mark.parametrize("count", [150, pytest.param(1000, marks=pytest.mark.slow)])


@pytest.fixture(params=["embedded", "served"])
def run(request, tmp_path):
    """Runs a coroutine function with an asyncio handle."""
    with velocity.open(tmp_path) as owner:
        open = partial(aio.open, tmp_path)
        if request.param == "served":
            open = partial(aio.connect, velocity.serve(owner, "127.0.0.1:0").addresses[0])

        async def with_handle(main):
            async with open() as db:
                await main(db)

        yield lambda main: run_async(with_handle(main))


def resources():
    return threading.active_count() + len(os.listdir("/dev/fd"))


async def waiting(queue, calls, block=ready_topics):
    """Return a task for each call, once all of them wait."""
    before, tasks = resources(), [asyncio.create_task(call) for call in calls]
    by_key = (waiters := waiters_of(queue._sync._state, block, queue._runner))._by_key
    while len(set().union(*by_key.values())) < len(tasks) or waiters._pending:
        await asyncio.sleep(0.005)
    assert resources() - before < 6 * (THREADS_MAX + WAITS_MAX)  # also those of the server
    return tasks


def shuffled(count):
    return random.Random(1).sample(range(count), count)


@many
def test_each_topic_wakes_its_own_task(run, count):
    async def main(db):
        queues = [await db.queue("jobs") for _ in range(count)]
        claims = [each.claim([f"t{n}", "common"], wait=None) for n, each in enumerate(queues)]
        tasks, order = await waiting(queues[0], claims), shuffled(count)
        for n in order[:20]:
            await queues[0].put(n, topic=f"t{n}")
            assert (await tasks[n]).body == n
        assert sum(task.done() for task in tasks) == 20
        for n in order[20:-20]:
            await queues[0].put(n, topic=f"t{n}")
        assert [(await tasks[n]).body for n in order[:-20]] == order[:-20]
        await queues[0].put_many(range(20), topic="common", delay=BRIEF)
        assert sorted([(await tasks[n]).body for n in order[-20:]]) == list(range(20))

    run(main)


@many
def test_each_lock_wakes_its_own_task(run, count):
    async def main(db):
        held = [db.lock(f"l{n}", lease=HOUR) for n in range(count)]
        assert all([await lock.acquire() for lock in held])
        acquisitions = [db.lock(lock.name).acquire(HOUR) for lock in held]
        tasks = await waiting(await db.queue("velocity_locks"), acquisitions)
        for n in shuffled(count):
            assert not tasks[n].done() and await held[n].release()
        assert all(await asyncio.gather(*tasks))

    run(main)


@many
def test_each_result_wakes_its_own_tasks(run, count):
    async def main(db):
        queue = await db.queue("jobs", keep=HOUR, max_attempts=1)
        ids = await queue.put_many(range(count))
        tasks = await waiting(queue, map(queue.wait, 2 * ids), finished_jobs)
        assert await queue.wait(ids[0], BRIEF) is None
        assert await queue.cancel(ids[0]) and await tasks[0] is None
        await queue.claim(lease=5 * BRIEF, renew=False)
        assert (await tasks[1]).state == "dead"
        while job := await queue.claim():
            await job.done(job.body)
        found = await asyncio.gather(*tasks)
        assert [job and job.result for job in found] == 2 * [None, None, *range(2, count)]

    run(main)


@pytest.mark.parametrize("seed", range(2))
def test_cancellations_and_timeouts_lose_no_job_and_no_wake_up(run, seed):
    choose, topics, done = random.Random(seed), [f"t{n}" for n in range(12)], asyncio.Queue()

    async def work(queue, topics, wait):
        while True:
            if job := await queue.claim(topics, wait=wait):
                done.put_nowait((job.body, job.attempts))

    def start(queue):
        some = choose.sample(topics, choose.randrange(3)) or None
        return asyncio.create_task(work(queue, some, choose.choice([None, 0.002, BRIEF])))

    async def main(db):
        queue = await db.queue("jobs", lease=HOUR)
        tasks = [asyncio.create_task(work(queue, topic, None)) for topic in topics]
        for n in range(60):
            tasks += (passing := [start(queue) for _ in range(3)])
            await asyncio.sleep(choose.random() / 500)
            await queue.put(n, topic=choose.choice(topics))
            for task in passing:
                await asyncio.sleep(choose.choice([0, 0.0001]))
                task.cancel()
            assert await done.get() == (n, 1)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        assert all(task.cancelled() for task in tasks)
        await asyncio.to_thread(eventually, lambda: not queue._sync._state._waits)

    run(main)


@pytest.mark.parametrize("error", [velocity.DatabaseClosedError, velocity.NotFoundError])
def test_all_waits_end_with_their_queue(run, error):
    async def main(db):
        queue = await db.queue("jobs")
        tasks = await waiting(queue, [queue.claim(f"t{n // 2}", wait=None) for n in range(20)])
        tasks += await waiting(queue, map(queue.wait, await queue.put_many([0] * 9)), finished_jobs)
        await (db.drop_collection("jobs") if error is velocity.NotFoundError else db.close())
        assert {*map(type, await asyncio.gather(*tasks, return_exceptions=True))} == {error}

    run(main)


def test_a_task_that_acquires_a_lock_again_follows_those_that_wait(run):
    async def main(db):
        first, second = db.lock("a"), db.lock("a")
        await first.acquire()
        [task] = await waiting(await db.queue("velocity_locks"), [second.acquire()])
        await first.release()
        assert not await first.acquire(wait=BRIEF) and await task

    run(main)


def test_a_task_that_polls_lets_others_run(run):
    async def main(db):
        queue = await db.queue("jobs")
        putting = asyncio.create_task(queue.put("a"))
        for _ in attempts():
            if job := await queue.claim():
                break
        assert job.id == await putting

    run(main)
