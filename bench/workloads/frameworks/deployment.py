"""One framework on one backend: a worker, a producer, and on Redis the server.

VelocityDB has no server. The worker starts first, and so its child owns the shared directory.
"""

import os
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bench.harness.processes import python_process, read_line, tree_cpu_ns
from bench.harness.rounds import verify
from bench.harness.tables import VELOCITY
from bench.workloads.frameworks.catalog import APPS, Framework
from bench.workloads.queues.servers import redis_server, shared_url
from velocity.py.shared.owner import SOCKET

PATIENCE_S = 300  # detects lost tasks, not slow ones
POLL_S = 0.01


class Deployment:
    """Starts the processes in a new *folder*. *stack* stops them."""

    def __init__(self, framework: Framework, backend: str, folder: Path, stack: ExitStack) -> None:
        folder.mkdir()
        self._name, self._stack = f"{framework.name} on {backend}", stack
        self._log = stack.enter_context((folder / "log").open("a+"))
        self._starts, self._enqueued = folder / "starts", 0
        self._starts.touch()
        self._processes: list[subprocess.Popen[Any]] = []
        self._environment = os.environ | {
            "BENCH_STARTS": str(self._starts),
            "DJANGO_SETTINGS_MODULE": f"{APPS}.django_settings",
            "C_FORCE_ROOT": "1",  # lets Celery run as root, as in a container
        }
        data = folder / "data"
        if backend == VELOCITY:
            self._environment["BENCH_VELOCITY_URL"] = shared_url(data)
        else:
            peer, socket = stack.enter_context(redis_server(data))
            self._environment["BENCH_REDIS_SOCKET"] = socket
            self._processes.append(peer.server)
        if worker := framework.workers.get(backend):
            self._start(*worker.split(), stdin=subprocess.DEVNULL, stdout=self._log)
            if backend == VELOCITY:
                self._wait("the worker to open the database", (data / SOCKET).exists)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self._producer = self._start("-m", f"{APPS}.producer", framework.app, **pipes)

    def _start(self, *arguments: str, **options: Any) -> subprocess.Popen[str]:
        process = python_process(*arguments, env=self._environment, stderr=self._log, **options)
        self._processes.append(self._stack.enter_context(process))
        return self._processes[-1]

    def _failure(self, subject: str) -> RuntimeError:
        self._log.seek(0)
        return RuntimeError(f"{self._name}: failed to wait for {subject}\n{self._log.read()}")

    def _wait(self, subject: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            exited = any(process.poll() is not None for process in self._processes)
            if exited or time.monotonic() > deadline:
                raise self._failure(subject)
            time.sleep(POLL_S)

    def _request(self, line: str) -> str:
        try:
            os.write(self._producer.stdin.fileno(), f"{line}\n".encode())
            return read_line(self._producer)
        except BrokenPipeError, RuntimeError:
            raise self._failure("the producer") from None

    def _cpu_ns(self) -> int:
        return tree_cpu_ns(process.pid for process in self._processes)

    def run_tasks(self, count: int, pause_s: float) -> tuple[float, list[int]]:
        """Return the CPU ns per task of all processes, and each task's ns from enqueue to start."""
        first, self._enqueued = self._enqueued, self._enqueued + count
        before = self._cpu_ns()
        self._request(f"{first} {count} {pause_s}")
        self._wait("the tasks", lambda: self._starts.read_bytes().count(b"\n") >= self._enqueued)
        time.sleep(POLL_S)  # the last task is acknowledged
        used = self._cpu_ns() - before
        last = str(self._enqueued - 1)
        self._wait("the result of the last task", lambda: self._request("result") == last)
        lines = self._starts.read_text().splitlines()
        starts = sorted(tuple(map(int, line.split())) for line in lines)
        numbers = [number for number, _ in starts]
        verify(f"{self._name}: started tasks", numbers, list(range(self._enqueued)))
        return used / count, [latency for _, latency in starts[first:]]
