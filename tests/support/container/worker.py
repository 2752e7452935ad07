"""The process in the cgroup, which keeps one database open and runs one case after another."""

import json
import os
import shutil
import sys
import threading
import time
import traceback
from contextlib import closing
from copy import copy
from pathlib import Path
from subprocess import PIPE
from typing import Any, NamedTuple

import velocity
from support.container import dataset, greedy
from support.container.dataset import Dataset, Shape
from support.container.groups import Group
from support.growth import cases as growth
from support.growth.cases import protocol
from support.waiting import DEADLINE, read_some

# Only a cluster node has `cluster`.
CASES = {name: case for name, case in growth.CASES.items() if name != "cluster"} | greedy.CASES
WORKED, REFUSED = "worked", "refused"
PROGRESS_SECONDS = 10


class Outcome(NamedTuple):
    """`kind` is WORKED, REFUSED, or a description of the failure."""

    kind: str
    detail: str = ""


class Worker:
    """Runs cases in a group. After a failure or a destructive case, it uses a new copy."""

    def __init__(self, group: Group, source: Path, root: Path, mode: str, shape: Shape) -> None:
        self._group, self._source, self._root = group, source, root
        self._arguments = json.dumps([str(root), mode, shape])
        self._program = None

    def run(self, name: str) -> Outcome:
        if self._program is None:
            self._start()
        outcome = Outcome("no reply")
        try:
            print(name, file=self._program.stdin, flush=True)
            outcome = self._reply()
            return outcome
        finally:
            if outcome.kind != REFUSED and (outcome.kind != WORKED or CASES[name].destructive):
                self.close()

    def _start(self) -> None:
        dataset.copy(self._source, self._root)
        self._replies, output = os.pipe()
        self._program = self._group.python(
            "-m", __name__, self._arguments, stdin=PIPE, stdout=output
        )
        os.close(output)

    def _reply(self) -> Outcome:
        line = b""
        while not line.endswith(b"\n"):
            line += (more := read_some(self._replies))
            if not more:
                return Outcome(f"the process has ended with status {self._program.wait(DEADLINE)}")
        return Outcome(*json.loads(line))

    def close(self) -> None:
        if self._program is not None:
            self._program.kill()
            self._program.communicate()
            self._program = None
            os.close(self._replies)
            shutil.rmtree(self._root)


def state_of(db: velocity.VelocityDB) -> dict[str, Any]:
    return {
        each.name: (each.change_count, [index.name for index in each.indexes])
        for each in map(db.collection, db.list_collections())
    }


def as_client(data: Dataset) -> Dataset:
    """Return the dataset as a client in this process sees it."""
    server = data.cleanup.enter_context(closing(velocity.serve(data.db, "127.0.0.1:0")))
    client = copy(data)
    client.db = data.cleanup.enter_context(velocity.connect(*server.addresses, timeout=DEADLINE))
    client.users = client.db["users"]
    vars(client).pop("queue", None)
    return client


def attempt(name: str, data: Dataset) -> Outcome:
    case = CASES[name]
    with data.cleanup:
        used = as_client(data) if name in protocol.CASES else data
        used.prepared = case.before(used)
        before = state_of(data.db)
        try:
            assert case.call(used), "the result is wrong"
        except velocity.MemoryLimitError as error:
            after = state_of(data.db)
            assert after == before, f"the refused call has changed {before} to {after}"
            return Outcome(REFUSED, str(error))
    return Outcome(WORKED)


def check_usable(data: Dataset) -> None:
    """The refused call has returned its memory, and holds no lock."""
    assert data.users.update(data.id, {"seen": True}) and data.users[data.id]["seen"]
    assert len(data.users.find(limit=greedy.fitting(data) // 4)) == greedy.fitting(data) // 4
    assert data.db.health().ok


def run(name: str, data: Dataset) -> Outcome:
    data.advance()
    data.directory.mkdir()
    try:
        outcome = attempt(name, data)
        if outcome.kind == REFUSED:
            check_usable(data)
        return outcome
    except Exception:
        return Outcome("failed", traceback.format_exc())
    finally:
        shutil.rmtree(data.directory)


def report_progress() -> None:
    """Renew the deadline in Worker._reply for as long as the process works."""
    used, never = 0.0, threading.Event()
    while not never.wait(PROGRESS_SECONDS):
        if time.process_time() > used + 1:
            used = time.process_time()
            os.write(sys.stdout.fileno(), b" ")


def main() -> None:
    threading.Thread(target=report_progress, daemon=True).start()
    root, mode, shape = json.loads(sys.argv[1])
    data = Dataset(Path(root), mode, Shape(*shape))
    for line in sys.stdin:
        print(json.dumps(run(line.strip(), data)), flush=True)


if __name__ == "__main__":
    main()
