"""The process in which cases are measured. No other test's threads or allocations run in it."""

import gc
import json
import os
import sys
import traceback
from contextlib import closing
from pathlib import Path
from subprocess import PIPE

from support.backends import Backend, backend_named
from support.growth.cases import CASES
from support.growth.controls import CONTROLS
from support.growth.counts import SIZES, Counts
from support.growth.dataset import Dataset
from support.growth.expectations import is_cluster
from support.growth.meter import Meter
from support.processes.children import TESTS
from support.processes.programs import Program
from support.waiting import DEADLINE, read_some


class Worker:
    """Starts the process, and sends it requests."""

    def __init__(self, backend: str, cold: bool, root: Path, variables: dict[str, str]) -> None:
        self.backend, self.cold = backend_named(backend), cold
        path = os.pathsep.join([str(TESTS), *sys.path])
        self._replies, output = os.pipe()
        self._program = Program(
            [sys.executable, "-m", __name__, json.dumps([backend, cold, str(root)])],
            stdin=PIPE,
            stdout=output,
            text=True,
            env=os.environ | variables | {"PYTHONPATH": path},
        )
        os.close(output)

    def measure(self, name: str, size: int, fresh: bool = False) -> Counts:
        """Run a case once. With `fresh`, it runs on a new database."""
        print(json.dumps([name, size, fresh]), file=self._program.stdin, flush=True)
        line = b""
        try:
            while not line.endswith(b"\n"):
                line += (more := read_some(self._replies))
                assert more, "the worker has exited"
        except BaseException:
            self._program.kill()  # its reply would be taken for that of the next request
            raise
        reply = json.loads(line)
        assert isinstance(reply, dict), reply
        return reply

    def close(self) -> None:
        self._program.communicate()
        os.close(self._replies)
        assert self._program.returncode == 0


def settle_nodes() -> None:
    """Wait until every node has applied the earlier writes, whose work would count otherwise."""
    from velocity.py.cluster.backend import NodeBackend  # slow to import

    for each in gc.get_objects():
        if type(each) is NodeBackend and not each.closed:
            each.node.read_barrier(DEADLINE)


class Runner:
    """Keeps a database of each size, in the worker's process."""

    def __init__(self, backend: str, cold: bool, root: str) -> None:
        self._meter = Meter()
        self._backend: Backend = backend_named(backend)
        self._cold, self._root = cold, Path(root)
        self._datasets: dict[int, Dataset] = {}

    def measure(self, name: str, size: int, fresh: bool) -> Counts:
        case = (CASES | CONTROLS)[name]
        if fresh:
            self._discard(size)
        if size not in self._datasets:
            self._datasets[size] = Dataset(self._backend, self._root, size, self._cold)
        data = self._datasets[size]
        try:
            data.advance()
            with data.cleanup:
                data.prepared = case.before(data)
                if is_cluster(self._backend):
                    settle_nodes()
                return self._meter.measure(lambda: case.call(data), data.port, data.examined)
        finally:
            if case.destructive or data.is_used_up:
                self._discard(size)

    def _discard(self, size: int) -> None:
        if data := self._datasets.pop(size, None):
            data.close()

    def close(self) -> None:
        for size in SIZES:
            self._discard(size)


def main() -> None:
    gc.freeze()  # shortens settle_nodes
    with closing(Runner(*json.loads(sys.argv[1]))) as runner:
        for line in sys.stdin:
            try:
                reply: Counts | str = runner.measure(*json.loads(line))
            except Exception:
                reply = traceback.format_exc()
            print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
