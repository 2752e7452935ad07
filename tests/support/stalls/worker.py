"""A process that runs cases: a program that embeds the node, or a client of that node.

It reads the name of a method of `Worker` and its arguments from each line, and prints the result.
"""

import json
import shutil
import sys
import threading
import time
import traceback
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any, NamedTuple

import velocity
from support.pauses import paused_raft
from support.stalls.cases import CASES
from support.stalls.dataset import STRONG, Dataset
from support.waiting import DEADLINE
from velocity import ClusterConfig, Config, VelocityDB

TICK = 0.005  # seconds between two looks at Raft
FRAMES = 4  # of each thread, in a report


class Stall(NamedTuple):
    """Seconds of the node's CPU time, and where its threads were afterwards."""

    seconds: float = 0.0
    threads: str = ""


class RaftWatch:
    """Measures the longest time for which a step of Raft could not have begun."""

    def __init__(self, node: Any) -> None:
        self._node, self.longest = node, Stall()
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        last, never = time.process_time(), threading.Event()
        while not never.wait(TICK):
            with paused_raft(self._node):
                seconds = time.process_time() - last
                if seconds > self.longest.seconds:
                    self.longest = Stall(seconds, _positions())
            last = time.process_time()


def _positions() -> str:
    lines = []
    for frame in sys._current_frames().values():
        calls = list(traceback.walk_stack(frame))[:FRAMES]
        places = (f"{Path(it.f_code.co_filename).name}:{line}" for it, line in calls)
        lines.append(" < ".join(places))
    return "\n".join(lines)


class Worker:
    """The commands."""

    def start_node(self, directory: str, address: str) -> None:
        cluster = ClusterConfig("n1", address, {})
        self._db = VelocityDB(
            Config(directory, cluster=cluster, timeout=DEADLINE, default_consistency=STRONG)
        )
        self._raft = RaftWatch(self._db._backend.node)

    def connect(self, address: str) -> None:
        self._db = velocity.connect(address, timeout=DEADLINE)

    def use(self, files: str, subject: str, count: int) -> None:
        self._data = Dataset(self._db, Path(files), subject, count)

    def fill(self) -> None:
        self._data.fill()

    def close(self) -> None:
        self._db.close()

    def prepare(self, name: str) -> None:
        self._data.advance()
        self._data.directory.mkdir()
        self._data.prepared = CASES[name].before(self._data)

    def call(self, name: str) -> bool:
        """The result is kept, because a program decides itself when to free it."""
        self._result = CASES[name].call(self._data)
        return bool(self._result)

    def clean_up(self) -> None:
        self._result = None
        self._data.cleanup.close()
        shutil.rmtree(self._data.directory)

    def raft_stall(self) -> Stall:
        """Return the longest since the previous call."""
        longest, self._raft.longest = self._raft.longest, Stall()
        return longest


def main() -> None:
    worker, replies = Worker(), sys.stdout
    with redirect_stdout(sys.stderr):
        for line in sys.stdin:
            command, *arguments = json.loads(line)
            try:
                reply = {"result": getattr(worker, command)(*arguments)}
            except Exception:
                reply = {"error": traceback.format_exc()}
            print(json.dumps(reply), file=replies, flush=True)


if __name__ == "__main__":
    main()
