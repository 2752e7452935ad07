"""A cluster of three nodes beside etcd, on this machine, with as many calls in flight.

    python -m bench.workloads.cluster.clusters [--rounds N] [--seconds S] [--documents N] [--kills N] [--dir DIRECTORY]

Both write to the disk before they answer. etcd is asked by its Go client (etcd/main.go), ours by the program that has the leader
inside, and by a client in another process. It needs Go, and etcd: `apt-get install etcd-server`. The data must be on a real disk.
Then it looks at eventual and local collections, and at what happens when nodes die, come and compute.
"""

from __future__ import annotations

import shutil
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import ROOT, data_folder, parser_for, say
from bench.harness.data import document, document_id
from bench.harness.tables import table
from bench.harness.timing import percentile
from bench.workloads.cluster.cluster_load import IDS

FLYING = 256
TURN = 0.02  # seconds
RATE, MEDIAN, P99 = range(3)  # places in the answer of a process

# What it is, the act, calls in flight, and which figure of the answer.
BESIDE = (
    (f"writes/s, {FLYING} in flight", "put", FLYING, RATE),
    ("the same by tasks of asyncio instead of threads", "put.tasks", FLYING, RATE),
    ("one write alone, µs", "put", 1, MEDIAN),
    (f"reads/s, {FLYING} in flight", "get", FLYING, RATE),
    ("reads/s, one thread", "get", 1, RATE),
)


