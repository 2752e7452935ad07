"""Collection: the public methods of a collection, implemented on the primitives of a Backend.

Each module of this package has the methods of one subject, and this one the mapping protocol.

A backend's handles are subclasses. They may override a method to push it down, as the embedded
engine does with C methods (embedded/collection.py), or one of the hooks at the end of these classes
and in interface.py. Every program imports this package, so it defers the modules that do the work.
"""

from __future__ import annotations

from collections.abc import ItemsView, Iterator, KeysView, Mapping, MutableMapping, ValuesView
from typing import TYPE_CHECKING, Any, overload

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, NotFoundError, SchemaError
from velocity._core.foreign import Fields
from velocity._core.reprs import lazy_repr
from velocity.py.api.collection.by_filter import CollectionFilteredWrites
from velocity.py.api.collection.definition import Filter, Level, Objects
from velocity.py.api.collection.documents import CollectionDocuments
from velocity.py.api.collection.queries import CollectionQueries
from velocity.py.api.collection.tables import CollectionTables
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.queue.store import JobStore
    from velocity.py.api.writes import bulk, filtered_writes
else:
    bulk = Deferred(globals(), "velocity.py.api.writes.bulk")
    filtered_writes = Deferred(globals(), "velocity.py.api.writes.filtered_writes")

__all__ = ["REQUIRED", "Collection", "Filter", "Level", "Objects", "ScannedKeys", "ScannedValues"]


REQUIRED: Any = object()  # pop has no default


