"""The records with which a supervisor and its children describe jobs. All are tuples, for JSON."""

import math
from enum import IntEnum
from typing import Any, NamedTuple

from velocity._core.engine import Scoreboard


class Progress(IntEnum):
    """As in bindings/queue/supervision.pxi."""

    RUNNING = 1
    SETTLED = 2  # the handler has settled its job, and is still running
    SUCCEEDED = 3  # it has returned, and has no result to store


class Held(NamedTuple):
    """One claim of a job."""

    id: str
    token: int
    lease: int  # its length in ns


class Attempt(NamedTuple):
    """An entry of a scoreboard. Times are of steady_clock, and durations in ns."""

    position: int
    progress: int
    id: str
    token: int
    keep: int
    lease: int
    lease_end: float
    deadline: float  # of the time limit; 0: none

    @property
    def held(self) -> Held:
        return Held(self.id, self.token, self.lease)

    @property
    def limit(self) -> float:
        """The end of its time limit, which may be infinite."""
        return self.deadline or math.inf


class Claimant(NamedTuple):
    """Identifies the claims of one child, including those that are not on its scoreboard."""

    worker: str  # as stored in their jobs
    token_range: int  # the first of their tokens
    handed_over: list[Held]  # the suspects that it has given to the supervisor


class Ending(NamedTuple):
    """What a child has left behind."""

    attempts: list[Attempt]
    time: float  # of steady_clock
    crash: str | None  # how the process has ended, unless that was intended
    claimant: Claimant | None  # None if it has settled all but the running jobs
    was_frozen: bool  # when it was killed

    @classmethod
    def from_json(cls, fields: list[Any]) -> Ending:
        attempts, time, crash, (worker, token_range, handed_over), was_frozen = fields
        claimant = Claimant(worker, token_range, [Held(*each) for each in handed_over])
        return cls([Attempt(*each) for each in attempts], time, crash, claimant, was_frozen)


def attempts_on(scoreboard: Scoreboard, horizon: float | None = None) -> list[Attempt]:
    """See `Scoreboard.attempts`."""
    return [Attempt(*each) for each in scoreboard.attempts(horizon)]
