"""Three nodes in processes that differ in everything that must not affect their replicas.

As a program it runs one node, which prints its replica for each line of its input.
"""

import json
import os
import random
import subprocess
import sys

import velocity
from support.cluster.clusters import ROOT, free_ports
from support.processes.programs import Program
from velocity.py.cluster.state import closed
from velocity.py.cluster.writes.validation import Validator
from velocity.py.language.expressions import arithmetic
from velocity.py.tools.simulation.contents import Contents, contents_of
from velocity.py.tools.simulation.replicas import SETTINGS

NAMES = "n1", "n2", "n3"
ENVIRONMENTS = (
    {"PYTHONHASHSEED": "1", "TZ": "UTC"},
    {"PYTHONHASHSEED": "2", "TZ": "Pacific/Kiritimati", "LC_ALL": "C"},
    {"PYTHONHASHSEED": "3", "TZ": "XXX+11", "PYTHONTZPATH": ""},  # no time zone database
)


def apply_random_pipelines_everywhere(set_attribute):
    """Inject a bug: update pipelines with `$rand` are on the closed list.

    Other pipelines are not: one that names a time zone would make n3 differ, too.
    """
    original = closed.is_deterministic_update
    set_attribute(
        closed,
        "is_deterministic_update",
        lambda update, *rest: "$rand" in repr(update) or original(update, *rest),
    )
    accepts = Validator.accepts
    set_attribute(Validator, "accepts", lambda *call: "$rand" in repr(call) or accepts(*call))


def use_own_random_numbers(set_attribute):
    """Inject a bug: `$rand` ignores the seed of the log entry."""
    set_attribute(arithmetic, "random_fraction", random.random)


class UnequalNodes:
    """`odd` names a node in which an operation of the closed list is not deterministic."""

    def __init__(self, directory, odd=None):
        self.directory, self._odd, self._processes = directory, odd, {}
        self.addresses = {name: f"127.0.0.1:{port}" for name, port in zip(NAMES, free_ports(3))}

    def __enter__(self):
        return self

    def __exit__(self, *error):
        for name in list(self._processes):
            self.kill(name)

    def start(self, *names):
        for name in names:
            given = json.dumps([name, str(self.directory / name), self.addresses, self._odd])
            environment = ENVIRONMENTS[NAMES.index(name)] | {"PYTHONPATH": f"{ROOT}:{ROOT}/tests"}
            self._processes[name] = Program(
                [sys.executable, "-m", __name__, given],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
                env=os.environ | environment,
            )
        for name in names:
            assert self._processes[name].stdout.readline() == "ready\n"

    def kill(self, name):
        process = self._processes.pop(name)
        process.kill()
        process.communicate()

    def connect(self, name):
        return velocity.connect(self.addresses[name], timeout=30)

    def contents(self):
        """Return the contents of all replicas, or None unless they are of one log position."""
        for process in self._processes.values():
            print(file=process.stdin, flush=True)
        found = {name: json.loads(it.stdout.readline()) for name, it in self._processes.items()}
        if len({index for index, _ in found.values()}) > 1:
            return None
        return {name: Contents(*contents) for name, (_, contents) in found.items()}


def main(name, directory, addresses, odd):
    if os.environ.get("PYTHONTZPATH") == "":
        sys.modules["tzdata"] = None
    if odd:
        apply_random_pipelines_everywhere(setattr)
    if odd == name:
        use_own_random_numbers(setattr)
    cluster = velocity.ClusterConfig(name, addresses.pop(name), addresses)
    config = velocity.Config(directory, cluster=cluster, **SETTINGS[NAMES.index(name)])
    with velocity.VelocityDB(config) as db:
        print("ready", flush=True)
        node = db._backend.node
        node.replica.history.check_serving = int  # the changes of a diverged node are read, too
        for _ in sys.stdin:
            with node._apply_lock, node._drive_lock:  # entries are applied under either lock
                state = node.replica.applied[0], contents_of(node.replica)
            print(json.dumps(state), flush=True)


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
