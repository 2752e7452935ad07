"""TypedCollection: a collection whose documents are instances of an application type."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, MutableMapping, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity._core.foreign import TimeToLive, plain
from velocity._core.limits import within
from velocity.py.api.collection import Collection
from velocity.py.api.cursor import BATCH_SIZE, Cursor
from velocity.py.api.methods import Timeout
from velocity.py.schema.models import reader_of
from velocity.py.schema.text_types import written

T = TypeVar("T")
Sort = str | Sequence[str | tuple[str, int]] | None
Update = Mapping[str, Any] | Sequence[Mapping[str, Any]]  # fields, operators or a pipeline


@dataclass(frozen=True)
class TypedResult(Generic[T]):
    """The result of `TypedCollection.find`. It supports iteration and `len`.

    Attributes:
        documents: The matching documents, as instances of the collection's type.
        ids: Their ids, in the same order.
        has_more: Whether more documents match beyond `limit`.
    """

    documents: list[T]
    ids: list[str]
    has_more: bool

    def __iter__(self) -> Iterator[T]:
        return iter(self.documents)

    def __len__(self) -> int:
        return len(self.documents)


class TypedCollection(MutableMapping[str, T]):
    """A collection that stores and returns instances of an application's type.

    Get one with `db.collection(name, type=...)`. It is a mutable mapping from ids to instances, and
    has the methods of `Collection` that accept or return documents.

    Reads and writes raise `SchemaError` for a document that is not valid for the type. Stored
    fields that the type does not declare are ignored, and are lost if the instance is written back.

    Attributes:
        untyped: The underlying `Collection`, for all other methods and for access to a document's
            id, version and timestamps.
        type: The type of the instances.

    Examples:
        >>> import dataclasses, velocity
        >>> @dataclasses.dataclass
        ... class User:
        ...     name: str
        >>> db = velocity.open()
        >>> db.create_collection("users")["ada"] = {"name": "Ada"}
        >>> db.collection("users", type=User)["ada"]
        User(name='Ada')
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
                f"{which} in {self.untyped.name!r} is not a valid {self.type.__name__}: {error}"
            ) from error

    def _fields(self, value: T, id: str | None = None) -> Any:
        """Return the fields to store for an instance, after checking that they can be read back.

        The check is skipped with a custom `default`, whose output only the application may be able
        to read.
        """
        fields = self._plain(value)
        if self._default is written:
            self._instance(fields, "the new document" if id is None else f"document {id!r}")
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
        """Return the instance with this id, or None if it does not exist.

        Args:
            id: The document's id.
        """
        return self._convert_optional(self.untyped.get(id))

    def get_many(self, ids: Iterable[str]) -> list[T | None]:
        """Return the instances with these ids, in order, with None for each missing one.

        Args:
            ids: The ids of the documents.
        """
        return [self._convert_optional(document) for document in self.untyped.get_many(ids)]

    def insert(self, id: str, value: T, *, ttl: TimeToLive | None = None) -> int:
        """Insert a new document and return its version, which is 1.

        Args:
            id: The document's id.
            value: The instance to store.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.

        Raises:
            DuplicateKeyError: A document with this id already exists.
        """
        return int(self._writer.insert(id, self._fields(value, id), ttl=ttl))

    def add(self, value: T, *, ttl: TimeToLive | None = None) -> str:
        """Insert a document under a generated id, and return that id.

        Args:
            value: The instance to store.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
        """
        return str(self._writer.add(self._fields(value), ttl=ttl))

    def put(self, id: str, value: T, *, ttl: TimeToLive | None = None) -> int:
        """Insert or replace a document, and return its new version.

        Args:
            id: The document's id.
            value: The instance to store.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
        """
        return int(self._writer.put(id, self._fields(value, id), ttl=ttl))

    def replace(self, id: str, value: T, *, ttl: TimeToLive | None = None) -> int:
        """Replace an existing document, and return its new version.

        Args:
            id: The document's id.
            value: The instance to store.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.

        Raises:
            NotFoundError: The document does not exist.
        """
        return int(self._writer.replace(id, self._fields(value, id), ttl=ttl))

    def insert_many(
        self,
        pairs: Iterable[tuple[str, T]],
        *,
        ttl: TimeToLive | None = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert several new documents atomically, and return their number.

        Args:
            pairs: `(id, instance)` pairs.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            DuplicateKeyError: One of the ids already exists. Nothing was written.
        """
        return int(within(timeout, self._writer.insert_many, self._pairs(pairs), ttl=ttl))

    def put_many(
        self,
        pairs: Iterable[tuple[str, T]],
        *,
        ttl: TimeToLive | None = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert or replace several documents atomically, and return their number.

        Args:
            pairs: `(id, instance)` pairs.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        return int(within(timeout, self._writer.put_many, self._pairs(pairs), ttl=ttl))

    def update(  # type: ignore[override]
        self,
        id: str,
        fields: Update,
        *,
        ttl: TimeToLive | None = None,
        array_filters: Sequence[Mapping[str, Any]] | None = None,
    ) -> int:
        """Atomically change fields of an existing document, and return its new version.

        The result is not validated against the type until the document is read.

        Args:
            id: The document's id.
            fields: The fields to merge, update operators or a pipeline, as for `Collection.update`.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.

        Raises:
            NotFoundError: The document does not exist.
        """
        return self.untyped.update(
            id, self._plain(fields), ttl=ttl, array_filters=self._plain(array_filters)
        )

    def delete(self, id: str) -> bool:
        """Delete a document. Return True if it existed.

        Args:
            id: The document's id.
        """
        return self.untyped.delete(id)

    def scan(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[T]:
        """Iterate over instances in id order. Like `Collection.scan`, this is not a snapshot.

        Args:
            prefix: Include only ids that start with this string.
            start: The lower bound of the ids, inclusive.
            end: The upper bound of the ids, exclusive.
            reverse: Iterate in descending order.
            limit: The maximum number of documents to return. None means no limit.
        """
        return _TypedScan(self, self.untyped.scan(prefix, start, end, reverse, limit))

    def find(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Sort = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        *,
        timeout: Timeout = None,
    ) -> TypedResult[T]:
        """Return the matching instances and their ids.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `Collection.find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            fields: The fields to read, as for `Collection.find`. Omitted fields need a default
                value in the type.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        found = within(timeout, self.untyped.find, self._plain(filter), sort, limit, offset, fields)
        return self._result(found)

    def _result(self, found: Any) -> TypedResult[T]:
        documents = found.documents
        ids = [each.id for each in documents]
        return TypedResult([self._convert(each) for each in documents], ids, found.has_more)

    def cursor(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Sort = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        *,
        batch_size: int = BATCH_SIZE,
        timeout: Timeout = None,
    ) -> Cursor[T]:
        """Iterate over the matching instances, without loading them all into memory.

        Args:
            filter: A MongoDB-style filter. None matches all documents.
            sort: The sort order, as for `Collection.find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            fields: The fields to read, as for `find`.
            batch_size: The maximum number of documents in a batch.
            timeout: The time limit for reading each batch, in seconds. None means no limit.
        """
        cursor: Cursor[Any] = self.untyped.cursor(
            self._plain(filter), sort, limit, offset, fields, batch_size=batch_size, timeout=timeout
        )
        cursor._convert = self._convert
        return cursor

    def find_one(
        self,
        filter: Mapping[str, Any] | None = None,
        sort: Sort = None,
        *,
        fields: Iterable[str] | None = None,
        timeout: Timeout = None,
    ) -> T | None:
        """Return the first matching instance, or None if there is none.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `Collection.find`.
            fields: The fields to read, as for `Collection.find`. Omitted fields need a default
                value in the type.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        return self._convert_optional(
            within(timeout, self.untyped.find_one, self._plain(filter), sort, fields=fields)
        )

    def find_one_and_delete(
        self,
        filter: Mapping[str, Any] | None,
        sort: Sort = None,
        *,
        fields: Iterable[str] | None = None,
        timeout: Timeout = None,
    ) -> T | None:
        """Atomically delete the first matching document and return it, or None.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `Collection.find`.
            fields: The fields to read, as for `Collection.find`. Omitted fields need a default
                value in the type.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        found = within(
            timeout, self.untyped.find_one_and_delete, self._plain(filter), sort, fields=fields
        )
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
        timeout: Timeout = None,
    ) -> T | None:
        """Atomically update the first matching document and return it, or None.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            update: The fields to merge, update operators or a pipeline, as for `Collection.update`.
            sort: The sort order, as for `Collection.find`.
            upsert: If no document matches, insert one built from the filter's equality conditions
                and the update.
            return_new: Return the document as it is after the update. If False, return it as it was
                before, or None if it was inserted.
            fields: The fields to read, as for `Collection.find`. Omitted fields need a default
                value in the type.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        found = within(
            timeout,
            self.untyped.find_one_and_update,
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

    def count(self, filter: Mapping[str, Any] | None = None, *, timeout: Timeout = None) -> int:
        """Return the number of documents that match a filter.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        return within(timeout, self.untyped.count, self._plain(filter))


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
