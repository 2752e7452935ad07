"""The internal interface of a collection's handle, which complements that of its Backend.

Other packages use the members that are declared here, `VelocityDB._backend`, `VelocityDB._handle`
and a document's commit timestamp, `Document._stamp`. The steps of writes and scans are in
api/collection. These are base classes, because a typing.Protocol would slow down `isinstance`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence, Set
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, cast

from velocity._core.document import Document
from velocity._core.errors import QueryError, VelocityError
from velocity._core.foreign import has_native, plain
from velocity._core.limits import LongList
from velocity._core.usage import PymongoRemedies
from velocity.py.api.backend import Backend, BackendSnapshot, Op, unsupported
from velocity.py.api.checks.usage import review_paths, reviewed_query
from velocity.py.api.methods import Call, Method
from velocity.py.api.writes.attempts import Attempts
from velocity.py.language.arguments import Sort, checked_filter
from velocity.py.language.projections import Project, part_of, projection_of
from velocity.py.language.workspace import UNBOUNDED

if TYPE_CHECKING:
    from velocity._core.engine import Findings
    from velocity.py.api.checks.sampling import Sampler
    from velocity.py.api.collection import Collection
    from velocity.py.api.reads.aggregation import PipelineInput, PushedDown
    from velocity.py.language.aggregate.registry import Stage
    from velocity.py.records.search_hit import SearchHit
    from velocity.py.schema.definition import Schema

SearchFields = str | Iterable[str] | Mapping[str, float] | None


class Handle(PymongoRemedies, ABC):
    """The identity of a collection, the route of its calls, and the conversion of arguments."""

    __slots__ = ()
    _backend: Backend
    _sampler: Sampler  # set on first use
    _findings: Findings
    _check_paths, _checked_query = review_paths, reviewed_query  # for the core

    @property
    @abstractmethod
    def _number(self) -> int:
        """Distinguishes the collection from earlier and later ones of the same name."""

    @property
    def _migrations(self) -> int:
        """The migrations before this handle was made, on a backend where they keep `_number`."""
        return 0

    @property
    def _wire_number(self) -> int:
        """The `_number` for clients, which get one number from all nodes of a cluster."""
        return self._number

    @property
    @abstractmethod
    def _stale(self) -> bool:
        """Whether VelocityDB must ask the backend for a new handle of this name."""

    @property
    def _is_legacy(self) -> bool:
        """Whether it lacks native types, as the collections of earlier releases may."""
        return True

    @property
    def _rejects_native(self) -> bool:
        """Whether it is a legacy collection other than a queue. The answer may take a request.

        A queue cannot be migrated, and finds no job by its body, so it stores native values.
        """
        if not self._is_legacy or not self._backend.capabilities.native_types:
            return self._is_legacy
        from velocity.py.api.definitions.definition import is_queue

        return not is_queue(cast("Collection", self).indexes)

    @property
    def _evicts(self) -> bool:
        """Whether documents are deleted when the cache is full."""
        return False

    _intercepts = True  # whether public calls go through `_intercept`

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        return self._backend.intercept(Call(method, self, args, kwargs, function))

    def _transaction_scope(self) -> str | None:
        """Return the scope that all collections of a transaction must share, or raise if this
        collection cannot be used in a transaction."""
        return None

    def _scope_snapshot(self, database: Backend) -> BackendSnapshot:
        """Open a snapshot of the collections that have this one's `_transaction_scope`."""
        return database.snapshot()

    def _attempts(self, call: str, lease: float | None = None) -> Attempts:
        """Return the retry loop of a call that writes to this collection."""
        return Attempts(call, [cast("Collection", self)], lease=lease)

    def _race(self, call: str, lease: float | None = None) -> Attempts:
        """Like `_attempts`, for a call that competes with others for the first match."""
        return Attempts(call, [cast("Collection", self)], lease=lease)

    _validates_searches = False  # whether a conflict of a search is final, without `_revalidate`

    def _revalidate(self, ops: Sequence[Op]) -> list[int]:
        """Commit a transaction that has searched this collection, after its first conflict."""
        from velocity.py.api.transactions.revalidation import revalidate

        return revalidate(ops)

    def _known_schema(self) -> Schema | None:
        """Return the schema of a handle that was just looked up, if possible without a request."""
        return self._backend.schema(cast("Collection", self))

    def _check_writable(self) -> None:
        """Raise if this handle reads a snapshot, before a write that bypasses its methods."""

    def _converted(self, value: Any) -> Any:
        """Convert foreign values to those that documents hold."""
        return plain(value, self._backend.default)

    def _checked[T](self, operands: T, error: type[VelocityError] = QueryError) -> T:
        """Reject the native values in the converted operands of a legacy collection.

        They would not equal the strings that it has in their place. The encoder checks documents.
        """
        if self._is_legacy and has_native(operands) and self._rejects_native:
            name = cast("Collection", self).name
            raise error(
                f"collection {name!r} stores no decimals, dates or naive datetimes",
                remedy="Convert the value, or convert a collection of an earlier release with "
                "migrate_types()",
            )
        return operands

    def _plain[T](self, argument: T) -> T:
        """Convert the values in a filter or a projection. Return anything else for validation."""
        if isinstance(argument, Mapping):
            argument = self._checked(self._converted(argument))
        return argument

    def _plain_filter(self, filter: Any) -> Mapping[str, Any]:
        made = checked_filter(filter, self._backend.default)
        return self._checked(made) if self._is_legacy else made  # saves a call


