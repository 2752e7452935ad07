"""Unique indexes across shards.

MongoDB cannot enforce them on a collection that is sharded by id. So a second collection has a
document `{_id: digest of the key, index: token, holder: id}` for each key, which is written in the
same transaction. It is only a hint: a holder that has expired or lost the key gives way.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Collection, Iterable, Mapping
from typing import Any, NamedTuple

from pymongo import DeleteOne, ReplaceOne

from velocity._core.engine import create_index, find_index
from velocity.py.backends.storage.primitives import Change, Record
from velocity.py.backends.storage.stage import Stage, StagePool
from velocity.py.embedded import indexes
from velocity.py.mongodb.layout import encode_expiry
from velocity.py.mongodb.source import IDS_MAX, Source
from velocity.py.records.index_info import IndexDefinition
from velocity.py.values.clock import fixed_time


class Key(NamedTuple):
    """A key of a unique index in one document. It expires with the document."""

    digest: bytes
    token: int
    holder: str
    expires: int


class Duplicate(NamedTuple):
    """Two records with the same key."""

    definition: IndexDefinition
    holder: Record
    other: Record

    def raise_for_write(self, collection: str) -> None:
        """Raise the embedded engine's UniqueError for a write of the second record."""
        with Stage() as stage:
            staged = stage.collection(collection, b"", [self.holder._replace(expires=0)])
            indexes.create(staged, self.definition)
            stage.engine.apply([("put", staged, self.other.id, self.other.fields, None, None)])

    def raise_for_build(self, collection: str) -> None:
        """Raise the embedded engine's UniqueError for a new index."""
        with Stage() as stage:
            records = [each._replace(expires=0) for each in (self.holder, self.other)]
            indexes.create(stage.collection(collection, b"", records), self.definition)


class UniqueKeys:
    """The keys of some of a collection's unique indexes, which are given by token."""

    def __init__(self, stages: StagePool, by_token: Mapping[int, IndexDefinition]) -> None:
        self._stages, self._indexes = stages, by_token

    def of(self, records: Collection[Record]) -> set[Key]:
        """Return the keys of records, as the embedded engine computes them."""
        keys: set[Key] = set()
        if not records or not self._indexes:
            return keys
        expiry = {record.id: record.expires for record in records}
        with self._stages.stage() as stage, fixed_time(time.time_ns()):
            for token, (name, fields, _, where) in self._indexes.items():
                staged = stage.collection("keys", b"", (r._replace(expires=0) for r in records))
                create_index(staged, name, fields, False, where)
                index = find_index(staged, name)
                assert index is not None
                for (values, _), document in zip(index.scan(), index.documents()):
                    digest = hashlib.sha256(token.to_bytes(8, "big") + index.key(values)).digest()
                    keys.add(Key(digest, token, document.id, expiry[document.id]))
        return keys

    def changed_by(self, change: Change) -> tuple[set[Key], set[Key]]:
        """Return the keys that a commit acquires, and those that it releases."""
        before, after = self.of(change.replaced), self.of(change.puts)
        kept = {key.digest for key in after}
        return after - before, {key for key in before if key.digest not in kept}

    def acquire(
        self, source: Source, keys: Collection[Key], records: Iterable[Record]
    ) -> Duplicate | None:
        """Record the keys of stored records within a transaction, unless one is taken."""
        wanted: dict[bytes, Key] = {}
        by_id = {record.id: record for record in records}
        for key in keys:
            if (first := wanted.setdefault(key.digest, key)) != key:
                return Duplicate(self._indexes[key.token], by_id[first.holder], by_id[key.holder])
        holders = {record.id: record for record in self._other_holders(source, wanted)}
        for held in sorted(self.of(holders.values())):
            if held.digest in wanted and (id := wanted[held.digest].holder) != held.holder:
                return Duplicate(self._indexes[held.token], holders[held.holder], by_id[id])
        _write(source, [ReplaceOne({"_id": key.digest}, _entry(key), upsert=True) for key in keys])
        return None

    def _other_holders(self, source: Source, wanted: Mapping[bytes, Key]) -> list[Record]:
        digests, ids = list(wanted), set()
        for at in range(0, len(digests), IDS_MAX):
            query = {"_id": {"$in": digests[at : at + IDS_MAX]}}
            with source.call():
                for entry in source.keys.find(query, session=source.session):
                    if entry["holder"] != wanted[entry["_id"]].holder:
                        ids.add(entry["holder"])
        now = time.time_ns()
        return [record for record in source.read(list(ids)) if record.is_live(now)] if ids else []


def release(source: Source, keys: Iterable[Key]) -> None:
    """Delete keys within a transaction, unless another document has taken them over."""
    _write(source, [DeleteOne({"_id": key.digest, "holder": key.holder}) for key in keys])


def _entry(key: Key) -> dict[str, Any]:
    return {"index": key.token, "holder": key.holder, **encode_expiry(key.expires)}


def _write(source: Source, operations: list[Any]) -> None:
    if operations:
        with source.call():
            source.keys.bulk_write(operations, ordered=False, session=source.session)
