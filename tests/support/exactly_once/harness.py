"""Runs the workload in real processes, injects faults into the owner, and audits the result."""

import contextlib
import http.client
import os
import random
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, join

JOBS = 30_000
PROGRESS = 24  # acknowledged operations between two faults, at least


class Run:
    """One directory, its journal, and the process groups that work on it."""

    def __init__(self, root, mode="memory-first"):
        self.root, self.mode, self.programs = root, mode, []
        (root / "journal").touch()
        with velocity.open(root / "data", storage_mode=mode) as db:
            db.create_collection("counters").put("all", {"n": 0})
            db.create_collection("puts")
            db.create_collection("bookings")
            jobs = db.create_collection("jobs")
            jobs.put_many((f"job{n}", {"state": "waiting"}) for n in range(JOBS))
            jobs.create_index("state")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for program in self.programs:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)
            program.wait(DEADLINE)

    def start(self, *arguments, **options):
        """Start Python in a process group of its own."""
        environment = {
            **os.environ,
            "PYTHONPATH": os.pathsep.join(sys.path),
            "EXACTLY_ONCE_ROOT": str(self.root),
            "EXACTLY_ONCE_MODE": self.mode,
        }
        with open(self.root / "output", "ab") as output:
            program = Program(
                [sys.executable, *arguments],
                cwd=self.root,
                env=environment,
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                **options,
            )
        self.programs.append(program)
        return program

    def lines(self):
        return (self.root / "journal").read_text().split("\n")[:-1]

    def wait_for_progress(self, keep_going=lambda: None):
        def acknowledged():
            keep_going()
            return (self.root / "journal").read_bytes().count(b"\nok ")

        goal = acknowledged() + PROGRESS
        try:
            eventually(lambda: acknowledged() >= goal)
        except AssertionError as error:
            raise AssertionError(
                f"no progress: {self.lines()[-5:]}\n{(self.root / 'output').read_text()}"
            ) from error

    def owner(self):
        """The owner's pid, or None during a failover."""
        words = (self.root / "data" / "LOCK").read_text().split()
        return int(words[0]) if words else None

    def last_worker(self):
        """The pid of the worker that began the latest operation."""
        token = next(line for line in reversed(self.lines()) if line.startswith("begin")).split()[2]
        return int(token.partition("-")[0])

    def send(self, pid, number):
        """Signal a process of this run. SIGSTOP: pause it for a moment."""
        with contextlib.suppress(ProcessLookupError):
            if pid is not None and os.getsid(pid) in [each.pid for each in self.programs]:
                os.kill(pid, number)
                if number == signal.SIGSTOP:
                    time.sleep(0.1)  # the length of the fault, not a wait for anything
                    os.kill(pid, signal.SIGCONT)

    def audit(self):
        """Compare the database with the journal. Returns how often each outcome was reported;
        "interrupted" counts the operations of workers that died before they had a result."""
        tokens, outcomes, results = defaultdict(list), {}, {}
        for line in self.lines():
            word, first, *rest = line.split(" ", 2)
            assert word != "error", line
            if word == "begin":
                tokens[first].append(rest[0])
                outcomes[rest[0]] = "interrupted"
            else:
                outcomes[first], results[first] = word, rest

        def check(kind, applied):
            """applied: the tokens of this kind that the database holds."""
            assert len(applied) == len(set(applied)), f"a {kind} was applied twice"
            reported = {token: outcomes[token] for token in tokens[kind]}
            acknowledged = {token for token in reported if reported[token] == "ok"}
            assert acknowledged and acknowledged <= set(applied), f"an acknowledged {kind} is lost"
            assert "not-applied" not in {reported[token] for token in applied}, (
                f"a rejected {kind} was applied"
            )

        with velocity.open(self.root / "data", storage_mode=self.mode, lock_timeout=DEADLINE) as db:
            increments = Counter(outcomes[token] for token in tokens["increment"])
            assert (
                0
                <= db["counters"]["all"]["n"] - increments["ok"]
                <= increments["unknown"] + increments["interrupted"]
            )
            check("put", list(db["puts"]))
            assert {each.version for each in db["puts"].scan()} == {1}, "a put was applied twice"
            taken = db["jobs"].find({"state": "taken"})
            check("claim", [job["by"] for job in taken])
            assert all(
                results[job["by"]] == [job.id] for job in taken if outcomes[job["by"]] == "ok"
            )
            check("book", list(db["bookings"]))
            seats = sorted(each["seat"] for each in db["bookings"].scan())
            assert seats == list(range(len(seats))), "a seat was booked twice"
        assert velocity.verify(self.root / "data").ok
        return Counter(outcomes.values())


def run_processes(run, faults, count, seed):
    """Three workers, replaced when they exit, and `count` of these signals to the owner."""

    def keep_three_running():
        while sum(each.poll() is None for each in run.programs) < 3:
            run.start("-m", "support.exactly_once.workload")

    chance = random.Random(seed)
    for _ in range(count):
        run.wait_for_progress(keep_three_running)
        run.send(run.owner(), chance.choice(faults))
    run.wait_for_progress(keep_three_running)
    for program in run.programs:
        program.terminate()
    for program in run.programs:
        program.wait(DEADLINE)


def run_server(run, command, faults, count, seed):
    """A web server under load, and `count` of these signals to the owner. An owner that is the
    server's parent process is only paused: the other signals go to a worker."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port, descriptor = listener.getsockname()[1], listener.fileno()
        server = run.start(*command.replace("FD", str(descriptor)).split(), pass_fds=[descriptor])
    stop = threading.Event()

    def load():
        while not stop.is_set():
            with contextlib.closing(
                http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)
            ) as client:
                with contextlib.suppress(OSError, http.client.HTTPException):  # a worker was killed
                    client.request("GET", "/")
                    client.getresponse()

    def check_alive():
        assert server.poll() is None

    chance, clients = (
        random.Random(seed),
        [threading.Thread(target=load, daemon=True) for _ in range(4)],
    )
    for client in clients:
        client.start()
    try:
        for _ in range(count):
            run.wait_for_progress(check_alive)
            fault, victim = chance.choice(faults), run.owner()
            run.send(
                run.last_worker() if victim == server.pid and fault != signal.SIGSTOP else victim,
                fault,
            )
        run.wait_for_progress(check_alive)
    finally:
        stop.set()
    started = time.monotonic()
    for client in clients:
        join(client)
    assert time.monotonic() - started < DEADLINE / 2, "a request hung in a worker"
