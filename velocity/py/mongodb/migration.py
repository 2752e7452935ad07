"""`migrate_types`: blocks a collection's writes, and replaces it with a converted copy.

Other clients end the block if the collection's lease expires. That changes the collection's
generation, on which the replacement is conditional.

Between its drop and its view, the old collection reads as empty and accepts writes. The block
therefore lasts until every client has seen `replacement` in the catalog. A client then holds back
its writes, and checks the entry after each read. Without paths to convert, the new entry takes over
the stored collection.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from velocity._core.errors import ConflictError, VelocityError
from velocity._core.limits import unlimited
from velocity.py.api.collection import Collection
from velocity.py.api.writes.outcomes import preparing
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.history_start import with_history_start
from velocity.py.embedded.metadata import pack_definition
from velocity.py.embedded.migration import migrated_metadata
from velocity.py.external.definitions import run_job
from velocity.py.external.leases import Lease
from velocity.py.external.loading import check_indexable
from velocity.py.external.pending import PENDING, definition_of
from velocity.py.external.reads import pages
from velocity.py.external.schema_changes import SchemaChangeJob
from velocity.py.mongodb.definitions.catalog import CACHE_MAX
from velocity.py.mongodb.definitions.definition import Definition, first_definition
from velocity.py.mongodb.layout import SEALED
from velocity.py.mongodb.loading import write_records
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.streams.clock import current_sequence
from velocity.py.mongodb.writes.unique import UniqueKeys
from velocity.py.schema.migration import TypeMigration

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


def migrate_types(backend: MongoBackend, collection: Collection, types: Mapping[str, str]) -> None:
    """Backend.migrate_types. An invalid value is usually found before any write is blocked."""

    def work(job: SchemaChangeJob) -> bool:
        job.resume_fill()
        job.withdraw()
        return _attempt(backend, collection, types, job.lease)

    if types or backend.current_source(collection).definition.is_legacy:
        run_job(backend, collection, "migrate_types", work)


def _attempt(
    backend: MongoBackend, collection: Collection, types: Mapping[str, str], lease: Lease
) -> bool:
    catalog, old = backend.definitions, backend.current_source(collection).definition
    migration = TypeMigration(old.name, types, stored_schema(old.unpacked))
    metadata = migrated_metadata(old.unpacked, migration)
    metadata.pop(PENDING, None)
    new = first_definition(old.name, old.level, old.sharded, pack_definition(metadata))
    documents = ((each.id, each.fields) for page in pages(backend, collection) for each in page)
    if not migration.check(documents) and definition_of(new.entry) == definition_of(old.entry):
        return True
    blocked = replace(old.successor(old.metadata), replacement=new.number)
    try:
        with preparing():
            lease.confirm()
            if not catalog.change(old, blocked):
                return False
            if types:
                known_at = time.monotonic() + CACHE_MAX  # when every client knows of the block
                _copy(backend, collection, new, migration)
                time.sleep(max(0.0, known_at - time.monotonic()))
                now = current_sequence(backend.connection)
                new = replace(new, metadata=with_history_start(new.metadata, now))
            else:
                new = replace(blocked.successor(new.metadata), number=new.number)
        if catalog.swap(blocked, new):
            return True
    finally:
        with suppress(VelocityError), unlimited():  # left to the next writer
            catalog.unblock(blocked)  # undoes whatever has not become the new collection
    backend.entry_of(collection)  # raises NotFoundError if it was dropped
    raise ConflictError(
        f"the migration of collection {old.name!r} was cancelled by another client, because this "
        "one was unresponsive",
        effect="Nothing was changed",
        remedy="Retry the call",
    )


def _copy(
    backend: MongoBackend, collection: Collection, new: Definition, migration: TypeMigration
) -> None:
    backend.definitions.prepare(new)
    target = Source(backend.connection, backend.definitions, new)
    for page in pages(backend, collection):
        for record in page:
            migration.convert(record.id, record.fields)
        check_indexable(backend, new.entry, page)
        write_records(target, page, SEALED)  # no client can change its definition yet
        if new.unique_indexes:
            UniqueKeys(backend._stages, new).record(target, [each.id for each in page])
        backend.definitions.keep(new)
