"""Nodes in separate processes, run by `velocity serve --node-id`."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import velocity
from support.cluster.clusters import ROOT
from support.cluster.cut_links import Links
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually


class Nodes:
    """Processes of `velocity serve --node-id`, with links that can be cut."""

    def __init__(self, directory):
        self.directory, self.processes, self.links = Path(directory), {}, Links(Path(directory))

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.kill_all()
        self.links.close()

    def start_all(self):
        """Start n1, n2 and n3. In a new cluster, n2 and n3 join n1."""
        for name in ("n1", "n2", "n3"):
            self.start(name, None if name == "n1" else "n1")

    def start(self, name, join=None, flags=()):
        if not (self.directory / name).exists():
            self.links.add(name)
        arguments = ["serve", "--node-id", name, "-d", "data", "--listen", f"unix:{name}"]
        arguments += ["--join", f"unix:{join}"] if join else []
        arguments += flags
        process = Program(
            [sys.executable, "-m", "support.cluster.node_disk", *arguments],
            cwd=self.directory / name,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=os.environ | {"PYTHONPATH": f"{ROOT}:{ROOT}/tests", "PYTHONFAULTHANDLER": "1"},
        )
        assert process.stdout.readline().split()[:2] == ["ready", f"unix:{name}"]
        self.processes[name] = process

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.communicate()

    def kill_all(self):
        for process in self.processes.values():
            process.kill()
        for name in list(self.processes):
            self.kill(name)

    def stop(self, name):
        """Stop a node gracefully, as in a rolling restart."""
        process = self.processes.pop(name)
        process.terminate()
        try:
            assert process.wait(DEADLINE / 2) == 0
        except subprocess.TimeoutExpired:
            process.send_signal(signal.SIGABRT)  # dumps the stacks of its threads
            raise
        process.communicate()

    def pause(self, name):
        self.processes[name].send_signal(signal.SIGSTOP)

    def resume(self, name):
        self.processes[name].send_signal(signal.SIGCONT)

    def disk(self, name, state):
        """Make the node's disk "full", "failed", "slow" or "good"."""
        process = self.processes[name]
        print(state, file=process.stdin, flush=True)
        assert process.stdout.readline() == f"{state}\n"

    def address(self, name):
        return f"unix:{self.directory}/{name}/{name}"

    def running(self):
        return [self.address(name) for name in list(self.processes)]

    def connect(self, timeout=30):
        return velocity.connect(*self.running(), timeout=timeout)

    def leader(self):
        """Return the leader that a majority of the nodes reports."""

        def majority_leader():
            leaders = []
            for address in self.running():
                with (
                    contextlib.suppress(velocity.UnavailableError),
                    velocity.connect(address, timeout=1) as db,
                ):
                    leaders.append(db.cluster.leader())
            return next(
                (
                    name
                    for name in leaders
                    if name and 2 * leaders.count(name) > len(self.processes)
                ),
                None,
            )

        return eventually(majority_leader)