def free_ports(count: int) -> list[int]:
    with ExitStack() as open:
        sockets = [open.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [each.getsockname()[1] for each in sockets]


class Process:
    """A program that makes calls as it is told on its standard input."""

    def __init__(self, ending: ExitStack, *command: str) -> None:
        self._process = subprocess.Popen(
            command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        ending.callback(self.kill)

    def tell(self, *words: object) -> None:
        assert self._process.stdin
        print(*words, file=self._process.stdin, flush=True)

    def answer(self) -> list[str]:
        assert self._process.stdout
        words = self._process.stdout.readline().split()
        assert words, "the process has ended"
        return words

    def figure(self, which: int, act: str, flying: int, seconds: float) -> float:
        self.tell(act, flying, seconds)
        return float(self.answer()[which])

    def kill(self) -> None:
        with self._process as process:
            process.kill()


def ours(ending: ExitStack, *arguments: str) -> Process:
    process = Process(
        ending, sys.executable, "-m", "bench.workloads.cluster.cluster_load", *arguments
    )
    assert process.answer() == ["ready"]
    return process


class Nodes:
    """Three nodes of ours. The first one leads."""

    def __init__(self, folder: Path, ending: ExitStack) -> None:
        self._folder, self._ending = folder, ending
        self.addresses: dict[str, str] = {}
        self.processes: dict[str, Process] = {}
        for name in ("n1", "n2", "n3"):
            self.start(name)

    def start(self, name: str) -> None:
        """A node that is new joins."""
        members = [self.addresses[each] for each in self.processes]
        address = self.addresses.setdefault(name, f"127.0.0.1:{free_ports(1)[0]}")
        self.processes[name] = ours(
            self._ending, "node", name, str(self._folder / name), address, *members[:1]
        )

    def connect(self, *names: str) -> Any:
        return velocity.connect(
            *(self.addresses[name] for name in names or self.processes), timeout=30
        )

    def leader(self) -> str:
        """Waits until all three vote, too."""
        with self.connect() as db:
            while True:
                members = [each for each in db.cluster.members() if each.state == "alive"]
                leaders = [each.node_id for each in members if each.role == "leader"]
                if leaders and len(members) == len(self.processes):
                    return leaders[0]
                time.sleep(0.05)


def start_etcd(folder: Path, ending: ExitStack) -> Process:
    """Three nodes of etcd, and its client."""
    ports = free_ports(6)
    peers = {f"e{n}": f"http://127.0.0.1:{ports[n]}" for n in range(3)}
    clients = [f"http://127.0.0.1:{port}" for port in ports[3:]]
    for (name, peer), client in zip(peers.items(), clients):
        Process(
            ending,
            "etcd",
            "--name",
            name,
            "--data-dir",
            str(folder / name),
            "--logger",
            "zap",
            "--log-level",
            "error",
            "--listen-peer-urls",
            peer,
            "--initial-advertise-peer-urls",
            peer,
            "--listen-client-urls",
            client,
            "--advertise-client-urls",
            client,
            "--initial-cluster",
            ",".join(f"{each}={url}" for each, url in peers.items()),
        )
    program = ROOT / "build" / "etcd-load"
    subprocess.run(
        ["go", "build", "-o", program, "."], cwd=Path(__file__).with_name("etcd"), check=True
    )
    return Process(ending, str(program), ",".join(clients))


def beside_etcd(
    etcd: Process, node: Process, client: Process, rounds: int, seconds: float
) -> Iterator[list[str]]:
    for title, act, flying, which in BESIDE:
        say(title)
        results = [
            [
                etcd.figure(which, act.removesuffix(".tasks"), flying, seconds),
                *(
                    process.figure(which, f"strong.{act}", flying, seconds)
                    for process in (node, client)
                ),
            ]
            for _ in range(rounds + 1)
        ][1:]  # the first one warms up
        cells = [title]
        for at in range(3):
            value = statistics.median(each[at] for each in results)
            share = statistics.median(each[at] / each[0] for each in results)
            cells.append(f"{value:,.0f}" + (f" ({share:.2f}×)" if at else ""))
        yield cells


def until_sent(nodes: Nodes, writer: str) -> float:
    """Seconds until all nodes have what one has written to the eventual collection."""

    def state(db: Any) -> tuple[int, list[Any]]:
        return len(db["eventual"]), [each and each.version for each in db["eventual"].get_many(IDS)]

    begun = time.monotonic()
    with nodes.connect(writer) as db:
        wanted = state(db)
    for name in nodes.processes:
        with nodes.connect(name) as db:
            while len(db["eventual"]) != wanted[0] or state(db) != wanted:  # the first is cheap
                time.sleep(0.1)
    return time.monotonic() - begun


def beside_local(
    nodes: Nodes, alone: Process, rounds: int, seconds: float
) -> Iterator[tuple[str, str]]:
    """Of one thread. Nothing is still being sent when a measurement begins."""
    name = nodes.leader()
    node = nodes.processes[name]

    def in_turns(act: str) -> str:
        """Short ones, so that both get the same machine."""
        turns = [
            [each.figure(RATE, act, 1, TURN) for each in (alone, node)]
            for _ in range(int(2 * rounds * seconds / TURN))
        ]
        there, here = (statistics.mean(each) for each in zip(*turns))
        return f"{here:,.0f}/s, {here / there:.2f} times as many as there"

    def burst(act: str) -> float:
        time.sleep(seconds / 2)  # compaction goes on for a while after the writes before
        return node.figure(RATE, act, 1, 0.2)

    say("local and eventual collections")
    yield "local writes, beside a process without a cluster", in_turns("local.put")
    yield "local reads, likewise", in_turns("local.get")
    pairs = []
    for _ in range(3 * rounds):
        pairs.append((burst("local.put"), burst("eventual.put")))
        until_sent(nodes, name)
    rate, share = (statistics.median(each) for each in zip(*((b, b / a) for a, b in pairs)))
    yield (
        "eventual writes in a burst, beside local ones",
        f"{rate:,.0f}/s, {share:.2f} times as many as there",
    )
    for act, length, what in (
        ("put", 10 * seconds, f"the same {len(IDS):,}"),
        ("insert", 2 * seconds, "new"),
    ):
        count = length * node.figure(RATE, f"eventual.{act}", 1, length)
        late = until_sent(nodes, name)
        yield (
            f"eventual writes of {what} documents for {length:g} s, until all nodes have them",
            f"{count / (length + late):,.0f}/s, with {late:.1f} s after the last write",
        )
    with nodes.connect() as db:
        db.drop_collection("eventual")


def with_a_busy_leader(nodes: Nodes, seconds: float) -> tuple[str, str]:
    """A thread computes in the leader's process."""
    say("a thread that computes")
    leader, leaders = nodes.leader(), set()
    nodes.processes[leader].tell("compute")
    with nodes.connect() as db:
        end = time.monotonic() + 10 * seconds
        while time.monotonic() < end:
            db["strong"].put("x", {})
            leaders.add(db.cluster.leader())
    nodes.processes[leader].tell("rest")
    return "a thread computes in the leader's process", "it leads on" if leaders == {
        leader
    } else "it lost the leadership"


def joining(nodes: Nodes, documents: int) -> tuple[str, str]:
    say(f"a node joins with {documents} documents")
    writer = nodes.processes[nodes.leader()]
    writer.tell("fill", documents)
    writer.answer()
    ended = threading.Event()

    def write() -> None:
        with nodes.connect("n1", "n2", "n3") as db:
            while not ended.is_set():
                db["strong"].put("x", {})

    thread = threading.Thread(target=write)
    thread.start()
    begun = time.monotonic()
    nodes.start("n4")
    took = time.monotonic() - begun
    ended.set()
    thread.join()
    with nodes.connect("n1") as db:
        db.cluster.remove_node("n4")
    nodes.processes.pop("n4").kill()
    return f"an empty node joins with {documents:,} documents, writes going on", f"{took:.1f} s"


def killing(nodes: Nodes, kills: int) -> Iterator[tuple[str, str]]:
    """The leader is killed, again and again. Meanwhile others read documents that nobody writes."""
    waits, reads = [], []
    for number in range(kills):
        leader = nodes.leader()
        say(f"leader {number + 1} of {kills} is killed")
        others = [name for name in nodes.processes if name != leader]
        ended = threading.Event()

        def read(name: str = others[0], ended: threading.Event = ended) -> None:
            with nodes.connect(name) as db:
                while not ended.is_set():
                    begun = time.perf_counter_ns()
                    db["quorum"].get(document_id(1))
                    reads.append(time.perf_counter_ns() - begun)

        thread = threading.Thread(target=read)
        with nodes.connect(others[1]) as db:
            db["strong"].put("x", {})
            thread.start()
            nodes.processes.pop(leader).kill()
            begun = time.monotonic()
            db["strong"].put("x", {})
            waits.append(time.monotonic() - begun)
        ended.set()
        thread.join()
        nodes.start(leader)
    yield (
        f"kill -9 of the leader to the first write accepted, {kills} times",
        f"{statistics.median(waits):.2f} s, at most {max(waits):.2f} s",
    )
    yield "quorum reads meanwhile, p99", f"{percentile(reads, 0.99) / 1e6:.1f} ms"


def measure(options: Any) -> Iterator[str]:
    with data_folder(options.dir) as folder, ExitStack() as ending:
        nodes = Nodes(folder, ending)
        client = ours(ending, "client", nodes.addresses[nodes.leader()])
        alone = ours(ending, "alone", str(folder / "alone"))
        node = nodes.processes[nodes.leader()]
        with nodes.connect() as db:
            for level in ("strong", "quorum"):
                collection = db.create_collection(level, consistency=level)
                collection.put_many((document_id(n), document(n)) for n in range(10_000))
        with ExitStack() as etcds:
            etcd = start_etcd(folder, etcds)
            rows = list(beside_etcd(etcd, node, client, options.rounds, options.seconds))
        yield table(["", "etcd", "ours, embedded", "ours, a client"], rows)
        more = [
            *beside_local(nodes, alone, options.rounds, options.seconds),
            with_a_busy_leader(nodes, options.seconds),
            joining(nodes, options.documents),
            *killing(nodes, options.kills),
        ]
        yield table(["", "ours"], [list(each) for each in more])


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, None)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.0, help="of each in a round")
    parser.add_argument("--documents", type=int, default=1_000_000, help="when a node joins")
    parser.add_argument("--kills", type=int, default=30)
    options = parser.parse_args(arguments)
    if missing := [each for each in ("etcd", "go") if not shutil.which(each)]:
        parser.error(f"{' and '.join(missing)} must be installed")
    for part in measure(options):
        print(part, end="\n\n", flush=True)


if __name__ == "__main__":
    main()
