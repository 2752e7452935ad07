"""Commits the changes of a batch atomically and serializably.

MongoDB transactions have snapshot isolation, which detects only conflicts between writes. So a
commit also writes each document that it has only read, repeats its searches, and, if there are any,
locks each of its collections, or only keys in it (key_locks.py).

A validator rejects writes under an outdated name or definition, but MongoDB does not validate
deletions. So each deletion shares a transaction with a write that it does validate.
One rejection aborts a transaction, so its other documents are stored sealed, and a later change of
the definition need not rewrite them (definitions/sealing.py).
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from pymongo import DeleteOne, ReplaceOne, UpdateMany, UpdateOne
from pymongo.client_session import ClientSession

from velocity._core.errors import ConflictError
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX
from velocity.py.external.primitives import Change
from velocity.py.external.stage import StagePool
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.errors import DUPLICATE_KEY, VALIDATION_FAILED, RejectedError
from velocity.py.mongodb.definitions.definition import without_pending
from velocity.py.mongodb.layout import SEALED, Stored, encode_record
from velocity.py.mongodb.reads.searches import Searches
from velocity.py.mongodb.reads.source import IDS_MAX, METADATA, Source
from velocity.py.mongodb.writes.key_locks import KeyLocks
from velocity.py.mongodb.writes.unique import UniqueKeys, release


class Lock(Protocol):
    """The `DocumentLock` under which the documents of a commit were read."""

    def commit(
        self, work: Callable[[ClientSession], bool], seconds: float, needs_snapshot: bool
    ) -> bool: ...


class _Part:
    """The conditions and writes in one collection."""

    def __init__(self, stages: StagePool, source: Source, change: Change) -> None:
        self.source, self.change = source, change
        self.unique = UniqueKeys(stages, source.definition)
        self.acquired, self.released = self.unique.changed_by(change)

    @property
    def needs_transaction(self) -> bool:
        change = self.change
        return bool(self.acquired or self.released or change.new_metadata or change.deletes)

    @property
    def is_outdated(self) -> bool:
        definition = self.source.definition
        return self.source.catalog.cached(definition.number).generation > definition.generation

    def write_alone(self) -> bool:
        """Apply a change of at most one document. Without a write, its read is confirmed."""
        source, stamps = self.source, self.change.stamps
        if self.change.puts or not source.definition.is_strong:
            return write_documents(source, self.change, [])
        found = {record.id: record.stamp for record in source.read(list(stamps), METADATA)}
        return all(found.get(id, 0) == stamp for id, stamp in stamps.items())

    def write(self, session: ClientSession) -> bool:
        source, change = self.source._replace(session=session), self.change
        if not write_documents(source, change, only_read(change)):
            return False
        release(source, self.released)
        metadata = self._acquire(source)
        return metadata is None or source.catalog.annotate(source.definition, metadata, session)

    def _acquire(self, source: Source) -> bytes | None:
        """Acquire the keys. Return the metadata to commit, or None if it stays as it is.

        A pending index must not reject a write, because its author may have died. A duplicate
        discards it instead. An author that is alive then starts again, and finds the duplicate.
        """
        keys, metadata = self.acquired, self.change.new_metadata
        while duplicate := self.unique.acquire(source, keys, self.change.puts):
            if not source.definition.is_pending(duplicate.definition):
                duplicate.raise_for_write(source.definition)
            metadata = without_pending(metadata or self.change.metadata, duplicate.definition)
            keys = {key for key in keys if key.token != duplicate.token}
        return metadata


class _Validation:
    """Repeats the searches of a commit, under locks."""

    def __init__(
        self, changes: Sequence[tuple[Source, Change]], searches: Mapping[int, Searches]
    ) -> None:
        self._searches, self._attempts = searches, 0
        self._locks = [
            (source, KeyLocks(source, change, searches.get(change.number, [])))
            for source, change in changes
        ]
        for _, keys in self._locks:
            keys.prepare()

    def run(self, session: ClientSession) -> bool:
        """Raise ConflictError unless the searches hold. Return False after a drop or a rename."""
        self._attempts += 1
        is_late = self._attempts > OPTIMISTIC_MAX
        starved = [keys for _, keys in self._locks if is_late and not keys.suffice]
        for keys in starved:
            keys.suspend({})
        whole = [source for source, keys in self._locks if not keys.acquire(session)]
        if whole and not whole[0].catalog.lock([source.definition for source in whole], session):
            return False
        for keys in starved:
            keys.resume(session)
        for source, _ in self._locks:
            definition, inside = source.definition, source._replace(session=session)
            if not all(each.holds(inside) for each in self._searches.get(definition.number, ())):
                raise ConflictError(
                    f"collection {definition.name!r} was changed by a concurrent write"
                )
        return True


def commit(
    stages: StagePool,
    changes: Sequence[tuple[Source, Change]],
    searches: Mapping[int, Searches],
    lock: Lock | None,
) -> bool:
    """Apply changes. Return False if a document or a definition has changed since it was read.

    Raises ConflictError if the result of a search, by collection number, has changed.
    """
    parts = [_Part(stages, source, change) for source, change in changes]
    documents = sum(len(part.change.stamps) for part in parts)
    is_simple = documents <= 1 and not any(part.needs_transaction for part in parts)
    if is_simple and not searches and lock is None:
        return all(part.write_alone() for part in parts)
    validation = _Validation(changes, searches) if searches else None

    def work(session: ClientSession) -> bool:
        if any(part.is_outdated for part in parts):
            return False  # the rejection of a bulk that the driver has split looks like a conflict
        if validation and not validation.run(session):
            return False
        return all(part.write(session) for part in parts)

    connection = parts[0].source.connection
    repeated = sum(search.seconds for each in searches.values() for search in each)
    seconds = transactions.time_limit(connection, documents) + 2 * repeated
    if lock is not None:
        return lock.commit(work, seconds, bool(searches) or any(part.acquired for part in parts))
    return transactions.run(connection, work, seconds)


def write_in(stages: StagePool, source: Source, change: Change, session: ClientSession) -> bool:
    """Apply a change in an open transaction, which must be aborted if the result is False."""
    return _Part(stages, source, change).write(session)


def lock_documents(source: Source, ids: Sequence[str]) -> int | None:
    """Make other writers wait for the source's transaction.

    Return the number of documents that exist, or None if the source is outdated.
    """
    lock = _lock(source.definition.generation)
    groups = (ids[at : at + IDS_MAX] for at in range(0, len(ids), IDS_MAX))
    updates = [UpdateMany({"_id": {"$in": group}}, lock) for group in groups]
    try:
        with source.call(writes=True):
            result = source.documents.bulk_write(updates, ordered=False, session=source.session)
    except RejectedError as error:
        if error.code != VALIDATION_FAILED:
            raise
        return None
    return result.matched_count


def lock_absent(source: Source, ids: Sequence[str]) -> bool:
    """Lock those of the ids that have no document. Return False if the source is outdated."""
    present = {record.id for record in source.read(ids, METADATA)}
    absent = [id for id in ids if id not in present]
    definition = source.definition
    change = Change(definition.number, definition.metadata, None, dict.fromkeys(absent, 0))
    return write_documents(source, change, absent)


def _lock(generation: int) -> dict[str, Any]:
    return {"$inc": {"_v.l": 1}, "$set": {"_v.g": generation}}


def lock_for_deletion(source: Source, query: Stored) -> bool:
    """Lock a document that the source's transaction then deletes. Return False if there is none.

    Raises RejectedError if the source is outdated. The fields are removed, so that the largest
    document has space for the lock. No counter is 0, so the update always has an effect.
    """
    lock = [{"$project": {"_v": 1}}, {"$set": {"_v.l": 0, "_v.g": source.definition.generation}}]
    with source.call(writes=True):
        return bool(source.documents.update_one(query, lock, session=source.session).matched_count)


def only_read(change: Change) -> list[str]:
    """Return the ids that a change has conditions on, but does not write."""
    written = {*change.deletes, *(record.id for record in change.puts)}
    return [id for id in change.stamps if id not in written]


def write_documents(source: Source, change: Change, locked: Sequence[str]) -> bool:
    """Write the documents of a change, and lock others. Return whether all conditions held."""
    inserts, updates, deletes = _writes_of(change, locked, source.definition.generation)
    only_deletes = deletes and not inserts and not updates
    try:
        if only_deletes and not lock_for_deletion(source, _unchanged(change, change.deletes[0])):
            return False
        # Ordered writes would take a round trip from the router for each change of shard.
        if inserts:
            with source.call(writes=True):
                source.documents.insert_many(inserts, ordered=False, session=source.session)
        # In one bulk, the driver would continue after a rejection, and report only the abort.
        for bulk in filter(None, (updates, deletes)):
            with source.call(writes=True):
                result = source.documents.bulk_write(bulk, ordered=False, session=source.session)
            if result.matched_count + result.deleted_count != len(bulk):
                return False
    except RejectedError as error:
        if error.code not in (DUPLICATE_KEY, VALIDATION_FAILED):
            raise
        return False
    return True


class _Writes(NamedTuple):
    inserts: list[Stored]
    updates: list[Any]
    deletes: list[Any]


def _writes_of(change: Change, locked: Sequence[str], generation: int) -> _Writes:
    """Return the writes of a change. An absent document is locked by inserting and deleting it."""
    stamps = change.stamps
    puts = [encode_record(record, generation) for record in change.puts[:1]]
    puts += [encode_record(record, SEALED) for record in change.puts[1:]]  # in its transaction
    absent = [id for id in locked if not stamps[id]]
    inserts = [each for each in puts if not stamps[each["_id"]]]
    inserts += [{"_id": id, "_v": {"g": generation}} for id in absent]
    updates: list[Any] = [
        *(
            ReplaceOne(_unchanged(change, each["_id"]), each)
            for each in puts
            if stamps[each["_id"]]
        ),
        *(UpdateOne(_unchanged(change, id), _lock(generation)) for id in locked if stamps[id]),
    ]
    deletes: list[Any] = [
        *(DeleteOne(_unchanged(change, id)) for id in change.deletes),
        *(DeleteOne({"_id": id}) for id in absent),
    ]
    return _Writes(inserts, updates, deletes)


def _unchanged(change: Change, id: str) -> Stored:
    return {"_id": id, "_v.m": change.stamps[id]}
