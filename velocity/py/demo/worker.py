"""The worker process: owns the database and runs threads that claim and finish jobs.

A claim is a compare-and-swap from waiting to running. A finish is one transaction that moves the
job from running to done, if this thread still holds the claim, and records the run. So a finished
job has exactly one run, regardless of when the process is killed.

Progress is reported to the parent as JSON lines on standard output.

    python -m velocity.py.demo.worker DIRECTORY MODE THREADS NUMBER [FINISHES]

After finishing FINISHES jobs, the worker blocks with open claims until it is killed.
"""

from __future__ import annotations

import json
import resource
import sys
import threading
import time
from typing import Any

from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.demo.latency import Latencies
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare

REPORT_INTERVAL = 0.02  # seconds
CONTESTED = 50  # all threads compete for one job in this many
MAXRSS_UNIT = 1 if sys.platform == "darwin" else 1024  # bytes per unit of ru_maxrss

Candidate = tuple[str, int]  # id, attempts so far


class Executor(threading.Thread):
    """Claims and finishes its candidate jobs sequentially."""

    def __init__(
        self,
        db: VelocityDB,
        name: str,
        candidates: list[Candidate],
        finishes: threading.Semaphore | None,
    ) -> None:
        # A daemon thread, so that a blocked executor cannot prevent exit if the parent is gone.
        super().__init__(name=name, daemon=True)
        self._db = db
        self._may_finish = finishes  # permits to finish jobs; None if unlimited
        self._candidates = candidates
        self.claims, self.finishes = Latencies(), Latencies()
        self.done = self.lost = 0
        self.error: BaseException | None = None

    def run(self) -> None:
        try:
            jobs = self._db["jobs"]
            for id, attempt in self._candidates:
                self._run_job(jobs, id, attempt)
        except BaseException as error:
            self.error = error

    def _run_job(self, jobs: Collection, id: str, attempt: int) -> None:
        start = time.perf_counter_ns()
        expected = {"state": "waiting", "attempt": attempt}
        mine = {"state": "running", "attempt": attempt + 1, "executor": self.name}
        claimed = jobs.compare_and_swap(id, expected, mine)
        after_claim = time.perf_counter_ns()
        self.claims.add(after_claim - start)
        if not claimed:
            self.lost += 1  # another thread claimed it first
            return
        if self._may_finish is not None:
            self._may_finish.acquire()
        run = {"executor": self.name, "attempt": attempt + 1, "exit_status": 0}
        start = time.perf_counter_ns()
        finished = self._db.transact(
            compare=[Compare("jobs", id, fields=mine)],
            then=[
                BatchOperation("update", "jobs", id, {"state": "done"}),
                BatchOperation("insert", "runs", id, run),
            ],
        )
        self.finishes.add(time.perf_counter_ns() - start)
        if not finished.succeeded:
            raise RuntimeError(f"{self.name} lost its claim on {id} before finishing the job")
        self.done += 1


def candidates_of(db: VelocityDB) -> tuple[list[Candidate], int, int]:
    """Requeue abandoned claims. Return (waiting jobs, number requeued, number done)."""
    jobs = db["jobs"]
    waiting: list[Candidate] = []
    requeued = done = 0
    for job in jobs.scan():
        state, attempt = job["state"], job["attempt"]
        if state == "done":
            done += 1
            continue
        if state == "running":
            left = {"state": "running", "attempt": attempt}
            jobs.compare_and_swap(job.id, left, {"state": "waiting", "executor": None})
            requeued += 1
        waiting.append((job.id, attempt))
    return waiting, requeued, done


def shares(waiting: list[Candidate], threads: int) -> list[list[Candidate]]:
    """Split the jobs among the threads. Contested jobs are included in every list."""
    lists: list[list[Candidate]] = [[] for _ in range(threads)]
    for position, candidate in enumerate(waiting):
        if position % CONTESTED == 0:
            for each in lists:
                each.append(candidate)
        else:
            lists[position % threads].append(candidate)
    return lists


class Worker:
    def __init__(
        self, directory: str, mode: str, threads: int, number: int, finishes: int | None
    ) -> None:
        self._start = time.perf_counter()
        self._db = VelocityDB(Config(directory, storage_mode=mode))
        waiting, self._requeued, self._done_before = candidates_of(self._db)
        lists = shares(waiting, threads)
        may_finish = None if finishes is None else threading.Semaphore(finishes)
        self._executors = [
            Executor(self._db, f"worker{number}-{position}", candidates, may_finish)
            for position, candidates in enumerate(lists, 1)
        ]

    def run(self) -> None:
        self._send("ready", requeued=self._requeued, done_before=self._done_before)
        self._start = time.perf_counter()
        for executor in self._executors:
            executor.start()
        for executor in self._executors:
            while executor.is_alive():
                executor.join(REPORT_INTERVAL)
                self._report("progress")
        failed = [executor.error for executor in self._executors if executor.error]
        if failed:
            raise failed[0]
        stats = self._db.stats()
        self._report(
            "end",
            memory=stats.memory_usage,
            disk=stats.disk_usage,
            resident=resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * MAXRSS_UNIT,
        )
        self._db.close()

    def _report(self, kind: str, **more: Any) -> None:
        claims, finishes = Latencies(), Latencies()
        for executor in self._executors:
            claims.merge(executor.claims)
            finishes.merge(executor.finishes)
        self._send(
            kind,
            done=sum(executor.done for executor in self._executors),
            lost=sum(executor.lost for executor in self._executors),
            claims=claims.to_plain(),
            finishes=finishes.to_plain(),
            seconds=time.perf_counter() - self._start,
            **more,
        )

    @staticmethod
    def _send(kind: str, **more: Any) -> None:
        sys.stdout.write(json.dumps({"kind": kind, **more}) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    _directory, _mode, *_numbers = sys.argv[1:]
    _threads, _number, *_finishes = map(int, _numbers)
    Worker(_directory, _mode, _threads, _number, _finishes[0] if _finishes else None).run()
