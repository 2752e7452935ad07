"""What a node sends of its eventual writes, where that is more than an entry of the log takes: it
goes in pieces, which each node keeps until the last one has come."""

from __future__ import annotations

import secrets
from typing import Any

from velocity._core.engine import Engine
from velocity.py.cluster.state.replica import MERGE
from velocity.py.embedded.collection import Collection
from velocity.py.wire.values import decoded_down_to, encoded

PIECE = 1 << 20  # bytes, so that no entry holds up the others for long
WRITE_DEPTH = 4  # arguments, groups, a group, its writes
PREFIX = "piece/"  # begins the ids of the documents that are pieces


def arguments_of(call: bytes) -> list[Any]:
    """Those of a merge. Its writes stay as they came."""
    arguments: list[Any] = decoded_down_to(WRITE_DEPTH, call)["args"]
    return arguments


def cut(call: bytes, node: str) -> list[bytes]:
    """The call as it is, or calls that bring its pieces."""
    if len(call) <= PIECE:
        return [call]
    name = secrets.token_hex(8)
    pieces = [call[start : start + PIECE] for start in range(0, len(call), PIECE)]
    return [
        encoded({"method": MERGE, "args": [node, name, at, len(pieces), piece]})
        for at, piece in enumerate(pieces)
    ]


class Pieces:
    """Those that a node has. own: the collection of what it notes for itself."""

    def __init__(self, own: Collection) -> None:
        self._own = own

    def take(self, node: str, name: str, at: int, count: int, piece: bytes) -> list[Any] | None:
        """The arguments of the call once all of it is there. name: of the call."""
        ids = [f"{PREFIX}{node}/{name}/{number}" for number in range(count)]
        self._own.put(ids[at], {"bytes": piece})
        if at < count - 1:
            return None
        found = [each["bytes"] for each in self._own.get_many(ids) if each is not None]
        if len(found) < count:  # it was merged before a crash, and comes again
            return None
        return arguments_of(b"".join(found))

    def drop(self, node: str) -> None:
        """Remove those of a node: all of its call is merged, or the node is gone."""
        there = self._own.scan(prefix=f"{PREFIX}{node}/")
        ops = [("delete", self._own, each.id, None, None, None) for each in there]
        Engine.apply(self._own._engine, ops)

    def adopt(self, source: Collection) -> None:
        """Have those of another node instead."""
        for piece in source.scan(prefix=PREFIX):
            self._own.put(piece.id, piece.fields)
