"""`migrate_types` on the storage primitives: one commit changes the records and the metadata.

The collection keeps its number. Its metadata counts the migrations, which ends the older handles.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.metadata import Metadata, pack_definition
from velocity.py.embedded.migration import ATTEMPTS_MAX, migrated_metadata
from velocity.py.external.definitions import run_job
from velocity.py.external.loading import check_indexable
from velocity.py.external.pending import LEASE, MIGRATIONS, PENDING, metadata_of
from velocity.py.external.primitives import CatalogEntry, Change
from velocity.py.external.reads import pages
from velocity.py.external.schema_changes import SchemaChangeJob
from velocity.py.schema.migration import TypeMigration

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend


def migrate(backend: StorageBackend, collection: Collection, types: Mapping[str, str]) -> None:
    attempts = Attempts("migrate_types", most=ATTEMPTS_MAX)

    def work(job: SchemaChangeJob) -> bool:
        attempts.begin()
        job.resume_fill()
        return _attempt(backend, collection, types)

    run_job(backend, collection, "migrate_types", work)


def _settled(entry: CatalogEntry) -> Metadata:
    """Return the metadata without the state of jobs, whose handles the migration ends."""
    return {key: each for key, each in metadata_of(entry).items() if key not in (PENDING, LEASE)}


def _attempt(backend: StorageBackend, collection: Collection, types: Mapping[str, str]) -> bool:
    entry = backend.entry_of(collection)
    before = _settled(entry)
    migration = TypeMigration(entry.name, types, stored_schema(before))
    after = migrated_metadata(before, migration)
    documents = (each[:2] for page in pages(backend, collection) for each in page)
    if not migration.check(documents) and pack_definition(after) == pack_definition(before):
        return True
    metadata = pack_definition(after | {MIGRATIONS: before.get(MIGRATIONS, 0) + 1})
    with backend.write_lock():  # which also holds back the renewals of the lease
        entry = backend.entry_of(collection)
        if pack_definition(_settled(entry)) != pack_definition(before):
            return False
        last = Change(entry.number, entry.metadata, new_metadata=metadata, name=entry.name)
        backend._migrating = entry.number
        try:
            if not types:
                return backend.commit([last])
            last.max_change_count, last.stamp = backend.change_count(collection), time.time_ns()
            parts = _parts(backend, collection, migration, entry, metadata)
            return backend.commit_parts(parts, last)
        finally:
            backend._migrating = None
            backend.invalidate_scans()


def _parts(
    backend: StorageBackend,
    collection: Collection,
    migration: TypeMigration,
    entry: CatalogEntry,
    metadata: bytes,
) -> Iterator[Change]:
    """Yield the writes of each page."""
    for page in pages(backend, collection):
        part = Change(entry.number, entry.metadata, name=entry.name)
        for old in page:
            new = old._replace(fields=dict(old.fields))
            if migration.convert(new.id, new.fields):
                part.stamps[old.id] = old.stamp
                part.replaced.append(old)
                part.puts.append(new)
        check_indexable(backend, entry._replace(metadata=metadata), part.puts)
        yield part
