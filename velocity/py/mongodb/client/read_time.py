"""ReadTime: the read concern with which several commands read at one cluster time.

The driver's snapshot sessions do that too, but threads cannot share one, and it cannot be given a
time.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Any

from bson import Timestamp
from pymongo.read_concern import ReadConcern


class ReadTime(ReadConcern):
    """Without a `time`, it takes the one that the server selects for its first command."""

    def __init__(self, time: Timestamp | None = None) -> None:
        super().__init__("snapshot")
        self.time = time

    @property
    def document(self) -> dict[str, Any]:
        return super().document | ({} if self.time is None else {"atClusterTime": self.time})


# The read concern of the running command. The driver's cursors do not reveal a reply's time.
in_use: ContextVar[ReadTime | None] = ContextVar("read_time", default=None)


def note_time(time: Timestamp | None) -> None:
    """Record the cluster time at which the server has run a command."""
    if (concern := in_use.get()) is not None and concern.time is None:
        concern.time = time
