"""Executors take processes from the queue and run them.

assign_process assigns each process to exactly one executor, so executors need no other
coordination.
"""

import asyncio
import threading
from collections.abc import Mapping

from examples.scheduler.jobs import AsyncJob, Job
from examples.scheduler.wakeup import Wakeup
from velocity.colonyos import (
    ColonyOSAdapter,
    Executor,
    Process,
    ProcessStateError,
    random_id,
)


def register(db: ColonyOSAdapter, colony: str, kind: str, name: str) -> str:
    """Add and approve an executor, and return its id."""
    executor = Executor(
        executorid=random_id(), executortype=kind, executorname=name, colonyname=colony
    )
    db.add_executor(executor)
    db.approve_executor(executor)
    return executor.executorid


def succeed(db: ColonyOSAdapter, process: Process, output: list[object]) -> None:
    try:
        db.close_successful(process.processid, output)
    except ProcessStateError:
        pass  # the deadline passed while the job ran, so the result is discarded


def fail(db: ColonyOSAdapter, process: Process, error: Exception) -> None:
    try:
        db.close_failed(process.processid, [f"{type(error).__name__}: {error}"])
    except ProcessStateError:
        pass


class ThreadExecutor(threading.Thread):
    """A thread that runs one process at a time."""

    def __init__(
        self, db: ColonyOSAdapter, wakeup: Wakeup, colony: str, name: str, jobs: Mapping[str, Job]
    ) -> None:
        super().__init__(name=name)
        self._db, self._wakeup, self._colony, self._jobs = db, wakeup, colony, jobs
        self._id = register(db, colony, "thread", name)
        self._stopping = False

    def run(self) -> None:
        while not self._stopping:
            seen = self._wakeup.count  # read before the query, so that no wakeup is lost
            process = self._db.assign_process(self._colony, self._id)
            if process is None:
                self._wakeup.wait(seen)
            else:
                self._execute(process)

    def stop(self) -> None:
        """Stop after the current process."""
        self._stopping = True
        self._wakeup.wake()
        self.join()

    def _execute(self, process: Process) -> None:
        try:
            output = self._jobs[process.spec.funcname](process)
        except Exception as error:  # any exception fails the process
            fail(self._db, process, error)
        else:
            succeed(self._db, process, output)


class AsyncExecutor:
    """Runs many processes concurrently in one event loop.

    It calls the database directly: a call takes microseconds, less than a handoff to a thread.
    """

    def __init__(
        self,
        db: ColonyOSAdapter,
        wakeup: Wakeup,
        colony: str,
        name: str,
        jobs: Mapping[str, AsyncJob],
        concurrency: int,
    ) -> None:
        self._db, self._colony, self._jobs = db, colony, jobs
        self._id = register(db, colony, "async", name)
        self._slots = asyncio.Semaphore(concurrency)
        self._changed = asyncio.Event()
        self._stopping = False
        loop = asyncio.get_running_loop()
        wakeup.listen(lambda: loop.call_soon_threadsafe(self._changed.set))

    async def run(self) -> None:
        running: set[asyncio.Task[None]] = set()
        while not self._stopping:
            await self._slots.acquire()
            self._changed.clear()  # clear before the query, so that no wakeup is lost
            process = None if self._stopping else self._db.assign_process(self._colony, self._id)
            if process is None:
                self._slots.release()
                await self._changed.wait()
                continue
            task = asyncio.create_task(self._execute(process))
            running.add(task)
            task.add_done_callback(running.discard)
        for task in running:
            task.cancel()

    def stop(self) -> None:
        """Stop taking processes, and cancel those that are running."""
        self._stopping = True
        self._changed.set()

    async def _execute(self, process: Process) -> None:
        seconds = process.spec.maxexectime
        try:
            job = self._jobs[process.spec.funcname](process)
            output = await asyncio.wait_for(job, seconds if seconds > 0 else None)
        except TimeoutError:
            pass  # the server fails or requeues the process, depending on maxretries
        except Exception as error:  # any exception fails the process
            fail(self._db, process, error)
        else:
            succeed(self._db, process, output)
        finally:
            self._slots.release()
