"""The worker process: owns the database and runs threads that claim and finish jobs.

A finish is one transaction that records the run and completes the job, and it commits only while
the lease lasts. So a finished job has exactly one run, regardless of when the process is killed.

Progress is reported to the parent as JSON lines on standard output.

    python -m velocity.py.tools.demo.worker DIRECTORY MODE THREADS NUMBER [FINISHES]

After finishing FINISHES jobs, the worker blocks with open claims until it is killed.
"""

import json
import sys
import threading
import time
from queue import SimpleQueue
from typing import Any

from velocity._core.errors import ConflictError
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.queue import Queue
from velocity.py.config.settings import Config
from velocity.py.platform.process import peak_resident_bytes
from velocity.py.records.enums import StorageMode
from velocity.py.tools.demo.latency import Latencies

REPORT_INTERVAL = 0.02  # seconds
LEASE = 0.25  # seconds after which the jobs of a killed process are ready again


class Executor(threading.Thread):
    """Claims and finishes one job after another, until none is ready."""

    def __init__(
        self, db: VelocityDB, queue: Queue, name: str, finishes: SimpleQueue[None] | None
    ) -> None:
        # A daemon thread, so that a blocked executor cannot prevent exit if the parent is gone.
        super().__init__(name=name, daemon=True)
        self._db, self._queue = db, queue
        self._may_finish = finishes  # permits to finish jobs; None if unlimited
        self.claims, self.finishes = Latencies(), Latencies()
        self.done = self.lost = self.requeued = 0
        self.error: BaseException | None = None

    def run(self) -> None:
        try:
            while job := self._claim():
                self.finish(job)
        except BaseException as error:
            self.error = error

    def _claim(self) -> Job | None:
        start = time.perf_counter_ns()
        job = self._queue.claim()
        self.claims.add(time.perf_counter_ns() - start)
        return job

    def finish(self, job: Job) -> None:
        """Record the job's run and complete the job, or do neither if its lease has expired."""
        if self._may_finish is not None:
            self._may_finish.get()
        start = time.perf_counter_ns()
        try:
            with self._db.transaction() as tx:
                # Unlike insert, put would store a second run, for the proof to find.
                tx.put("runs", job.id, {"executor": self.name, "attempt": job.attempts})
                tx.done(job, self.name)
        except ConflictError:
            self.lost += 1
            if self._may_finish is not None:
                self._may_finish.put(None)
            return
        self.finishes.add(time.perf_counter_ns() - start)
        self.done += 1
        self.requeued += job.attempts > 1


def _permits(count: int) -> SimpleQueue[None]:
    """A Semaphore is written in Python, and would cost as much as a claim."""
    permits: SimpleQueue[None] = SimpleQueue()
    for _ in range(count):
        permits.put(None)
    return permits


class Worker:
    def __init__(
        self, directory: str, mode: str, threads: int, number: int, finishes: int | None
    ) -> None:
        self._db = VelocityDB(Config(directory, storage_mode=StorageMode(mode)))
        self._queue = self._db.queue("jobs", lease=LEASE, max_attempts=None, keep=None)
        self._seconds = 0.0  # of work, without the wait for abandoned jobs
        may_finish = None if finishes is None else _permits(finishes)
        self._executors = [
            Executor(self._db, self._queue, f"worker{number}-{position}", may_finish)
            for position in range(1, threads + 1)
        ]

    def run(self) -> None:
        self._send("ready", done_before=self._queue.counts()["done"])
        start = time.perf_counter()
        for executor in self._executors:
            executor.start()
        for executor in self._executors:
            while executor.is_alive():
                executor.join(REPORT_INTERVAL)
                self._seconds = time.perf_counter() - start
                self._report("progress")
        self._seconds = time.perf_counter() - start
        failed = [executor.error for executor in self._executors if executor.error]
        if failed:
            raise failed[0]
        self._finish_abandoned()
        stats = self._db.stats()
        self._report(
            "end",
            memory=stats.memory_usage,
            disk=stats.disk_usage,
            resident=peak_resident_bytes(),
        )
        self._db.close()

    def _finish_abandoned(self) -> None:
        """Wait for the jobs of a killed process whose leases have not expired yet."""
        while (counts := self._queue.counts())["held"] or counts["ready"]:
            if job := self._queue.claim(wait=LEASE):
                self._executors[0].finish(job)

    def _report(self, kind: str, **more: Any) -> None:
        claims, finishes = Latencies(), Latencies()
        for executor in self._executors:
            claims.merge(executor.claims)
            finishes.merge(executor.finishes)
        self._send(
            kind,
            done=sum(executor.done for executor in self._executors),
            lost=sum(executor.lost for executor in self._executors),
            requeued=sum(executor.requeued for executor in self._executors),
            claims=claims.to_plain(),
            finishes=finishes.to_plain(),
            seconds=self._seconds,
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
