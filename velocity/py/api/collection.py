"""Collection: the public methods of a collection, implemented on the primitives of a Backend.

A backend's handles are subclasses. They may override a method to run it in one step, as the
embedded engine does with C methods (backends/direct.py), or one of the hooks at the end.
"""

from __future__ import annotations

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
from contextlib import AbstractContextManager
from html import escape
from typing import Any, TypeVar, overload

from velocity._core.document import Document
from velocity._core.engine import CASResult, ColumnsBase, QueryResult, Scan, cas_result_of
from velocity._core.errors import (
    ConflictError,
    ConsistencyError,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity.py.api import filtered_writes
from velocity.py.api.backend import Backend, Op, unsupported
from velocity.py.api.bulk import (
    apply_to,
    delete_all,
    id_and_fields,
    id_list,
    put_in_chunks,
    write_all,
)
from velocity.py.api.distinct import distinct
from velocity.py.api.methods import Call, Method, intercepted
from velocity.py.api.swap import checked_swap, value_of
from velocity.py.embedded import columns
from velocity.py.embedded.indexes import IndexFields, index_definition
from velocity.py.embedded.watch import Watch
from velocity.py.language.arguments import checked_count, checked_filter, id_range, sort_of
from velocity.py.language.id_field import ID
from velocity.py.language.operators import has_operators
from velocity.py.language.projections import Project, part_of, projection_of, returned_part
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency, choices
from velocity.py.records.index_info import IndexInfo
from velocity.py.records.results import CASRequest
from velocity.py.records.search_hit import SearchHit
from velocity.py.runtime.threads import native_lock
from velocity.py.schema.definition import Schema, schema_of
from velocity.py.values.ids import new_id

T = TypeVar("T")

Level = Consistency | str | None
Filter = Mapping[str, Any] | None
Objects = Sequence[Mapping[str, Any]]
SearchFields = str | Iterable[str] | Mapping[str, float] | None

REQUIRED: Any = object()  # pop has no default

_upserting: AbstractContextManager[object] = native_lock()


class Collection(MutableMapping[str, Any]):
    """Documents by id, as `db["users"]` returns them.

        >>> import velocity
        >>> users = velocity.open().create_collection("users")
        >>> users["ada"] = {"name": "Ada", "age": 36}
        >>> users["ada"]["name"], "bob" in users, len(users)
        ('Ada', False, 1)
        >>> users.find_one({"age": {"$gt": 30}}).id
        'ada'

    It is a mapping of ids to documents. Only `update` differs: it changes one document. Any thread
    may use it.
    """

    __slots__ = ()

    _backend: Backend

    def __repr__(self) -> str:
        return f"<velocity.Collection {self.name!r}, {self.consistency.value}>"

    def _repr_html_(self) -> str:
        """For notebooks: the first documents."""
        table: str = self.find(sort="_id", limit=10)._repr_html_()
        return f"{escape(repr(self))} {len(self):,} documents{table}"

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
    @intercepted
    def change_count(self) -> int:
        """A number that rises with every change to this collection."""
        return self._backend.change_count(self)

    @property
    @intercepted
    def schema(self) -> Schema | None:
        """A copy of the collection's schema, or None. Use `evolve` to change it."""
        return self._backend.schema(self)

    @intercepted
    def evolve(self, new_schema: Schema | Mapping[str, Any] | None) -> None:
        """Change the schema while the collection is in use. None removes it.

        Existing documents get the defaults of the fields that they lack. Raises SchemaError, which
        lists documents that violate the new schema; nothing is changed then.
        """
        self._backend.evolve(self, None if new_schema is None else schema_of(new_schema))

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
        """Build an index on one or more fields, with "-" before a descending one. Return its name.

        Concurrent writes continue. Paths are dotted. A list is indexed by each element; a document
        may have a list in only one of the fields. A missing field is indexed as None. Creating the
        same index again does nothing. unique: reject two documents with equal values.
        where: a filter; only matching documents are indexed.
        Raises UniqueError, which lists some duplicates, or SchemaError for an invalid definition or
        a document that cannot be indexed; nothing is changed then.
        """
        index = index_definition(fields, unique, where, name)
        self._backend.create_index(self, index)
        return index.name

    @intercepted
    def drop_index(self, name: str) -> None:
        """Drop an index. Raises NotFoundError if there is none of that name, and SchemaError if the
        schema requires it."""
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
        """Return the document with this id, or `default`. Raises SchemaError for an invalid id."""
        self._check_level(consistency, False)
        [document] = self._backend.read(self, [id])
        return default if document is None else document

    @intercepted
    def get_many(self, ids: Iterable[str], *, consistency: Level = None) -> list[Document | None]:
        """Return the documents with these ids, in order, with None for each missing one."""
        self._check_level(consistency, False)
        return self._backend.read(self, id_list(ids, "get"))

    @intercepted
    def add(
        self, fields: Fields, *, ttl: TimeToLive | None = None, consistency: Level = None
    ) -> str:
        """Insert a document under a new id, and return that id. Ids sort by creation time."""
        id = new_id()
        self.insert(id, fields, ttl=ttl, consistency=consistency)
        return id

    @intercepted
    def insert(
        self,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert a new document and return its version, 1. Also insert(Document(id, fields)).

        ttl: seconds until it expires; by default it never does.
        Raises DuplicateKeyError if the id exists, and SchemaError if the fields cannot be stored.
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
        """Insert or replace a document and return its version. Also put(Document(id, fields)).

        ttl: seconds until it expires; by default it never does.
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
        """Replace all fields and return the new version. Also replace(Document(id, fields)).

        Raises NotFoundError if the document does not exist.
        """
        return self._write_one("replace", *id_and_fields(id, fields), ttl, consistency)

    @intercepted
    def update(  # type: ignore[override]  # changes one document, unlike a dict's
        self,
        id: str,
        fields: Fields | Objects,
        *,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
    ) -> int:
        """Merge fields into a document, or apply update operators or a pipeline. Return the new
        version.

        The document keeps its expiry unless ttl is given. array_filters: the list elements that
        $[name] selects in the operators' paths. Raises NotFoundError if the document does not
        exist.
        """
        if isinstance(fields, (list, tuple)) or has_operators(fields) or array_filters is not None:
            self._check_level(consistency, True)
            return self._apply_operators(id, fields, ttl, array_filters)
        return self._write_one("update", id, fields, ttl, consistency)

    @intercepted
    def delete(self, id: str, *, consistency: Level = None) -> bool:
        """Delete a document. Return True if it existed."""
        return bool(self._write_one("delete", id, None, None, consistency))

    @intercepted
    def insert_many(
        self, pairs: Iterable[Any], *, ttl: TimeToLive | None = None, consistency: Level = None
    ) -> int:
        """Insert (id, fields) pairs or Documents atomically. Return their number."""
        self._check_level(consistency, True)
        return write_all(self, "insert", pairs, ttl)

    @intercepted
    def put_many(
        self, pairs: Iterable[Any], *, ttl: TimeToLive | None = None, consistency: Level = None
    ) -> int:
        """Insert or replace (id, fields) pairs or Documents atomically. Return their number."""
        self._check_level(consistency, True)
        return write_all(self, "put", pairs, ttl)

    @intercepted
    def delete_many(self, ids: Iterable[str], *, consistency: Level = None) -> int:
        """Delete documents atomically. Return how many existed."""
        self._check_level(consistency, True)
        deletes = [("delete", self, id, None, None, None) for id in id_list(ids, "delete")]
        return sum(apply_to(self, deletes))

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
    ) -> CASResult:
        """Atomically change a document if it is as expected. A mismatch is reported in the
        CASResult, not by an exception.

        expected: fields that must be equal (a missing field equals None). expected_version: the
        version that it must have. With neither, or with version 0, the document must not exist. On
        success `value` is merged in, or replaces all fields with replace=True. ttl: seconds until
        it expires; None keeps the expiry of a merged document. All of these may be passed as one
        CASRequest.
        """
        self._check_level(consistency, True)
        if not isinstance(id, str):
            if any(each is not None for each in (expected, value, expected_version)):
                raise SchemaError(f"an id must be a str, not {type(id).__name__}")
            return self._swap_request(id, consistency)
        swap = checked_swap(self, CASRequest(id, expected, value, expected_version, replace, ttl))
        while True:
            document = self.get(id)
            if not swap.holds(document):
                version = 0 if document is None else document.version
                return cas_result_of(False, version, value_of(document))
            kind, fields = swap.write(document)
            stamp = 0 if document is None else document._stamp
            if (written := self._write_if((kind, self, id, fields, ttl, stamp))) is not None:
                return cas_result_of(True, written.version, value_of(written))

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
        """Return a view of the ids, in order."""
        return KeysView(self)

    def values(self) -> ValuesView[Document]:
        """Return a view of the documents, in the order of their ids."""
        return _Values(self)

    def items(self) -> ItemsView[str, Document]:
        """Return a view of the (id, document) pairs, in the order of their ids."""
        return _Items(self)

    @intercepted
    def pop(self, id: str, default: Any = REQUIRED) -> Any:
        """Delete a document and return it. Of concurrent callers only one gets it."""
        while (document := self.get(id)) is not None:
            if filtered_writes.delete_if_unchanged(self, document):
                return document
        if default is REQUIRED:
            raise self._not_found(id)
        return default

    @intercepted
    def popitem(self) -> tuple[str, Document]:
        """Delete any document and return (id, document). Raises NotFoundError if there is none."""
        while True:
            for id in self:
                document = self.get(id)
                if document is not None and filtered_writes.delete_if_unchanged(self, document):
                    return id, document
            if not len(self):
                raise NotFoundError(f"collection {self.name!r} is empty")

    @intercepted
    def setdefault(self, id: str, default: Mapping[str, Any] | None = None) -> Document:
        """Return the document with this id. If there is none, insert these fields first."""
        while (document := self.get(id)) is None:
            try:
                self.insert(id, {} if default is None else default)
            except DuplicateKeyError:
                continue  # a concurrent insert wins
        return document

    @intercepted
    def clear(self) -> None:
        """Delete every document that exists when the call begins."""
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
        """Iterate over documents in the order of their ids' UTF-8 bytes, from `start` (inclusive)
        to `end` (exclusive).

        A scan is not a snapshot. It sees concurrent writes to ids that it has not reached yet, and
        yields each id at most once. limit: the maximum number of documents.
        """
        arguments = self._scan_arguments(
            prefix, start, end, reverse, limit, consistency=consistency
        )
        return self._backend.scan(self, *arguments)

    @intercepted
    def find(
        self,
        filter: Filter = None,
        sort: Any = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        *,
        consistency: Level = None,
    ) -> QueryResult:
        """Return the matching documents, in the order of `sort` ("age", "-age" or a list of them).

        Without a sort the order is unspecified. offset: the number of documents to skip. fields:
        the paths to return. Each document is read atomically, but the result is not a snapshot: a
        document that changes during the query is returned in its old or new state, or is missed if
        it moves in the order. Raises QueryError if filter, sort or limit is invalid.
        """
        self._check_level(consistency, False)
        return self._find(filter, sort, limit, offset, fields)

    @intercepted
    def find_one(
        self,
        filter: Filter = None,
        sort: Any = None,
        *,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
    ) -> Document | None:
        """Return the first matching document, or None. The arguments are those of `find`."""
        return next(iter(self.find(filter, sort, 1, 0, fields, consistency=consistency)), None)

    @intercepted
    def count(self, filter: Filter = None, *, consistency: Level = None) -> int:
        """Return the number of documents or, with a filter, of matching documents."""
        filter = self._plain_filter(filter)
        self._check_level(consistency, False)
        return self._count(filter)

    @intercepted
    def distinct(
        self, field: str, filter: Filter = None, *, consistency: Level = None
    ) -> list[Any]:
        """Return the distinct values of a field or dotted path in the matching documents, sorted.
        A list contributes its elements."""
        self._check_level(consistency, False)
        return distinct(self, field, filter)

    @intercepted
    def aggregate(self, pipeline: Objects, *, consistency: Level = None) -> list[dict[str, Any]]:
        """Run a MongoDB aggregation pipeline and return its results. A document's "_id" is its id.

        The entire pipeline is validated before anything is read. Raises QueryError, which names the
        invalid part.
        """
        self._check_level(consistency, False)
        from velocity.py.api.aggregation import aggregate  # slow to import

        return self._timed("aggregate", lambda stages: aggregate(self, stages), pipeline)

    @intercepted
    def explain(
        self,
        filter: Filter = None,
        sort: str | Sequence[Any] | None = None,
        limit: int | None = None,
        offset: int = 0,
    ) -> dict[str, Any]:
        """Run a query and report its plan, its bounds and how much it read.

        plan: "index", "union", "intersection", "scan", or "id" for a filter on ids. index: the
        names of the indexes. bounds: for each index, its key ranges in hexadecimal. order: "index"
        if the index provides the order, "sort" if the documents were sorted, None without a sort.
        merged: the number of ranges that were merged to provide the order, or 0. covered: whether
        the bounds imply the filter. keys_examined, documents_examined, returned: counted during the
        run. estimate: the entries that the planner expected. why: the reason, in words. candidates:
        the plans that were considered.
        """
        filter, order = self._plain_filter(filter), sort_of(sort)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        return self._explain(filter, sort, order, skipped, most)

    @intercepted
    def search(self, text: str, fields: SearchFields = None, limit: int = 10) -> list[SearchHit]:
        """Return the best matches of a text, by BM25, in the fields declared with fulltext=True.

        text: words, "phrases", prefix*, fuzzy~1, +must, -not, field:word, word^2. fields: the
        fields to search and their weights: names, "title^2", or a dict. Every write acknowledged
        before the call is visible. Raises QueryError for an invalid query.
        """
        return self._timed("search", lambda text: self._search(text, fields, limit), text)

    @intercepted
    def watch(self, filter: Filter = None, since: int | ChangeEvent | None = None) -> Watch:
        """Return an iterator of the changes made from now on, or after `since`: each once, in
        order.

        filter: only changes after which the document matches; deletions are always included.
        since: a sequence number or an event, valid across restarts. Raises HistoryLostError if that
        part of the history has been discarded.
        """
        return self._backend.watch(self, filter, since)

    # --- writes by filter ---

    @intercepted
    def find_one_and_update(
        self,
        filter: Filter,
        update: Mapping[str, Any] | Objects,
        sort: Any = None,
        upsert: bool = False,
        return_new: bool = True,
        *,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
    ) -> Document | None:
        """Atomically update the first matching document, as `update` does, and return it, or None.
        No two callers get the same document in the same state.

        upsert: if none matches, insert one made from the filter's equalities and the update.
        return_new: return the document after the update, else before it (None after an insert).
        ttl: seconds until it expires; None keeps its expiry. array_filters: the list elements that
        $[name] selects in the update. fields: the paths to return, as for `find`, but without
        expressions and `$`.
        """
        part = None if fields is None else self._returned_part(fields)
        self._check_level(consistency, True)
        document = self._claim(filter, update, sort, upsert, return_new, ttl, array_filters)
        return document if part is None else part(document)

    @intercepted
    def find_one_and_delete(
        self,
        filter: Filter,
        sort: Any = None,
        *,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
    ) -> Document | None:
        """Atomically delete the first matching document and return it, or None. No two callers get
        the same document. fields: as for find_one_and_update."""
        part = None if fields is None else self._returned_part(fields)
        filter = self._plain_filter(filter)
        self._check_level(consistency, True)
        while (document := self.find_one(filter, sort)) is not None:
            if filtered_writes.delete_if_unchanged(self, document):
                break
        return document if part is None else part(document)

    @intercepted
    def update_where(
        self,
        filter: Filter,
        fields: Mapping[str, Any] | Objects,
        *,
        limit: int | None = None,
        upsert: bool = False,
        array_filters: Objects | None = None,
        consistency: Level = None,
    ) -> int:
        """Atomically update every matching document, as `update` does. Return their number.

        limit: update at most this many. Other writers wait while the batch is written: at most
        50 ms for 10,000 documents, seconds for a million. upsert: if none matches, insert a
        document made from the filter's equalities and the update, and count it. array_filters: the
        list elements that $[name] selects. A document that begins to match during the call may be
        missed. One that expires, is evicted or is deleted is skipped and not counted. If another
        writer updates one of the documents, the call is retried. It raises ConflictError after 100
        attempts.
        """
        filter = self._plain_filter(filter)
        update = filtered_writes.CompiledUpdate(self, fields, filter, array_filters)
        update.change()
        self._check_level(consistency, True)
        return filtered_writes.update_where(self, filter, update, limit, upsert)

    @intercepted
    def delete_where(
        self, filter: Filter, *, limit: int | None = None, consistency: Level = None
    ) -> int:
        """Atomically delete every matching document. Return their number.

        limit: delete at most this many; see update_where.
        """
        filter = self._plain_filter(filter)
        self._check_level(consistency, True)
        return filtered_writes.delete_where(self, filter, limit)

    # --- columns ---

    @intercepted
    def column(self, path: str, filter: Filter = None) -> Any:
        """Return the values at a path of all documents, or of the matching ones, as a numpy array.

        Its type is int64, float64 (also for mixed ints and floats), bool, datetime64[us] (UTC),
        fixed-width strings or Python objects. It is masked where the value is missing or None. The
        path `_id` selects the ids. Requires numpy. Raises QueryError for an invalid path.
        """
        return columns.column(path, *self._columnar(filter))

    @intercepted
    def to_arrow(self, fields: Iterable[str] | None = None, filter: Filter = None) -> Any:
        """Return all documents, or the matching ones, as a pyarrow.Table of `_id` and `fields`.

        fields: paths to include, or top-level fields with a leading "-" to exclude; by default all
        top-level fields. Requires pyarrow. Raises QueryError if the values of a column have no
        common Arrow type.
        """
        return columns.to_arrow(fields, *self._columnar(filter))

    @intercepted
    def to_pandas(self, fields: Iterable[str] | None = None, filter: Filter = None) -> Any:
        """Return the table of to_arrow as a pandas.DataFrame. Requires pandas and pyarrow."""
        columns.import_extra("pandas", "pandas")
        return self.to_arrow(fields, filter).to_pandas()

    @intercepted
    def put_arrow(self, data: Any, id_field: str = ID, *, timezone: str | None = None) -> int:
        """Insert or replace a document for each row of a table. Return their number.

        data: any source of an Arrow stream, such as a pyarrow, polars or pandas table or a DuckDB
        result. id_field: the column of the ids, strings or integers; it is also stored as a field,
        unless it is `_id`. timezone: for timestamp columns without one, "UTC" or an offset such as
        "+02:00". Rows are stored in batches of a few thousand. Raises SchemaError for a row that
        cannot be stored; earlier rows may have been stored.
        """
        return self._put_rows(lambda target: columns.put_arrow(target, data, id_field, timezone))

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        """All documents as an Arrow stream, for readers of the Arrow PyCapsule interface."""
        return self.to_arrow().__arrow_c_stream__(requested_schema)

    # --- shared steps; the core's methods call them when they leave their fast paths ---

    def _check_level(self, consistency: Any, write: bool) -> None:
        """Reject a consistency level that this collection cannot provide."""
        if consistency is None:
            return
        try:
            wanted = Consistency(consistency)
        except ValueError:
            raise ConsistencyError(
                f"{consistency!r} is no consistency level; allowed: {choices(Consistency)}"
            ) from None
        if wanted.level == self.level or (wanted.level < self.level and not write):
            return
        rule = "writes use that level" if write else "reads use that level or a weaker one"
        raise ConsistencyError(
            f"collection {self.name!r} is {self.consistency.value}, not {wanted.value}: {rule}"
        )

    def _not_found(self, id: str) -> NotFoundError:
        return NotFoundError(f"collection {self.name!r} has no document {id!r}")

    def _plain_filter(self, filter: Any) -> Mapping[str, Any]:
        return checked_filter(filter, self._backend.default)

    def _write_one(
        self, kind: str, id: str, fields: Any, ttl: TimeToLive | None, consistency: Level
    ) -> int:
        self._check_level(consistency, True)
        return self._backend.apply([(kind, self, id, fields, ttl, None)])[0]

    def _write_if(self, op: Op) -> Document | None:
        """Apply a conditional write of a complete document. Return it, or None after a conflict."""
        try:
            [version] = self._backend.apply([op])
        except ConflictError:
            return None
        return filtered_writes.as_written(op, version)

    def _swap_request(self, request: Any, consistency: Any) -> CASResult:
        if not isinstance(request, CASRequest):
            raise SchemaError(f"an id must be a str, not {type(request).__name__}")
        return self.compare_and_swap(
            request.key,
            request.expected,
            request.value,
            request.expected_version,
            request.replace,
            request.ttl,
            consistency,
        )

    def _find(self, filter: Any, sort: Any, limit: Any, offset: Any, fields: Any) -> QueryResult:
        filter = self._plain_filter(filter)
        most, skipped = checked_count("limit", limit), checked_count("offset", offset) or 0
        project = projection_of(fields, filter)
        more = None if most is None else most + 1
        documents = self._backend.find(self, filter, sort, skipped, more)
        has_more = most is not None and len(documents) > most
        if has_more:
            del documents[most:]
        total = None if has_more or (skipped and not documents) else skipped + len(documents)
        if project is not None:
            documents = [self._project(each, project) for each in documents]
        return QueryResult(documents, has_more, total, self, filter)

    _apply_operators = filtered_writes.apply_operators
    _claim = filtered_writes.claim
    _returned_part = staticmethod(returned_part)

    # --- hooks for subclasses ---

    @property
    @abstractmethod
    def _number(self) -> int:
        """Distinguishes the collection from earlier and later ones of the same name."""

    @property
    def _wire_number(self) -> int:
        """The same for clients, which get one number from all nodes of a cluster."""
        return self._number

    @property
    @abstractmethod
    def _stale(self) -> bool:
        """Whether VelocityDB must ask the backend for a new handle of this name."""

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
        """The collections of a transaction must have one scope. Raises if none may use this one."""
        return None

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

    def _count(self, filter: Mapping[str, Any]) -> int:
        return len(self._backend.find(self, filter))

    def _upsert_lock(self) -> AbstractContextManager[object]:
        """Held from an upsert's last search to its insert."""
        return _upserting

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

    def _claim_nowait(self, *args: Any, **kwargs: Any) -> Document | None:
        """find_one_and_update, if it takes so little time that an event loop may run it. None means
        that nothing was done."""
        return None

    def _project(self, document: Document, project: Project) -> Document:
        return part_of(document, project)

    def _group(
        self,
        filter: Mapping[str, Any] | None,
        key: str | dict[str, str] | None,
        paths: list[str],
        fields: list[tuple[str, str, int, Any]],
    ) -> list[dict[str, Any]] | None:
        """Run a simple $group (embedded/group_pushdown.py) in one pass, or return None."""
        return None

    def _prefers_scan(self, filter: Mapping[str, Any]) -> bool:
        """Whether `_group` is faster than finding the matches first."""
        return False

    @property
    def _evicts(self) -> bool:
        """Whether documents are deleted when the cache is full."""
        return False

    def _sibling(self, name: str) -> Collection:
        """Another collection, for the stages of a pipeline."""
        return self._backend.collection(name)

    def _check_output(self, name: str) -> None:
        """Raise if $out and $merge may not write to that collection."""

    def _timed(self, name: str, run: Callable[[Any], T], query: Any) -> T:
        """Return run(query), counted in the call statistics and the slow query log."""
        return run(query)

    def _explain(
        self, filter: Mapping[str, Any], sort: Any, order: Any, skip: int, limit: int | None
    ) -> dict[str, Any]:
        raise unsupported("explain")

    def _search(self, text: str, fields: SearchFields, limit: int) -> list[SearchHit]:
        raise unsupported("search")

    def _columnar(self, filter: Filter) -> tuple[ColumnsBase, Filter]:
        """An engine's collection that has the matching documents, and the filter left to apply."""
        if filter is None:
            return columns.in_memory(self.name, self.scan()), None
        found = self._backend.find(self, self._plain_filter(filter))
        return columns.in_memory(self.name, found), None

    def _put_rows(self, load: Callable[[ColumnsBase], int]) -> int:
        """Store the rows that `load` puts into an engine's collection."""
        staged = columns.in_memory(self.name, ())
        count = load(staged)
        put_in_chunks(self, Scan(staged, b"", None))
        return count


class _Values(ValuesView[Document]):
    """The documents, as a scan yields them."""

    __slots__ = ()
    _mapping: Collection

    def __iter__(self) -> Iterator[Document]:
        return self._mapping.scan()


class _Items(ItemsView[str, Document]):
    """The ids and documents, as a scan yields them."""

    __slots__ = ()
    _mapping: Collection

    def __iter__(self) -> Iterator[tuple[str, Document]]:
        for document in self._mapping.values():
            yield document.id, document
