"""Nodes on TCP ports, run with the commands that an operator would use."""

import json
import os
import subprocess
import sys
from pathlib import Path

import velocity
from support.cluster.clusters import ROOT, free_ports
from support.processes.children import PACKAGE_ROOT
from support.processes.programs import Program
from support.waiting import DEADLINE, attempts, eventually

VELOCITY = sys.executable, "-m", "velocity"


def environment_for(python):
    """Only this release's interpreter may import from the source tree."""
    environment = os.environ | {"PYTHONPATH": f"{PACKAGE_ROOT}:{ROOT}/tests"}
    if python != sys.executable:
        del environment["PYTHONPATH"]
    return environment


def tls_flags(tls):
    return ["--tls-ca", tls.ca, "--tls-cert", tls.cert, "--tls-key", tls.key] if tls else []


def retried(call):
    """Repeat an idempotent call until the cluster is available, and return its result."""
    errors = []
    for _ in attempts(lambda: str(errors[-1])):
        try:
            return call()
        except velocity.UnavailableError as error:
            errors.append(error)


class Deployment:
    """Processes n1, n2, ... of `velocity serve`.

    `flags` has each node's additional flags, and `tls` the files of the clients.
    """

    def __init__(self, directory, count=3):
        self.directory, self.processes, self.tls = Path(directory), {}, None
        self.addresses = {
            f"n{n}": f"127.0.0.1:{port}" for n, port in enumerate(free_ports(count), 1)
        }
        self.flags = {name: [] for name in self.addresses}

    def __enter__(self):
        return self

    def __exit__(self, error_type, *details):
        self.kill(*self.processes)
        if error_type:
            for path in sorted(self.directory.glob("*.log")):
                print(f"{path.name}:\n{path.read_text()}")

    def start(self, *names, program=VELOCITY, membership=None):
        """Start these nodes, or all. The flags in `membership` replace the `--peer` flags."""
        names = names or tuple(self.addresses)
        for name in names:
            peers = [f"--peer={n}={at}" for n, at in self.addresses.items() if n != name]
            command = [*program, "serve", "--node-id", name, "-d", name]
            command += ["--listen", self.addresses[name], *self.flags[name]]
            with open(self.directory / f"{name}.log", "a") as log:
                self.processes[name] = Program(
                    command + (peers if membership is None else membership),
                    cwd=self.directory,
                    env=environment_for(program[0]),
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=log,
                    text=True,
                )
        for name in names:
            assert self.processes[name].stdout.readline().startswith("ready ")

    def stop(self, name):
        self.processes[name].terminate()
        self.processes[name].communicate()
        assert self.processes.pop(name).returncode == 0

    def kill(self, *names):
        for name in names:
            self.processes[name].kill()
        for name in names:
            self.processes.pop(name).communicate()

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()

    def connect(self, *names, timeout=DEADLINE):
        """Connect to these nodes, or to all that are running."""
        addresses = [self.addresses[name] for name in names or self.processes]
        return velocity.connect(*addresses, tls=self.tls, timeout=timeout)

    def members(self):
        with self.connect() as db:
            return db.cluster.members()

    def leader(self):
        def running_leader():
            leaders = {each.node_id for each in self.members() if each.role == "leader"}
            return min(leaders & self.processes.keys(), default=None)

        return eventually(running_leader, every=0.1)

    def followers(self):
        return sorted(self.processes.keys() - {self.leader()})

    def wait_for_voters(self, count):
        """Wait until exactly this many running nodes vote and are alive, and return their ids."""

        def voters():
            alive = [each for each in self.members() if each.state == "alive"]
            found = {each.node_id for each in alive if each.role != "learner"}
            found &= self.processes.keys()
            return len(found) == count and sorted(found)

        return eventually(voters, every=0.1)

    def contents(self, name, collection):
        """Return the version and fields of each document in a node's replica, by id."""
        with self.connect(name) as db:
            documents = retried(lambda: list(db[collection].scan()))
        return {each.id: (each.version, each.fields) for each in documents}

    def run(self, *arguments):
        """Run `velocity cluster` with these arguments."""
        return subprocess.run(
            [*VELOCITY, "cluster", *arguments],
            cwd=self.directory,
            env=environment_for(sys.executable),
            capture_output=True,
            text=True,
            timeout=DEADLINE,
        )

    def administer(self, name, *arguments):
        """Run `velocity cluster` as a client of a node."""
        return self.run(*arguments, "--connect", self.addresses[name], *tls_flags(self.tls))

    def check(self, name):
        """Return the exit code of `velocity cluster check` on a node, and each node's status."""
        result = self.administer(name, "check", "--json")
        rows = map(json.loads, result.stdout.splitlines())
        return result.returncode, {row["node_id"]: row["status"] for row in rows}

    def wait_for_check(self, name, code, **statuses):
        """Repeat the check until it has this exit code, and all other nodes are ok."""
        expected, found = (code, dict.fromkeys(self.addresses, "ok") | statuses), None
        for _ in attempts(lambda: f"the check still reports {found}"):
            if (found := self.check(name)) == expected:
                return

    def wait_until_replicas_agree(self):
        self.wait_for_check(min(self.processes), 0)
