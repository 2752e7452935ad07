"""The steps that scheduler.py runs in a load generator. No single call is timed."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

QUEUE, PLAIN = "scheduled", "plain"
BODY = {"task": "resize", "argument": "x" * 80}
THREADS, TASKS, BATCH = 16, 256, 100
LEASE_S = 600


class Steps:
    """Each step makes about *count* calls, and returns a list with a true item for each."""

    def __init__(self, db: Any, for_tasks: Callable[[], Any]) -> None:
        self._queue, self._plain = db.queue(QUEUE, lease=LEASE_S), db[PLAIN]
        self._for_tasks, self._pool = for_tasks, ThreadPoolExecutor(THREADS)
        self._held: list[Any] = []

    def _in_threads(self, call: Callable[[Any], Any], values: Sequence[Any]) -> list[Any]:
        parts = self._pool.map(lambda n: [*map(call, values[n::THREADS])], range(THREADS))
        return [result for part in parts for result in part]

    def _in_tasks(self, call: Callable[..., Awaitable[Any]], count: int, *args: Any) -> list[Any]:
        async def task() -> list[bool]:
            return [await call(*args) is not None for _ in range(-(-count // TASKS))]

        async def tasks() -> list[list[bool]]:
            return await asyncio.gather(*(task() for _ in range(TASKS)))

        return [result for part in asyncio.run(tasks()) for result in part]

    def write(self, count: int) -> list[Any]:
        return self._in_threads(lambda n: self._plain.put(f"k{n}", BODY), range(count))

    def put(self, count: int) -> list[Any]:
        return self._in_threads(self._queue.put, count * [BODY])

    def claim(self, count: int) -> list[Any]:
        self._held = self._in_threads(lambda _: self._queue.claim(), range(count))
        return self._held

    def done(self, count: int) -> list[Any]:
        return self._in_threads(lambda job: job.done(), self._held[:count])

    def put_many(self, count: int) -> list[Any]:
        return [id for _ in range(0, count, BATCH) for id in self._queue.put_many(BATCH * [BODY])]

    def claim_many(self, count: int) -> list[Any]:
        batches = (self._queue.claim_many(BATCH, renew=False) for _ in range(0, count, BATCH))
        return [job for batch in batches for job in batch]

    def get(self, count: int) -> list[Any]:
        return [self._plain.get("k0") is not None for _ in range(count)]

    def find_one(self, count: int) -> list[Any]:
        return [self._plain.find_one({"task": "resize"}) is not None for _ in range(count)]

    def await_get(self, count: int) -> list[Any]:
        return self._in_tasks(self._for_tasks()[PLAIN].get, count, "k0")

    def await_put(self, count: int) -> list[Any]:
        return self._in_tasks(self._for_tasks()[PLAIN].put, count, "k0", BODY)


def run_handlers(queue: Any, concurrency: int, seconds: float) -> list[str]:
    """Run `queue.work` for a time, and return the ids of the jobs."""
    ids: list[str] = []
    stop, end = threading.Event(), time.monotonic() + seconds

    def handle(job: Any) -> None:
        ids.append(job.id)
        if time.monotonic() > end:
            stop.set()

    timer = threading.Timer(seconds + 1, stop.set)  # for a queue that runs empty
    timer.start()
    queue.work(handle, concurrency=concurrency, stop=stop, signals=False)
    timer.cancel()
    return ids


def run_workers(queue: Any, concurrency: int, seconds: float) -> list[str]:
    """Like `run_handlers`, with threads that call `claim` and `done`."""
    end = time.monotonic() + seconds

    def loop(_: int) -> list[str]:
        mine: list[str] = []
        while (not mine or time.monotonic() < end) and (job := queue.claim()) and job.done():
            mine.append(job.id)
        return mine

    with ThreadPoolExecutor(concurrency) as threads:
        return [id for mine in threads.map(loop, range(concurrency)) for id in mine]


CONSUMERS = {"handlers": run_handlers, "workers": run_workers}
