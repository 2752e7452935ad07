"""Executes the calls of the Raft log on a node's replica."""

from __future__ import annotations

from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.backends.direct import DirectCollection
from velocity.py.server.dispatch import WireCall, execute
from velocity.py.server.session import Session


class Operations:
    """The operations on one open replica. `meta` is its internal collection."""

    def __init__(self, db: VelocityDB, meta: DirectCollection) -> None:
        self._db, self._meta = db, meta

    def run(self, call: WireCall, version: int) -> Any:
        """Return the result of a call from an entry of this protocol version."""
        return execute(self._db, call, Session())
