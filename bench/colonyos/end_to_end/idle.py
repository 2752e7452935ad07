"""Executors that wait for work: the server's CPU use, and the delay of an assignment."""

import selectors
import time
from contextlib import ExitStack, closing
from http import HTTPStatus
from statistics import median
from typing import Any, NamedTuple

from bench.colonyos.client import Client, ErrorReply, Identity
from bench.colonyos.end_to_end.colony import Colony, temporary_colony
from bench.colonyos.end_to_end.servers import TIMEOUT, Server
from bench.harness.rounds import Rounds
from bench.harness.timing import WrongAnswerError

PAUSE = 0.005  # seconds between processes, for the executor to resume waiting
LOAD = "load"  # the share of one core
DELAY = "delay"  # p50 in seconds, from sending a submission to an executor's receiving it


class Poller(NamedTuple):
    identity: Identity
    client: Client
    request: bytes


class Pollers:
    """Executors in one thread. Each repeats its long poll whenever that times out."""

    def __init__(self, colony: Colony, timeout: int, stack: ExitStack) -> None:
        self._colony, self._timeout, self._stack = colony, timeout, stack
        self._selector = stack.enter_context(selectors.DefaultSelector())

    def add(self) -> None:
        identity = self._colony.add_executor()
        client = self._stack.enter_context(closing(self._colony.server.connect()))
        poller = Poller(identity, client, self._colony.assign_request(identity, self._timeout))
        client.send(poller.request)
        self._selector.register(client.connection.sock, selectors.EVENT_READ, poller)

    def wait(self, seconds: float) -> tuple[Poller, dict[str, Any]] | None:
        """Return the first assignment within that time."""
        end = time.monotonic() + seconds
        while (remaining := end - time.monotonic()) > 0:
            for key, _ in self._selector.select(remaining):
                try:
                    return key.data, key.data.client.receive()
                except ErrorReply as error:
                    if error.status != HTTPStatus.NOT_FOUND:
                        raise
                    key.data.client.send(key.data.request)
        return None

    def run_process(self) -> float:
        """Submit a process and close it. Return the seconds until it was assigned."""
        request, start = self._colony.submit_request(), time.perf_counter()
        self._colony.client.send(request)
        assignment = self.wait(TIMEOUT)
        delay = time.perf_counter() - start
        if assignment is None:
            raise WrongAnswerError(f"a process was not assigned within {TIMEOUT} s")
        self._colony.client.receive()
        poller, process = assignment
        poller.client.send(self._colony.close_request(poller.identity, process))
        poller.client.receive()
        poller.client.send(poller.request)
        self.wait(PAUSE)
        return delay


def measure(
    server: Server, executors: int, timeout: int, seconds: float, count: int, rounds: int
) -> Rounds:
    """Measure rounds of *seconds* without any process, then rounds of *count* processes in turn."""
    with temporary_colony(server) as colony, ExitStack() as stack:
        pollers = Pollers(colony, timeout, stack)
        start, gap = time.monotonic(), min(timeout, rounds * seconds) / executors
        for number in range(executors):  # polls that end together would share their costs
            pollers.wait(start + number * gap - time.monotonic())
            pollers.add()
        pollers.wait(seconds / 2)
        loads = []
        for _ in range(rounds):
            cpu = server.cpu_seconds()
            pollers.wait(seconds)
            loads.append((server.cpu_seconds() - cpu) / seconds)
        colony.client.close()  # it may have been idle for long
        delays = [median(pollers.run_process() for _ in range(count)) for _ in range(rounds)]
        colony.check(rounds * count)
    return {LOAD: loads, DELAY: delays}
