"""Run jobs on a three-node cluster, kill the leader halfway through, and verify the result."""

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
    """Return an unused loopback address for each node name."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in NAMES]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return {name: f"127.0.0.1:{each.getsockname()[1]}" for name, each in zip(NAMES, sockets)}


class Nodes:
    """The node processes and their output."""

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
            if line.endswith("\n"):  # a killed process may leave an incomplete line
                self.lines.put((name, line.split()))
        if self.processes.get(name) is process:
            self.lines.put((name, ["exited"]))

    def next(self) -> tuple[str, list[str]]:
        """Wait for the next line of output, and return the node's name and the words."""
        name, words = self.lines.get()
        if words == ["exited"]:
            raise SystemExit(f"node {name} exited unexpectedly")
        return name, words

    def wait_ready(self, count: int) -> None:
        while count:
            count -= self.next()[1] == ["ready"]

    def begin(self, name: str) -> None:
        """Start the workers of a node."""
        pipe = self.processes[name].stdin
        assert pipe is not None
        pipe.write("begin\n")
        pipe.flush()

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()
        self.listeners[name].join()
        self.lines.put((name, ["killed"]))  # queued after all of its output

    def stop(self) -> None:
        """Shut down all nodes and wait for them to exit."""
        stopping, self.processes = self.processes, {}
        for process in stopping.values():
            assert process.stdin is not None
            process.stdin.close()
        for name, process in stopping.items():
            process.wait()
            self.listeners[name].join()


def work(nodes: Nodes, total: int) -> set[str]:
    """Run all jobs and kill the leader halfway through. Return the ids of the acknowledged jobs."""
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
                print(f"failed over to {leader}: work resumed in {time.monotonic() - died:.2f} s")
                died = 0.0
            if not killed and 2 * len(done) >= total and leader in nodes.processes:
                killed = leader
                print(f"killed {killed}, the leader (SIGKILL), after {len(done):,} jobs were done")
                nodes.kill(killed)
                died = time.monotonic()
    return done


def verify(nodes: Nodes, total: int, acknowledged: set[str]) -> bool:
    """Read all documents from each node and print the checks. Return whether all of them pass."""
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
    checks = {
        f"none of the {total:,} jobs was lost": len(jobs) == total,
        f"each of the {total:,} jobs was claimed once and ran once": once,
        f"all {len(acknowledged):,} acknowledged jobs are done": acknowledged <= runs.keys(),
        "all three nodes have the same documents": states[0] == states[1] == states[2],
    }
    for description, passed in checks.items():
        print(f"{'verified' if passed else 'FAILED'}: {description}")
    return all(checks.values())


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="examples.cluster", description=__doc__)
    parser.add_argument("--jobs", type=int, default=2000, help="number of jobs (default: 2000)")
    parser.add_argument("--workers", type=int, default=8, help="threads per node (default: 8)")
    options = parser.parse_args(arguments)
    if options.jobs < 2:
        parser.error(f"--jobs must be at least 2, got {options.jobs}")
    if options.workers < 1:
        parser.error(f"--workers must be at least 1, got {options.workers}")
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
            print(f"loaded {options.jobs:,} jobs into a three-node cluster")
            start = time.monotonic()
            for name in NAMES:
                nodes.begin(name)
            acknowledged = work(nodes, options.jobs)
            print(f"finished all jobs in {time.monotonic() - start:.1f} s")
            return 0 if verify(nodes, options.jobs, acknowledged) else 1
        finally:
            nodes.stop()


if __name__ == "__main__":
    sys.exit(main())
