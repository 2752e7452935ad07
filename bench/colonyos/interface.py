"""The interface that both databases implement, and the processes that they are given."""

import random
from typing import Any, Protocol

from velocity.colonyos import Conditions, FunctionSpec, Process

COLONY = "bench"
TYPES = ("cpu", "gpu", "container", "io")
WORKERS = 8
CLIENT = "client"  # the executor whose single calls are timed


def process_id(number: int) -> str:
    return f"{number:064x}"


def process(number: int) -> Process:
    """Return the process with this number. The number is its seed, so both sides get the same."""
    drawn = random.Random(number)
    spec = FunctionSpec(
        nodename=f"job-{number}",
        funcname="run",
        args=[f"input-{number}", drawn.randrange(1000)],
        kwargs={"seed": drawn.randrange(1 << 30), "verbose": False},
        priority=drawn.randrange(10),
        maxwaittime=3600,
        maxexectime=600,
        maxretries=3,
        conditions=Conditions(
            colonyname=COLONY,
            executortype=executor_type(number),
            nodes=1,
            cpu="1000m",
            processes=1,
            processespernode=1,
            mem="1024Mi",
        ),
    )
    return Process(process_id(number), spec=spec)


def worker(number: int) -> str:
    """Return the name of a worker's executor."""
    return f"worker-{number}"


def executor_type(number: int) -> str:
    return TYPES[number % len(TYPES)]


class Side(Protocol):
    """A database under test, as one worker uses it."""

    def add(self, process: Process) -> None:
        """Add a process."""

    def get(self, number: int) -> Any:
        """Return the process with this number, with its attributes."""

    def find_waiting(self, executortype: str) -> int:
        """Find up to ten waiting processes and return how many were found."""

    def assign(self, executor: str, executortype: str) -> str | None:
        """Select and assign the first process in the queue, and return its id."""

    def mark_successful(self, processid: str) -> None:
        """Finish a process."""

    def close(self) -> None:
        """Close the connection or the database."""
