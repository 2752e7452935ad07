"""The checksum of a replica's catalog and documents, which nodes compare at equal log positions.

The core maintains the part of the documents with every batch. It is computed from the documents
whenever the replica is opened, so it also covers changes that were made while the node was stopped.
"""

import hashlib
from bisect import bisect_left
from typing import Any

from velocity._core.engine import (
    CollectionBase,
    Engine,
    documents_checksum,
    track_checksum,
)
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.state.catalog_cursor import CatalogCursor, find_collection
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.indexes import stored_indexes
from velocity.py.embedded.metadata import read_metadata
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import encoded

MODULUS = 1 << 63  # so that a checksum is a valid integer in messages


class Checksum:
    """The checksum of one open replica. Only the thread that applies the log may use it."""

    def __init__(self, engine: Engine) -> None:
        self._engine, self._cursor = engine, CatalogCursor(engine)
        self._names: list[str] = []  # sorted
        self._definitions: list[bytes] = []  # encoded, in the same order
        self._follow_catalog()

    def value(self) -> int:
        if not self._cursor.is_current:
            self._follow_catalog()
        return (self._catalog + documents_checksum(self._engine)) % MODULUS

    def _follow_catalog(self) -> None:
        with self._cursor.advancing(self._names) as names:
            for name in names:
                if name != REPLICA_META:
                    self._read_definition(name)
            # The hash is defined over all definitions, so this step cannot be incremental.
            digest = hashlib.blake2b(b"".join(self._definitions), digest_size=8)
            self._catalog = int.from_bytes(digest.digest(), "little")

    def _read_definition(self, name: str) -> None:
        at = bisect_left(self._names, name)
        if self._names[at : at + 1] == [name]:
            del self._names[at], self._definitions[at]
        if (collection := find_collection(self._engine, name)) is not None:
            self._definitions.insert(at, encoded(_definition(collection)))
            self._names.insert(at, name)
            with fixed_time(1):  # before every expiry
                track_checksum(collection)


def _definition(collection: CollectionBase) -> dict[str, Any]:
    schema = stored_schema(read_metadata(collection))
    indexes = sorted(stored_indexes(collection), key=lambda index: index.name)
    return {
        "collection": [collection.name, collection._number, collection._level],
        "schema": None if schema is None else schema.to_dict(),
        "indexes": [list(index) for index in indexes],
    }
