"""A served database whose core counts the queries that it executes, and the programs of its tests."""

import ctypes
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import velocity
from support.processes.children import TESTS
from support.processes.programs import Program
from support.waiting import DEADLINE

QUEUE = {"state": "waiting"}


class Served(NamedTuple):
    """A database, its server and a client."""

    db: velocity.VelocityDB
    server: velocity.Server
    client: velocity.VelocityDB

    def run(self, call: Callable[..., Any], *args: Any, **kwargs: Any) -> tuple[Any, bool]:
        """Return the result of a client's call, and whether the core has executed it."""
        statements = self.server._queries.statements
        before = statements.executed
        return call(*args, **kwargs), statements.executed > before

    def in_core(self, call: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        result, executed = self.run(call, *args, **kwargs)
        assert executed
        return result

    def in_python(self, call: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        result, executed = self.run(call, *args, **kwargs)
        assert not executed
        return result


@contextmanager
def serving(db: velocity.VelocityDB, address: str, token: str | None = None) -> Iterator[Served]:
    with velocity.serve(db, address) as server:
        with velocity.connect(*server.addresses, token=token, timeout=DEADLINE) as client:
            yield Served(db, server, client)


def fill_queue(db: velocity.VelocityDB, count: int) -> velocity.Collection:
    """Create the collection "jobs". The id of each job is its priority."""
    jobs = db.create_collection("jobs")
    jobs.create_index(["state", "priority"])
    jobs.put_many((str(n), {**QUEUE, "priority": n, "by": None, "tries": 0}) for n in range(count))
    return jobs


def program(function: Callable[..., None], *args: object) -> Program:
    """Run a function of this module in another process."""
    code = f"import {__name__} as module; module.{function.__name__}(*{args!r})"
    return Program(
        [sys.executable, "-c", code],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": os.pathsep.join([str(TESTS), str(TESTS.parent)])},
        text=True,
    )


def own_and_hold_gil(directory: str, settings: dict[str, Any]) -> None:
    """Share and serve a queue. After a line of input, hold the GIL until the input ends."""
    holding = ctypes.PyDLL(None)  # its functions do not release the GIL
    with velocity.open(directory, share=True, **settings) as db:
        fill_queue(db, 100)
        with velocity.serve(db, "127.0.0.1:0") as server:
            print(*server.addresses, flush=True)
            sys.stdin.readline()
            sys.setswitchinterval(DEADLINE)  # no other thread runs between the next two calls
            holding.write(1, b"holding\n", 8)
            holding.read(0, ctypes.create_string_buffer(1), 1)
            sys.setswitchinterval(0.005)


def claim_jobs(directory: str, name: str, sync: bool) -> None:
    """For each line of input, claim that many jobs. Print the id or the outcome of each."""
    with velocity.open(directory, share=True, sync_writes=sync, timeout=DEADLINE) as db:
        jobs, update = db["jobs"], {"$set": {"state": "running", "by": name}, "$inc": {"tries": 1}}
        print("ready", flush=True)
        for line in sys.stdin:
            for _ in range(int(line)):
                try:
                    job = jobs.find_one_and_update(QUEUE, update, sort="priority")
                except velocity.UnavailableError as error:
                    print(error.outcome, flush=True)
                else:
                    print(job and job.id, flush=True)
