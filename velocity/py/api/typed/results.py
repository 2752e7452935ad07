"""The results of a typed collection's queries, swaps, searches and change streams."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, overload

from velocity._core.document import Document
from velocity._core.engine import CASResult, QueryResult
from velocity._core.errors import QueryError
from velocity._core.reprs import AWAIT_CHANGES, lazy_repr
from velocity._core.usage import LIMIT, SKIP, SORT, present_names

if TYPE_CHECKING:
    from velocity.py.api.reads.watch import Watch
    from velocity.py.api.typed.scope import Scope
    from velocity.py.records.change_event import ChangeEvent, ChangeKind


@dataclass(frozen=True)
class TypedResult[T]:
    """The result of `TypedCollection.find`. It supports iteration, `len`, indexing and slicing.

    Attributes:
        documents: The matching documents, as instances of the collection's type.
        ids: Their ids, in the same order.
        has_more: Whether more documents match beyond `limit`.
    """

    documents: list[T]
    ids: list[str]
    has_more: bool

    __dir__ = present_names
    if not TYPE_CHECKING:
        sort, limit, skip = SORT, LIMIT, SKIP

    @classmethod
    def _of(
        cls, convert: Callable[[Document], T], scope: Scope, found: QueryResult
    ) -> TypedResult[T]:
        documents = found.documents
        result = cls(list(map(convert, documents)), [each.id for each in documents], found.has_more)
        vars(result)["_found"] = found, scope  # not a field, so that serializers leave it out
        return result

    @property
    def total(self) -> int:
        """The number of all matches. See `QueryResult.total`."""
        return int(self._figure("total", len(self.documents)))

    @property
    def staleness(self) -> float:
        """The replication lag of the node that served the read. See `QueryResult.staleness`."""
        return float(self._figure("staleness", 0.0))

    def to_pandas(self) -> Any:
        """Return the stored values as a `pandas.DataFrame`. See `QueryResult.to_pandas`."""
        if "_found" not in vars(self):
            raise QueryError("a copy of a result has no stored values. Convert the original")
        found, scope = vars(self)["_found"]
        scope.whole()
        return found.to_pandas()

    def _figure(self, name: str, default: Any) -> Any:
        state = vars(self)
        return getattr(state["_found"][0], name) if "_found" in state else state.get(name, default)

    def __getstate__(self) -> dict[str, Any]:
        names = ("documents", "ids", "has_more", "total", "staleness")
        return {name: getattr(self, name) for name in names}

    def __iter__(self) -> Iterator[T]:
        return iter(self.documents)

    def __len__(self) -> int:
        return len(self.documents)

    @overload
    def __getitem__(self, index: int) -> T: ...
    @overload
    def __getitem__(self, index: slice) -> list[T]: ...
    def __getitem__(self, index: int | slice) -> T | list[T]:
        return self.documents[index]


class TypedCASResult[T]:
    """The result of `TypedCollection.compare_and_swap`. It is truthy if the swap succeeded.

    Attributes:
        success: Whether the document was as expected and was written.
        version: The document's version after the call, or 0 if it does not exist.
        revision: Its revision after the call. See `CASResult.revision`.
    """

    def __init__(
        self, result: CASResult, read: Callable[[int, dict[str, Any], str | None], T]
    ) -> None:
        self.success, self.version, self.revision = result.success, result.version, result.revision
        self._result, self._read = result, read

    def __repr__(self) -> str:
        return f"TypedCASResult(success={self.success}, version={self.version})"

    def __bool__(self) -> bool:
        return self.success

    @cached_property
    def current_value(self) -> T | None:
        """The instance after the call, or None. Raises `SchemaError` if the document is invalid."""
        fields = self._result.current_value
        return None if fields is None else self._read(self.version, fields, self.revision)


@dataclass(frozen=True)
class TypedSearchHit[T]:
    """One result of `TypedCollection.search`.

    Attributes:
        id: The document's id.
        document: The matching instance.
        score: Its relevance, as in `SearchHit`.
        highlights: The passages with matching words, as in `SearchHit`.
    """

    id: str
    document: T
    score: float
    highlights: dict[str, str]


@dataclass(frozen=True)
class TypedChangeEvent[T]:
    """One change to one document, as yielded by `TypedCollection.watch`.

    Attributes:
        kind: `"insert"`, `"update"`, `"delete"` or `"expire"`.
        id: The document's id.
        version: The document's version. For a removal, this is its last version.
        sequence: The sequence number of the atomic batch that made the change.
        position: The position of the change within its batch.
        untyped: The underlying `ChangeEvent`.
    """

    kind: ChangeKind
    id: str
    version: int
    sequence: int
    position: int
    untyped: ChangeEvent = field(repr=False)
    _convert: Callable[[Document], T] = field(repr=False, compare=False)

    @classmethod
    def _of(cls, event: ChangeEvent, convert: Callable[[Document], T]) -> TypedChangeEvent[T]:
        place = event.sequence, event.position
        return cls(event.kind, event.id, event.version, *place, event, convert)

    @cached_property
    def document(self) -> T | None:
        """The instance after the change, or None if it was removed.

        An invalid document raises `SchemaError` here, and does not interrupt the stream.
        """
        document = self.untyped.document
        return None if document is None else self._convert(document)


class TypedWatch[T](Iterator[TypedChangeEvent[T]]):
    """A `Watch` that yields `TypedChangeEvent` objects, as returned by `TypedCollection.watch`."""

    __repr__ = lazy_repr("TypedWatch", AWAIT_CHANGES)

    def __init__(self, watch: Watch, convert: Callable[[Document], T]) -> None:
        self._watch, self._convert = watch, convert

    def __enter__(self) -> TypedWatch[T]:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __next__(self) -> TypedChangeEvent[T]:
        return TypedChangeEvent._of(next(self._watch), self._convert)

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self._watch.closed

    @property
    def resume_token(self) -> str:
        """A string that resumes after the events returned so far. See `Watch.resume_token`."""
        return self._watch.resume_token

    def next(self, timeout: float | None = None) -> TypedChangeEvent[T] | None:
        """Wait for the next change. See `Watch.next`."""
        event = self._watch.next(timeout)
        return None if event is None else TypedChangeEvent._of(event, self._convert)

    def close(self) -> None:
        """Close the stream and wake any waiting thread. Closing it again has no effect."""
        self._watch.close()


class TypedScan[T](Iterator[T]):
    """A scan that yields instances."""

    __repr__ = lazy_repr("Scan")

    def __init__(self, documents: Any, convert: Callable[[Document], T]) -> None:
        self._documents, self._convert = documents, convert

    def __next__(self) -> T:
        return self._convert(next(self._documents))

    def next_nowait(self) -> T | None:
        """Like Scan.next_nowait."""
        document = self._documents.next_nowait()
        return None if document is None else self._convert(document)
