"""What a supervisor and a child tell each other before the child claims its first job."""

from enum import StrEnum
from typing import Any, NamedTuple

from velocity.py.supervisor.location import Location


class Role(StrEnum):
    WORK = "work"  # claim jobs until a stop
    ISOLATE = "isolate"  # run the supervisor's suspects one at a time
    RECOVER = "recover"  # only settle the jobs of earlier children


class Report(NamedTuple):
    """From a child that has loaded its queue."""

    queue: str
    location: Location | None
    is_volatile: bool  # whether a kill would lose the database
    worker: str  # these two as in `Claimant`
    token_range: int


class Orders(NamedTuple):
    """The supervisor's reply."""

    role: str
    has_keeper: bool  # whether the supervisor has opened the database
    isolates: bool  # whether it takes suspects
    endings: list[Any]  # of earlier children, if it cannot settle their jobs itself
