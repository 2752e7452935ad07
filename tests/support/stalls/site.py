"""A node and its client in processes of their own, and the measurement of a case.

Stalls are in the node's CPU time, so that other work on the machine does not count.
"""

import json
import os
import select
import shutil
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from subprocess import PIPE
from typing import Any, NamedTuple

import velocity
from support.cluster.clusters import free_ports
from support.cluster.deployment import environment_for
from support.processes.programs import Program
from support.stalls import worker
from support.stalls.cases import CASES
from support.stalls.dataset import PROBED
from support.stalls.worker import Stall
from support.waiting import DEADLINE

CALL_DEADLINE = 5 * DEADLINE  # some cases take a minute of CPU time
PROBE_INTERVAL = 0.01  # seconds
IDLE_CPU = 0.004  # seconds that an idle node uses at most from one probe to the next
IDLE_PROBES = 3  # in a row, after which a call has left no work in the background


class Measurement(NamedTuple):
    """The longest stalls during a call, and the number of elections."""

    raft: Stall
    write: float
    elections: int


class Process:
    """A running `worker`."""

    def __init__(self) -> None:
        command = sys.executable, "-m", worker.__name__
        environment = environment_for(sys.executable)
        replies, output = os.pipe()
        self._program = Program(command, env=environment, stdin=PIPE, stdout=output, text=True)
        self._replies = os.fdopen(replies)
        os.close(output)

    def ask(self, *command: Any) -> Any:
        print(json.dumps(command, default=str), file=self._program.stdin, flush=True)
        assert select.select([self._replies], [], [], CALL_DEADLINE)[0], f"{command} has not ended"
        reply = json.loads(self._replies.readline())
        assert "error" not in reply, reply["error"]
        return reply["result"]

    def cpu(self) -> float:
        """The seconds that it has used. This is the id of Linux's clock for a process."""
        return time.clock_gettime(~self._program.pid << 3 | 2)

    def close(self) -> None:
        self._program.kill()
        self._program.communicate()
        self._replies.close()


class Site:
    """Runs cases. After a failure or a destructive case, it starts from a new copy of the data."""

    def __init__(self, root: Path, subject: str, count: int) -> None:
        self._source, self._copy = root / "source", root / "copy"
        self._address = f"127.0.0.1:{free_ports(1)[0]}"
        self._dataset = self._copy / "files", subject, count
        self._running: ExitStack | None = None
        with closing(Process()) as node:
            node.ask("start_node", self._source, self._address)
            node.ask("use", *self._dataset)
            node.ask("fill")
            node.ask("close")

    def _start(self, embedded: bool) -> None:
        self._running = running = ExitStack()
        running.callback(shutil.rmtree, self._copy)
        shutil.copytree(self._source, self._copy / "data")
        self._node = self._caller = running.enter_context(closing(Process()))
        self._node.ask("start_node", self._copy / "data", self._address)
        if not embedded:
            self._caller = running.enter_context(closing(Process()))
            self._caller.ask("connect", self._address)
        self._caller.ask("use", *self._dataset)
        self._db = running.enter_context(velocity.connect(self._address, timeout=DEADLINE))

    def stop(self) -> None:
        if self._running is not None:
            self._running.close()
            self._running = None

    def remove(self) -> None:
        self.stop()
        shutil.rmtree(self._source)

    def measure(self, name: str, embedded: bool) -> Measurement:
        """Run a case in the program that embeds the node, or in a client."""
        if self._running is not None and embedded != (self._caller is self._node):
            self.stop()
        with ExitStack() as failure:
            failure.callback(self.stop)
            if self._running is None:
                self._start(embedded)
            self._caller.ask("prepare", name)
            measurement = self._measure(name)
            if not CASES[name].destructive:
                self._caller.ask("clean_up")
                failure.pop_all()
        return measurement

    def _measure(self, name: str) -> Measurement:
        self._db[PROBED].put("a", {})  # a node that has just started completes its election
        term = self._db.cluster.position().term
        self._node.ask("raft_stall")
        with ThreadPoolExecutor(1) as pool:
            call = pool.submit(self._caller.ask, "call", name)
            write = self._longest_write(call)
            assert call.result(DEADLINE), "the result is wrong"
        raft = Stall(*self._node.ask("raft_stall"))
        return Measurement(raft, write, self._db.cluster.position().term - term)

    def _longest_write(self, call: Future[Any]) -> float:
        """Write to another collection until the call has ended, and the node is idle."""
        probed, never = self._db[PROBED], threading.Event()
        longest, idle, last = 0.0, 0, self._node.cpu()
        deadline = time.monotonic() + CALL_DEADLINE
        while idle < IDLE_PROBES:
            assert time.monotonic() < deadline, "the node is still busy"
            has_ended, start = call.done(), self._node.cpu()
            probed.put("a", {})
            end = self._node.cpu()
            longest = max(longest, end - start)
            idle = idle + 1 if has_ended and end - last < IDLE_CPU else 0
            last = end
            never.wait(PROBE_INTERVAL)
        return longest
