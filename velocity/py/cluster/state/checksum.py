"""The checksum of a replica's catalog and documents, which nodes compare at equal log positions.

The core maintains the part of the documents with every batch. It is computed from the documents
whenever the replica is opened, so it also covers changes that were made while the node was stopped.
"""

from __future__ import annotations

import hashlib
from typing import Any

from velocity._core.engine import (
    CollectionBase,
    Engine,
    catalog_version,
    documents_checksum,
    track_checksum,
)
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.indexes import stored_indexes
from velocity.py.embedded.metadata import read_metadata
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import encoded

MODULUS = 1 << 63  # so that a checksum is a valid integer in messages


class Checksum:
    """The checksum of one open replica. Only the thread that applies the log may use it."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._read_catalog()

    def value(self) -> int:
        if catalog_version(self._engine) != self._catalog_version:
            self._read_catalog()
        return (self._catalog + documents_checksum(self._engine)) % MODULUS

    def _read_catalog(self) -> None:
        names = [name for name in self._engine.list_collections() if name != REPLICA_META]
        digest = hashlib.blake2b(digest_size=8)
        for name in names:
            collection = CollectionBase(self._engine, name)
            digest.update(encoded(_definition(collection)))
            with fixed_time(1):  # before every expiry
                track_checksum(collection)
        self._catalog = int.from_bytes(digest.digest(), "little")
        self._catalog_version = catalog_version(self._engine)


def _definition(collection: CollectionBase) -> dict[str, Any]:
    schema = stored_schema(read_metadata(collection))
    indexes = sorted(stored_indexes(collection), key=lambda index: index.name)
    return {
        "collection": [collection.name, collection._number, collection.level],
        "schema": None if schema is None else schema.to_dict(),
        "indexes": [list(index) for index in indexes],
    }
