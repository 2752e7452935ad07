"""Collection: the public methods of a collection, implemented on the primitives of a Backend.

A backend's handles are subclasses. They may override a method to push it down, as the
embedded engine does with C methods (embedded/collection.py), or one of the hooks at the end and in
interface.py.
"""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import (
    Callable,
    ItemsView,
    Iterable,
    Iterator,
    KeysView,
    Mapping,
    MutableMapping,
    Sequence,
    ValuesView,
)
from contextlib import AbstractContextManager, closing
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar, overload

from velocity._core.document import Document
from velocity._core.engine import CASResult, ColumnsBase, QueryResult, Scan, set_frame_builder
from velocity._core.errors import (
    ConflictError,
    ConsistencyError,
    DuplicateKeyError,
    NotFoundError,
    QueryError,
    SchemaError,
    document_not_found,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity._core.limits import checked
from velocity._core.reprs import lazy_repr
from velocity._core.suggestions import similar
from velocity._core.usage import forwarder
from velocity.py.api.backend import Op, OpKind, load
from velocity.py.api.call_forms import (
    accepts_batch_size,
    accepts_mapping,
    accepts_upsert,
    upsert_by_id,
)
from velocity.py.api.definitions.indexes import IndexFields, index_definition
from velocity.py.api.interface import QueryExecutor, SearchFields
from velocity.py.api.methods import Timeout, intercepted
from velocity.py.api.reads.cursor import BATCH_SIZE, Batches, Cursor, LocalBatches
from velocity.py.api.writes import batched_writes, filtered_writes
from velocity.py.api.writes.bulk import (
    apply_to,
    delete_all,
    id_and_fields,
    id_list,
    put_in_chunks,
    with_new_ids,
    write_all,
)
from velocity.py.language.arguments import (
    SortOrder,
    checked_count,
    effective_sort,
    has_operators,
    id_range,
    sort_of,
)
from velocity.py.language.id_field import ID
from velocity.py.language.projections import returned_part
from velocity.py.records.enums import Consistency, choices
from velocity.py.runtime.deferred import Deferred
from velocity.py.runtime.locks import shared_lock
from velocity.py.values.ids import new_id

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from velocity.py.api.dataframes.columns import ColumnSource
    from velocity.py.api.queue.store import JobStore
    from velocity.py.api.reads import aggregation, distinct
    from velocity.py.api.reads.watch import Watch
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.records.importing import ImportOptions, ImportReport, Paths
    from velocity.py.records.index_info import IndexInfo
    from velocity.py.records.results import CASRequest
    from velocity.py.records.search_hit import SearchHit
    from velocity.py.schema.definition import Schema
else:
    aggregation = Deferred(globals(), "velocity.py.api.reads.aggregation")
    distinct = Deferred(globals(), "velocity.py.api.reads.distinct")

T = TypeVar("T")

Level = Consistency | str | None
Filter = Mapping[str, Any] | None
Objects = Sequence[Mapping[str, Any]]

REQUIRED: Any = object()  # pop has no default

set_frame_builder(
    lambda documents: load("velocity.py.api.dataframes.frames:of_documents")(documents)
)


class Collection(QueryExecutor, MutableMapping[str, Any]):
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

    # --- the definition ---

    @property
    @abstractmethod
    def name(self) -> str:
        """The collection's name."""

    @property
    @abstractmethod
    def level(self) -> int:
        """The consistency level as a number: 0 local, 1 eventual, 2 quorum, 3 strong."""

    @property
    def consistency(self) -> Consistency:
        """The consistency level of all writes, and of reads that do not specify a weaker one."""
        return Consistency.of_level(self.level)

    @property
    def native_types(self) -> bool:
        """Whether the collection stores `Decimal`, `date` and naive `datetime` values."""
        return self._native_types

    @property
    @intercepted
    def change_count(self) -> int:
        """A counter that increases with every change to this collection."""
        return self._backend.change_count(self)

    @property
    @intercepted
    def schema(self) -> Schema | None:
        """A copy of the collection's schema, or None. Use `evolve` to change it."""
        return self._backend.schema(self)

    @intercepted
    def evolve(self, new_schema: Schema | Mapping[str, Any] | None) -> None:
        """Change the collection's schema, while it stays in use.

        Existing documents get the default values of the fields that they lack.

        Args:
            new_schema: A `Schema` or its dict form. None removes the schema.

        Raises:
            SchemaError: Existing documents violate the new schema. The message lists some of them.
                Nothing was changed, unless the message says that the schema is in effect: on an
                eventual cluster, another node can accept such a document during the change.
        """
        from velocity.py.schema.definition import schema_of

        schema = None if new_schema is None else schema_of(new_schema)
        if schema is not None:
            schema._check_types(self._native_types)
        self._backend.evolve(self, schema)

    @intercepted
    def migrate_types(self, types: Mapping[str, str]) -> Collection:
        """Turn on native types, and convert stored strings and numbers to them atomically.

        Writes to the collection wait meanwhile. Its existing handles and change streams then raise
        `NotFoundError`, unless it was native and nothing had to change. Documents keep their
        versions, times and expiry. The schema and the filters of partial indexes are converted.

        Args:
            types: The new type of each path: `"decimal"`, `"date"`, `"naive_time"`, `"time"`
                (aware) or `"duration"` (decimal seconds). A path passes through lists, and `*`
                stands for every field of an object. `{}` only sets the flag, and copies nothing.

        Returns:
            A new handle of the collection.

        Raises:
            SchemaError: A value cannot be converted without loss. Nothing was changed.
            UniqueError: Converted values collide in a unique index. Nothing was changed.
            ConfigError: The collection is a queue, or the backend does not support native types.
            ConsistencyError: It is an eventual collection of a cluster.
        """
        from velocity.py.api.definitions.migration import migrate_types

        return migrate_types(self, types)

    @property
    @intercepted
    def shard(self) -> bool:
        """False if the collection belongs on one shard of a sharded MongoDB."""
        return not self._backend.is_unsharded(self)

    @property
    @intercepted
    def indexes(self) -> list[IndexInfo]:
        """The collection's indexes, in the order in which they were created."""
        return self._backend.indexes(self)

    @intercepted
    def create_index(
        self,
        fields: IndexFields,
        unique: bool = False,
        where: Filter = None,
        name: str | None = None,
    ) -> str:
        """Build an index on one or more fields.

        Concurrent writes continue during the build. Creating an identical index again does nothing.
        A missing field is indexed as None. A list is indexed by each of its elements, and a
        document may have a list in only one of the indexed fields.

        Args:
            fields: A dotted path or a list of them, such as `["state", "-priority"]`. A leading `-`
                means descending order. Pairs such as `("priority", -1)` are also accepted.
            unique: Reject two documents with equal values in these fields.
            where: A filter. Only matching documents are indexed (a partial index).
            name: The name of the index. By default it is derived from the fields.

        Returns:
            The name of the index.

        Raises:
            UniqueError: Existing documents have duplicate values. The message lists some of them.
                Nothing was changed.
            SchemaError: The definition is invalid, or a document cannot be indexed. Nothing was
                changed.
        """
        index = index_definition(fields, unique, self._plain(where), name)
        self._backend.create_index(self, index)
        return index.name

    @intercepted
    def drop_index(self, name: str) -> None:
        """Drop an index.

        Args:
            name: The name of the index, as returned by `create_index`.

        Raises:
            NotFoundError: The index does not exist.
            SchemaError: The schema requires the index.
        """
        if isinstance(name, (list, tuple, Mapping)):
            raise SchemaError(
                f"name must be a string, got {type(name).__name__}. Pass the name that "
                "create_index returns, or one from `indexes`"
            )
        self._backend.drop_index(self, name)

    # --- documents by id ---

    @overload
    def get(
        self, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    def get(self, id: str, default: T, *, consistency: Level = None) -> Document | T: ...
    @intercepted
    def get(self, id: str, default: Any = None, *, consistency: Level = None) -> Any:
        """Return the document with this id, or `default` if it does not exist.

        Args:
            id: The document's id.
            default: The value to return if the document does not exist.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.

        Raises:
            SchemaError: The id is invalid.
        """
        self._check_level(consistency, False)
        [document] = self._backend.read(self, [id])
        return default if document is None else document

    @intercepted
    def get_many(self, ids: Iterable[str], *, consistency: Level = None) -> list[Document | None]:
        """Return the documents with these ids, in order, with None for each missing one.

        Args:
            ids: The ids of the documents.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
        """
        self._check_level(consistency, False)
        return self._backend.read(self, id_list(ids, "get"))

    @intercepted
    def add(
        self, fields: Fields, *, ttl: TimeToLive | None = None, consistency: Level = None
    ) -> str:
        """Insert a document under a generated id.

        Args:
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The new id, a ULID. These ids sort by creation time.
        """
        id = new_id()
        self.insert(id, fields, ttl=ttl, consistency=consistency)
        return id

    @intercepted
    @forwarder
    def add_many(
        self,
        documents: Iterable[Fields],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> list[str]:
        """Insert several documents atomically, under generated ids.

        Args:
            documents: The fields of each document.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The new ids, in the order of the documents, which is also their sort order.
        """
        pairs = with_new_ids(documents)
        self.insert_many(pairs, ttl=ttl, consistency=consistency)
        return [id for id, _ in pairs]

    @intercepted
    def insert(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert a new document.

        Args:
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's version, which is 1.

        Raises:
            DuplicateKeyError: A document with this id already exists.
            SchemaError: The id or the fields cannot be stored.
        """
        return self._write_one("insert", *id_and_fields(id, fields), ttl, consistency)

    @intercepted
    def put(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert a document, or replace it if it exists.

        Args:
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The document's fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry, even if the
                replaced document had one.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's new version.

        Raises:
            SchemaError: The id or the fields cannot be stored.
        """
        return self._write_one("put", *id_and_fields(id, fields), ttl, consistency)

    @intercepted
    def replace(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Replace all fields of an existing document.

        Args:
            id: The document's id, or a `Document`, which supplies both the id and the fields.
            fields: The new fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry, even if the
                replaced document had one.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's new version.

        Raises:
            NotFoundError: The document does not exist.
        """
        return self._write_one("replace", *id_and_fields(id, fields), ttl, consistency)

    @accepts_upsert
    @intercepted
    def update(  # type: ignore[override]  # changes one document, unlike a dict's
        self,
        id: str,
        fields: Fields | Objects,
        *,
        upsert: bool = False,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
    ) -> int:
        """Atomically change fields of a document.

        Args:
            id: The document's id.
            fields: Top-level fields to merge into the document, update operators such as
                `{"$inc": {"visits": 1}}`, or an update pipeline (a list of stages).
            upsert: If the document does not exist, insert the result of applying the update to an
                empty one.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            consistency: The consistency level of this write. If given, it must be the collection's.

        Returns:
            The document's new version.

        Raises:
            NotFoundError: The document does not exist, and `upsert` is False.
            QueryError: The update is invalid.
        """
        if isinstance(fields, (list, tuple)) or has_operators(fields) or array_filters is not None:
            self._check_level(consistency, True)
            return self._apply_operators(id, fields, ttl, array_filters)
        return self._write_one("update", id, fields, ttl, consistency)

    @intercepted
    def delete(self, id: str, *, consistency: Level = None) -> bool:
        """Delete a document. Return True if it existed.

        Args:
            id: The document's id.
            consistency: The consistency level of this write. If given, it must be the collection's.
        """
        return bool(self._write_one("delete", id, None, None, consistency))

    @accepts_mapping
    @intercepted
    def insert_many(
        self,
        pairs: Iterable[Any],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert several new documents atomically, and return their number.

        Args:
            pairs: `(id, fields)` pairs, `Document` objects, or a mapping from ids to fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            DuplicateKeyError: One of the ids already exists. Nothing was written.
        """
        self._check_level(consistency, True)
        return write_all(self, "insert", pairs, ttl)

    @accepts_mapping
    @intercepted
    def put_many(
        self,
        pairs: Iterable[Any],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert or replace several documents atomically, and return their number.

        Args:
            pairs: `(id, fields)` pairs, `Document` objects, or a mapping from ids to fields.
            ttl: Time to live, in seconds or as a `timedelta`. None means no expiry.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        self._check_level(consistency, True)
        return write_all(self, "put", pairs, ttl)

    @intercepted
    def delete_many(
        self, ids: Iterable[str], *, consistency: Level = None, timeout: Timeout = None
    ) -> int:
        """Delete several documents atomically, and return how many existed.

        Args:
            ids: The ids of the documents. To delete by a filter, use `delete_where`.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        self._check_level(consistency, True)
        ids = id_list(ids, "delete")
        deletes: list[Op] = [("delete", self, id, None, None, None) for id in ids]
        return sum(apply_to(self, checked(deletes)))

    @intercepted
    def compare_and_swap(
        self,
        id: str | CASRequest,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        *,
        expected_revision: str | None = None,
    ) -> CASResult:
        """Atomically write a document if it has the expected fields, version or revision.

        All given conditions must hold. Without any, the document must not exist, and is inserted.

        Args:
            id: The document's id, or a `CASRequest` that holds all arguments except `consistency`.
            expected: Fields that the document must have, with equal values. A missing field equals
                None.
            value: The fields to write if the comparison succeeds. Required.
            expected_version: The version that the document must have, or 0 if it must not exist.
            replace: Replace all fields with `value` instead of merging it into the document.
            ttl: Time to live, in seconds or as a `timedelta`. With None, a merged document keeps
                its expiry, and a replaced one has none.
            consistency: The consistency level of this write. If given, it must be the collection's.
            expected_revision: The `revision` that the document must have. Unlike a version, it does
                not match a document that was deleted and created again.

        Returns:
            A `CASResult`, which is truthy if the document was written. A mismatch does not raise an
            exception.
        """
        from velocity.py.records.results import CASRequest

        self._check_level(consistency, True)
        if not isinstance(id, str):
            if any(each is not None for each in (expected, value, expected_version)):
                raise SchemaError(f"id must be a string, got {id!r:.80} ({type(id).__name__})")
            return self._swap_request(id, consistency, expected_revision)
        request = CASRequest(id, expected, value, expected_version, replace, ttl, expected_revision)
        from velocity.py.api.writes.swap import checked_swap, swap_result

        swap = checked_swap(self, request)
        with self._attempts("compare_and_swap") as attempts:
            while attempts.begin():
                document = self.get(id)
                if not swap.holds(document):
                    return swap_result(False, document)
                kind, fields = swap.write(document)
                stamp = 0 if document is None else document._stamp
                if (written := self._write_if((kind, self, id, fields, ttl, stamp))) is not None:
                    return swap_result(True, written)

    # --- the mapping protocol ---

    def __getitem__(self, id: str) -> Document:
        document = self.get(id)
        if document is None:
            raise self._not_found(id)
        return document

    @forwarder
    def __setitem__(self, id: str, fields: Fields) -> None:
        self.put(id, fields)

    @forwarder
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
    def pop(self, id: str, default: T) -> Document | T: ...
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
        delete_all(self, self._ids())

    # --- queries ---

    @intercepted
    def scan(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        *,
        consistency: Level = None,
    ) -> Iterator[Document]:
        """Iterate over documents in id order, which is the order of the ids' UTF-8 bytes.

        A scan is not a snapshot. It sees concurrent writes to ids that it has not reached yet, and
        yields each id at most once.

        Args:
            prefix: Include only ids that start with this string.
            start: The lower bound of the ids, inclusive.
            end: The upper bound of the ids, exclusive.
            reverse: Iterate in descending order.
            limit: The maximum number of documents to return. None means no limit.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
        """
        arguments = self._scan_arguments(
            prefix, start, end, reverse, limit, consistency=consistency
        )
        return self._scan_at(consistency, *arguments)

    @intercepted
    def find(
        self,
        filter: Filter = None,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        *,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> QueryResult:
        """Return the documents that match a filter.

        The result is from one committed state, unless a storage backend cannot provide that.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: A path such as `"age"`, or `"-age"` for descending order, or a list of them. Pairs
                such as `[("age", -1)]` are also accepted. Without a sort, the order is by id if
                there is no filter, and otherwise unspecified.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            fields: A list of paths to return, a list of paths with a leading `-` to omit, or a
                MongoDB projection. None returns all fields.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            A `QueryResult`, which can be iterated and indexed like a list of documents.

        Raises:
            QueryError: An argument is invalid.

        Examples:
            >>> import velocity
            >>> users = velocity.open().create_collection("users")
            >>> users.put_many([("ada", {"age": 36}), ("bob", {"age": 17}), ("eve", {"age": 52})])
            3
            >>> [user.id for user in users.find({"age": {"$gte": 18}}, sort="-age")]
            ['eve', 'ada']
        """
        self._check_level(consistency, False)
        return self._find(filter, sort, limit, offset, fields)

    @intercepted
    def find_one(
        self,
        filter: Filter = None,
        sort: SortOrder = None,
        *,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Return the first matching document, or None if there is none.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `find`.
            fields: The fields to return, as for `find`.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: An argument is invalid.
        """
        return next(iter(self.find(filter, sort, 1, 0, fields, consistency=consistency)), None)

    @intercepted
    def count(
        self, filter: Filter = None, *, consistency: Level = None, timeout: Timeout = None
    ) -> int:
        """Return the number of documents that match a filter.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The filter is invalid.
        """
        filter = self._plain_filter(filter)
        self._check_level(consistency, False)
        return self._count(filter)

    @intercepted
    def distinct(
        self,
        field: str,
        filter: Filter = None,
        *,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> list[Any]:
        """Return the distinct values of a field in the matching documents, sorted.

        Args:
            field: A field name or a dotted path. If its value is a list, each element counts as a
                value.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The path or the filter is invalid.
            TypeError: `field` is not a string.
        """
        self._check_level(consistency, False)
        with self._one_state() as view:
            return view._repeatable(partial(distinct.distinct, view, field, filter))

    @intercepted
    def aggregate(
        self, pipeline: Objects, *, consistency: Level = None, timeout: Timeout = None
    ) -> list[dict[str, Any]]:
        """Run a MongoDB-style aggregation pipeline and return its results.

        The entire pipeline is validated before any document is read. The stages see each document's
        id as the field `_id`.

        Args:
            pipeline: A list of stages, such as `[{"$group": {"_id": "$city", "n": {"$sum": 1}}}]`.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The pipeline is invalid. The message identifies the invalid part.
        """
        self._check_level(consistency, False)
        return self._timed("aggregate", partial(aggregation.aggregate, self), pipeline)

    @intercepted
    def cursor(
        self,
        filter: Filter = None,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        *,
        batch_size: int = BATCH_SIZE,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Cursor[Document]:
        """Iterate over the documents that match a filter, without loading them all into memory.

        It reads the committed state at the time of this call, unless a storage backend cannot
        provide that. Close it if you stop early, so that the database can release that state.

        Args:
            filter: A MongoDB-style filter. None matches all documents.
            sort: The sort order, as for `find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            fields: The fields to return, as for `find`.
            batch_size: The maximum number of documents in a batch. It also ends at about 4 MiB.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit for reading each batch, in seconds. None means no limit.

        Returns:
            A `Cursor` that has read its first batch.

        Raises:
            QueryError: An argument is invalid.
        """
        query = {"filter": filter, "sort": sort, "limit": limit, "offset": offset, "fields": fields}
        return Cursor(self._batches(query, batch_size, consistency), timeout)

    @intercepted
    def aggregate_cursor(
        self,
        pipeline: Objects,
        *,
        batch_size: int = BATCH_SIZE,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Cursor[dict[str, Any]]:
        """Iterate over the results of a pipeline, without loading them all into memory.

        Args:
            pipeline: A list of stages, as for `aggregate`, but without `$out` and `$merge`.
            batch_size: The maximum number of results in a batch. It also ends at about 4 MiB.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit for reading each batch, in seconds. None means no limit.

        Returns:
            A `Cursor` that has read its first batch.

        Raises:
            QueryError: An argument is invalid.
        """
        return Cursor(self._batches({"pipeline": pipeline}, batch_size, consistency), timeout)

    @intercepted
    def explain(
        self,
        filter: Filter = None,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        *,
        pipeline: Objects | None = None,
        timeout: Timeout = None,
    ) -> dict[str, Any]:
        """Run a query and report its plan and how much it read.

        The report is a dict with these keys:

        - `collection`: the name of the collection.
        - `plan`: `"index"`, `"union"`, `"intersection"`, `"scan"` (a full collection scan), or
          `"id"` for a filter on ids.
        - `index`: the names of the indexes used.
        - `bounds`: the key ranges of each index, in hexadecimal.
        - `reverse`: whether the index is read backwards.
        - `order`: `"index"` if the index provides the order, `"sort"` if the documents were sorted,
          or None without a sort.
        - `merged`: the number of ranges that were merged to provide the order, or 0.
        - `covered`: whether every document within the bounds matches the filter.
        - `keys_examined`, `documents_examined`, `returned`: counts from running the query.
        - `estimate`: the number of index entries that the planner expected.
        - `why`: the reason for choosing the plan, as text.
        - `candidates`: the plans that were considered.
        - `pipeline`: only for a pipeline. `pushed_down` lists the leading stages that run as the
          query, and `remaining` the stages through which its result streams. `native` lists the
          stages of both kinds that run in C.

        On MongoDB, the report has no `bounds`, `estimate` and `candidates`. Instead, `mongodb` has
        the part of the query that the server runs, and `engine` the part that the client finishes.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `find`.
            limit: The maximum number of documents to return. None means no limit.
            offset: The number of matching documents to skip.
            pipeline: An aggregation pipeline, instead of the other arguments. Only the stages that
                are pushed down are run.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: An argument is invalid.
        """
        if pipeline is not None:
            if filter is not None or sort is not None or limit is not None or offset:
                raise QueryError("pipeline cannot be combined with filter, sort, limit or offset")
            return aggregation.explain(self, pipeline)
        filter = self._plain_filter(filter)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        if most is not None or skipped:  # a complete result is scanned, and sorted afterwards
            sort = effective_sort(filter, sort)
        return self._explain(filter, sort, sort_of(sort), skipped, most)

    @intercepted
    def search(
        self, text: str, fields: SearchFields = None, limit: int = 10, *, timeout: Timeout = None
    ) -> list[SearchHit]:
        """Run a full-text search and return the best matches first, ranked by BM25.

        Only fields that the schema declares with `fulltext=True` are searched. The search sees
        every write that was acknowledged before the call. Requires the `search` extra.

        Args:
            text: The query: words, `"a phrase"`, `prefix*`, `fuzzy~1`, `+required`, `-excluded`,
                `field:word` or `boosted^2`.
            fields: The fields to search: names, names with weights such as `"title^2"`, or a dict
                of weights by name. None searches all full-text fields.
            limit: The maximum number of results.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The query is invalid.
        """
        return self._timed("search", lambda text: self._search(text, fields, limit), text)

    @intercepted
    def watch(self, filter: Filter = None, since: str | int | ChangeEvent | None = None) -> Watch:
        """Open a change stream, which yields each change to the collection once, in order.

        Args:
            filter: Report only changes after which the document matches this filter. Deletions are
                always reported.
            since: Resume after this `Watch.resume_token`, sequence number or event, which stays
                valid across restarts. None starts with the next change.

        Returns:
            A `Watch`, which is an iterator of `ChangeEvent` objects.

        Raises:
            HistoryLostError: The changes after `since` are no longer available.
        """
        if isinstance(since, str):
            from velocity.py.records.resume_token import since_of

            since = since_of(since)
        return self._backend.watch(self, self._plain(filter), since)

    # --- writes by filter ---

    @intercepted
    def find_one_and_update(
        self,
        filter: Filter,
        update: Mapping[str, Any] | Objects,
        sort: SortOrder = None,
        upsert: bool = False,
        return_new: bool = True,
        *,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Atomically update the first matching document and return it.

        No two callers get the same document in the same state, so concurrent workers can use this
        method to claim jobs.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            update: The fields to merge, update operators or a pipeline, as for `update`.
            sort: The sort order, as for `find`.
            upsert: If no document matches, insert one built from the filter's equality conditions
                and the update.
            return_new: Return the document as it is after the update. If False, return it as it was
                before, or None if it was inserted.
            fields: The fields to return, as for `find`, but without expressions and the positional
                `$`.
            ttl: A new time to live, in seconds or as a `timedelta`. None keeps the current expiry.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The document, or None if none matched and `upsert` is False.

        Raises:
            QueryError: An argument is invalid.

        Examples:
            >>> import velocity
            >>> jobs = velocity.open().create_collection("jobs")
            >>> jobs["a"] = {"state": "waiting"}
            >>> jobs.find_one_and_update({"state": "waiting"}, {"$set": {"state": "running"}}).id
            'a'
            >>> print(jobs.find_one({"state": "waiting"}))
            None
        """
        part = None if fields is None else self._returned_part(fields := self._plain(fields))
        self._check_level(consistency, True)
        given = filter, update, sort, upsert, return_new, ttl, array_filters
        return self._claim(*given) if part is None else part(self._claim_for(fields, *given))

    @intercepted
    def find_one_and_delete(
        self,
        filter: Filter,
        sort: SortOrder = None,
        *,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Document | None:
        """Atomically delete the first matching document and return it.

        No two callers get the same document.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            sort: The sort order, as for `find`.
            fields: The fields to return, as for `find_one_and_update`.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The deleted document, or None if none matched.

        Raises:
            QueryError: An argument is invalid.
        """
        part = None if fields is None else self._returned_part(fields := self._plain(fields))
        filter = self._plain_filter(filter)
        self._check_level(consistency, True)
        if part is None:
            return self._take(filter, sort)
        return part(self._take_for(fields, filter, sort))

    @accepts_batch_size
    @intercepted
    def update_where(
        self,
        filter: Filter,
        fields: Mapping[str, Any] | Objects,
        *,
        limit: int | None = None,
        upsert: bool = False,
        array_filters: Objects | None = None,
        batch_size: int | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Atomically update all matching documents.

        Every document that matches throughout the call is updated exactly once, even if others
        write it concurrently. Other writers wait while the batch is written: up to 50 ms for 10,000
        documents, and seconds for a million. To avoid that, pass `batch_size`.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            fields: The fields to merge, update operators or a pipeline, as for `update`.
            limit: The maximum number of documents to update. None means no limit.
            upsert: If no document matches, insert one built from the filter's equality conditions
                and the update.
            array_filters: Filters that select the list elements for `$[name]` in the update's
                paths.
            batch_size: Write at most this many documents at a time, in constant memory. Only each
                batch is atomic: after an error or a timeout, the earlier ones remain.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The number of documents updated, or 1 if one was inserted.

        Raises:
            QueryError: An argument is invalid.
            ConflictError: Only on MongoDB and other storage backends: concurrent writes caused all
                attempts to fail.
        """
        filter = self._plain_filter(filter)
        update = filtered_writes.CompiledUpdate(self, fields, filter, array_filters)
        update.validate()
        self._check_level(consistency, True)
        return self._update_where(filter, update, limit, upsert)

    @accepts_batch_size
    @intercepted
    def delete_where(
        self,
        filter: Filter,
        *,
        limit: int | None = None,
        batch_size: int | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Atomically delete all matching documents, and return their number.

        Concurrent writes are handled as in `update_where`.

        Args:
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            limit: The maximum number of documents to delete. None means no limit.
            batch_size: Delete at most this many documents at a time, as for `update_where`.
            consistency: The consistency level of this write. If given, it must be the collection's.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: An argument is invalid.
            ConflictError: Only on MongoDB and other storage backends: concurrent writes caused all
                attempts to fail.
        """
        filter = self._plain_filter(filter)
        self._check_level(consistency, True)
        return filtered_writes.delete_where(self, filter, limit)

    # --- columns ---

    @intercepted
    def column(self, path: str, filter: Filter = None, *, timeout: Timeout = None) -> Any:
        """Return one field of the matching documents as a NumPy array.

        Without a filter, the values are in id order. Requires `numpy`.

        Args:
            path: A field name or a dotted path. `_id` selects the ids.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            An array of `int64`, `float64` (also for a mix of integers and floats), `bool`,
            `datetime64[us]` (UTC), fixed-width strings or Python objects. It is masked where the
            value is missing or None.

        Raises:
            QueryError: The path is invalid.
        """
        from velocity.py.api.dataframes import columns

        return columns.column(path, *self._columnar("column", filter, [path]))

    @intercepted
    def to_arrow(
        self, fields: Iterable[str] | None = None, filter: Filter = None, *, timeout: Timeout = None
    ) -> Any:
        """Return the matching documents as a `pyarrow.Table`, with their ids in the column `_id`.

        Without a filter, the rows are in id order. Requires `pyarrow`.

        Args:
            fields: The paths to include, or top-level fields with a leading `-` to omit. None
                includes all top-level fields.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.

        Raises:
            QueryError: The values of a column have no common Arrow type.
        """
        from velocity.py.api.dataframes import columns

        return columns.to_arrow(fields, *self._columnar("to_arrow", filter, fields))

    @intercepted
    def to_pandas(
        self, fields: Iterable[str] | None = None, filter: Filter = None, *, timeout: Timeout = None
    ) -> Any:
        """Return the matching documents as a `pandas.DataFrame`.

        Without a filter, the rows are in id order. A field with mixed types gives a column of
        objects. Requires `pandas` and `pyarrow`.

        Args:
            fields: The columns, as for `to_arrow`.
            filter: A MongoDB-style filter, such as `{"age": {"$gte": 18}}`. None matches all
                documents.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        from velocity.py.api.dataframes import frames

        return frames.to_pandas(fields, *self._columnar("to_pandas", filter, fields))

    @intercepted
    def put_arrow(
        self,
        data: Any,
        id_field: str = ID,
        *,
        auto_id: bool = False,
        timezone: str | None = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert or replace one document for each row of a table.

        The call is not atomic: rows are stored in batches of up to a few thousand. With `timeout`,
        all rows are read into memory first, and the limit ends when the first batch is stored.

        Args:
            data: Any source of an Arrow stream, such as a PyArrow table, a Polars or pandas
                DataFrame, or a DuckDB result.
            id_field: The column that holds the ids, as strings or integers. It is also stored as a
                field, unless it is `_id`. If ids repeat, the last row wins, with a `UsageWarning`.
            auto_id: Generate ids, as `add` does, and store all columns as fields.
            timezone: The time zone for timestamp columns that have none: `"UTC"` or an offset such
                as `"+02:00"`. With None they remain naive, which requires native types.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            The number of rows stored.

        Raises:
            SchemaError: A row cannot be stored. Earlier rows may have been stored.
        """
        from velocity.py.api.dataframes import columns

        return self._put_rows(
            lambda target: columns.put_arrow(target, data, id_field, auto_id, timezone)
        )

    def import_file(self, path: Paths, **options: Unpack[ImportOptions]) -> ImportReport:
        """Store the documents of a CSV, Excel, JSON or other file, as `velocity import` does.

        All input is validated before the first write, and then stored in batches.

        Args:
            path: A file, a directory of Parquet files, or several of these.
            **options: See `ImportOptions`. Files of other programs require `id_field` or `auto_id`.

        Returns:
            The counts, the type of each column, and notes on values that may need an option.

        Raises:
            SchemaError: An option or the input is invalid or ambiguous.
            FileNotFoundError: A path does not exist.
        """
        run = load("velocity.py.tools.transfer.collection_import:import_file")
        report: ImportReport = run(self, path, options)
        return report

    @intercepted
    def export_file(
        self,
        path: str | os.PathLike[str],
        *,
        format: str | None = None,
        filter: Filter = None,
        id_field: str | None = None,
        schemas: bool = False,
    ) -> int:
        """Write documents to a file on the caller's machine, as `velocity export` does.

        A `UsageWarning` names the fields whose values the format cannot hold.

        Args:
            path: The file. `.gz`, `.bz2`, `.xz` and `.zst` are compressed. It is replaced only if
                the export succeeds, and an SQLite database keeps its other tables.
            format: A format such as `"csv"`, `"xlsx"` or `"parquet"`. None selects it by the
                extension, or else `"json"`.
            filter: A MongoDB-style filter. None matches all documents.
            id_field: Write plain documents with the id in this field. None selects export records
                for JSON and msgpack, and `_id` otherwise.
            schemas: Add the schema, consistency level and indexes to export records.

        Returns:
            The number of documents written.

        Raises:
            SchemaError: An argument is invalid, the file cannot be created, or the documents
                exceed a limit of the format.
        """
        export = load("velocity.py.tools.transfer.exporting:export_file")
        return int(export(self, path, format, filter, id_field, schemas))

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        """Export all documents as an Arrow stream, through the Arrow PyCapsule interface."""
        return self.to_arrow().__arrow_c_stream__(requested_schema)

    # --- shared steps; the core's methods call them when they leave their fast paths ---

    def _check_level(self, consistency: Any, write: bool) -> None:
        """Reject a consistency level that this collection cannot provide."""
        if consistency is None:
            return
        try:
            requested = Consistency(consistency)
        except ValueError:
            raise ConsistencyError(
                f"consistency must be one of {choices(Consistency)}, got {consistency!r:.80}",
                suggestions=similar(consistency, (level.value for level in Consistency)),
            ) from None
        if requested.level == self.level or (requested.level < self.level and not write):
            return
        kind, weaker = ("write to", "") if write else ("read from", " or weaker")
        raise ConsistencyError(
            f"a {kind} collection {self.name!r} requires consistency "
            f"{self.consistency.value!r}{weaker}, got {requested.value!r}"
        )

    def _not_found(self, id: str) -> NotFoundError:
        return document_not_found(self.name, id)

    def _write_one(
        self, kind: OpKind, id: str, fields: Any, ttl: TimeToLive | None, consistency: Level
    ) -> int:
        self._check_level(consistency, True)
        return self._backend.apply([(kind, self, id, fields, ttl, None)])[0]

    def _write_if(self, op: Op) -> Document | None:
        """Apply a conditional write of a complete document. Return it, or None after a conflict."""
        try:
            [version] = self._backend.apply([op])
        except ConflictError:
            return None
        return self._as_written(op, version)

    def _as_written(self, op: Op, version: int) -> Document:
        """Return the document that the last write of this call has stored."""
        return filtered_writes.as_written(op, version)

    def _swap_request(self, request: Any, consistency: Any, revision: Any = None) -> CASResult:
        from velocity.py.api.writes.revisions import check_request_alone, revision_option
        from velocity.py.records.results import CASRequest

        if not isinstance(request, CASRequest):
            raise SchemaError(
                f"id must be a string, got {request!r:.80} ({type(request).__name__})"
            )
        check_request_alone(revision)
        swap = request.expected, request.value, request.expected_version, request.replace
        option = revision_option(request.expected_revision)
        return self.compare_and_swap(request.key, *swap, request.ttl, consistency, **option)

    def _find(self, filter: Any, sort: Any, limit: Any, offset: Any, fields: Any) -> QueryResult:
        filter = self._plain_filter(filter)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        project = self._projector(fields, filter)
        more = None if most is None else most + 1
        documents = self._find_for(fields, filter, effective_sort(filter, sort), skipped, more)
        has_more = most is not None and len(documents) > most
        if has_more:
            del documents[most:]
        total = None if has_more or (skipped and not documents) else skipped + len(documents)
        if project is not None:
            documents = [project(each) for each in checked(documents)]
        return QueryResult(documents, has_more, total, self, filter)

    _apply_operators: Callable[..., int] = filtered_writes.apply_operators
    _upsert = upsert_by_id
    _claim: Callable[..., Document | None] = filtered_writes.claim
    _insert_unless_found = filtered_writes.insert_unless_found
    _insert_and_return = filtered_writes.insert_and_return
    _take: Callable[..., Document | None] = filtered_writes.take
    _update_where = filtered_writes.update_where
    _write_matches = filtered_writes.write_matches
    _in_batches = batched_writes.write_in_batches

    def _returned_part(self, fields: Any) -> Callable[[Document | None], Document | None]:
        return returned_part(self._plain(fields), self._native_types)

    # --- hooks for subclasses ---

    def _claim_for(self, fields: Any, *arguments: Any) -> Document | None:
        """Like `_claim`, but the result may lack what the valid `fields` does not need."""
        return self._claim(*arguments)

    def _take_for(self, fields: Any, filter: Mapping[str, Any], sort: Any) -> Document | None:
        return self._take(filter, sort)

    def _in_replica(self) -> Collection:
        """The same collection in this node's replica, or this handle if it has none."""
        return self

    def _job_store(self) -> JobStore:
        """Return a new object for the queue operations on this collection."""
        from velocity.py.api.queue.store import JobStore

        return JobStore(self)

    def _scan_arguments(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        *,
        consistency: Level = None,
    ) -> tuple[bytes, bytes | None, bool, int | None]:
        """Check the arguments of `scan`, and return those of Backend.scan."""
        most = checked_count("limit", limit)
        self._check_level(consistency, False)
        return *id_range(prefix, start, end), bool(reverse), most

    def _scan_at(self, consistency: Level, *arguments: Any) -> Iterator[Document]:
        """Return a scan at this level. `arguments` is the result of `_scan_arguments`."""
        return self._backend.scan(self, *arguments)

    def _batches(self, query: Mapping[str, Any], size: Any, consistency: Level) -> Batches:
        """Return the source of a cursor. `query` is as for LocalBatches."""
        self._check_level(consistency, False)
        return LocalBatches(self, query, size)

    _observes_expiry = True  # whether the condition of `_observed` fails if a match has expired

    def _observed(self) -> tuple[Collection, Any]:
        """Return a handle for searches, and the `expected` of a condition "unchanged" that fails if
        their results are outdated. Call it before the searches."""
        return self, self.change_count

    def _upsert_lock(self) -> AbstractContextManager[object] | None:
        """Held from an upsert's last search to its insert. None if the backend has no such lock."""
        lock = self._backend.lock_collections([self])
        return lock or shared_lock((id(self._backend), self.name, self._number))

    def _backfill(self, id: str, filter: Mapping[str, Any], fields: Mapping[str, Any]) -> bool:
        """Set fields as maintenance, if the document matches. Return whether it does."""
        return bool(self.update_where({**filter, ID: id}, fields))

    def _get_for_write(self, id: str) -> Document | None:
        """Like `get`, but the caller must validate a document with a write."""
        return self.get(id)

    def _first_match(self, filter: Filter, sort: SortOrder) -> Document | None:
        """Return the document that a claim writes."""
        return self._tentative().find_one(filter, sort)

    def _candidate_ids(self, filter: Mapping[str, Any]) -> Iterator[str]:
        """Yield the id of every document that matches until the end, possibly with duplicates and
        other ids. Read them in `_repeatable`."""
        return batched_writes.all_ids(self)

    def _prefetched(self, ids: Iterator[str]) -> Iterator[str]:
        """Return the ids of documents that are about to be written. A backend may read ahead."""
        return ids

    def _ids(self) -> list[str]:
        return list(self)

    def _rewrite(
        self,
        document: Document,
        fields: Mapping[str, Any],
        ttl: TimeToLive | None = None,
        merge: bool = False,
    ) -> Document | None:
        """Replace or merge a document's fields unless it has changed since it was read."""
        if merge:
            fields = {**document.to_dict(), **fields}
        return self._write_if(("rewrite", self, document.id, fields, ttl, document._stamp))

    def _edit_program(
        self,
        update: Any,
        document: Document | None = None,
        filter: Any = None,
        array_filters: Any = None,
    ) -> Any:
        """Return the fields of an "edit" operation, or None if the backend cannot apply one."""
        return None

    def _columnar(self, call: str, filter: Filter, fields: Any) -> tuple[ColumnSource, Filter]:
        """An engine's collection that has the matching documents, and the filter left to apply."""
        from velocity.py.api.dataframes import columns

        names, native = columns.names_needed(fields), self._native_types
        if filter is None:
            return columns.in_memory(self.name, checked(self.scan()), native, names), None
        query = self._plain_filter(filter)

        def matches() -> ColumnsBase:
            with closing(self._stream(call, query, names=names)) as found:
                return columns.in_memory(self.name, checked(found), native, names)

        return self._repeatable(matches), None

    def _put_rows(self, load: Callable[[ColumnsBase], int]) -> int:
        """Store the rows that `load` puts into an engine's collection."""
        from velocity.py.api.dataframes import columns

        staged = columns.in_memory(self.name, (), self._native_types)
        count = load(staged)
        put_in_chunks(self, Scan(staged, b"", None))
        return count


class ScannedValues(ValuesView[T]):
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
