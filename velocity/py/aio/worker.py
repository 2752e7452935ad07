"""The worker of AsyncQueue.work. Its runners are tasks, and each job has a task of its own."""

from __future__ import annotations

import asyncio
import inspect
import threading
from collections.abc import Coroutine
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from velocity.py.aio.claims import revocable_claim
from velocity.py.aio.job_threads import job_calls, outlast_job_calls
from velocity.py.api.queue.job import Job, is_stop_request
from velocity.py.api.queue.settlement import (
    Settlement,
    complete_batch,
    release_all,
    unclaim,
)
from velocity.py.api.queue.slots import Claim, Step, Wake
from velocity.py.api.queue.worker import LINGER, Worker, is_async

if TYPE_CHECKING:
    from velocity.py.aio.queue import AsyncQueue


class TaskWorker(Worker):
    def __init__(self, queue: AsyncQueue, *arguments: Any) -> None:
        super().__init__(queue._sync, *arguments)
        self._async_queue, self._in_thread = queue, queue._runner.wait
        self._loop, self._wakeup = asyncio.get_running_loop(), asyncio.Event()
        self._stop_task: asyncio.Task[None] | None = None
        self._runners: set[asyncio.Task[None]] = set()
        self._steps: dict[asyncio.Task[None], Claim | Job] = {}  # those that may be cancelled

    async def run(self, signals: bool) -> None:
        with self._managing(signals):
            if self._stop is not None and is_async(self._stop.wait):
                self._stop_task = asyncio.create_task(self._await_stop())
            try:
                for seconds in self._sleeps():
                    alarm = self._loop.call_later(seconds, self._wakeup.set)
                    await self._wakeup.wait()
                    self._wakeup.clear()
                    alarm.cancel()
            except BaseException as error:
                self._is_graceful = is_stop_request(error)
                raise
            finally:
                self._end()
                await revocable_claim(self._give_up)

    async def _give_up(self) -> None:
        tasks = list(self._runners)
        if self._stop_task is not None:
            self._stop_task.cancel()
            tasks.append(self._stop_task)
        self._cancel_jobs(self._slots.held)
        if tasks:
            await asyncio.wait(tasks, timeout=LINGER)
        if self._slots.held:
            await self._in_thread(self._give_up_jobs)

    async def _await_stop(self) -> None:
        await self._stop.wait()
        self._request_stop()

    def _join_helper(self, thread: threading.Thread) -> None:
        """Do nothing, because a join would block the event loop."""

    def _wake(self) -> None:
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wakeup.set)

    def _start_runner(self) -> None:
        def remove(runner: asyncio.Task[None]) -> None:
            self._runners.remove(runner)
            self._slots.remove_runner(wake)
            self._wakeup.set()

        wake = (woken := asyncio.Event()).set
        self._runners.add(runner := asyncio.create_task(self._run_steps(woken, wake)))
        runner.add_done_callback(remove)

    def _cancel_claims(self) -> None:
        for runner, step in self._steps.items():
            if isinstance(step, Claim) and (step.waits or self._slots.is_stopping):
                runner.cancel()

    def _cancel_jobs(self, jobs: set[Job]) -> None:
        for runner, step in self._steps.items():
            if isinstance(step, Job) and step in jobs:
                runner.cancel()

    def _on_lost(self, jobs: list[Job]) -> None:
        def cancel_handlers() -> None:
            self._cancel_jobs({job for job in jobs if job._is_running})
            self._wakeup.set()

        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(cancel_handlers)

    async def _run_steps(self, woken: asyncio.Event, wake: Wake) -> None:
        runner: Any = asyncio.current_task()
        step: Step | None = None
        while not self._has_ended:
            if step is None and (self._should_stop() or self._slots.is_exhausted):
                self._wakeup.set()
            step = step or self._slots.take(wake)
            if isinstance(step, Claim):
                step = await self._claim(runner, step)
            elif isinstance(step, Job):
                step = await self._in_task(runner, step, self._run_job(step))
            elif isinstance(step, Settlement):
                step = await self._in_task(runner, step.job, self._settle(step))
            elif step is not None:
                with self._completing(step):
                    await self._in_thread(complete_batch, step)
                step = None
            else:
                await woken.wait()
                woken.clear()

    async def _claim(self, runner: asyncio.Task[None], claim: Claim) -> Job | None:
        queue, jobs = self._async_queue, []
        self._steps[runner], (count, wait) = claim, self._terms_of(claim)
        try:
            if count > 1:
                jobs = [job._sync for job in await queue.claim_many(count, self._topics, wait=wait)]
            elif job := await queue.claim(self._topics, wait=wait):
                jobs = [job._sync]
            self._outage.end()
            if jobs and self._admission.is_needed(jobs):
                admit = partial(self._in_thread, self._admission.admit, jobs)
                jobs = []  # a cancellation releases them
                jobs = await revocable_claim(admit, undo=partial(self._in_thread, release_all))
        except Exception as error:
            await asyncio.sleep(self._delay_after(error))
        finally:
            del self._steps[runner]
            first = self._slots.end_claim(claim, jobs)
        if len(jobs) > 1:  # all at once, so that handlers that do not wait also finish together
            self._slots.wake(len(jobs) - 1)
        return first

    async def _in_task(
        self, runner: asyncio.Task[None], job: Job, step: Coroutine[None, None, bool]
    ) -> Claim | None:
        """`step` returns False if it leaves the job for a batch or for the end of `run`."""
        self._steps[runner] = job
        try:
            if await self._loop.create_task(step):
                return self._slots.free(job, not self._should_stop())
        except (Exception, asyncio.CancelledError) as error:
            if isinstance(error, Exception):
                self._request_stop(error)
            if not self._has_ended:
                self._slots.free(job)
        finally:
            del self._steps[runner]
        return None

    async def _run_job(self, held: Job) -> bool:
        if self._should_stop():
            await self._in_thread(release_all, [held])
            return True
        if held._time_limit and self._is_too_late(held):
            await self._in_thread(unclaim, held)
            return True
        job = self._async_queue._wrap(held)
        error: BaseException | None = None
        result, has_returned = None, False
        held._begin_handler(self._scoreboard)
        job_calls.set(set())
        try:
            if inspect.isawaitable(result := self._handler(job)):
                result = await result
            has_returned = True
        except (Exception, SystemExit) as raised:
            error = raised
        except asyncio.CancelledError as raised:
            error = raised
            await outlast_job_calls()
        finally:
            is_late = held._end_handler(has_returned, result)
        if is_late:
            await self._in_thread(self._watchdog.end_late_attempt, held)
            return True
        if error is not None:
            await asyncio.sleep(0)  # if all tasks were cancelled, `run` now ends
            return not self._has_ended and await self._settle(Settlement(held, error=error))
        if self._batch > 1 and self._join_batch(held, result):
            return False
        if not self._async_queue._runner.writes_may_wait:  # the usual case then needs no thread
            with suppress(Exception):
                if await (job._done_with(result) if held._keep else job.done()) or not job.lost:
                    return True
        return await self._settle(Settlement(held, result))

    async def _settle(self, settlement: Settlement) -> bool:
        while delay := await self._in_thread(settlement.attempt, self._memory_waits):
            await asyncio.sleep(delay)
        return True
