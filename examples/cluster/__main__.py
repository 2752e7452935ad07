"""Starts three nodes, has them do jobs, kills the leader half way, and proves what came of it."""

from __future__ import annotations

import argparse
import queue
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from pathlib import Path

import velocity

NAMES = ("n1", "n2", "n3")
ROOT = Path(__file__).parents[2]


def free_addresses() -> dict[str, str]:
    """Of this machine, by the names of the nodes."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in NAMES]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return {name: f"127.0.0.1:{each.getsockname()[1]}" for name, each in zip(NAMES, sockets)}


class Nodes:
    """The processes, and the lines that they say."""

    def __init__(self, directory: Path, workers: int) -> None:
        self.directory, self.workers = directory, workers
        self.addresses = free_addresses()
        self.lines: queue.Queue[tuple[str, list[str]]] = queue.Queue()
        self.processes: dict[str, subprocess.Popen[str]] = {}
        self.listeners: dict[str, threading.Thread] = {}

    def start(self, name: str) -> None:
        addresses = [f"{each}={address}" for each, address in self.addresses.items()]
        command = [sys.executable, "-m", "examples.cluster.node", name, str(self.directory / name)]
        process = subprocess.Popen(
            [*command, str(self.workers), *addresses],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            cwd=ROOT,
        )
        self.processes[name] = process
        self.listeners[name] = threading.Thread(target=self._listen, args=(name, process))
        self.listeners[name].start()

    def _listen(self, name: str, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        for line in process.stdout:
            if line.endswith("\n"):  # a killed process may leave half of one
                self.lines.put((name, line.split()))
        if self.processes.get(name) is process:
            self.lines.put((name, ["gone"]))

    def next(self) -> tuple[str, list[str]]:
        """Who says what."""
        name, words = self.lines.get()
        if words == ["gone"]:
            raise SystemExit(f"node {name} has ended by itself")
        return name, words

    def wait_ready(self, count: int) -> None:
        while count:
            count -= self.next()[1] == ["ready"]

    def begin(self, name: str) -> None:
        """Let its workers start."""
        pipe = self.processes[name].stdin
        assert pipe is not None
        pipe.write("begin\n")
        pipe.flush()

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()
        self.listeners[name].join()
        self.lines.put((name, ["killed"]))  # after all that it said

    def stop(self) -> None:
        """Have all close, and wait for them."""
        stopping, self.processes = self.processes, {}
        for process in stopping.values():
            assert process.stdin is not None
            process.stdin.close()
        for name, process in stopping.items():
            process.wait()
            self.listeners[name].join()


def work(nodes: Nodes, total: int) -> set[str]:
    """Let the nodes do all jobs, and kill the leader half way; the jobs acknowledged as done."""
    done: set[str] = set()
    working = set(NAMES)
    killed, died = "", 0.0
    while working:
        name, words = nodes.next()
        if words == ["end"]:
            working.discard(name)
        elif words == ["killed"]:
            working.add(name)
            nodes.start(name)
        elif words == ["ready"]:
            nodes.begin(name)
        else:
            _, job, leader = words
            done.add(job)
            if died and leader not in (killed, "None"):
                print(f"{time.monotonic() - died:.2f} s later {leader} led, and the work went on")
                died = 0.0
            if not killed and 2 * len(done) >= total and leader in nodes.processes:
                killed = leader
                print(f"killed {killed}, the leader (SIGKILL), after {len(done):,} jobs were done")
                nodes.kill(killed)
                died = time.monotonic()
    return done


def prove(nodes: Nodes, total: int, acknowledged: set[str]) -> bool:
    """Ask each node for all that it has, and say what is true of it."""
    states = []
    for address in nodes.addresses.values():
        with velocity.connect(address) as db:
            jobs = {job.id: (job.version, job.fields) for job in db["jobs"].scan()}
            runs = {run.id: (run.version, run.fields) for run in db["runs"].scan()}
            states.append((jobs, runs))
    jobs, runs = states[0]
    once = all(
        fields["state"] == "done"
        and fields["claims"] == 1
        and runs.get(id) == (1, {"worker": fields["worker"]})
        for id, (_, fields) in jobs.items()
    )
    proofs = {
        f"none of the {total:,} jobs was lost": len(jobs) == total,
        f"each of the {total:,} jobs was claimed once and done once": once,
        f"all {len(acknowledged):,} jobs that were acknowledged are done": acknowledged
        <= runs.keys(),
        "all three nodes have the same documents": states[0] == states[1] == states[2],
    }
    for claim, holds in proofs.items():
        print(f"{'proved' if holds else 'NOT TRUE'}: {claim}")
    return all(proofs.values())


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="examples.cluster", description=__doc__)
    parser.add_argument("--jobs", type=int, default=2000, help="how many (default: 2,000)")
    parser.add_argument("--workers", type=int, default=8, help="threads of each node (default: 8)")
    options = parser.parse_args(arguments)
    if options.jobs < 2 or options.workers < 1:
        parser.error("--jobs is 2 or more, --workers 1 or more")
    with tempfile.TemporaryDirectory() as directory:
        nodes = Nodes(Path(directory), options.workers)
        try:
            for name in NAMES:
                nodes.start(name)
            nodes.wait_ready(len(NAMES))
            with velocity.connect(*nodes.addresses.values(), timeout=30) as db:
                jobs = db.create_collection("jobs", consistency="strong")
                jobs.create_index("state")
                jobs.create_index("worker")
                db.create_collection("runs", consistency="strong")
                jobs.put_many((f"j{n}", {"state": "waiting"}) for n in range(options.jobs))
            print(f"three nodes have {options.jobs:,} jobs")
            start = time.monotonic()
            for name in NAMES:
                nodes.begin(name)
            acknowledged = work(nodes, options.jobs)
            print(f"all jobs were done after {time.monotonic() - start:.1f} s")
            return 0 if prove(nodes, options.jobs, acknowledged) else 1
        finally:
            nodes.stop()


if __name__ == "__main__":
    sys.exit(main())
