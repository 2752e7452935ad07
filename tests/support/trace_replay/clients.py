"""The processes of a replay that add and complete jobs."""

import contextlib
import os
from functools import partial
from pathlib import Path

import velocity
from support.cluster.deployment import retried
from support.trace_replay.jobs import batch_sizes, batches, complete, open_queue, read_trace, submit
from support.waiting import DEADLINE, attempts, eventually

PUT_STEPS, CLAIM_STEPS = 1, 3  # of progress, per job
LEASE, LEASE_PER_JOB = 1.0, 0.05  # seconds, so that some leases end during a restart


class Progress:
    """A count of steps that processes share, and a limit at which clients wait for the driver.

    Both are the sizes of files.
    """

    def __init__(self, directory: str | Path) -> None:
        self._steps, self._limit = Path(directory, "steps"), Path(directory, "limit")
        self.all_submitted = Path(directory, "submitted")
        self._steps.touch()
        self._limit.touch()

    @property
    def steps(self) -> int:
        return self._steps.stat().st_size

    def allow(self, steps: int) -> None:
        os.truncate(self._limit, steps)

    def advance(self, steps: int) -> None:
        eventually(lambda: self.steps < self._limit.stat().st_size)
        with open(self._steps, "ab", buffering=0) as file:
            file.write(bytes(steps))


def connect(url: str) -> tuple[velocity.VelocityDB, velocity.Queue]:
    db = retried(lambda: velocity.from_url(url, timeout=DEADLINE))
    return db, retried(lambda: open_queue(db))


def produce(url: str, directory: str, trace: str) -> None:
    progress, (_, queue) = Progress(directory), connect(url)
    for earlier, batch in batches(read_trace(Path(trace))):
        progress.advance(PUT_STEPS * len(batch))
        retried(partial(submit, queue, earlier, batch))
    progress.all_submitted.touch()


def work(url: str, directory: str, name: str, total: str) -> None:
    """Complete jobs until all are done."""
    progress, (db, queue) = Progress(directory), connect(url)

    def complete_batch(size: int) -> bool:
        lease = LEASE + size * LEASE_PER_JOB
        for _ in attempts(lambda: f"no job was completed: {queue.counts()}"):
            with contextlib.suppress(velocity.UnavailableError, velocity.ConflictError):
                if jobs := queue.claim_many(size, wait=0.1, lease=lease):
                    lease = min(2 * lease, DEADLINE / 6)  # the machine may be too slow for it
                    progress.advance(CLAIM_STEPS * len(jobs))
                    complete(db, name, jobs)
                    return True
                if progress.all_submitted.exists() and queue.counts()["done"] == len(queue.jobs):
                    return False

    for size in batch_sizes(int(total), name):
        if not complete_batch(size):
            break
