"""Stores the documents of an import in batches, and handles those that are invalid."""

from __future__ import annotations

import argparse
import time
from collections import defaultdict
from collections.abc import Container, Mapping
from datetime import datetime, timedelta, timezone

from velocity._core.errors import (
    ConsistencyError,
    DatabaseClosedError,
    ReadOnlyError,
    StorageError,
    UnavailableError,
    VelocityError,
)
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.console import Progress, print_notice
from velocity.py.cli.common.writing import collection_to_write
from velocity.py.cli.transfer.summary import ERRORS_SHOWN, InputDocument, Position, Summary
from velocity.py.formats.errors import CorruptInputError, InputError
from velocity.py.records.operation import BatchOperation

BATCH = 1000  # documents per write
BATCH_BYTES = 2 << 20  # a write also ends at this size, well below the limit of a Raft log entry
# Errors of the database, which --on-error skip must not take for those of a document.
FATAL = (DatabaseClosedError, ReadOnlyError, StorageError, UnavailableError)
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


class Store:
    """Stores documents in file order. After an error, the documents before it remain stored."""

    def __init__(
        self,
        options: argparse.Namespace,
        db: VelocityDB,
        target: VelocityDB | None,
        summary: Summary,
    ) -> None:
        """In a dry run, `db` is a scratch database and `target` the real one."""
        self._options, self._db, self._target_db, self._summary = options, db, target, summary
        self._read = options.skip  # the number of documents processed so far
        self._batch: list[InputDocument] = []
        self._size = 0
        self._progress = Progress("import")

    def add(self, documents: list[InputDocument], size: int) -> None:
        """Add documents that have about `size` bytes each, and store every full batch."""
        at = 0
        while at < len(documents):
            fitting = min(BATCH - len(self._batch), (BATCH_BYTES - self._size) // size + 1)
            part = documents[at : at + fitting]
            self._batch += part
            self._size += size * len(part)
            at += fitting
            if len(self._batch) == BATCH or self._size >= BATCH_BYTES:
                self.flush()
                self._progress.show(self._summary.documents)

    def flush(self) -> None:
        batch, self._batch, self._size = self._batch, [], 0
        self._store(batch)

    def finish(self) -> None:
        self.flush()
        self._progress.end(self._summary.documents)

    def reject(self, position: Position, error: Exception) -> None:
        """Stop at an invalid document or skip it, according to --on-error."""
        self.flush()
        if self._options.on_error == "stop":
            hint = self.resume_hint(f"Fix the {self._summary.unit} and resume")
            raise InputError(f"{position}: {error} {hint}") from None
        self._summary.errors += 1
        if isinstance(error, CorruptInputError):
            self._summary.corrupt_at = str(position)
        if self._summary.errors <= ERRORS_SHOWN:
            print_notice(f"velocity import: {position}: {error}")

    def resume_hint(self, action: str) -> str:
        done = f"({self._summary.documents} documents imported)"
        return f"{done}. {action} with --skip {self._read}" if self._read else done

    def _store(self, batch: list[InputDocument]) -> None:
        """Store a batch. If a document is rejected, those before it are still stored."""
        now = (datetime.now(timezone.utc) - EPOCH) // timedelta(microseconds=1) * 1000
        live = [each for each in batch if not each.expiry or each.expiry > now]
        try:
            self._apply(live)
            self._summary.expired += len(batch) - len(live)
        except FATAL:
            raise
        except VelocityError as error:
            if len(batch) > 1:
                # Bisect to find the invalid document, or the end of a consistency level.
                self._store(batch[: len(batch) // 2])
                self._store(batch[len(batch) // 2 :])
                return
            self.reject(batch[0].position, error)
        if batch:
            self._read = batch[-1].position.number

    def _apply(self, batch: list[InputDocument]) -> None:
        options, db = self._options, self._db
        names = dict.fromkeys(each.collection for each in batch)
        handles = {name: collection_to_write(options, db, name) for name in names}
        existing = _stamps(handles, batch)
        if target := self._target_db:
            in_target = {name: target[name] for name in target if name in names}
            existing = {**_stamps(in_target, batch), **existing}
        stored = _with_free_ids(batch, existing) if options.insert_only else batch
        _write(db, handles, stored)
        self._summary.count(batch, existing, options.insert_only)
        if not self._summary.first_stamp:
            self._summary.first_stamp = min(_stamps(handles, stored).values(), default=0)


def _write(
    db: VelocityDB, collections: Mapping[str, Collection], batch: list[InputDocument]
) -> None:
    """Store a batch atomically."""
    try:
        db._backend.apply(
            ("restore", collections[each.collection], each.id, each.fields, each.expiry, None)
            for each in batch
        )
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


def _stamps(
    collections: Mapping[str, Collection], batch: list[InputDocument]
) -> dict[tuple[str, str], int]:
    """Return the commit timestamps of those documents of a batch that exist in `collections`."""
    ids = defaultdict(list)
    for each in batch:
        ids[each.collection].append(each.id)
    return {
        (name, document.id): document._stamp
        for name, collection in collections.items()
        for document in collection.get_many(ids[name])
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
