"""Queue.work and AsyncQueue.work, on every backend."""

import asyncio
import functools
import inspect
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta

import pytest

import velocity
from support.queues import BRIEF, HOUR, counted
from support.waiting import DEADLINE, attempts, run_async, wait_until_set

pytestmark = pytest.mark.needs("atomic")


async def awaited(result):
    return await result if inspect.isawaitable(result) else result


async def until(condition):
    for _ in attempts():
        if await asyncio.to_thread(condition):
            return
        await asyncio.sleep(0.005)


class Scene:
    """Runs the same coroutine function as a handler of either kind. `queue` is synchronous."""

    def __init__(self, db, queue):
        self.db, self.worked, self.queue = db, queue, getattr(queue, "_sync", queue)
        self.stop = threading.Event()

    def work(self, handler, **options):
        options["stop"] = self.stop
        if self.worked is not self.queue:
            return self.worked.work(handler, **options)

        def in_thread(job):
            async def caught():  # SystemExit would stop the loop
                try:
                    return await handler(job), None
                except BaseException as error:
                    return None, error

            result, error = run_async(caught())
            if error is not None:
                raise error
            return result

        return asyncio.to_thread(self.queue.work, in_thread, **options)

    async def work_until(self, condition, handler, **options):
        worker = asyncio.create_task(self.work(handler, **options))
        try:
            await until(lambda: worker.done() or condition())
        finally:
            self.stop.set()
            await worker

    def has(self, **counts):
        return lambda: counted(self.queue) == counts


@pytest.fixture(params=["threads", "tasks"])
def run(request, scratch):
    @asynccontextmanager
    async def opened():
        yield await asyncio.to_thread(scratch.open)

    async def main(test, settings):
        async with opened() if request.param == "threads" else scratch.open_async() as db:
            await test(
                Scene(db, await awaited(db.queue("jobs", lease=HOUR, keep=HOUR, **settings)))
            )

    return lambda test, **settings: run_async(main(test, settings))


def test_each_job_of_the_topics_runs_once_and_has_its_result(run):
    async def test(scene):
        async def square(job):
            seen.append(job.body)
            return job.body**2

        seen, ids = [], scene.queue.put_many(range(20), topic="a")
        scene.queue.put(0, topic="b")
        ids.append(scene.queue.put(20, topic="a", delay=BRIEF))
        await scene.work_until(scene.has(done=21, ready=1), square, concurrency=3, topics="a")
        assert [scene.queue.get(id).result for id in ids] == [n**2 for n in sorted(seen)]

    run(test)


def test_slow_handlers_delay_no_other_job_and_none_is_claimed_ahead(run):
    async def test(scene):
        async def handler(job):
            if job.body == "slow":
                started.append(job.id)
                await until(scene.stop.is_set)

        def is_saturated():  # a stop would release a held job whose handler has not started
            return len(started) == 4 and counted(scene.queue) == {"done": 7, "held": 4, "ready": 4}

        started = []
        scene.queue.put_many(["fast", "slow", "fast"] * 5)
        await scene.work_until(is_saturated, handler, concurrency=4)
        assert counted(scene.queue) == {"done": 11, "ready": 4}

    run(test)


def test_a_stop_finishes_the_running_jobs_and_starts_no_others(run):
    async def test(scene):
        scene.queue.put_many(range(5))
        started = []

        async def handler(job):
            started.append(job.body)
            await until(scene.stop.is_set)

        await scene.work_until(lambda: len(started) == 3, handler, concurrency=3)
        await scene.work(handler)
        assert counted(scene.queue) == {"done": 3, "ready": 2}

    run(test)


def test_the_end_of_the_grace_period_returns_a_job_to_its_position(run):
    async def test(scene):
        async def handler(job):
            started.append(job)
            scene.stop.set()
            await until(ended.is_set)

        started, ended = [], threading.Event()
        scene.queue.put_many(["first", "second"])
        await scene.work(handler, grace=BRIEF)
        assert started[0].lost
        ended.set()
        job = scene.queue.claim()
        assert (job.body, job.attempts) == ("first", 1) and job.done()

    run(test)


@pytest.mark.parametrize("kind", [ValueError, SystemExit, asyncio.CancelledError])
def test_an_exception_retries_the_job_after_a_delay(run, kind, caplog):
    async def test(scene):
        async def handler(job):
            scene.stop.set()
            raise kind("no route")

        id = scene.queue.put(0)
        await scene.work(handler)
        info = scene.queue.get(id)
        assert info.attempts == 1 and "no route" in info.error and "in handler" in info.traceback
        assert info.due - info.started >= timedelta(seconds=0.5)
        assert f"job {id!r} of 'jobs' failed in attempt 1" in caplog.text

    run(test)


@pytest.mark.needs("queue_rules")
def test_a_stored_backoff_replaces_the_default(run):
    async def test(scene):
        async def handler(job):
            raise ValueError

        scene.queue.configure(backoff=0)
        id = scene.queue.put(0)
        await scene.work_until(scene.has(dead=1), handler)
        assert scene.queue.get(id).attempts == 15

    run(test, max_attempts=15)


