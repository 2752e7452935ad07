"""Stores the documents of an import in batches, and handles those that are invalid."""

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta

from velocity._core.errors import (
    ConsistencyError,
    DatabaseClosedError,
    ReadOnlyError,
    StorageError,
    UnavailableError,
    VelocityError,
)
from velocity._core.plurals import counted
from velocity._core.usage import unchecked
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.records.operation import BatchOperation
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.transfer.records import EPOCH
from velocity.py.tools.transfer.settings import Settings
from velocity.py.tools.transfer.summary import ERRORS_SHOWN, InputDocument, InputPosition, Summary
from velocity.py.tools.transfer.target import Target

# Errors of the database, which --on-error skip must not take for those of a document.
FATAL = (DatabaseClosedError, ReadOnlyError, StorageError, UnavailableError)

Keys = set[tuple[str, str]]  # the collections and ids of documents


class Store:
    """Stores documents in file order. After an error, the documents before it remain stored."""

    def __init__(
        self, settings: Settings, target: Target, db: VelocityDB, summary: Summary
    ) -> None:
        self._settings, self._target, self._db, self.summary = settings, target, db, summary
        self._read = settings.skip  # the number of documents processed so far

    def reject(self, position: InputPosition, error: Exception) -> None:
        """Stop at an invalid document or skip it, according to --on-error."""
        if self._settings.on_error == "stop":
            hint = self.resume_hint(f"Fix the {self.summary.unit} and resume")
            raise InputError(f"{position}: {error} {hint}") from None
        self._count_error(position, error)

    def _count_error(self, position: InputPosition, error: Exception) -> None:
        self.summary.count_error(position, error)
        if self._settings.on_error == "skip" and self.summary.invalid <= ERRORS_SHOWN:
            self._target.skipped(self.summary.errors[-1])

    def collection(self, name: str) -> Collection:
        """Return a collection, and create it if necessary."""
        raise NotImplementedError

    def resume_hint(self, action: str) -> str:
        done = f"({counted(self.summary.documents, 'documents', separator='')} imported)"
        return f"{done}. {action} with {option('skip', self._read)}" if self._read else done

    def store(self, batch: list[InputDocument]) -> None:
        """Store a batch. If a document is rejected, those before it are still stored."""
        now = (datetime.now(UTC) - EPOCH) // timedelta(microseconds=1) * 1000
        live = [each for each in batch if not each.expiry or each.expiry > now]
        try:
            if names := dict.fromkeys(each.collection for each in live):
                self._apply({name: self.collection(name) for name in names}, live)
            self.summary.expired += len(batch) - len(live)
        except FATAL:
            raise
        except VelocityError as error:
            if len(batch) > 1:
                # Bisect to find the invalid document, or the end of a consistency level.
                self.store(batch[: len(batch) // 2])
                self.store(batch[len(batch) // 2 :])
                return
            self.reject(batch[0].position, error)
        if batch:
            self._read = batch[-1].position.number

    def _apply(self, handles: Mapping[str, Collection], batch: list[InputDocument]) -> None:
        """Store a batch atomically. Raises VelocityError."""
        raise NotImplementedError

    def _write(
        self, handles: Mapping[str, Collection], batch: list[InputDocument], existing: Keys
    ) -> None:
        insert_only, stored = self._settings.insert_only, batch
        if insert_only:
            stored = [each for each in batch if (each.collection, each.id) not in existing]
        _commit(self._db, handles, stored)
        self.summary.count(len(batch), len(existing), insert_only)


def operations(collections: Mapping[str, Collection], batch: list[InputDocument]) -> Iterator[Op]:
    return (
        ("restore", collections[name], id, fields, expiry, None)
        for _, name, id, fields, expiry in batch
    )


def _commit(
    db: VelocityDB, collections: Mapping[str, Collection], batch: list[InputDocument]
) -> None:
    """Store a batch atomically."""
    try:
        db._backend.apply(operations(collections, batch))
    except ConsistencyError:
        # A node takes that for a transaction, which eventual collections do not support. A batch
        # has no absolute expiry times, so documents expire later by the duration of the call.
        now = time.time_ns()
        puts = [
            BatchOperation(
                "put",
                each.collection,
                each.id,
                each.fields,
                ttl=max(each.expiry - now, 1000) / 1e9 if each.expiry else None,
            )
            for each in batch
        ]
        unchecked(db.batch, puts)  # an exported document keeps any field `_id`


def existing_keys(collections: Mapping[str, Collection], batch: list[InputDocument]) -> Keys:
    """Return the keys of those documents of a batch that exist in `collections`."""
    ids = defaultdict(list)
    for each in batch if collections else ():
        ids[each.collection].append(each.id)
    return {
        (name, document.id)
        for name, collection in collections.items()
        for document in collection._unpinned().get_many(ids[name])
        if document is not None
    }
