"""Stores the documents of another database, with their versions and times."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

import bson
from pymongo import ReplaceOne

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import Attempts
from velocity.py.external import loading
from velocity.py.external.pending import PENDING
from velocity.py.external.primitives import Record
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.client.errors import DUPLICATE_KEY, VALIDATION_FAILED, RejectedError
from velocity.py.mongodb.definitions.indexes import INDEXES_MAX
from velocity.py.mongodb.layout import encode_record
from velocity.py.mongodb.reads.source import Source

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend

TRANSACTION_MAX = 1000  # documents
STORED_MAX = 16 << 20  # bytes of BSON
SAFE_SIZE = 256 << 10  # bytes in our encoding, which can be many times as compact


def indexes_max(backend: MongoBackend, sharded: bool) -> int:
    """Return the number of indexes that remain after those on the id, expiry and shard key."""
    return INDEXES_MAX - (3 if sharded and backend.connection.is_sharded else 2)


def check_storable(document: Document) -> None:
    """Raise SchemaError if a document is too large for MongoDB, or has a value that it rejects."""
    [record] = loading.last_records([document])
    try:
        size = len(bson.encode(encode_record(record, 1)))
    except SchemaError as error:
        raise SchemaError(f"document {document.id!r:.80}: {error}") from None
    if size > STORED_MAX:
        raise SchemaError(
            f"document {document.id!r:.80} must take at most {STORED_MAX} bytes in MongoDB, "
            f"got {size}. Split the document"
        )


def load(backend: MongoBackend, collection: Collection, documents: Sequence[Document]) -> None:
    """Backend.load. It needs transactions for deletions, unique keys and pending definitions."""
    records, now = loading.last_records(documents), time.time_ns()
    attempts = Attempts("load")
    while attempts.begin():
        source = backend.source_of(collection).writable()
        definition = source.definition
        if definition.unique_indexes or definition.unpacked.get(PENDING):
            return _commit(backend, collection, records)
        loading.check_indexable(backend, definition.entry, records)
        try:
            live = [each for each in records if each.is_live(now)]
            write_records(source, live, definition.generation)
            return _commit(backend, collection, [each for each in records if not each.is_live(now)])
        except RejectedError as error:
            newest = backend.source(collection._number).definition
            if error.code != VALIDATION_FAILED or newest.generation == definition.generation:
                raise
        finally:
            backend.invalidate_scans(collection._number)


def _commit(backend: MongoBackend, collection: Collection, records: Sequence[Record]) -> None:
    for at in range(0, len(records), TRANSACTION_MAX):
        loading.load(backend, collection, records[at : at + TRANSACTION_MAX])


def write_records(source: Source, records: Sequence[Record], generation: int) -> None:
    """Try inserts first, which cost the servers much less than upserts."""
    seconds = transactions.time_limit(source.connection, len(records))
    stored = [encode_record(record, generation) for record in records]
    try:
        if stored:
            with source.call(seconds, writes=True):
                source.documents.insert_many(stored, ordered=False)
    except RejectedError as error:
        if error.code != DUPLICATE_KEY:
            raise
        upserts = [ReplaceOne({"_id": each["_id"]}, each, upsert=True) for each in stored]
        with source.call(seconds, writes=True):
            source.documents.bulk_write(upserts, ordered=False)
