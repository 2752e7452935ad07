"""EmbeddedCollection: the handle of an embedded collection.

The core's methods come first in its method resolution order, so `get`, `put`, `find` and the other
frequent calls run in C without a Python frame. Everything else is inherited from Collection.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, closing
from typing import TYPE_CHECKING, Any, cast

from velocity._core.document import Document
from velocity._core.engine import (
    ColumnData,
    ColumnsBase,
    MatchWriter,
    QueryResult,
    monitored_query,
    selector,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity._core.limits import checked, held_list, remaining, unlimited
from velocity.py.api.collection import Collection, Filter, Level
from velocity.py.api.collection.queries import project_in_place
from velocity.py.api.interface import SearchFields
from velocity.py.embedded.queries import EmbeddedQueries
from velocity.py.language.arguments import checked_count, sort_of
from velocity.py.language.id_field import ID
from velocity.py.language.projections import Project
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.ids import new_id

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.dataframes.columns import ColumnSource
    from velocity.py.api.queue.store import JobStore
    from velocity.py.api.reads.watch import MakeEvent
    from velocity.py.api.writes.filtered_writes import FilteredWrite
    from velocity.py.embedded import filtered_writes, snapshot, update_pipelines
    from velocity.py.embedded.backend import EmbeddedBackend
    from velocity.py.records.search_hit import SearchHit
else:
    filtered_writes = Deferred(globals(), "velocity.py.embedded.filtered_writes")
    snapshot = Deferred(globals(), "velocity.py.embedded.snapshot")
    update_pipelines = Deferred(globals(), "velocity.py.embedded.update_pipelines")


_SIBLINGS_MAX = 16  # handles that one handle keeps for its pipelines


# The bases differ in the signature of `update`.
class EmbeddedCollection(MatchWriter, EmbeddedQueries, Collection):  # type: ignore[misc]
    """A collection of an engine in this process."""

    __slots__ = ("__weakref__", "_backend", "_sampler", "_siblings")
    _backend: EmbeddedBackend
    _siblings: dict[str, EmbeddedCollection]  # set on first use

    # For the calls that MatchWriter does not finish.
    _general_update_where = Collection.update_where
    _general_delete_where = Collection.delete_where
    _general_find_one_and_delete = Collection.find_one_and_delete
    _general_upsert = Collection._upsert
    _general_claim = Collection._claim
    _general_apply_operators = Collection._apply_operators
    _new_id = staticmethod(new_id)

    _deletes_in_core = True  # else the backend adds to a batch of deletes

    def add(
        self, fields: Fields, *, ttl: TimeToLive | None = None, consistency: Level = None
    ) -> str:
        if type(fields) is not dict or ID in fields:
            return super().add(fields, ttl=ttl, consistency=consistency)
        id = new_id()  # as in Collection, without the interception, which `insert` does in C
        self.insert(id, fields, ttl=ttl, consistency=consistency)
        return id

    def _write_matches(self, write: FilteredWrite) -> int:
        return filtered_writes.write_matches(self, write)

    def _insert_unless_found(self, filter: Mapping[str, Any], insert: Op, strict: bool) -> bool:
        return filtered_writes.insert_unless_found(self, filter, insert, strict)

    def _first_match(self, filter: Filter, sort: Any) -> Document | None:
        return filtered_writes.first_match(self, filter, sort)

    def _candidate_ids(self, filter: Mapping[str, Any]) -> Iterator[str]:
        return filtered_writes.candidate_ids(self, filter)

    def _prefetched(self, ids: Iterator[str]) -> Iterator[str]:
        return filtered_writes.prefetched(self, ids)

    def _change_reader(
        self, since: int | None, position: int | None, filter: Any, make: MakeEvent
    ) -> Any:
        return self._backend.change_reader(self, since, position, filter, make)

    def _pipeline_resolver(self, pipeline: list[Any]) -> Any:
        return update_pipelines.pipeline_resolver(self, pipeline)

    def _job_store(self) -> JobStore:
        from velocity.py.embedded.queue import DirectJobStore, EngineJobStore

        return (DirectJobStore if self._backend.has_queue_rules else EngineJobStore)(self)

    def _sibling(self, name: str) -> Collection:
        """Return the handle of an earlier pipeline if it is still valid, since it has plans."""
        siblings: dict[str, EmbeddedCollection] = getattr(self, "_siblings", {})
        kept = siblings.get(name)
        if kept is not None and self._backend.whole is None and not kept._stale:
            return kept
        found = self._backend.sibling(name)
        if not isinstance(found, EmbeddedCollection):
            return found
        if kept is not None and kept._backend is found._backend and not kept._stale:
            return kept
        self._siblings = {**siblings, name: found} if len(siblings) < _SIBLINGS_MAX else {}
        return found

    def _one_state(
        self, others: Iterable[str] = (), idles: bool = False
    ) -> AbstractContextManager[Collection]:
        return snapshot.one_state(self, others, idles)

    def _find_in_steps(
        self, filter: Any, sort: Any, limit: Any, offset: Any, fields: Any
    ) -> QueryResult:
        """Called by `find` if the documents that it skips or projects exceed the workspace. It
        runs the same plan, but keeps only headers, and reads the page's documents again.
        """
        filter = self._plain_filter(filter)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        project = self._projector(fields, filter)
        with self._one_state() as state:
            view, more = cast(EmbeddedCollection, state), None if most is None else most + 1
            headers = view._query_headers(filter, sort, sort_of(sort), skipped, more)[0]
            found = view._documents_of(headers[:most], filter)
            documents = held_list(found if project is None else map(project, found))
        has_more = len(headers) == more
        total = None if has_more or (skipped and not headers) else skipped + len(documents)
        return QueryResult(documents, has_more, total, self, filter)

    def _project(self, document: Document, project: Project) -> Document:
        return self._with_fields(document, project(document))

    def _projector(
        self, fields: Any, filter: Mapping[str, Any]
    ) -> Callable[[Document], Document] | None:
        return selector(self, fields) or super()._projector(fields, filter)

    def _parts(self, documents: list[Document], fields: Any, filter: Any) -> list[Document]:
        """Apply a projection that the core cannot."""
        if (project := super()._projector(fields, self._plain_filter(filter))) is not None:
            project_in_place(documents, project)
        return documents

    def _timed[T](self, name: str, run: Callable[[Any], T], query: Any) -> T:
        result: T = monitored_query(self, name, run, query)
        return result

    def _search(self, text: str, fields: SearchFields, limit: int | None) -> list[SearchHit]:
        from velocity.py.embedded.search.index import search

        return search(self, text, fields, limit)

    def _columnar(self, call: str, filter: Filter, fields: Any) -> tuple[ColumnSource, Filter]:
        if not isinstance(filter, Mapping) or not filter:
            return self, filter
        return _Matches(self, call), self._plain(filter)

    def _put_rows(self, load: Callable[[ColumnsBase], int]) -> int:
        if remaining() is not None:  # the source is read within the limit, before any write
            return super()._put_rows(load)
        with unlimited():
            return load(self)


class _Matches:
    """Reads the columns of a filter's matches, by an index if one is selective."""

    def __init__(self, collection: EmbeddedCollection, call: str) -> None:
        self._collection, self._call = collection, call

    def _columns(self, paths: Iterable[str | None] | None, filter: Filter) -> list[ColumnData]:
        collection = self._collection
        if filter is not None:
            if (few := collection._find_short(filter, None, 0, None)) is not None:
                return collection._columns_of(paths, few)
            if not collection._prefers_scan(filter):
                with closing(collection._stream(self._call, filter)) as found:
                    return collection._columns_of(paths, checked(found))
        return collection._columns(paths, filter)


def direct(collection: Collection) -> EmbeddedCollection:
    """Narrow the type of a handle that an embedded backend has made."""
    assert isinstance(collection, EmbeddedCollection)
    return collection
