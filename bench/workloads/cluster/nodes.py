"""Starts the clusters and the load generators. All nodes use plain TCP on the loopback address."""

import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import ROOT
from bench.harness.network import free_ports

RATE, P50, P99 = range(3)  # positions in a load generator's reply
TIMEOUT_S = 120


def wait_for(condition: Callable[[], Any], subject: str) -> Any:
    """Poll *condition* and return its first true result."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting for {subject}")
        time.sleep(0.05)
    return result


class Process:
    """A child process that is controlled through its standard input. *stack* kills it."""

    def __init__(self, stack: ExitStack, *command: str) -> None:
        self._process = subprocess.Popen(
            command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        stack.callback(self.kill)

    def send(self, *words: object) -> None:
        print(*words, file=self._process.stdin, flush=True)

    def receive(self) -> list[str]:
        if not (words := self._process.stdout.readline().split()):
            raise RuntimeError(f"{self._process.args[0]} exited with status {self._process.wait()}")
        return words

    def measure(self, figure: int, operation: str, concurrency: int, seconds: float) -> float:
        self.send(operation, concurrency, seconds)
        return float(self.receive()[figure])

    def fill(self, collection: str, level: str, count: int) -> None:
        """Create a collection of *count* documents."""
        self.send("fill", collection, level, count)
        self.receive()

    def kill(self) -> None:
        with self._process as process:
            process.kill()


def start_generator(stack: ExitStack, *arguments: str) -> Process:
    """Start cluster_load.py and wait until it is ready."""
    module = "bench.workloads.cluster.cluster_load"
    process = Process(stack, sys.executable, "-m", module, *arguments)
    process.receive()
    return process


class Nodes:
    """A VelocityDB cluster of three nodes."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder, self._stack = folder, stack
        self.addresses: dict[str, str] = {}
        self.processes: dict[str, Process] = {}
        for name in ("n1", "n2", "n3"):
            self.start(name)

    def start(self, name: str) -> None:
        """Start or restart a node. A new node joins the cluster."""
        members = [self.addresses[each] for each in self.processes]
        address = self.addresses.setdefault(name, f"127.0.0.1:{free_ports(1)[0]}")
        self.processes[name] = start_generator(
            self._stack, "node", name, str(self._folder / name), address, *members[:1]
        )

    def connect(self, *names: str) -> Any:
        addresses = (self.addresses[name] for name in names or self.processes)
        return velocity.connect(*addresses, timeout=30)

    def leader(self) -> str:
        """Wait until all running nodes are alive and one is the leader, and return its name."""

        def leaders() -> list[str]:
            alive = [each for each in db.cluster.members() if each.state == "alive"]
            complete = len(alive) == len(self.processes)
            return [each.node_id for each in alive if complete and each.role == "leader"]

        with self.connect() as db:
            return wait_for(leaders, "a leader")[0]


def has_etcd() -> bool:
    return all(map(shutil.which, ("etcd", "go")))


def start_etcd(folder: Path, stack: ExitStack) -> Process:
    """Start an etcd cluster of three nodes, and return its load generator."""
    program = ROOT / "build" / "etcd-load"
    source = Path(__file__).with_name("etcd")
    subprocess.run(["go", "build", "-o", program, "."], cwd=source, check=True)
    urls = [f"http://127.0.0.1:{port}" for port in free_ports(6)]
    peers, clients = dict(zip(("e1", "e2", "e3"), urls)), urls[3:]
    members = ",".join(f"{name}={url}" for name, url in peers.items())
    for (name, peer), client in zip(peers.items(), clients):
        Process(
            stack,
            *("etcd", "--name", name, "--data-dir", str(folder / name)),
            *("--logger", "zap", "--log-level", "error", "--initial-cluster", members),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
            *("--listen-client-urls", client, "--advertise-client-urls", client),
        )
    generator = Process(stack, str(program), ",".join(clients))
    generator.receive()
    return generator
