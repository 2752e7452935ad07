"""A run of a case, and the limit of its stalls.

VELOCITY_TEST_STALL_DOCUMENTS sets the number of documents.
"""

import os
from typing import NamedTuple

from support.stalls.cases import CASES
from velocity.py.cluster.raft.timing import Timing

MILLION = 1_000_000
COUNT = int(os.environ.get("VELOCITY_TEST_STALL_DOCUMENTS", MILLION))
STALL_MAX = Timing.election_timeout / (2 if COUNT >= MILLION else 4)  # seconds of CPU time
CLIENT, EMBEDDED = "client", "embedded"


class Run(NamedTuple):
    """The large collection, the program that makes the call, and the case."""

    subject: str
    caller: str
    name: str


def method_of(name: str) -> str:
    return name.partition(" ")[0]


def is_of_queue(name: str) -> bool:
    return "queue" in method_of(name).lower() or name.startswith("Job.")


def with_fewest_starts(runs: list[Run]) -> list[Run]:
    return sorted(runs, key=lambda run: (run.subject, run.caller, CASES[run.name].destructive))