@pytest.mark.parametrize("concurrency", [1, 5])
def test_a_result_that_cannot_be_stored_is_dropped_and_its_job_is_done(run, concurrency):
    async def test(scene):
        async def handler(job):
            return results[job.body]

        results = [object(), 2**70, "\ud800", bytes(17 << 20), "fine"]
        ids = scene.queue.put_many(range(5))
        await scene.work_until(scene.has(done=5), handler, concurrency=concurrency)
        assert {scene.queue.get(id).attempts for id in ids} == {1}
        *dropped, kept = map(scene.queue.get, ids)
        assert all(job.result is None and "result dropped: " in job.error for job in dropped)
        assert "object" in dropped[0].error and (kept.result, kept.error) == ("fine", None)

    run(test)


def test_a_handler_may_settle_its_job(run, caplog):
    async def test(scene):
        async def handler(job):
            await awaited(getattr(job, job.id)(job.body))
            return object()

        for method in ("done", "fail", "retry"):
            scene.queue.put(HOUR, id=method)
        await scene.work_until(scene.has(done=1, dead=1, delayed=1), handler)
        assert scene.queue.get("done").result == HOUR and "of 'jobs'" not in caplog.text

    run(test)


def test_suspects_take_turns_while_other_jobs_run(run):
    async def test(scene):
        async def handler(job):
            started.append(job.body)
            if job.body == "suspect":
                await until(has_ended.is_set)

        def check():
            if not has_ended.is_set() and counted(scene.queue).get("done") == 5 < len(started):
                assert started.count("suspect") == 1
                has_ended.set()
            return counted(scene.queue) == {"done": 7}

        started, has_ended = [], threading.Event()
        scene.queue.put_many(["suspect", "suspect"], priority=1)
        scene.queue.claim_many(2, lease=BRIEF, renew=False)
        await until(scene.has(ready=2))
        scene.queue.put_many(["other"] * 5)
        await scene.work_until(check, handler, concurrency=3)

    run(test, max_attempts=2)


async def hang(ended):
    """Wait for an event, and ignore a cancellation as a thread would."""
    while not ended.is_set():
        with suppress(asyncio.CancelledError):
            await until(ended.is_set)


@pytest.mark.needs("queue_rules")
@pytest.mark.parametrize("stored", [{}, {"backoff": HOUR}])
def test_a_handler_that_returns_after_its_time_limit_has_failed(run, stored):
    async def test(scene):
        async def complete_late(job):
            await until(lambda: job.lost)
            outcomes.append(await awaited(job.done()))

        async def handler(job):
            scene.stop.set()
            late = asyncio.create_task(complete_late(job))
            with suppress(asyncio.CancelledError):  # it may arrive before or during `done`
                await asyncio.wait([late], timeout=DEADLINE)
            await asyncio.wait([late], timeout=DEADLINE)

        outcomes = []
        scene.queue.configure(time_limit=2, **stored)
        id = scene.queue.put(0)
        began = datetime.now(UTC)  # a worker counts the limit from its request, before `started`
        await scene.work(handler)
        await until(lambda: outcomes)
        info = scene.queue.get(id)
        assert (outcomes, info.attempts, info.error) == ([False], 1, "the time limit was exceeded")
        assert info.due - began >= timedelta(seconds=2 + stored.get("backoff", 0.9))

    run(test)


@pytest.mark.needs("queue_rules")
def test_a_job_does_not_start_beside_its_abandoned_handler(run):
    async def test(scene):
        async def handler(job):
            starts.append(has_ended.is_set())
            await hang(has_ended)

        def check():
            if scene.queue.jobs[id].get("claims", 0) > 2:
                has_ended.set()
            return counted(scene.queue) == {"done": 1}

        starts, has_ended = [], threading.Event()
        scene.queue.configure(time_limit=1, backoff=0)
        id = scene.queue.put(0)
        await scene.work_until(check, handler, concurrency=2)
        assert starts == [False, True] and scene.queue.get(id).attempts == 2

    run(test)


@pytest.mark.needs("queue_rules")
def test_jobs_that_wait_for_an_abandoned_handler_do_not_die(run, caplog):
    async def test(scene):
        def check():
            if caplog.text.count("the attempt does not count") == 2:
                has_ended.set()
            return counted(scene.queue) == {"dead": 1, "done": 2}

        has_ended = threading.Event()
        scene.queue.configure(time_limit=1)
        guilty, *_ = scene.queue.put_many(range(3))
        await scene.work_until(check, lambda job: hang(has_ended))
        assert scene.queue.get(guilty).state == "dead"

    run(test, max_attempts=1)


@pytest.mark.needs("queue_rules")
def test_a_handler_past_its_time_limit_blocks_neither_a_slot_nor_a_stop(run, caplog):
    async def test(scene):
        async def handler(job):
            if job.body == "last":
                scene.stop.set()
            try:
                await until(ended.is_set)
            finally:
                left.append(job.body)

        ended, left = threading.Event(), []
        scene.queue.configure(time_limit=0.2)
        scene.queue.put_many(["first", "last"])
        await scene.work(handler)
        assert left == ([] if scene.worked is scene.queue else ["first", "last"])
        ended.set()
        assert caplog.text.count("abandoning the handler") == 2

    run(test, max_attempts=1)


