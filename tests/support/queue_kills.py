"""Workers that are killed at random, and the model that their effects must match.

The jobs form chains. A worker completes each job in one transaction, which also counts it and
enqueues the next step. So in the end each chain must have every step exactly once. Each worker also
takes a lock now and then, and stores its fence.

With rules, there are also keys. Each has AHEAD steps in the queue, which must run in order. Their
jobs are sometimes large or fail, and replace a note. The workers also pause and resume a topic.
"""

import contextlib
import os
import random
import sys
from pathlib import Path

import velocity
from support.cluster.deployment import environment_for
from support.processes.programs import Program
from support.queues import LARGE, counted
from support.waiting import DEADLINE, attempts, eventually

CHAINS, LEASE, AHEAD = 6, 0.5, 3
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
                queue.resume("notes")
                if stop.exists() and not queue.jobs.count({"state": {"$ne": "settings"}}):
                    return
                continue
            if job.topic == "notes":
                record_note(db, job)
                continue
            lease *= 2  # unless the job is completed: the machine may be too slow for this lease
            with job:
                (complete_in_key if job.key else complete)(db, queue, job, stop.exists())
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


def complete_in_key(db, queue, job, is_last: bool) -> None:
    chain, step, *_ = job.body
    if step % 5 == 0 and job.attempts == 1:
        job.retry(error="the first attempt")
        return
    (queue.pause if step % 7 == 0 else queue.resume)("notes")
    queue.put(step, id=f"note {chain}", topic="notes", replace=True, delay=0.01)
    with db.transaction() as tx:
        effects = tx.get("effects", job.key).to_dict()
        effects["steps"].append(step)
        if not is_last:
            body = [chain, effects["enqueued"], LARGE if step % 2 else ""]
            tx.enqueue(queue, body, key=job.key)
            effects["enqueued"] += 1
        tx.put("effects", job.key, effects)
        tx.done(job)


def record_note(db, job) -> None:
    with job, db.transaction() as tx:
        tx.update("effects", job.id, {"$max": {"step": job.body}}, upsert=True)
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
    def __init__(self, url: str, directory: Path, count: int, rules: bool = False) -> None:
        self.keys = [f"key {chain}" for chain in range(CHAINS if rules else 0)]
        self.url, self.directory, self.random = url, directory, random.Random(1)
        self._progress = directory / "progress"
        self._progress.touch()
        with velocity.from_url(url, timeout=DEADLINE) as db:
            db.create_collection("effects", consistency="strong")
            db.create_collection("fences", consistency="strong").put("highest", {"fence": 0})
            db.queue("jobs").put_many([chain, 0] for chain in range(CHAINS))
            for chain, key in enumerate(self.keys):
                db.queue("jobs").configure(backoff=0.005, time_limit=DEADLINE)
                db.queue("jobs").put_many(([chain, step] for step in range(AHEAD)), key=key)
                db["effects"].put(key, {"steps": [], "enqueued": AHEAD})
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
            assert list(db["fences"]) == ["highest"] and counted(db.queue("jobs")) == {}
            for chain, key in enumerate(self.keys):
                assert db["effects"][key]["steps"] == list(range(db["effects"][key]["enqueued"]))
                assert db["effects"][f"note {chain}"]["step"] in db["effects"][key]["steps"]
            for chain in range(CHAINS):
                steps = db["effects"].find({"chain": chain}, sort="step").documents
                found = [(each["step"], each["runs"], each["last"]) for each in steps]
                assert found and found == [(n, 1, n == len(found) - 1) for n in range(len(found))]
