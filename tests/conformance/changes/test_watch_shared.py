"""One watch that several threads or tasks use."""

import asyncio
import threading

import pytest

from support.waiting import eventually, join, run_async
from velocity.aio import AsyncWatch

pytestmark = pytest.mark.needs("watch")


def test_timeout_applies_while_another_thread_waits(users):
    watch = users.watch()
    heard = []
    thread = threading.Thread(target=lambda: heard.extend(event.id for event in watch))
    thread.start()
    users.put("a", {})
    eventually(lambda: heard)
    assert watch.next(timeout=0.001) is None
    watch.close()
    join(thread)
    assert heard == ["a"]


class FirstIsLate:
    """Runs the reads of an AsyncWatch inline, and delays the first result until `let_go` is set."""

    def __init__(self):
        self.has_read, self.let_go = asyncio.Event(), asyncio.Event()

    async def __call__(self, read):
        result = read()
        if not self.has_read.is_set():
            self.has_read.set()
            await self.let_go.wait()
        return result


@pytest.mark.needs("synchronous_api", "ordered_batches")
def test_task_receives_events_buffered_by_another_task(users):
    async def main():
        run = FirstIsLate()
        async with AsyncWatch(users.watch(), run) as watch:
            late = asyncio.create_task(watch.next())
            await run.has_read.wait()
            users.put_many([("a", {}), ("b", {})])
            assert (await watch.next()).id == "a"
            run.let_go.set()
            assert (await late).id == "b"

    run_async(main())


@pytest.mark.needs("synchronous_api")
def test_close_wakes_a_task_that_is_about_to_wait(users):
    async def main():
        run = FirstIsLate()
        watch = AsyncWatch(users.watch(), run)
        late = asyncio.create_task(watch.next())
        await run.has_read.wait()
        await watch.close()
        run.let_go.set()
        assert await late is None

    run_async(main())
