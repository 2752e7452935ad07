"""Chunking of merge calls that are too large for one log entry.

Every node stores the chunks until the last one has been applied.
"""

import secrets
from typing import Any

from velocity.py.api.methods import MERGE
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.wire.values import decoded, decoded_down_to, encoded

CHUNK_SIZE = 1 << 20  # bytes; small enough that one entry does not delay others for long
WRITE_DEPTH = 4  # nesting: arguments, groups, one group, its writes
PREFIX = "piece/"  # ID prefix of the documents that hold chunks


def merge_arguments(call: bytes) -> list[Any]:
    """Decode the arguments of a merge call, leaving its writes encoded."""
    arguments: list[Any] = decoded_down_to(WRITE_DEPTH, call)["args"]
    return arguments


def only_deletes(call: bytes) -> bool:
    """Whether a merge call stores no document."""
    *_, groups = decoded(call)["args"]
    return all(write[-1] is None for *_, writes in groups for write in writes)


def split_call(call: bytes, node: str) -> list[bytes]:
    """Return the call itself if it is small enough, or else one call per chunk."""
    if len(call) <= CHUNK_SIZE:
        return [call]
    call_id = secrets.token_hex(8)
    chunks = [call[start : start + CHUNK_SIZE] for start in range(0, len(call), CHUNK_SIZE)]
    return [
        encoded({"method": MERGE, "args": [node, call_id, position, len(chunks), chunk]})
        for position, chunk in enumerate(chunks)
    ]


class ChunkStore:
    """The chunks that a node has received, stored in the internal collection `meta`."""

    def __init__(self, meta: EmbeddedCollection) -> None:
        self._meta = meta

    def add(
        self, node: str, call_id: str, position: int, count: int, chunk: bytes
    ) -> list[Any] | None:
        """Store a chunk and return None, or return the arguments of the call for its last one."""
        ids = [f"{PREFIX}{node}/{call_id}/{number}" for number in range(count - 1)]
        if position < len(ids):
            self._meta.put(ids[position], {"bytes": chunk})
            return None
        found = [each["bytes"] for each in self._meta.get_many(ids) if each is not None]
        if len(found) < len(ids):  # the call was merged, and is repeated after a timeout or a crash
            return None
        return merge_arguments(b"".join([*found, chunk]))

    def drop(self, node: str) -> None:
        """Remove the chunks from `node`, after its call is merged or the node is removed."""
        stored = self._meta.scan(prefix=f"{PREFIX}{node}/")
        ops = [("delete", self._meta, each.id, None, None, None) for each in stored]
        self._meta._engine.apply(ops)
