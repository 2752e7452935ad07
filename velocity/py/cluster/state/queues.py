"""Applies the calls of queues and locks, which entries carry from protocol version 3 on.

The core executes them (queue/replicated.h). A call may write several batches, each at a time of its
own and with the call's progress in its marker.
"""

from __future__ import annotations

from typing import Any

from velocity._core.engine import Marker, ReplicaQueue, catalog_version
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.documents import KEY_INDEX
from velocity.py.api.queue.store import VERBS
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.collection import direct
from velocity.py.embedded.queue import mark_rules
from velocity.py.rpc.session import handle_of

QUEUE_VERSION = 3  # of the protocol
QUEUE_CALLS = {
    VERBS["enable"].wire: lambda queue: mark_rules(queue.jobs),
    **{
        VERBS[verb].wire: getattr(ReplicaQueue, verb)
        for verb in ("put", "take", "apply", "change", "renew")
    },
}


class Queues:
    """The queues of one open replica. Only the thread that applies the log may use them.

    Attributes:
        progress: That of the next call, if it was interrupted.
    """

    def __init__(self, db: VelocityDB, marker: Marker, progress: bytes | None) -> None:
        self._db, self._engine, self._marker, self.progress = db, engine_of(db), marker, progress
        self._catalog_version: int | None = None
        self._opened: dict[tuple[str, int], ReplicaQueue] = {}
        self._keyed: list[ReplicaQueue] = []

    @property
    def is_current(self) -> bool:
        """Unless it is, the next entry may have to examine all keys of a queue."""
        return self._catalog_version == catalog_version(self._engine)

    def _follow_catalog(self) -> None:
        if self.is_current:
            return
        self._opened = {}
        self._keyed = [
            ReplicaQueue(direct(jobs), self._marker)
            for jobs in map(self._db.collection, self._db.list_collections())
            if any(index.name == KEY_INDEX["name"] for index in jobs.indexes)
        ]
        self._catalog_version = catalog_version(self._engine)

    def keyed(self, version: int) -> list[ReplicaQueue]:
        """Return the queues in which an entry of this version may have given a job its turn."""
        self._follow_catalog()
        return self._keyed if version >= QUEUE_VERSION else []

    def run(self, call: dict[str, Any], marker: dict[str, Any]) -> Any:
        """Return the result of a decoded call, and advance `clock` in the marker's fields."""
        self._follow_catalog()
        name, number = call["collection"]
        if (queue := self._opened.get((name, number))) is None:
            queue = ReplicaQueue(direct(handle_of(self._db, name, number)), self._marker)
            self._opened[name, number] = queue
        progress, self.progress = self.progress, None
        queue.begin(marker, progress)
        try:
            return QUEUE_CALLS[call["method"]](queue, *call["args"])
        finally:
            marker["clock"] = queue.end()