@pytest.mark.needs("queue_rules")
def test_too_many_abandoned_handlers_end_the_worker(run, monkeypatch):
    async def test(scene):
        ended = threading.Event()
        scene.queue.configure(time_limit=BRIEF)
        scene.queue.put_many(range(10))
        with pytest.raises(velocity.QueryTimeoutError, match="handlers of lost jobs"):
            await scene.work(lambda job: hang(ended))
        ended.set()

    monkeypatch.setattr("velocity.py.api.queue.worker.ABANDONED_MAX", 1)
    monkeypatch.setattr("velocity.py.aio.worker.LINGER", BRIEF)
    run(test, max_attempts=None)


def test_a_permanent_error_ends_the_worker(run):
    async def test(scene):
        async def handler(job):
            await awaited(scene.db.drop_collection("jobs"))

        scene.queue.put(0)
        with pytest.raises(velocity.NotFoundError):
            await scene.work(handler, concurrency=2)
        assert not scene.stop.is_set()

    run(test)


def test_an_exception_after_the_commit_does_not_repeat_the_job(scratch):
    def handler(job):
        db.run_transaction(lambda tx: tx.done(job, tx.enqueue(queue, 1, id="next")))
        stop.set()
        raise ValueError

    db, stop = scratch.open(), threading.Event()
    queue = db.queue("jobs", lease=HOUR, keep=HOUR)
    id = queue.put(0)
    queue.work(handler, stop=stop)
    assert queue.get(id).result == "next" and counted(queue) == {"done": 1, "ready": 1}


def test_closing_the_database_ends_the_worker(scratch):
    db, started = scratch.open(), threading.Event()
    queue = db.queue("jobs", lease=HOUR)
    queue.put(0)
    with ThreadPoolExecutor(1) as thread:
        worker = thread.submit(queue.work, lambda job: job.done() and started.set(), concurrency=2)
        wait_until_set(started)
        db.close()
        assert isinstance(worker.exception(DEADLINE), velocity.DatabaseClosedError)


def test_a_coroutine_that_never_ran_does_not_complete_its_job(scratch):
    queue, stop = scratch.open().queue("jobs", lease=HOUR, max_attempts=1), threading.Event()
    id = queue.put(0)
    queue.work(lambda job: awaited(stop.set()), stop=stop)
    assert "async def" in queue.get(id).error


def test_a_decorated_async_handler_stops_the_worker_and_uses_no_attempt(scratch):
    queue = scratch.open().queue("jobs", lease=HOUR, max_attempts=1)
    id = queue.put(0)
    with pytest.raises(velocity.QueryError, match="velocity.aio"):
        queue.work(functools.wraps(awaited)(lambda job: awaited(job)))
    assert (queue.get(id).state, queue.get(id).attempts) == ("ready", 0)


def test_invalid_arguments_claim_nothing(scratch):
    queue = scratch.open().queue("jobs")
    id = queue.put(0)
    for name, values in {
        "handler": [None, awaited, attempts],
        "concurrency": [0, True, 10**6],
        "stop": [True, asyncio.Event()],
        "grace": [-1],
        "topics": [[]],
    }.items():
        for value in values:
            with pytest.raises(velocity.QueryError):
                queue.work(**{"handler": print, name: value})
    assert queue.get(id).attempts == 0


@pytest.mark.parametrize("everything", [False, True])
def test_cancellation_ends_the_handlers_and_releases_their_jobs(scratch, everything):
    async def main():
        async def handler(job):
            try:
                tasks.append(asyncio.current_task())
                await asyncio.sleep(HOUR)
            finally:
                cleaned.append(job.body)

        async with scratch.open_async() as db:
            queue, tasks, cleaned = await db.queue("jobs", lease=HOUR), [], []
            await queue.put_many(range(3))
            worker = asyncio.create_task(queue.work(handler, concurrency=2))
            await until(lambda: len(tasks) == 2)
            for task in [*tasks * everything, worker]:
                task.cancel()
            await asyncio.wait([worker])
            assert worker.cancelled() and sorted(cleaned) == [0, 1]
            jobs = await queue.claim_many(3)
            assert [(job.body, job.attempts) for job in jobs] == [(0, 1), (1, 1), (2, 1)]

    run_async(main())


def test_one_signal_stops_all_workers_and_reaches_the_handler_of_the_program(scratch):
    async def main():
        async def handler(job):
            signal.raise_signal(signal.SIGTERM)

        async with scratch.open_async() as db:
            queue, stop = await db.queue("jobs", lease=HOUR), asyncio.Event()
            await queue.put(0)
            deaf = asyncio.create_task(queue.work(handler, stop=stop, signals=False))
            await asyncio.gather(queue.work(handler), queue.work(handler))
            assert not deaf.done()
            stop.set()
            await deaf

    received = []
    previous = signal.signal(signal.SIGTERM, own := lambda number, _: received.append(number))
    try:
        run_async(main())
    finally:
        assert signal.signal(signal.SIGTERM, previous) is own
    assert received == [signal.SIGTERM]
