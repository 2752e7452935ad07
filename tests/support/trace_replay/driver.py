"""Runs a replay: starts its processes, restarts the server as they progress, and audits."""

import signal
import sys
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import velocity
from support.cluster.deployment import environment_for
from support.processes.programs import Program
from support.processes.serve import ServeProcess
from support.trace_replay import clients
from support.trace_replay.jobs import Body, audit, batches, open_queue, read_trace, submit
from support.waiting import DEADLINE, eventually

DATA_PER_CACHE = 10
BACKLOG = 0.8  # the part of the jobs that is submitted before the workers start
STOPS = signal.SIGKILL, signal.SIGTERM, signal.SIGKILL
MIB, NO_LIMIT = 1 << 20, 1 << 36


@dataclass
class Report:
    """The cache's counters are sampled before each restart, and exclude the audit."""

    jobs: int
    transactions: int
    redelivered: int
    kills: int
    shutdowns: int
    submitted_bytes: int
    final_bytes: int
    cache_bytes: int
    most_cached_bytes: int
    cache_hits: int
    cache_misses: int
    violations: dict[str, Any]

    def check(self) -> None:
        assert not self.violations, self
        assert DATA_PER_CACHE * self.cache_bytes <= self.submitted_bytes <= self.final_bytes, self
        assert self.cache_misses >= self.jobs / 10, self  # the samples omit some


class Clients(ExitStack):
    """The client processes of one server."""

    def __init__(self, server: ServeProcess, directory: Path) -> None:
        super().__init__()
        self._server, self._directory = server, directory
        self._processes: list[Program] = []
        self.progress = clients.Progress(directory)

    def start(self, function: Callable[..., None], *arguments: object) -> None:
        code = f"import sys, {clients.__name__} as c; c.{function.__name__}(*sys.argv[1:])"
        command = [sys.executable, "-c", code, self._server.url, self._directory]
        process = Program([*command, *map(str, arguments)], env=environment_for(sys.executable))
        self._processes.append(self.enter_context(process))

    def wait_for_steps(self, goal: int) -> None:
        """Wait until the goal is reached or all clients have exited. Each step has the deadline."""
        while (steps := self.progress.steps) < goal and not self._have_exited():
            eventually(lambda: self.progress.steps > steps or self._have_exited(), every=0.05)

    def _have_exited(self) -> bool:
        assert self._server.process.poll() is None, "the server has exited"
        codes = [each.poll() for each in self._processes]
        assert not any(codes), f"a client has failed: {codes}"
        return None not in codes


def stored_size(bodies: list[Body], directory: Path) -> int:
    """Return the bytes that these jobs occupy in a log before any of them is claimed."""
    with velocity.open(directory) as db:
        queue = open_queue(db)
        for earlier, batch in batches(bodies):
            submit(queue, earlier, batch)
        return db.stats().live_bytes


def replay(trace: Path, directory: Path, transport: str, workers: int, restarts: int) -> Report:
    """The restarts are evenly spaced. The clients keep working during one, but cannot pass the
    point of the next, so all of them occur while jobs remain.
    """
    bodies = read_trace(trace)
    size = stored_size(bodies, directory / "sizing")
    config = f'storage_mode = "persistent"\ncache_size = {size // DATA_PER_CACHE / MIB}\n'
    interval = len(bodies) * (clients.PUT_STEPS + clients.CLAIM_STEPS) // (restarts + 2)
    stops = [STOPS[n % len(STOPS)] for n in range(restarts)]
    backlog = int(BACKLOG * len(bodies)) * clients.PUT_STEPS
    unstarted, samples = list(range(workers)), []

    with (
        ServeProcess(directory, transport, config) as server,
        velocity.from_url(server.url, timeout=DEADLINE) as db,
        Clients(server, directory) as running,
    ):

        def restart_at(steps: int, stop: signal.Signals) -> None:
            running.progress.allow(steps + interval)
            running.wait_for_steps(min(steps, backlog))
            while unstarted and steps >= backlog:
                running.start(clients.work, unstarted.pop(), len(bodies))
            running.wait_for_steps(steps)
            samples.append(db.stats())
            server.restart(stop)

        running.start(clients.produce, trace)
        for number, stop in enumerate(stops, 1):
            restart_at(number * interval, stop)
        restart_at(NO_LIMIT, signal.SIGKILL)  # the audit reads what recovery finds
        return Report(
            jobs=len(bodies),
            transactions=len(db["effects"]),
            redelivered=db["jobs"].count({"attempts": {"$gt": 1}}),
            kills=stops.count(signal.SIGKILL),
            shutdowns=stops.count(signal.SIGTERM),
            submitted_bytes=size,
            final_bytes=db.stats().live_bytes,
            cache_bytes=int(db.config.cache_size * MIB),
            most_cached_bytes=max(each.extra["cache_memory"] for each in samples),
            cache_hits=sum(each.cache_hits for each in samples),
            cache_misses=sum(each.cache_misses for each in samples),
            violations=audit(db, bodies),
        )