class QueryExecutor(Handle):
    """Runs queries with checked arguments. A backend overrides what it can push down."""

    __slots__ = ()

    def _count(self, filter: Mapping[str, Any]) -> int:
        return len(self._backend.find(cast("Collection", self), filter))

    def _frozen_count(
        self, filter: Mapping[str, Any], count: Callable[[], int]
    ) -> Callable[[], int]:
        """Return a function for what `count` gives now, which is the number of matches."""
        total = count()
        return lambda: total

    def _estimated_count(self) -> int:
        """Return the number of documents, or an estimate if counting them is expensive."""
        return len(cast("Collection", self))

    def _find_for(
        self, fields: Any, filter: Mapping[str, Any], sort: Any, skip: int, limit: int | None
    ) -> list[Document]:
        """Return the result of a query. It may lack what the valid `fields` does not need."""
        return self._backend.find(cast("Collection", self), filter, sort, skip, limit)

    def _stream_for(
        self, fields: Any, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> Generator[Document]:
        """Like `_find_for`, for a cursor."""
        return self._stream("cursor", filter, order, skip, limit)

    def _stream(
        self,
        call: str,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
        names: Set[str] | None = None,
    ) -> Generator[Document]:
        """Yield the result of a query for the method `call`, which needs no list of it. With
        `names`, the documents may lack all other fields."""
        collection = cast("Collection", self)
        yield from LongList(self._backend.find(collection, filter, order or None, skip, limit))

    def _find_short(
        self, filter: Mapping[str, Any], sort: Any, skip: int, limit: int | None
    ) -> list[Document] | None:
        """Return the result of a query if it is small and has a cached plan, or else None."""
        return None

    def _repeatable[T](self, read: Callable[[], T]) -> T:
        """Enclose the uses of `_stream` and `_push_down`. A backend that cannot finish one may
        call `read` again, so it must write nothing before they have ended."""
        return read()

    def _one_state(
        self, others: Iterable[str] = (), idles: bool = False
    ) -> AbstractContextManager[Collection]:
        """Return a context with a handle whose reads all see one state, as do those of its
        siblings `others`. `idles`: it may outlast the call. By default, the handle is this one."""
        return nullcontext(cast("Collection", self))

    def _unpinned(self) -> Collection:
        """Return a handle for a caller that validates its reads, or uses each document alone. It
        does without one state where that is expensive."""
        return cast("Collection", self)

    def _tentative(self) -> Collection:
        """Like `_unpinned`, for reads that a write validates. They may be outdated or undone."""
        return self._unpinned()

    def _projector(
        self, fields: Any, filter: Mapping[str, Any]
    ) -> Callable[[Document], Document] | None:
        """Compile `fields` for this collection's documents, or return None to keep all fields."""
        project = projection_of(self._plain(fields), filter)
        return None if project is None else lambda document: self._project(document, project)

    def _project(self, document: Document, project: Project) -> Document:
        return part_of(document, project)

    def _timed[T](self, name: str, run: Callable[[Any], T], query: Any) -> T:
        """Return run(query), counted in the call statistics and the slow query log."""
        return run(query)

    def _explain(
        self, filter: Mapping[str, Any], sort: Any, order: Any, skip: int, limit: int | None
    ) -> dict[str, Any]:
        raise unsupported("explain")

    def _search(self, text: str, fields: SearchFields, limit: int | None) -> list[SearchHit]:
        raise unsupported("search")

    def _distinct(self, path: str, filter: Mapping[str, Any]) -> list[dict[str, Any]] | None:
        """Group the matches by a path that crosses no list, or return None to have them read."""
        return None

    # --- pipelines ---

    _runs_in_core = False  # whether `explain` reports the stages that are pushed down as native
    _workspace = UNBOUNDED  # of each stage
    _join_batch = 1  # the number of documents for which $lookup fetches the matches at once

    def _sibling(self, name: str) -> Collection:
        """Another collection, for the stages of a pipeline."""
        return self._backend.collection(name)

    def _check_output(self, name: str) -> None:
        """Raise if $out and $merge may not write to that collection."""

    def _push_down(self, input: PipelineInput, stages: list[Stage]) -> PushedDown | None:
        """Run the first stages of a pipeline, or return None to leave all of them to Python."""
        return None
