"""Starts the clusters and the load generators. All nodes are on the loopback address."""

import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Collection
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import ROOT
from bench.harness.machine import process_cpu_ns, program_version
from bench.harness.network import free_ports
from bench.workloads.cluster.cluster_load import TIMEOUT_S as CALL_TIMEOUT_S
from bench.workloads.cluster.cluster_load import tls_of
from velocity.py.tools.cli.admin.certificates import make_certificates

RATE, P50, P99, CALLS = range(4)  # positions in a load generator's reply
TIMEOUT_S = 120
HOST = "127.0.0.1"
ETCD_SERVER, ETCD_LOAD = ROOT / "build" / "etcd", ROOT / "build" / "etcd-load"

# Runs cluster_load.py with the `velocity` package in the directory of its first argument.
GENERATOR = """
import runpy, sys
sys.path.insert(0, sys.argv.pop(1))
import velocity
del sys.path[0]
runpy.run_module("bench.workloads.cluster.cluster_load", run_name="__main__")
"""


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

    def run(self, operation: str, concurrency: int, seconds: float) -> list[float]:
        self.send(operation, concurrency, seconds)
        return [*map(float, self.receive())]

    def measure(self, figure: int, operation: str, concurrency: int, seconds: float) -> float:
        return self.run(operation, concurrency, seconds)[figure]

    def cpu_ns(self) -> int:
        """Return the CPU time of all threads so far."""
        return process_cpu_ns(self._process.pid)

    def fill(self, collection: str, level: str, count: int) -> None:
        """Create a collection of *count* documents."""
        self.send("fill", collection, level, count)
        self.receive()

    def kill(self) -> None:
        with self._process as process:
            process.kill()


def cpu_ns(processes: Collection[Process]) -> int:
    return sum(each.cpu_ns() for each in processes)


def start_generator(stack: ExitStack, *arguments: str, library: Path = ROOT) -> Process:
    """Start cluster_load.py with the package in *library*, and wait until it is ready."""
    process = Process(stack, sys.executable, "-c", GENERATOR, str(library), *arguments)
    process.receive()
    return process


def issue_certificates(folder: Path, nodes: int = 3) -> str:
    """Create the certificates of all nodes and clients, and return their directory."""
    names = (*(f"n{number + 1}" for number in range(nodes)), "etcd", "client")
    make_certificates(str(folder / "certificates"), {name: [HOST] for name in names})
    return str(folder / "certificates")


class Nodes:
    """A VelocityDB cluster of three voters. Without *certificates*, it uses plain TCP."""

    def __init__(
        self, folder: Path, stack: ExitStack, certificates: str = "", library: Path = ROOT
    ) -> None:
        self._folder, self._stack = folder, stack
        self._certificates, self.library = certificates, library
        self._clients: dict[str, Process] = {}
        self.addresses: dict[str, str] = {}
        self.processes: dict[str, Process] = {}
        for name in ("n1", "n2", "n3"):
            self.start(name)

    def start(self, name: str) -> None:
        """Start or restart a node. A new node joins the cluster."""
        members = [self.addresses[each] for each in self.processes]
        address = self.addresses.setdefault(name, f"{HOST}:{free_ports(1)[0]}")
        arguments = name, self._certificates, str(self._folder / name), address, *members[:1]
        self.processes[name] = start_generator(
            self._stack, "node", *arguments, library=self.library
        )

    def client(self, name: str) -> Process:
        """Return a load generator in a separate process that is connected to a node."""
        if name not in self._clients:
            arguments = "client", self._certificates, self.addresses[name]
            self._clients[name] = start_generator(
                self._stack, "client", *arguments, library=self.library
            )
        return self._clients[name]

    def connect(self, *names: str) -> Any:
        addresses = (self.addresses[name] for name in names or self.processes)
        tls = tls_of("client", self._certificates)
        return velocity.connect(*addresses, tls=tls, timeout=CALL_TIMEOUT_S)

    def leader(self) -> str:
        """Wait until all running nodes are live voters and one leads, and return its name."""

        def leaders() -> list[str]:
            members = db.cluster.members()
            alive = [each for each in members if each.state == "alive" and each.role != "learner"]
            complete = len(alive) == len(self.processes)
            return [each.node_id for each in alive if complete and each.role == "leader"]

        with self.connect() as db:
            return wait_for(leaders, "a leader")[0]


def has_etcd() -> bool:
    """Build the etcd release of etcd/go.mod and its load generator, if Go is installed."""
    if shutil.which("go") is None:
        return False
    source = Path(__file__).with_name("etcd")
    for program, package in ((ETCD_SERVER, "go.etcd.io/etcd/server/v3"), (ETCD_LOAD, ".")):
        subprocess.run(["go", "build", "-o", program, package], cwd=source, check=True)
    return True


def etcd_version() -> str:
    return Path(program_version(str(ETCD_SERVER))).name


class Etcd:
    """An etcd cluster of three members with mutual TLS. `client` is its load generator."""

    def __init__(self, folder: Path, stack: ExitStack, certificates: str) -> None:
        urls = [f"https://{HOST}:{port}" for port in free_ports(6)]
        files = {"trusted-ca-file": "ca.pem", "cert-file": "etcd.pem", "key-file": "etcd.key"}
        tls = ["--client-cert-auth", "--peer-client-cert-auth"]
        for prefix in ("--", "--peer-"):
            tls += [f"{prefix}{flag}={certificates}/{file}" for flag, file in files.items()]
        peers, clients = dict(zip(("e1", "e2", "e3"), urls)), urls[3:]
        members = ",".join(f"{name}={url}" for name, url in peers.items())
        self.members = [
            Process(
                stack,
                *(str(ETCD_SERVER), "--name", name, "--data-dir", str(folder / name)),
                *("--logger", "zap", "--log-level", "panic", "--initial-cluster", members),
                *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
                *("--listen-client-urls", client, "--advertise-client-urls", client),
                *tls,
            )
            for (name, peer), client in zip(peers.items(), clients)
        ]
        self.client = Process(stack, str(ETCD_LOAD), ",".join(clients), certificates)
        self.client.receive()
