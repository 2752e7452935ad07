"""Stores the documents of an import in batches, and handles those that are invalid."""

import time
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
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
        self._write(handles, batch, stamps(handles, batch))

    def _write(
        self,
        handles: Mapping[str, Collection],
        batch: list[InputDocument],
        existing: dict[tuple[str, str], int],
    ) -> None:
        insert_only = self._settings.insert_only
        stored = _with_free_ids(batch, existing) if insert_only else batch
        _commit(self._db, handles, stored)
        self.summary.count(batch, existing, insert_only)
        if not self.summary.first_stamp:
            self.summary.first_stamp = min(stamps(handles, stored).values(), default=0)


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
        db.batch(
            BatchOperation(
                "put",
                each.collection,
                each.id,
                each.fields,
                ttl=max(each.expiry - now, 1000) / 1e9 if each.expiry else None,
            )
            for each in batch
        )


def stamps(
    collections: Mapping[str, Collection], batch: list[InputDocument]
) -> dict[tuple[str, str], int]:
    """Return the commit timestamps of those documents of a batch that exist in `collections`."""
    ids = defaultdict(list)
    for each in batch:
        ids[each.collection].append(each.id)
    return {
        (name, document.id): document._stamp
        for name, collection in collections.items()
        for document in collection._unpinned().get_many(ids[name])
        if document is not None
    }


def _with_free_ids(
    batch: list[InputDocument], existing: Container[tuple[str, str]]
) -> list[InputDocument]:
    """Return the first document of a batch for each id that does not exist."""
    first: dict[tuple[str, str], InputDocument] = {}
    for each in batch:
        first.setdefault((each.collection, each.id), each)
    return [each for key, each in first.items() if key not in existing]
