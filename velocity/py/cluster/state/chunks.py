"""What a node sends of its eventual writes, where that is more than an entry of the log takes: it
goes in pieces, which each node keeps until the last one has come."""

from __future__ import annotations

import secrets
from typing import Any

from velocity._core.engine import Engine
from velocity.py.cluster.state.replica import MERGE
from velocity.py.embedded.collection import Collection
from velocity.py.wire.values import decoded_down_to, encoded

CHUNK_SIZE = 1 << 20  # bytes, so that no entry holds up the others for long
WRITE_DEPTH = 4  # arguments, groups, a group, its writes
PREFIX = "piece/"  # begins the ids of the documents that are pieces


def merge_arguments(call: bytes) -> list[Any]:
    """Those of a merge. Its writes stay as they came."""
    arguments: list[Any] = decoded_down_to(WRITE_DEPTH, call)["args"]
    return arguments


def split_call(call: bytes, node: str) -> list[bytes]:
    """The call as it is, or calls that bring its pieces."""
    if len(call) <= CHUNK_SIZE:
        return [call]
    call_id = secrets.token_hex(8)
    chunks = [call[start : start + CHUNK_SIZE] for start in range(0, len(call), CHUNK_SIZE)]
    return [
        encoded({"method": MERGE, "args": [node, call_id, position, len(chunks), chunk]})
        for position, chunk in enumerate(chunks)
    ]


class ChunkStore:
    """Those that a node has. own: the collection of what it notes for itself."""

    def __init__(self, meta: Collection) -> None:
        self._meta = meta

    def add(
        self, node: str, call_id: str, position: int, count: int, chunk: bytes
    ) -> list[Any] | None:
        """The arguments of the call once all of it is there. name: of the call."""
        ids = [f"{PREFIX}{node}/{call_id}/{number}" for number in range(count)]
        self._meta.put(ids[position], {"bytes": chunk})
        if position < count - 1:
            return None
        found = [each["bytes"] for each in self._meta.get_many(ids) if each is not None]
        if len(found) < count:  # it was merged before a crash, and comes again
            return None
        return merge_arguments(b"".join(found))

    def drop(self, node: str) -> None:
        """Remove those of a node: all of its call is merged, or the node is gone."""
        stored = self._meta.scan(prefix=f"{PREFIX}{node}/")
        ops = [("delete", self._meta, each.id, None, None, None) for each in stored]
        Engine.apply(self._meta._engine, ops)

    def copy_from(self, source: Collection) -> None:
        """Have those of another node instead."""
        for chunk in source.scan(prefix=PREFIX):
            self._meta.put(chunk.id, chunk.fields)
