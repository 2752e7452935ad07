"""TypedCollection: a collection whose documents are instances of an application type."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, MutableMapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity._core.foreign import TimeToLive, plain
from velocity.py.api.collection import Collection
from velocity.py.schema.models import reader_of
from velocity.py.schema.text_types import written

T = TypeVar("T")
Sort = str | Sequence[str | tuple[str, int]] | None
Update = Mapping[str, Any] | Sequence[Mapping[str, Any]]  # fields, operators or a pipeline


@dataclass(frozen=True)
class TypedResult(Generic[T]):
    """The result of a typed find: the instances, and their ids in the same order."""

    documents: list[T]
    ids: list[str]
    has_more: bool

    def __iter__(self) -> Iterator[T]:
        return iter(self.documents)

    def __len__(self) -> int:
        return len(self.documents)


class TypedCollection(MutableMapping[str, T]):
    """The Collection methods that accept or return documents. Use `untyped` for the others.

    Reads and writes raise SchemaError for a document that is not valid for the type. Fields that
    the type does not declare are ignored, and are lost if the instance is written back. Fields
    excluded by `fields` take the type's default, so they must have one.
    """

    def __init__(self, collection: Collection, type: type[T]) -> None:
        self.untyped = collection
        self.type = type
        self._writer: Any = collection  # untyped view for writes
        self._read = reader_of(type)
        self._default = collection._backend.default or written

    def __repr__(self) -> str:
        return f"<velocity.TypedCollection {self.untyped.name!r} of {self.type.__name__}>"

    def _plain(self, value: Any) -> Any:
        """Convert an argument to values that documents support."""
        return plain(value, self._default)

    def _convert(self, document: Document) -> T:
        return self._instance(document.fields, f"document {document.id!r}")

    def _instance(self, fields: Any, which: str) -> T:
        try:
            instance: T = self._read(fields)
            return instance
        except (TypeError, ValueError, RecursionError) as error:
            raise SchemaError(
                f"collection {self.untyped.name!r}, {which} is no {self.type.__name__}: {error}"
            ) from error

    def _fields(self, value: T, id: str | None = None) -> Any:
        """Return the fields to store for an instance, after checking that they can be read back.

        The check is skipped with a custom `default`, whose output only the application may be able
        to read.
        """
        fields = self._plain(value)
        if self._default is written:
            self._instance(fields, "what was given" if id is None else f"document {id!r}")
        return fields

    def _pairs(self, pairs: Iterable[tuple[str, T]]) -> Iterator[tuple[str, Any]]:
        return ((id, self._fields(value, id)) for id, value in pairs)

    def _convert_optional(self, document: Document | None) -> T | None:
        return None if document is None else self._convert(document)

    def __getitem__(self, id: str) -> T:
        return self._convert(self.untyped[id])

    def __setitem__(self, id: str, value: T) -> None:
        self._writer[id] = self._fields(value, id)

    def __delitem__(self, id: str) -> None:
        del self.untyped[id]

    def __iter__(self) -> Iterator[str]:
        return iter(self.untyped)

    def __len__(self) -> int:
        return len(self.untyped)

    def __contains__(self, id: object) -> bool:
        return id in self.untyped

    def get(self, id: str) -> T | None:  # type: ignore[override]
        return self._convert_optional(self.untyped.get(id))

    def get_many(self, ids: Iterable[str]) -> list[T | None]:
        return [self._convert_optional(document) for document in self.untyped.get_many(ids)]

    def insert(self, id: str, value: T, *, ttl: TimeToLive | None = None) -> int:
        return int(self._writer.insert(id, self._fields(value, id), ttl=ttl))

    def add(self, value: T, *, ttl: TimeToLive | None = None) -> str:
        return str(self._writer.add(self._fields(value), ttl=ttl))

    def put(self, id: str, value: T, *, ttl: TimeToLive | None = None) -> int:
        return int(self._writer.put(id, self._fields(value, id), ttl=ttl))

    def replace(self, id: str, value: T, *, ttl: TimeToLive | None = None) -> int:
        return int(self._writer.replace(id, self._fields(value, id), ttl=ttl))

    def insert_many(self, pairs: Iterable[tuple[str, T]], *, ttl: TimeToLive | None = None) -> int:
        return int(self._writer.insert_many(self._pairs(pairs), ttl=ttl))

    def put_many(self, pairs: Iterable[tuple[str, T]], *, ttl: TimeToLive | None = None) -> int:
        return int(self._writer.put_many(self._pairs(pairs), ttl=ttl))

    def update(  # type: ignore[override]
        self,
        id: str,
        fields: Update,
        *,
        ttl: TimeToLive | None = None,
        array_filters: Sequence[Mapping[str, Any]] | None = None,
    ) -> int:
        return self.untyped.update(
            id, self._plain(fields), ttl=ttl, array_filters=self._plain(array_filters)
        )

    def delete(self, id: str) -> bool:
        return self.untyped.delete(id)

    def scan(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[T]:
        return _TypedScan(self, self.untyped.scan(prefix, start, end, reverse, limit))

    def find(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Sort = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
    ) -> TypedResult[T]:
        found = self.untyped.find(self._plain(filter), sort, limit, offset, fields)
        documents = found.documents
        ids = [each.id for each in documents]
        return TypedResult([self._convert(each) for each in documents], ids, found.has_more)

    def find_one(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Sort = None,
        *,
        fields: Iterable[str] | None = None,
    ) -> T | None:
        return self._convert_optional(
            self.untyped.find_one(self._plain(filter), sort, fields=fields)
        )

    def find_one_and_delete(
        self,
        filter: Mapping[str, Any] | None,
        sort: Sort = None,
        *,
        fields: Iterable[str] | None = None,
    ) -> T | None:
        found = self.untyped.find_one_and_delete(self._plain(filter), sort, fields=fields)
        return self._convert_optional(found)

    def find_one_and_update(
        self,
        filter: Mapping[str, Any] | None,
        update: Update,
        sort: Sort = None,
        upsert: bool = False,
        return_new: bool = True,
        *,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: Sequence[Mapping[str, Any]] | None = None,
    ) -> T | None:
        found = self.untyped.find_one_and_update(
            self._plain(filter),
            self._plain(update),
            sort,
            upsert,
            return_new,
            fields=fields,
            ttl=ttl,
            array_filters=self._plain(array_filters),
        )
        return self._convert_optional(found)

    def count(self, filter: Mapping[str, Any] | None = None) -> int:
        return self.untyped.count(self._plain(filter))


class _TypedScan(Iterator[T]):
    def __init__(self, collection: TypedCollection[T], documents: Any) -> None:
        self._convert = collection._convert
        self._documents = documents

    def __next__(self) -> T:
        return self._convert(next(self._documents))

    def next_nowait(self) -> T | None:
        """Like Scan.next_nowait."""
        document = self._documents.next_nowait()
        return None if document is None else self._convert(document)
