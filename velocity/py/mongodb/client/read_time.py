"""ReadTime: the read concern with which several commands read at one cluster time.

The driver's snapshot sessions do that too, but threads cannot share one, and it cannot be given a
time.
"""

from contextvars import ContextVar
from typing import Any

from bson import Timestamp
from pymongo.read_concern import ReadConcern


class ReadTime(ReadConcern):
    """Without a `time`, its first command takes the `proposed` one, or lets the server select."""

    def __init__(self, time: Timestamp | None = None) -> None:
        super().__init__("snapshot")
        self.time = time
        self.proposed: Timestamp | None = None

    @property
    def document(self) -> dict[str, Any]:
        time = self.time or self.proposed
        return super().document | ({} if time is None else {"atClusterTime": time})


class Latest(ReadConcern):
    """The primary's latest data, which a failover may undo. Any `afterClusterTime` makes a read
    wait for a transaction that is committing on several shards."""

    def __init__(self) -> None:
        super().__init__("local")

    @property
    def document(self) -> dict[str, Any]:
        return super().document | {"afterClusterTime": Timestamp(1, 0)}


# The read concern of the running command. The driver's cursors do not reveal a reply's time.
in_use: ContextVar[ReadTime | None] = ContextVar("read_time", default=None)


def note_time(time: Timestamp | None) -> None:
    """Record the cluster time at which the server has run a command."""
    if (concern := in_use.get()) is not None and concern.time is None:
        concern.time = time