class Collection(  # type: ignore[misc]  # `update` changes one document, unlike a dict's
    CollectionTables,  # the API reference lists the members from the last base to the first
    CollectionFilteredWrites,
    CollectionQueries,
    CollectionDocuments,
    MutableMapping[str, Any],
):
    """A named set of documents, each with a unique string id.

    Get a collection with `db["users"]` or `db.create_collection("users")`. It is a mutable mapping
    from ids to documents, except that `update` changes one document instead of merging another
    mapping. A missing id raises `NotFoundError`, which is a `KeyError`. All methods are
    thread-safe.

    A method that takes `consistency` raises `ConsistencyError` for a level that the collection does
    not allow. A write raises `SchemaError` if an id or a value cannot be stored or a document
    violates the schema, and `UniqueError` if it would violate a unique index. A method that
    exceeds its `timeout` raises `QueryTimeoutError`, and has then changed nothing.

    Examples:
        >>> import velocity
        >>> users = velocity.open().create_collection("users")
        >>> users["ada"] = {"name": "Ada", "age": 36}
        >>> users["ada"]["name"], "bob" in users, len(users)
        ('Ada', False, 1)
        >>> users.find_one({"age": {"$gt": 30}}).id
        'ada'
    """

    __slots__ = ()

    def __repr__(self) -> str:
        return f"<velocity.Collection {self.name!r}, {self.consistency.value}>"

    def _repr_html_(self) -> str:
        """Return a table of the first documents, for notebooks."""
        from html import escape

        from velocity._core.plurals import counted

        table: str = self.find(sort="_id", limit=10)._repr_html_()
        return f"{escape(repr(self))} {counted(self._estimated_count(), 'documents')}{table}"

    def _ipython_key_completions_(self) -> list[str]:
        return [document.id for document in self.scan(limit=100)]

    # --- the mapping protocol ---

    def __getitem__(self, id: str) -> Document:
        document = self.get(id)
        if document is None:
            raise self._not_found(id)
        return document

    def __setitem__(self, id: str, fields: Fields) -> None:
        self.put(id, fields)

    def __delitem__(self, id: str) -> None:
        if not self.delete(id):
            raise self._not_found(id)

    def __contains__(self, id: object) -> bool:
        try:
            return isinstance(id, str) and self.get(id) is not None
        except SchemaError:  # not a valid id
            return False

    @intercepted
    def __len__(self) -> int:
        return self.count()

    @intercepted
    def __iter__(self) -> Iterator[str]:
        return self._backend.scan(self, b"", None, ids=True)

    def keys(self) -> KeysView[str]:
        """Return a view of the ids, in id order."""
        return ScannedKeys(self)

    def values(self) -> ValuesView[Document]:
        """Return a view of the documents, in id order."""
        return ScannedValues(self)

    def items(self) -> ItemsView[str, Document]:
        """Return a view of the `(id, document)` pairs, in id order."""
        return _Items(self)

    @overload
    def pop(self, id: str) -> Document: ...
    @overload
    def pop[T](self, id: str, default: T) -> Document | T: ...
    @intercepted
    def pop(self, id: str, default: Any = REQUIRED) -> Any:
        """Atomically delete a document and return it.

        If several callers pop the same id concurrently, only one gets the document.

        Args:
            id: The document's id.
            default: The value to return if the document does not exist.

        Raises:
            NotFoundError: The document does not exist, and no default was given.
        """
        document = self.get(id)
        if document is not None and not filtered_writes.delete_if_unchanged(self, document):
            document = filtered_writes.take(self, find=lambda each: each.get(id))
        if document is not None:
            return document
        if default is REQUIRED:
            raise self._not_found(id)
        return default

    @intercepted
    def popitem(self) -> tuple[str, Document]:
        """Atomically delete an arbitrary document and return `(id, document)`.

        Raises:
            NotFoundError: The collection is empty.
        """
        with self._attempts("popitem") as attempts:
            while attempts.begin():
                for id in self:
                    document = self.get(id)
                    if document is not None and filtered_writes.delete_if_unchanged(self, document):
                        return id, document
                if not self:
                    raise NotFoundError(f"collection {self.name!r} is empty")

    @intercepted
    def setdefault(self, id: str, default: Mapping[str, Any] | None = None) -> Document:
        """Return the document with this id, inserting it first if it does not exist.

        Args:
            id: The document's id.
            default: The fields to insert. None inserts an empty document.
        """
        fields = {} if default is None else default
        if (document := self.get(id)) is not None:
            return document
        if self._backend.default is not None and not isinstance(fields, Document):
            fields = self._converted(fields)  # it may consume an iterator
        with self._attempts("setdefault") as attempts:
            while attempts.begin():
                try:
                    version = self.insert(id, fields)
                    break
                except DuplicateKeyError:  # a concurrent insert wins
                    if (document := self.get(id)) is not None:
                        return document
        return filtered_writes.as_written(("insert", self, id, fields, None, None), version)

    @intercepted
    def clear(self, *, timeout: Timeout = None) -> None:
        """Delete every document that exists when the call begins.

        The call is not atomic. The time limit ends when the first documents are deleted.

        Args:
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        bulk.delete_all(self, self._ids())

    # --- hooks for subclasses ---

    def _ids(self) -> list[str]:
        return list(self)

    def _in_replica(self) -> Collection:
        """The same collection in this node's replica, or this handle if it has none."""
        return self

    def _job_store(self) -> JobStore:
        """Return a new object for the queue operations on this collection."""
        from velocity.py.api.queue.store import JobStore

        return JobStore(self)


class ScannedValues[T](ValuesView[T]):
    """The values of a plain or typed collection, as its `scan` yields them."""

    __slots__ = ()
    __repr__ = lazy_repr("ValuesView")
    _mapping: Any

    def __iter__(self) -> Iterator[T]:
        values: Iterator[T] = self._mapping.scan()
        return values


class ScannedKeys(KeysView[str]):
    """The ids of a plain or typed collection."""

    __slots__ = ()
    __repr__ = lazy_repr("KeysView")


class _Items(ItemsView[str, Document]):
    """The ids and documents, as a scan yields them."""

    __slots__ = ()
    __repr__ = lazy_repr("ItemsView")
    _mapping: Collection

    def __iter__(self) -> Iterator[tuple[str, Document]]:
        for document in self._mapping.values():
            yield document.id, document
