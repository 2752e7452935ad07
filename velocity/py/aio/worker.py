"""The worker of AsyncQueue.work. Its slots are tasks, and each job has a task of its own."""

from __future__ import annotations

import asyncio
import inspect
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from velocity._core.errors import VelocityError
from velocity.py.aio.claims import revocable_claim
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.settlement import Settlement, release_all
from velocity.py.api.queue.slots import Slot
from velocity.py.api.queue.worker import LINGER, Worker, is_async

if TYPE_CHECKING:
    from velocity.py.aio.queue import AsyncJob, AsyncQueue


class TaskWorker(Worker):
    def __init__(self, queue: AsyncQueue, *arguments: Any) -> None:
        super().__init__(queue._sync, *arguments)
        self._async_queue, self._in_thread = queue, queue._runner.wait
        self._loop, self._wakeup = asyncio.get_running_loop(), asyncio.Event()
        self._stop_task: asyncio.Task[None] | None = None

    async def run(self, signals: bool) -> None:
        with self._supervising(signals):
            if self._stop is not None and is_async(self._stop.wait):
                self._stop_task = asyncio.create_task(self._await_stop())
            try:
                for seconds in self._sleeps():
                    alarm = self._loop.call_later(seconds, self._wakeup.set)
                    await self._wakeup.wait()
                    self._wakeup.clear()
                    alarm.cancel()
            finally:
                await revocable_claim(partial(self._give_up, self._end()))

    async def _give_up(self, unfinished: dict[Slot, Job]) -> None:
        tasks = [slot.runner for slot in self._slots.all]
        if self._stop_task is not None:
            self._stop_task.cancel()
            tasks.append(self._stop_task)
        for slot in unfinished:
            slot.runner.cancel()
        if tasks:
            await asyncio.wait(tasks, timeout=LINGER)
        if unfinished:
            await self._in_thread(release_all, unfinished.values())

    async def _await_stop(self) -> None:
        await self._stop.wait()
        self._request_stop()

    def _wake(self) -> None:
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._wakeup.set)

    def _start(self, slot: Slot) -> None:
        slot.runner = asyncio.create_task(self._run_slot(slot))
        slot.runner.add_done_callback(lambda _: self._remove(slot))

    def _cancel_claims(self) -> None:
        for slot in self._slots.active():
            if slot.job is None and (self._is_stopping or not slot.claims_alone):
                slot.runner.cancel()

    def _abandon(self, slot: Slot, job: Job) -> None:
        super()._abandon(slot, job)
        slot.runner.cancel()

    async def _run_slot(self, slot: Slot) -> None:
        try:
            while self._may_claim(slot):
                await self._run_next(slot)
        except Exception as error:
            self._request_stop(error)

    async def _run_next(self, slot: Slot) -> None:
        wait = 0 if self._outage.is_ongoing or slot.claims_alone else None
        try:
            job = await self._async_queue.claim(self._topics, wait=wait)
        except VelocityError as error:
            if not self._should_stop():
                await asyncio.sleep(self._outage.delay_after(error))
            return
        self._outage.end()
        if job is not None:
            slot.job = held = job._sync  # a cancellation leaves it for the supervisor
            if held.attempts > 1 and not await self._in_thread(self._slots.admit_retry, slot, held):
                job = None
        if self._slots.end_claim(slot):
            self._wake()
        if job is not None:
            await asyncio.create_task(self._run_job(job))
        slot.job = None

    async def _run_job(self, job: AsyncJob) -> None:
        if self._should_stop():
            return await self._in_thread(release_all, [job._sync])
        try:
            if inspect.isawaitable(result := self._handler(job)):
                result = await result
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            await asyncio.sleep(0)  # if all tasks were cancelled, the supervisor now ends
            if self._has_ended:
                return
            settlement = Settlement(job._sync, error=error)
        else:
            with suppress(Exception):  # the usual case needs no thread
                if await job.done(result) or not job.lost:
                    return
            settlement = Settlement(job._sync, result)
        while delay := await self._in_thread(settlement.attempt, self._memory_waits):
            await asyncio.sleep(delay)
