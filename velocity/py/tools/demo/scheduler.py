"""The parent process: loads the jobs, kills the first worker halfway, runs another, verifies."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from itertools import islice
from pathlib import Path
from typing import Any

from velocity._core.engine import make_directory
from velocity._core.errors import ConfigError
from velocity._core.plurals import counted
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.platform.temporary import temporary_directory
from velocity.py.records.enums import StorageMode
from velocity.py.runtime.files import visible_entries
from velocity.py.tools.demo.jobs import Body, TraceError, synthetic_jobs, trace_jobs
from velocity.py.tools.demo.latency import Latencies
from velocity.py.tools.demo.proof import prove
from velocity.py.tools.demo.report import WorkerResult, facts_of, print_table

BATCH = 1000
BAD_LINES_SHOWN = 5
BAR = 40


class WorkerFailed(Exception):
    """The worker process exited with an unexpected status."""


class Demo:
    def __init__(
        self, jobs: int | None, trace: str | None, workers: int, mode: str, keep: str | None
    ) -> None:
        self._jobs, self._trace = jobs, trace
        self._workers, self._mode, self._keep = workers, mode, keep
        self._bad_lines = 0
        self.facts: dict[str, Any] = {"ok": False}  # the results, set by `run`
        self._live = sys.stdout.isatty()

    def run(self) -> int:
        """Return the exit status: 0 if every job verifiably ran exactly once, otherwise 1."""
        directory = self._directory()
        try:
            return self._run(directory)
        finally:
            if self._keep is None:
                shutil.rmtree(directory, ignore_errors=True)

    def _directory(self) -> str:
        if self._keep is None:
            return tempfile.mkdtemp(prefix="velocity-demo-", dir=temporary_directory())
        make_directory(self._keep)
        if visible_entries(self._keep):
            raise ConfigError(f"--keep must be a new or empty directory, got {self._keep!r}")
        return self._keep

    def _run(self, directory: str) -> int:
        jobs = self._make_jobs()
        start = time.perf_counter()
        ids = self._load(directory, jobs)
        load_seconds = time.perf_counter() - start
        numbers = {id: body["number"] for id, body in zip(ids, jobs, strict=True)}
        total = len(numbers)
        print(f"loaded {total:,} jobs into {directory} ({self._mode} mode) in {load_seconds:.2f} s")
        try:
            first = self._work(directory, 1, total, kill_at=total // 2)
            print(
                f"killed the worker process (SIGKILL) after {counted(first.done, 'jobs')} had been "
                "acknowledged as done"
            )
            print("starting a second worker process to finish the remaining jobs")
            second = self._work(directory, 2, total, kill_at=None)
        except WorkerFailed as error:
            print(f"velocity: {error}", file=sys.stderr)
            return 1
        proof = prove(directory, self._mode, numbers, first, second)
        self.facts = facts_of(total, load_seconds, first, second)
        self.facts |= {"ok": proof.holds, "proof": proof.lines}
        print_table(total, load_seconds, first, second)
        for line in proof.lines:
            print(line)
        if self._keep is not None:
            print(f"kept the database in {directory}")
        return 0 if proof.holds else 1

    def _make_jobs(self) -> list[Body]:
        if self._trace is None:
            return list(synthetic_jobs(self._jobs or 0))
        jobs = list(islice(trace_jobs(self._trace, self._bad_line), self._jobs))
        if self._bad_lines > BAD_LINES_SHOWN:
            print(f"skipped: {self._bad_lines:,} lines in total", file=sys.stderr)
        if len(jobs) < 2:
            raise TraceError(f"{self._trace}: the demo requires at least 2 jobs, got {len(jobs)}")
        return jobs

    def _bad_line(self, text: str) -> None:
        self._bad_lines += 1
        if self._bad_lines <= BAD_LINES_SHOWN:
            print(f"skipped: {text}", file=sys.stderr)

    def _load(self, directory: str, jobs: list[Body]) -> list[str]:
        """Put the jobs into the queue, and return their ids."""
        with VelocityDB(Config(directory, storage_mode=StorageMode(self._mode))) as db:
            queue = db.queue("jobs")
            db.create_collection("runs")
            batches = (jobs[at : at + BATCH] for at in range(0, len(jobs), BATCH))
            return [id for batch in batches for id in queue.put_many(batch)]

    def _work(self, directory: str, number: int, total: int, kill_at: int | None) -> WorkerResult:
        """Run a worker process to completion, or kill it once `kill_at` jobs are done."""
        start = time.perf_counter()
        process = self._start(directory, number, total, kill_at)
        result = WorkerResult()
        try:
            assert process.stdout is not None
            for line in process.stdout:
                message = self._parse_report(line)
                self._record_report(result, message, time.perf_counter() - start)
                self._show(number, result.done_before + result.done, total)
                if kill_at is not None and result.done >= kill_at:
                    break
        finally:
            if process.poll() is None and (kill_at is not None or not result.ended):
                process.send_signal(signal.SIGKILL)
            code = process.wait()
            if process.stdout is not None:
                process.stdout.close()
        if self._live:
            print()
        expected = 0 if kill_at is None else -signal.SIGKILL
        if code != expected:
            raise WorkerFailed(f"worker process {number} exited unexpectedly with status {code}")
        return result

    def _start(
        self, directory: str, number: int, total: int, kill_at: int | None
    ) -> subprocess.Popen[str]:
        root = str(Path(__file__).absolute().parents[4])  # the directory that contains velocity/
        path = os.pathsep.join(filter(None, [root, os.environ.get("PYTHONPATH")]))
        module = "velocity.py.tools.demo.worker"
        arguments = [directory, self._mode, str(self._workers), str(number)]
        if kill_at is not None:
            # Cap the worker, or it could finish a small workload before its first report.
            arguments.append(str(max(kill_at, 3 * total // 4)))
        return subprocess.Popen(
            [sys.executable, "-m", module, *arguments],
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": path},
        )

    @staticmethod
    def _parse_report(line: str) -> dict[str, Any]:
        message: dict[str, Any] = json.loads(line)
        return message

    @staticmethod
    def _record_report(result: WorkerResult, message: dict[str, Any], seconds: float) -> None:
        if message["kind"] == "ready":
            result.open_seconds = seconds
            result.done_before = message["done_before"]
            return
        result.done, result.lost = message["done"], message["lost"]
        result.requeued = message["requeued"]
        result.claims = Latencies.from_plain(message["claims"])
        result.finishes = Latencies.from_plain(message["finishes"])
        result.seconds = message["seconds"]
        if message["kind"] == "end":
            result.ended = True
            result.memory, result.disk = message["memory"], message["disk"]
            result.resident = message["resident"]

    def _show(self, number: int, done: int, total: int) -> None:
        if self._live:
            part = BAR * done // total
            bar = "#" * part + "." * (BAR - part)
            print(f"\rworker {number} [{bar}] {done:,} of {total:,} done", end="", flush=True)
