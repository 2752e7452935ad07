"""Collection: a handle on one collection, a MutableMapping of id -> Document.

The hot methods belong to CollectionBase in the core, without a Python frame around them. This file
has the methods that are built on them. Any thread may use a handle while its database is open.
"""

from __future__ import annotations

from collections.abc import (
    ItemsView,
    Iterable,
    Iterator,
    Mapping,
    MutableMapping,
    Sequence,
    ValuesView,
)
from html import escape
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import CASResult, Scan, monitored_query
from velocity._core.errors import (
    ConsistencyError,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity.py.embedded import indexes as _indexes
from velocity.py.embedded.columns import Columns
from velocity.py.embedded.distinct import distinct
from velocity.py.embedded.evolve import (
    check_not_of_schema,
    evolve,
    first_metadata,
    make_ready,
    stored_schema,
)
from velocity.py.embedded.filtered_writes import FilteredWrites, Rewriting
from velocity.py.embedded.metadata import pack, read_metadata
from velocity.py.embedded.search.index import search
from velocity.py.embedded.watch import Watch
from velocity.py.language.arguments import checked_count
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency, choices
from velocity.py.records.index_info import IndexInfo
from velocity.py.records.results import CASRequest
from velocity.py.records.search_hit import SearchHit
from velocity.py.schema.definition import Schema, schema_of
from velocity.py.values.ids import new_id

CHUNK = 256  # documents deleted at a time
_REQUIRED: Any = object()


class Collection(FilteredWrites, Columns, MutableMapping[str, Any]):  # type: ignore[misc]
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

    def __repr__(self) -> str:
        return f"<velocity.Collection {self.name!r}, {self.consistency.value}>"

    def _repr_html_(self) -> str:
        """For notebooks: the first documents."""
        table: str = self.find(sort="_id", limit=10)._repr_html_()
        return f"{escape(repr(self))} {len(self):,} documents{table}"

    def _ipython_key_completions_(self) -> list[str]:
        return [document.id for document in self.scan(limit=100)]

    @property
    def consistency(self) -> Consistency:
        """The level of all writes, and of reads that do not name a weaker one."""
        return Consistency.of_level(self.level)

    @property
    def schema(self) -> Schema | None:
        """What the documents must be like, None: anything. A copy: `evolve` changes it."""
        return stored_schema(read_metadata(self))

    def evolve(self, new_schema: Schema | Mapping[str, Any] | None) -> None:
        """Give the collection another schema while it is in use. None: it has no schema.

        Documents that are there get the defaults of fields they lack. Raises SchemaError naming
        documents that do not fit the new schema: then nothing was changed.
        """
        evolve(self, None if new_schema is None else schema_of(new_schema))

    def add(
        self,
        fields: Fields,
        *,
        ttl: TimeToLive | None = None,
        consistency: Consistency | str | None = None,
    ) -> str:
        """Insert under a new id, and return that id. Ids sort by the time they were made."""
        id = new_id()
        self.insert(id, fields, ttl=ttl, consistency=consistency)
        return id

    def scan(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        *,
        consistency: Consistency | str | None = None,
    ) -> Iterator[Document]:
        """Documents in the order of their ids' UTF-8 bytes; `start` is included, `end` is not.

        Each is given as it is when it is reached, and none twice: those put ahead of the scan
        meanwhile are met, and those put behind it are not. limit: give at most this many.
        """
        most = checked_count("limit", limit)
        if consistency is not None:
            self._check_level(consistency, False)
        bounds = self._bounds(prefix, start, end)
        return Scan(self, *bounds, reverse, most)

    def __iter__(self) -> Iterator[str]:
        return Scan(self, *self._bounds(None, None, None), ids=True)

    def create_index(
        self,
        fields: _indexes.Fields,
        unique: bool = False,
        where: Mapping[str, Any] | None = None,
        name: str | None = None,
    ) -> str:
        """Build an index on one field or several, "-" before a descending one; returns its name.

        Others may write meanwhile. Paths are dotted. A list is indexed by each element; a document
        may have one in only one of the fields. A missing field is indexed as None. unique: no two
        documents with equal values.
        where: a filter; only documents that match are in the index.
        Creating the same index again does nothing. Raises UniqueError, which names some duplicates,
        or SchemaError for a wrong definition or a document that cannot be indexed. Then nothing has
        changed.
        """
        return _indexes.create(self, fields, unique, where, name)

    def drop_index(self, name: str) -> None:
        """Drop an index. Raises NotFoundError when there is none of that name, SchemaError for one
        that the schema asks for."""
        check_not_of_schema(self, name)
        _indexes.drop(self, name)

    @property
    def indexes(self) -> list[IndexInfo]:
        """The collection's indexes, in the order in which they were created."""
        return _indexes.infos(self)

    def aggregate(
        self,
        pipeline: Sequence[Mapping[str, Any]],
        *,
        consistency: Consistency | str | None = None,
    ) -> list[dict[str, Any]]:
        """Run a pipeline of MongoDB's stages and return the results. Each document's "_id" is its
        id.

        The whole pipeline is checked before anything is read. Raises: QueryError, naming the place.
        """
        if consistency is not None:
            self._check_level(consistency, False)
        from velocity.py.embedded.aggregation import aggregate  # many programs need none

        def run(pipeline: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
            return aggregate(self, pipeline)

        found: list[dict[str, Any]] = monitored_query(self, "aggregate", run, pipeline)
        return found

    def distinct(
        self,
        field: str,
        filter: Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
    ) -> list[Any]:
        """The values that a field, or a dotted path, has in the documents that match: each once, in
        the order of all types. The elements of a list count, not the list."""
        if consistency is not None:
            self._check_level(consistency, False)
        return distinct(self, field, filter)

    def values(self) -> ValuesView[Document]:
        return _Values(self)

    def items(self) -> ItemsView[str, Document]:
        return _Items(self)

    def pop(self, id: str, default: Any = _REQUIRED) -> Any:
        """Remove the document and return it. If several threads try, one gets it."""
        while True:
            document = self.get(id)
            if document is None:
                if default is _REQUIRED:
                    raise NotFoundError(f"collection {self.name!r} has no document {id!r}")
                return default
            if self._delete_exactly(document):
                return document

    def popitem(self) -> tuple[str, Document]:
        """Remove any document and return (id, document). Raises NotFoundError when there is
        none."""
        while True:
            for id in self:
                document = self.get(id)
                if document is not None and self._delete_exactly(document):
                    return id, document
            if not len(self):
                raise NotFoundError(f"collection {self.name!r} is empty")

    def watch(
        self,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> Watch:
        """An iterator of the changes made from now on, or after `since`, each once, in order.

        filter: only changes after which the document matches; removals always come. since: a
        sequence or an event. The watch begins after it, also across a restart. Raises
        HistoryLostError when that is no longer kept.
        """
        return Watch(self, filter, since)

    def search(
        self,
        text: str,
        fields: str | Iterable[str] | Mapping[str, float] | None = None,
        limit: int = 10,
    ) -> list[SearchHit]:
        """The documents that fit a text best, by BM25, in the fields declared with fulltext=True.

        text: words, "phrases", begin*, near~1, +must, -not, field:word, word^2. fields: which, and
        how much each counts: names, "title^2", or a dict. Everything acknowledged before the call
        is found. Raises QueryError for a text that makes no sense.
        """
        found: list[SearchHit] = monitored_query(
            self, "search", lambda text: search(self, text, fields, limit), text
        )
        return found

    def _other(self, name: str) -> Collection:
        """Another collection of the database."""
        collection = Collection(self._engine, name)
        make_ready(collection)
        return collection

    def _check_output(self, name: str) -> None:
        """Raise if $out and $merge may not write to that collection. Only clusters restrict it."""

    def _make(self, name: str) -> None:
        """Create another collection, of the level that this one has."""
        self._engine.create_collection(name, self.level, pack(first_metadata(None)))

    def _siblings(self) -> list[Collection]:
        """All collections of the database."""
        return [Collection(self._engine, name) for name in self._engine.list_collections()]

    def setdefault(self, id: str, default: Mapping[str, Any] | None = None) -> Document:
        """The document of this id; where there is none, insert these fields first."""
        while True:
            document: Document | None = self.get(id)
            if document is not None:
                return document
            try:
                self.insert(id, {} if default is None else default)
            except DuplicateKeyError:
                continue  # another was quicker: its document counts

    def clear(self) -> None:
        """Delete every document that is there now."""
        ids = self._ids()
        for at in range(0, len(ids), CHUNK):
            self.delete_many(ids[at : at + CHUNK])

    def _check_level(self, consistency: Any, write: bool) -> None:
        """Refuse a level that this collection cannot give. The core calls this when a call names a
        level."""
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

    def _swap_request(self, request: Any, consistency: Any) -> CASResult:
        """compare_and_swap with one CASRequest. The core calls it when the id is no id."""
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

    def _apply_operators(
        self, id: str, operators: Any, ttl: TimeToLive | None, array_filters: Any
    ) -> int:
        """Read, compute, write if unchanged; again when another writer was between."""
        rewriting = Rewriting(self, operators, None, array_filters, ttl)
        while (document := self.get(id)) is not None:
            written = rewriting.write(document)
            if written is not None:
                return written.version
        rewriting.read()  # what is wrong with the update is said first
        raise NotFoundError(f"collection {self.name!r} has no document {id!r}")


class _Values(ValuesView[Document]):
    """Documents as a scan gives them."""

    __slots__ = ()
    _mapping: Collection

    def __iter__(self) -> Iterator[Document]:
        return self._mapping.scan()


class _Items(ItemsView[str, Document]):
    """As _Values, with the ids."""

    __slots__ = ()
    _mapping: Collection

    def __iter__(self) -> Iterator[tuple[str, Document]]:
        for document in self._mapping.values():
            yield document.id, document
