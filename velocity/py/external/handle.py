"""StorageCollection: the handle of a collection in a StorageBackend."""

from __future__ import annotations

import threading
from collections.abc import Generator, Iterator, Mapping, Set
from contextlib import closing
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import detect_fork, make_documents
from velocity._core.errors import ConflictError
from velocity.py.api.backend import Op
from velocity.py.api.handles import CollectionHandle
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.metadata import is_legacy
from velocity.py.external import reads, writes
from velocity.py.external.pending import is_entry_of, metadata_of, migrations_of
from velocity.py.external.primitives import CatalogEntry
from velocity.py.external.streams import stream
from velocity.py.language.arguments import Sort
from velocity.py.runtime.threads import released_on_fork

if TYPE_CHECKING:
    from velocity.py.api.queue.store import JobStore
    from velocity.py.external.backend import StorageBackend
    from velocity.py.schema.definition import Schema


class StorageCollection(CollectionHandle):
    """The handle of a collection in a `StorageBackend`.

    To push a method down to the storage, override it in a subclass and set the backend's
    `collection_type` to that subclass.

    Args:
        backend: The backend that stores the collection.
        entry: The collection's catalog entry.
    """

    _backend: StorageBackend
    _migrations = 0
    _observes_expiry = False  # purging leaves the change count as it is

    def __init__(self, backend: StorageBackend, entry: CatalogEntry) -> None:
        has_types = not is_legacy(entry.metadata)
        super().__init__(backend, entry.name, entry.number, entry.level, has_types)
        self._entry, self._migrations = entry, migrations_of(entry)
        self._claiming = released_on_fork(threading.RLock())

    @property
    def backend(self) -> StorageBackend:
        """The backend that stores the collection."""
        return self._backend

    @property
    def number(self) -> int:
        """The number that identifies the collection in the storage primitives."""
        return self._number

    @property
    def _stale(self) -> bool:
        self._backend.check_open()
        entry = self._backend.catalog_entry(self.name)
        return entry is None or not is_entry_of(entry, self)

    def _known_schema(self) -> Schema | None:
        return stored_schema(metadata_of(self._entry))

    def _count(self, filter: Mapping[str, Any]) -> int:
        return reads.count(self._backend, self, filter)

    def _stream(
        self,
        call: str,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
        names: Set[str] | None = None,
    ) -> Generator[Document]:
        yield from stream(self._backend, self, filter, order, skip, limit)

    def _write_if(self, op: Op) -> Document | None:
        try:
            _, [change] = writes.apply(self._backend, [op], self._backend.commit)
        except ConflictError:
            return None
        return make_documents(change.puts)[0]

    def _claim(self, *args: Any, **kwargs: Any) -> Document | None:
        """Claim a document, in one thread at a time.

        Concurrent searches would find the same document, and all but one would have to search
        again.
        """
        detect_fork()
        with self._claiming:
            return super()._claim(*args, **kwargs)

    def _job_store(self) -> JobStore:
        from velocity.py.external.queue import StorageJobStore

        return StorageJobStore(self)

    def _candidate_ids(self, filter: Mapping[str, Any]) -> Iterator[str]:
        with closing(self._stream("find", filter, names=frozenset())) as found:
            yield from (each.id for each in found)
