"""Unique indexes across shards.

MongoDB cannot enforce them on a collection that is sharded by id. So a second collection has a
document `{_id: digest of the key, index: token, holder: id}` for each key, which is written in the
same transaction. It is only a hint: a holder that has expired or lost the key gives way.
"""

import hashlib
import time
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple, NoReturn

from pymongo import DeleteOne, ReplaceOne
from pymongo.client_session import ClientSession

from velocity._core.engine import CollectionBase, create_index, find_index
from velocity._core.errors import SchemaError
from velocity.py.embedded import indexes
from velocity.py.embedded.metadata import empty_definition
from velocity.py.external.primitives import Change, Record
from velocity.py.external.reads import live
from velocity.py.external.stage import Stage, StagePool
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.dependencies import projection_for
from velocity.py.mongodb.layout import encode_expiry
from velocity.py.mongodb.reads.source import IDS_MAX, Source
from velocity.py.records.index_info import IndexDefinition
from velocity.py.values.clock import fixed_time


class Key(NamedTuple):
    """A key of a unique index in one document. It expires with the document.

    `encoded` is the engine's index key, and `digest` the hash of the token and that key.
    """

    digest: bytes
    token: int
    encoded: bytes
    holder: str
    expires: int


class Duplicate(NamedTuple):
    """Two records with the same key."""

    token: int
    definition: IndexDefinition
    holder: Record
    other: Record

    def raise_for_write(self, collection: Definition) -> NoReturn:
        """Raise the embedded engine's UniqueError for a write of the second record."""
        with Stage() as stage:
            staged = _staged(stage, collection, [self.holder])
            indexes.create(staged, self.definition)
            stage.engine.apply([("put", staged, self.other.id, self.other.fields, None, None)])
        raise AssertionError("different keys have the same digest")

    def raise_for_build(self, collection: Definition) -> NoReturn:
        """Raise the embedded engine's UniqueError for a new index."""
        with Stage() as stage:
            indexes.create(_staged(stage, collection, [self.holder, self.other]), self.definition)
        raise AssertionError("different keys have the same digest")


class UniqueKeys:
    """The keys of a collection's unique indexes, or of those that are given by token."""

    def __init__(
        self,
        stages: StagePool,
        collection: Definition,
        by_token: Mapping[int, IndexDefinition] | None = None,
    ) -> None:
        self._stages, self._collection = stages, collection
        self._indexes = by_token or collection.unique_indexes

    def of(self, records: Collection[Record]) -> set[Key]:
        """Return the keys of records, as the embedded engine computes them."""
        return {key for token in self._indexes for key in self._in_index(token, records)}

    def _in_index(self, token: int, records: Collection[Record]) -> list[Key]:
        """A record that cannot be indexed has no keys: it has expired, or the index is pending."""
        if not records:
            return []
        name, fields, _, where = self._indexes[token]
        expiry, prefix = {each.id: each.expires for each in records}, token.to_bytes(8, "big")
        with self._stages.stage() as stage, fixed_time(time.time_ns()), suppress(SchemaError):
            staged = _staged(stage, self._collection, records)
            create_index(staged, name, fields, False, where)
            index = find_index(staged, name)
            assert index is not None
            encoded = (index.key(values) for values, _ in index.scan())
            return [
                Key(hashlib.sha256(prefix + key).digest(), token, key, id, expiry[id])
                for key, id in zip(encoded, (each.id for each in index.documents()))
            ]
        if len(records) == 1:
            return []
        return [key for each in records for key in self._in_index(token, [each])]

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
                return self._duplicate(key.token, by_id[first.holder], by_id[key.holder])
        recorded = holder_ids(source, wanted)
        others = list({id for digest, id in recorded.items() if id != wanted[digest].holder})
        holders = {record.id: record for record in live(source.read(others))} if others else {}
        # The embedded engine reports the first key that is taken, in the first index that has one.
        place = source.definition.indexes.index
        for held in sorted(
            self.of(holders.values()),
            key=lambda key: (place(self._indexes[key.token]), key.encoded, key.holder),
        ):
            if held.digest in wanted and (id := wanted[held.digest].holder) != held.holder:
                return self._duplicate(held.token, holders[held.holder], by_id[id])
        _write(source, [ReplaceOne({"_id": key.digest}, _entry(key), upsert=True) for key in keys])
        return None

    def record(self, source: Source, ids: list[str]) -> None:
        """Record the keys of existing documents for new indexes. Raises UniqueError."""
        fields = projection_for(self._indexes.values())

        def work(session: ClientSession) -> bool:
            inside = source._replace(session=session)
            records = live(inside.read(ids, fields))
            if duplicate := self.acquire(inside, self.of(records), records):
                duplicate.raise_for_build(source.definition)
            return True

        limit = transactions.time_limit(source.connection, len(ids) * len(self._indexes))
        transactions.run(source.connection, work, limit)

    def _duplicate(self, token: int, holder: Record, other: Record) -> Duplicate:
        return Duplicate(token, self._indexes[token], holder, other)


def _staged(stage: Stage, collection: Definition, records: Iterable[Record]) -> CollectionBase:
    """Stage records without a schema, indexes or expiry."""
    lasting = (each._replace(expires=0) for each in records)
    return stage.collection(collection.name, empty_definition(), lasting)


def holder_ids(source: Source, digests: Collection[bytes]) -> dict[bytes, str]:
    """Return the id that is recorded for each key that has an entry."""
    listed, ids = list(digests), {}
    for at in range(0, len(listed), IDS_MAX):
        some = listed[at : at + IDS_MAX]
        with source.call():
            query = {"_id": {"$in": some}}
            for entry in source.keys.find(query, batch_size=len(some) + 1, session=source.session):
                ids[entry["_id"]] = entry["holder"]
    return ids


def release(source: Source, keys: Iterable[Key]) -> None:
    """Delete keys within a transaction, unless another document has taken them over."""
    _write(source, [DeleteOne({"_id": key.digest, "holder": key.holder}) for key in keys])


def _entry(key: Key) -> dict[str, Any]:
    return {"index": key.token, "holder": key.holder, **encode_expiry(key.expires)}


def _write(source: Source, operations: list[Any]) -> None:
    if operations:
        with source.call():
            source.keys.bulk_write(operations, ordered=False, session=source.session)
