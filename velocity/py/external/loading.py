"""Backend.load on the storage primitives."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from velocity._core.document import Document
from velocity._core.engine import records_of
from velocity._core.errors import UnavailableError
from velocity.py.api.collection import Collection
from velocity.py.external.pending import definition_of, metadata_of, with_violations
from velocity.py.external.primitives import CatalogEntry, Change, Record
from velocity.py.external.reads import live, records_by_id
from velocity.py.external.writes import ATTEMPTS_MIN
from velocity.py.values.clock import fixed_time

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend


def last_records(documents: Sequence[Document]) -> list[Record]:
    """Return the record of the last document with each id."""
    return list(map(Record._make, {each[0]: each for each in records_of(documents)}.values()))


def load(backend: StorageBackend, collection: Collection, records: Sequence[Record]) -> None:
    """Replace records, which have distinct ids, in one commit."""
    for _ in range(ATTEMPTS_MIN):
        try:
            with backend.write_lock():
                if backend.commit([_change(backend, backend.entry_of(collection), records)]):
                    return
        finally:
            backend.invalidate_scans()
    raise UnavailableError(
        f"cannot load documents into collection {collection.name!r}: too many conflicts with "
        "concurrent writes. Stop those writes, and retry",
        "not-applied",
    )


def check_indexable(
    backend: StorageBackend, entry: CatalogEntry, records: Sequence[Record]
) -> None:
    """Raise the embedded engine's error if an index rejects these records."""
    if metadata_of(entry).get("indexes"):
        with backend._stages.stage() as stage, fixed_time(time.time_ns()):
            stage.collection(entry.name, definition_of(entry), records)


def _change(backend: StorageBackend, entry: CatalogEntry, records: Sequence[Record]) -> Change:
    puts = live(records)
    check_indexable(backend, entry, puts)
    stored = records_by_id(backend, entry.number, [record.id for record in records])
    stamps = {id: stored[id].stamp if id in stored else 0 for id, *_ in records}
    return Change(
        entry.number,
        entry.metadata,
        stamps=stamps,
        puts=puts,
        deletes=sorted(stored.keys() - {record.id for record in puts}),
        stamp=max([time.time_ns(), *stamps.values(), *(record.stamp for record in puts)]),
        new_metadata=with_violations(entry, puts),
        replaced=list(stored.values()),
        name=entry.name,
    )
