"""Workers that are killed at random, and the model that their effects must match.

The jobs form chains. A worker completes each job in one transaction, which also counts it and
enqueues the next step. So in the end each chain must have every step exactly once. Each worker also
takes a lock now and then, and stores its fence.
"""

from __future__ import annotations

import contextlib
import os
import random
import sys
from pathlib import Path

import velocity
from support.cluster.deployment import environment_for
from support.processes.programs import Program
from support.waiting import DEADLINE, attempts, eventually

CHAINS, LEASE = 6, 0.5
STEPS_BETWEEN_KILLS = 10


def work(url: str, directory: str) -> None:
    """Work until the file `stop` exists and the queue is empty."""
    stop, db = Path(directory, "stop"), velocity.from_url(url, timeout=DEADLINE)
    progress = os.open(Path(directory, "progress"), os.O_WRONLY | os.O_APPEND)
    lease = LEASE
    for _ in attempts():
        with contextlib.suppress(velocity.UnavailableError, velocity.ConflictError):
            queue = db.queue("jobs", max_attempts=None)
            if (job := queue.claim(wait=0.05, lease=lease)) is None:
                if stop.exists() and not len(queue.jobs):
                    return
                continue
            lease *= 2  # unless the job is completed: the machine may be too slow for this lease
            with job:
                complete(db, queue, job, stop.exists())
            lease = LEASE
            os.write(progress, b".")
            if job.body[1] % 4 == 0:
                record_fence(db)


def complete(db, queue, job, is_last: bool) -> None:
    chain, step = job.body
    with db.transaction() as tx:
        before = tx.get("effects", f"{chain}.{step}", {"runs": 0})
        fields = {"chain": chain, "step": step, "runs": before["runs"] + 1, "last": is_last}
        tx.put("effects", f"{chain}.{step}", fields)
        if not is_last:
            tx.enqueue(queue, [chain, step + 1], delay=0.01 if step % 3 == 0 else None)
        tx.done(job)


def record_fence(db) -> None:
    """A fence that was stored before an acquisition began must be lower than its own."""
    lock, highest = db.lock("lock", lease=LEASE), db["fences"]["highest"]["fence"]
    if lock.acquire(0):
        if lock.fence <= highest:
            db["fences"].put("violation", {"fence": lock.fence, "highest": highest})
        db["fences"].update("highest", {"$max": {"fence": lock.fence}})
        lock.release()


class Workers:
    def __init__(self, url: str, directory: Path, count: int) -> None:
        self.url, self.directory, self.random = url, directory, random.Random(1)
        self._progress = directory / "progress"
        self._progress.touch()
        with velocity.from_url(url, timeout=DEADLINE) as db:
            db.create_collection("effects", consistency="strong")
            db.create_collection("fences", consistency="strong").put("highest", {"fence": 0})
            db.queue("jobs").put_many([chain, 0] for chain in range(CHAINS))
            with db.lock("lock"):  # creates the collection of locks
                pass
        self.processes = [self._start() for _ in range(count)]

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *error: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait(DEADLINE)

    def _start(self) -> Program:
        code = f"from support.queue_kills import work; work({self.url!r}, {str(self.directory)!r})"
        return Program([sys.executable, "-c", code], env=environment_for(sys.executable))

    def wait_for_progress(self) -> None:
        goal = self._progress.stat().st_size + self.random.randint(1, 2 * STEPS_BETWEEN_KILLS)
        eventually(lambda: self._check_running() or self._progress.stat().st_size >= goal)

    def _check_running(self) -> None:
        assert [each.poll() for each in self.processes] == [None] * len(self.processes)

    def kill_some(self) -> None:
        for at in self.random.sample(range(len(self.processes)), (len(self.processes) + 1) // 2):
            self.processes[at].kill()
            self.processes[at].wait(DEADLINE)
            self.processes[at] = self._start()

    def finish(self) -> None:
        """Let the chains end, and compare the effects with the model."""
        self.wait_for_progress()
        (self.directory / "stop").touch()
        assert [each.wait(DEADLINE) for each in self.processes] == [0] * len(self.processes)
        with velocity.from_url(self.url, timeout=DEADLINE) as db:
            assert list(db["fences"]) == ["highest"] and len(db["jobs"]) == 0
            for chain in range(CHAINS):
                steps = db["effects"].find({"chain": chain}, "step").documents
                found = [(each["step"], each["runs"], each["last"]) for each in steps]
                assert found and found == [(n, 1, n == len(found) - 1) for n in range(len(found))]
