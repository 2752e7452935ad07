"""TypedCollection: a collection whose documents are instances of an application type."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import (
    Callable,
    ItemsView,
    Iterable,
    Iterator,
    KeysView,
    Mapping,
    MutableMapping,
    ValuesView,
)
from contextlib import suppress
from decimal import Decimal
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Unpack, cast, overload

from velocity._core.document import Document
from velocity._core.engine import CASResult, check_filtered_write, check_write
from velocity._core.errors import NOTHING_CHANGED, NotFoundError, SchemaError
from velocity._core.foreign import TimeToLive
from velocity._core.limits import within
from velocity._core.reprs import lazy_repr
from velocity.py.api.checks import paths
from velocity.py.api.checks.arguments import takes_keywords
from velocity.py.api.collection import (
    REQUIRED,
    Collection,
    Filter,
    Level,
    Objects,
    ScannedKeys,
    ScannedValues,
)
from velocity.py.api.collection.definition import IndexFields
from velocity.py.api.collection.queries import BATCH_SIZE
from velocity.py.api.definitions.indexes import parse_fields
from velocity.py.api.handles import ProxyCollection
from velocity.py.api.interface import SearchFields
from velocity.py.api.methods import METHODS, Call, Method, Timeout
from velocity.py.api.reads.cursor import Cursor
from velocity.py.api.registry import TYPED_IMPORT_FILE, TYPED_PUT_ARROW, load
from velocity.py.api.typed import defaults, validated_writes
from velocity.py.api.typed.documents import Id, TypedDocuments, TypedTransaction, Update, given
from velocity.py.api.typed.filters import stored_filter
from velocity.py.api.typed.pipelines import selecting_id, stored_pipeline, stored_projection
from velocity.py.api.typed.results import TypedChangeEvent, TypedSearchHit, TypedWatch
from velocity.py.api.typed.scope import require_equality
from velocity.py.api.typed.validation import (
    Start,
    Validate,
    ValidatedClaim,
    ValidatedUpdate,
    as_given,
)
from velocity.py.api.writes.batched_writes import write_all
from velocity.py.api.writes.filtered_writes import (
    CompiledUpdate,
    take,
    update_first,
    update_or_insert,
)
from velocity.py.language.arguments import SortOrder
from velocity.py.language.id_field import ID
from velocity.py.language.projections import returned_part
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import signed_fields
from velocity.py.records.results import CASRequest
from velocity.py.schema.binding import Binding
from velocity.py.schema.native import native_paths
from velocity.py.schema.places import Place
from velocity.py.schema.type_paths import ANY_FIELD, checked_types
from velocity.py.schema.validated import Declarations

if TYPE_CHECKING:
    from velocity.py.api.transactions.transaction import Transaction
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.records.importing import ImportOptions, ImportReport, Paths
    from velocity.py.records.index_info import IndexInfo
    from velocity.py.schema.definition import Schema


type Pairs[T] = Iterable[tuple[Id, T] | T] | Mapping[Any, T]


# `update`
class TypedCollection[T](TypedDocuments[T], MutableMapping[str, T]):  # type: ignore[misc]
    """A collection that stores and returns instances of an application's type.

    Get one with `db.collection(name, type=...)` or `db.create_collection(name, type=...)`. It is a
    mutable mapping from ids to instances, and has all methods of `Collection`, with the same
    atomicity. With an id field, an id may also be given as a value of that field's type.

    Reads and writes raise `SchemaError` for a document that is not valid for the type, and have
    then changed nothing. So does a write of an undeclared field, or of a value that would not read
    back equal. Stored fields that the type does not declare are ignored, and are lost if the
    instance is written back. A query raises `QueryError` for a path that the type does not declare,
    or if its result would depend on the order of values that are stored as strings.

    Attributes:
        untyped: The underlying `Collection`.
        type: The type of the instances.

    Examples:
        >>> import dataclasses, velocity
        >>> @dataclasses.dataclass
        ... class User:
        ...     login: str
        ...     name: str
        >>> users = velocity.open().create_collection("users", type=User, id_field="login")
        >>> users.add(User("ada", "Ada"))
        'ada'
        >>> users.find_one({"name": "Ada"})
        User(login='ada', name='Ada')
    """

    def __init__(self, collection: Collection, binding: Binding[T]) -> None:
        super().__init__(collection, binding, Declarations())
        self.untyped = self._direct = collection
        self._read_definition()

    def __repr__(self) -> str:
        return f"<velocity.TypedCollection {self._name!r} of {self.type.__name__}>"

    def _method(self, name: str) -> Callable[..., Any]:
        method: Callable[..., Any] = getattr(self.untyped, name)
        return method

    def _steps[R](self, write: Callable[[], R]) -> R:
        check_write(self.untyped)
        return write()

    def _update_validated(
        self, validate: Validate, start: Start, key: str, update: Any, **options: Any
    ) -> int:
        def run(of: Collection) -> int:
            filters = options.get("array_filters")
            compiled = ValidatedUpdate(validate, start, of, update, None, filters)
            return validated_writes.update_one(of, key, compiled, options.get("ttl"))

        return self._atomic("update", run, options.get("consistency"))

    def _update_if_stored(
        self, key: str, update: Any, starts: list[str], otherwise: Callable[[], int], **options: Any
    ) -> int:
        if (
            type(key) is not str
            or self.consistency is Consistency.EVENTUAL
            or _has_wildcard(starts)
        ):
            return self._steps(otherwise)

        def version(found: Document | None) -> int:
            return self._steps(otherwise) if found is None else found.version

        stored = {ID: key} | {path: {"$exists": True} for path in starts}
        fields = [ID] if self.untyped._intercepts else None  # it saves only a transfer
        return self._call("find_one_and_update", version, stored, update, fields=fields, **options)

    def _swap_validated(self, validate: Validate, request: CASRequest, **options: Any) -> CASResult:
        run = partial(validated_writes.swap, request=request, validate=validate)
        return self._atomic("compare_and_swap", run, **options)

    def in_transaction(self, transaction: Transaction) -> TypedTransaction[T]:
        """Return a handle whose reads and writes of this collection belong to a transaction.

        Args:
            transaction: A transaction of this collection's database.
        """
        return TypedTransaction(self, transaction)

    # --- the definition ---

    @property
    def name(self) -> str:
        """The collection's name."""
        return self._name

    @property
    def consistency(self) -> Consistency:
        """The collection's consistency level. See `Collection.consistency`."""
        return self.untyped.consistency

    @property
    def native_types(self) -> bool:
        """Whether the collection stores `Decimal`, `date` and naive `datetime` values."""
        return self.untyped.native_types

    @property
    def change_count(self) -> int:
        """A counter that increases with every change to this collection."""
        return self.untyped.change_count

    @property
    def schema(self) -> Schema | None:
        """A copy of the collection's schema, or None. Use `evolve` to change it."""
        return self.untyped.schema

    @property
    def shard(self) -> bool:
        """False if the collection belongs on one shard of a sharded MongoDB."""
        return self.untyped.shard

    @property
    def indexes(self) -> list[IndexInfo]:
        """The collection's indexes, in the order in which they were created."""
        return self.untyped.indexes

    def migrate_types(self, types: Mapping[str, str] | None = None) -> TypedCollection[T]:
        """Convert to native types, and return a new handle. See `Collection.migrate_types`.

        Args:
            types: Paths and their types, in addition to those that the class declares.

        Raises:
            QueryError: The class does not declare one of these paths.
        """
        return TypedCollection(self.untyped.migrate_types(self._new_types(types)), self._binding)

    def _new_types(self, more: Mapping[str, str] | None) -> dict[str, str]:
        given = checked_types({} if more is None else more)
        types = {self._binding.root.resolve(path)[0]: kind for path, kind in given.items()}
        named = [path.partition(f".{ANY_FIELD}")[0] for path in types if path != ANY_FIELD]
        self._checks.require_declared(paths.of_projection(named))
        return native_paths(self._binding.root) | types

    def evolve(self, new_schema: Schema | Mapping[str, Any] | None) -> None:
        """Change the collection's schema. See `Collection.evolve`."""
        self.untyped.evolve(new_schema)
        self._read_definition()

    def fill_defaults(self, *, batch_size: int = 1000, timeout: Timeout = None) -> int:
        """Store the type's defaults in the documents that lack them, so that queries see them.

        It adds fields at any depth, and keeps all stored values, also those of concurrent writes.
        After an error, the earlier batches stay, and another call does the rest.

        Args:
            batch_size: The maximum number of documents that are read and written together.
            timeout: The time limit of the entire call, in seconds.

        Returns:
            The number of documents that were changed.

        Raises:
            SchemaError: A document is not valid for the type.
        """
        run = partial(defaults.fill_defaults, complete=self._with_defaults, size=batch_size)
        count = self._atomic("update_where", run, None, timeout)
        self._sampler.expire()
        return count

    def create_index(
        self,
        fields: IndexFields,
        unique: bool = False,
        where: Filter = None,
        name: str | None = None,
    ) -> str:
        """Build an index on the stored values of fields. See `Collection.create_index`."""
        where = stored_filter(self._scope, where)
        signed = signed_fields(parse_fields(self._index_fields(fields)))
        self._checks.require_declared([*paths.of_projection(signed), *paths.of_filter(where)])
        for _, path, _ in paths.of_projection(signed) if unique else ():
            require_equality("a unique index", path, self._scope.locate(path)[1])
        name = self.untyped.create_index(signed, unique, where, name)
        self._read_definition()
        return name

    def _index_fields(self, fields: Any) -> Any:
        if isinstance(fields, str):
            return stored_projection(self._scope, [fields])[0]
        if isinstance(fields, Mapping):
            return {self._index_fields(path): each for path, each in fields.items()}
        is_list = isinstance(fields, Iterable)  # or a pair of a path and a direction
        return tuple(map(self._index_fields, fields)) if is_list else fields

    def drop_index(self, name: str) -> None:
        """Drop an index. See `Collection.drop_index`."""
        return cast(None, self._call("drop_index", _same, name))

    # --- several documents by id ---

    def add_many(
        self,
        documents: Iterable[T],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> list[str]:
        """Insert several instances atomically, as `add` does. See `Collection.add_many`."""
        ids: list[str] = []

        def pairs() -> Iterator[tuple[str, Any]]:
            for id, fields in map(self._new_pair, documents):
                ids.append(id)
                yield id, fields

        options = {"ttl": ttl, "consistency": consistency, "timeout": timeout}
        return self._call("insert_many", lambda _: ids, pairs(), **options)

    def insert_many(
        self,
        pairs: Pairs[T],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert several new documents atomically. See `Collection.insert_many`.

        `pairs` has `(id, instance)` pairs or instances whose id field is set, or is a mapping.
        """
        options = {"ttl": ttl, "consistency": consistency, "timeout": timeout}
        return self._call("insert_many", int, self._pairs(pairs, False), **options)

    def put_many(
        self,
        pairs: Pairs[T],
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Insert or replace several documents atomically. See `Collection.put_many`.

        `pairs` has `(id, instance)` pairs or instances whose id field is set, or is a mapping.
        """
        options = {"ttl": ttl, "consistency": consistency, "timeout": timeout}
        return self._call("put_many", int, self._pairs(pairs, True), **options)

    def _pairs(self, pairs: Any, overwrites: bool) -> Iterator[tuple[str, Any]]:
        for each in pairs.items() if isinstance(pairs, Mapping) else pairs:
            is_pair = isinstance(each, (tuple, list)) and len(each) == 2
            id, value = each if is_pair else (each, None)
            yield self._pair(id, value, overwrites)

    def delete_many(
        self, ids: Iterable[Id], *, consistency: Level = None, timeout: Timeout = None
    ) -> int:
        """Delete several documents atomically. See `Collection.delete_many`."""
        options = {"consistency": consistency, "timeout": timeout}
        return self._call("delete_many", int, self._keys("delete_many", ids), **options)

    # --- the mapping protocol ---

    def __getitem__(self, id: Id) -> T:
        return self._convert(self.untyped[self._binding.key(id)])

    def __setitem__(self, id: Id, value: T) -> None:
        self.put(id, value)

    def __delitem__(self, id: Id) -> None:
        del self.untyped[self._binding.key(id)]

    def __iter__(self) -> Iterator[str]:
        return iter(self.untyped)

    def __len__(self) -> int:
        return len(self.untyped)

    def __bool__(self) -> bool:
        return bool(self.untyped)

    def __contains__(self, id: object) -> bool:
        return self._binding.key(id) in self.untyped

    def keys(self) -> KeysView[str]:
        """Return a view of the ids, in id order."""
        return ScannedKeys(self)

    def values(self) -> ValuesView[T]:
        """Return a view of the instances, in id order."""
        return ScannedValues(self)

    def items(self) -> ItemsView[str, T]:
        """Return a view of the `(id, instance)` pairs, in id order."""
        return _Items(self)

    @overload
    def pop(self, key: Id) -> T: ...
    @overload
    def pop[D](self, key: Id, default: D) -> T | D: ...
    def pop(self, key: Id, default: Any = REQUIRED) -> Any:
        """Atomically delete a document and return its instance. See `Collection.pop`."""
        stored_id = self._binding.key(key)
        run = partial(take, find=lambda of: of.get(stored_id), before_write=self._item)
        taken = self._atomic("pop", run)
        if taken is None and default is REQUIRED:
            raise self.untyped._not_found(stored_id)
        return default if taken is None else taken[1]

    def popitem(self) -> tuple[str, T]:
        """Atomically delete an arbitrary document and return `(id, instance)`.

        Raises:
            NotFoundError: The collection is empty.
        """
        run = partial(take, find=lambda of: next(of.scan(limit=1), None), before_write=self._item)
        if (taken := self._atomic("popitem", run)) is None:
            raise NotFoundError(f"collection {self._name!r} is empty")
        return cast("tuple[str, T]", taken)

    def _item(self, document: Document) -> tuple[str, T]:
        return document.id, _validated(self._convert, document)

    def setdefault(self, key: Id, default: T | None = None) -> T:
        """Return an instance, inserting `default` if there is none. See `Collection.setdefault`."""
        if default is None:
            return self._call("get", self._existing, self._binding.key(key))
        return self._call("setdefault", self._convert, *self._pair(key, default, False))

    def _existing(self, document: Document | None) -> T:
        if document is None:
            raise SchemaError(f"setdefault requires a {self.type.__name__} to insert, got None")
        return self._convert(document)

    def clear(self, *, timeout: Timeout = None) -> None:
        """Delete all documents, valid or not. See `Collection.clear`."""
        return cast(None, self._call("clear", _same, timeout=timeout))

    # --- queries ---

    @takes_keywords
    def cursor(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        batch_size: int = BATCH_SIZE,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Cursor[T]:
        """Iterate over the matching instances in batches. See `Collection.cursor`."""
        options: Any = {"batch_size": batch_size, "consistency": consistency, "timeout": timeout}
        filter, sort = self._query(filter, sort)
        fields, convert = self._projection(fields)
        cursor: Cursor[Any] = self.untyped.cursor(
            filter, sort=sort, limit=limit, offset=offset, fields=fields, **options
        )
        cursor._convert = convert
        return cursor

    def distinct(
        self,
        field: str,
        filter: Filter = None,
        *,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> list[Any]:
        """Return the distinct values of a field, in its type. See `Collection.distinct`."""
        path = self._path(field)
        self._check_paths(paths.of_field(path))
        place = self._scope.root.at(field) if isinstance(field, str) else self._scope.unknown()
        options = {"consistency": consistency, "timeout": timeout}
        convert = partial(_distinct, place, path == ID != field and self._binding.has_integer_ids)
        return self._call("distinct", convert, path, self._filter(filter), **options)

    def aggregate(
        self, pipeline: Objects, *, consistency: Level = None, timeout: Timeout = None
    ) -> list[dict[str, Any]]:
        """Run a pipeline, and return dicts of stored values. See `Collection.aggregate`."""
        stages = self._pipeline(pipeline)
        return self._call("aggregate", _same, stages, consistency=consistency, timeout=timeout)

    def aggregate_cursor(
        self,
        pipeline: Objects,
        *,
        batch_size: int = BATCH_SIZE,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> Cursor[dict[str, Any]]:
        """Iterate over the results of a pipeline. See `Collection.aggregate_cursor`."""
        options: Any = {"batch_size": batch_size, "consistency": consistency, "timeout": timeout}
        return self.untyped.aggregate_cursor(self._pipeline(pipeline), **options)

    @takes_keywords
    def explain(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        pipeline: Objects | None = None,
        timeout: Timeout = None,
    ) -> dict[str, Any]:
        """Run a query and report its plan. See `Collection.explain`."""
        options = {"pipeline": self._pipeline(pipeline), "timeout": timeout}
        filter, sort = self._query(filter, sort)
        return self._call(
            "explain", _same, filter, sort=sort, limit=limit, offset=offset, **options
        )

    def search(
        self,
        text: str,
        fields: SearchFields = None,
        limit: int | None = None,
        *,
        timeout: Timeout = None,
    ) -> list[TypedSearchHit[T]]:
        """Run a full-text search, and return the best matches first. See `Collection.search`."""

        def convert(hits: Any) -> list[TypedSearchHit[T]]:
            return [
                TypedSearchHit(hit.id, self._convert(hit.document), hit.score, hit.highlights)
                for hit in hits
            ]

        if isinstance(fields, Mapping):
            fields = {self._path(name): weight for name, weight in fields.items()}
        elif isinstance(fields, Iterable):
            fields = [*map(self._path, [fields] if isinstance(fields, str) else fields)]
        self._check_paths(paths.of_projection(fields))
        return self._call("search", convert, text, fields, limit, timeout=timeout)

    def watch(
        self,
        filter: Filter = None,
        since: str | int | ChangeEvent | TypedChangeEvent[T] | None = None,
    ) -> TypedWatch[T]:
        """Open a change stream whose events have instances. See `Collection.watch`."""
        start = since.untyped if isinstance(since, TypedChangeEvent) else since
        convert = partial(TypedWatch, convert=self._convert)
        matching = stored_filter(self._scope, filter)
        self._checks.require_declared(paths.of_filter(matching))
        return self._call("watch", convert, matching, start)

    def _pipeline(self, pipeline: Any) -> Any:
        stages = stored_pipeline(self._scope, pipeline)
        self._review(self._checks.of_query(paths.of_pipeline(stages)))
        return stages

    def _path(self, path: Any) -> Any:
        return self._scope.locate(path)[0] if isinstance(path, str) else path

    # --- writes by filter ---

    def _atomic[R](
        self,
        name: str,
        function: Callable[[Collection], R],
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> R:
        """Run a write of filtered_writes.py as a call of the method `name`."""
        check_write(self.untyped)
        self.untyped._check_level(consistency, True)
        return within(timeout, lambda: _run_as(name, self.untyped, function))

    def _returned(self, fields: Iterable[str] | None) -> Callable[[Document], T]:
        if fields is None:
            return partial(_validated, self._convert)
        fields, convert = self._projection(fields)
        part: Any = returned_part(fields)
        return lambda document: _validated(convert, part(document))

    @takes_keywords
    def find_one_and_update(
        self,
        filter: Mapping[str, Any],
        update: Update,
        *,
        sort: SortOrder = None,
        upsert: bool = False,
        return_new: bool = True,
        exclude_unset: bool = True,
        fields: Iterable[str] | None = None,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> T | None:
        """Atomically update and return the first match. See `Collection.find_one_and_update`.

        For `exclude_unset`, see `update`.

        Raises:
            SchemaError: The new document, or the one to return, is not valid for the type. Nothing
                was changed.
        """
        matching, order = self._query(filter, sort, writes=True)
        changes, filters, starts, is_harmless = self._update(
            update, None, exclude_unset, array_filters
        )
        check_filtered_write(matching, changes)
        is_simple = return_new and fields is None and filters is None and not (upsert or starts)
        if is_harmless and is_simple and ttl is None and consistency is None and timeout is None:
            claimed = self._binding.try_claim(
                self.untyped, matching, changes, order, CompiledUpdate
            )
            if claimed is not NotImplemented:
                return claimed  # type: ignore[no-any-return]
        convert = self._returned(fields)
        claim = partial(
            ValidatedClaim,
            as_given if is_harmless else self._validator(),
            self._start(starts),
            create=partial(self._new_document, matching, starts),
            convert=convert,
            return_new=return_new,
            needs_revision=self._binding.revision is not None,
        )
        write = partial(update_first, sort=order, upsert=upsert, return_new=return_new, ttl=ttl)
        run = partial(_claim_in, claim, write, changes, matching, filters)
        found = self._atomic("find_one_and_update", run, consistency, timeout)
        return None if found is None else convert(found)

    @takes_keywords
    def find_one_and_delete(
        self,
        filter: Mapping[str, Any],
        *,
        sort: SortOrder = None,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> T | None:
        """Atomically delete and return the first match. See `Collection.find_one_and_delete`.

        Raises:
            SchemaError: The document is not valid for the type. It was not deleted.
        """
        matching, order = self._query(filter, sort, writes=True)
        run = partial(take, filter=matching, sort=order, before_write=self._returned(fields))
        return cast("T | None", self._atomic("find_one_and_delete", run, consistency, timeout))

    def update_where(
        self,
        filter: Mapping[str, Any],
        fields: Update,
        *,
        exclude_unset: bool = True,
        limit: int | None = None,
        upsert: bool = False,
        array_filters: Objects | None = None,
        batch_size: int | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Atomically update all matching documents. See `Collection.update_where`.

        For `exclude_unset`, see `update`. An upsert inserts a document with all defaults.

        Raises:
            SchemaError: A document would not be valid for the type. Its batch was not changed.
            ConflictError: Other writers kept changing the documents while they were validated.
        """
        matching = self._filter(filter, writes=True)
        update, filters, starts, is_harmless = self._update(
            fields, None, exclude_unset, array_filters
        )
        options = given({"limit": limit, "array_filters": filters, "batch_size": batch_size})
        inserts = upsert and limit != 0
        revalidates = type(fields) is dict and not fields
        is_direct = is_harmless and not revalidates
        if is_direct and not (inserts or starts):
            options |= {"consistency": consistency, "timeout": timeout}
            return self._call("update_where", int, matching, update, **options)

        def run(of: Collection) -> int:
            validate = as_given if is_direct else self._validator(revalidates)
            create = partial(self._new_document, matching, starts)
            arguments = self._start(starts), of, update, matching, filters
            compiled = ValidatedUpdate(validate, *arguments, create=create)
            write: Callable[..., int] = partial(validated_writes.update_matches, of, compiled)
            if is_direct and not _may_lack(of, matching, starts):
                write = partial(of.update_where, fields=update, **options)
            elif batch_size is None:
                write = partial(write, limit=limit)
            else:
                write = partial(write_all, of, write=write, size=batch_size, limit=limit)
            if not inserts:
                return write(matching)
            return update_or_insert(of, matching, compiled, write)

        check_filtered_write(matching, update)
        return self._steps(lambda: self._atomic("update_where", run, consistency, timeout))

    def delete_where(
        self,
        filter: Mapping[str, Any],
        *,
        limit: int | None = None,
        batch_size: int | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> int:
        """Atomically delete all matching documents. See `Collection.delete_where`."""
        options = {"limit": limit, "consistency": consistency, "timeout": timeout}
        return self._call(
            "delete_where", int, self._filter(filter, writes=True), batch_size=batch_size, **options
        )

    # --- columns ---

    def _table(self, fields: Iterable[str] | None, filter: Filter) -> tuple[Any, Any]:
        names = stored_projection(self._scope, fields)
        self._check_paths(paths.of_projection(names))
        if isinstance(names, list) and not any(str(each).startswith("-") for each in names):
            for _, path, _ in paths.of_projection(names):
                self._scope.below(self._scope.root).locate(path)
        else:
            self._scope.whole()
        if (id := self._binding.id) is not None:  # a table has the ids in the column `_id`
            names = selecting_id(names, id.aliases)
        return names, self._filter(filter)

    def column(self, path: str, filter: Filter = None, *, timeout: Timeout = None) -> Any:
        """Return the stored values of a field as a NumPy array. See `Collection.column`."""
        self._check_paths(paths.of_projection(stored := self._path(path)))
        return self._call("column", _same, stored, self._filter(filter), timeout=timeout)

    def to_arrow(
        self, fields: Iterable[str] | None = None, filter: Filter = None, *, timeout: Timeout = None
    ) -> Any:
        """Return stored values as a `pyarrow.Table`. See `Collection.to_arrow`."""
        return self._call("to_arrow", _same, *self._table(fields, filter), timeout=timeout)

    def to_pandas(
        self, fields: Iterable[str] | None = None, filter: Filter = None, *, timeout: Timeout = None
    ) -> Any:
        """Return stored values as a `pandas.DataFrame`. See `Collection.to_pandas`."""
        return self._call("to_pandas", _same, *self._table(fields, filter), timeout=timeout)

    def import_file(self, path: Paths, **options: Unpack[ImportOptions]) -> ImportReport:
        """Import a file with the types and checks of the model. See `Collection.import_file`."""
        check_write(self.untyped)
        run = load(TYPED_IMPORT_FILE)
        report: ImportReport = run(self, path, options)
        return report

    def put_arrow(
        self,
        data: Any,
        id_field: str = ID,
        *,
        auto_id: bool = False,
        timezone: str | None = None,
        timeout: Timeout = None,
    ) -> int:
        """Store the rows of a table, as `import_file` does. See `Collection.put_arrow`.

        All rows are validated before the first is stored.
        """
        put: Callable[..., int] = load(TYPED_PUT_ARROW)
        run = partial(put, self, data=data, id_field=id_field, auto_id=auto_id, timezone=timezone)
        return self._steps(lambda: self._atomic("put_arrow", run, None, timeout))

    def export_file(
        self,
        path: str | os.PathLike[str],
        *,
        format: str | None = None,
        filter: Filter = None,
        id_field: str | None = None,
        schemas: bool = False,
    ) -> int:
        """Write stored values to a file. See `Collection.export_file`."""
        options = {"format": format, "id_field": id_field, "schemas": schemas}
        return self._call("export_file", int, path, filter=self._filter(filter), **options)

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any:
        self._scope.whole()
        return self.untyped.__arrow_c_stream__(requested_schema)


@cache
def _local(name: str) -> Method:
    return dataclasses.replace(METHODS[name], push_down=False)


def _run_as[T](name: str, collection: Collection, function: Callable[[Collection], T]) -> T:
    """Run a function in this process as a call of a method, with its checks and tracing."""
    result: T
    collection._check_writable()
    if isinstance(collection, ProxyCollection):
        call = Call(_local(name), collection._inner, (), {}, lambda of: _run_as(name, of, function))
        result = collection._around(call)
    elif collection._intercepts:
        handle = getattr(collection, "_moved", None)  # set in a forked child
        handle = collection if handle is None else handle
        result = handle._backend.intercept(Call(_local(name), handle, (), {}, function))
    else:
        result = function(collection)
    return result


def _claim_in(
    claim: Callable[..., ValidatedClaim],
    write: Callable[..., Document | None],
    update: Any,
    filter: Any,
    array_filters: Any,
    of: Collection,
) -> Document | None:
    """As a closure, its variables would slow down the claims that do not need it."""
    return write(of, claim(of, update, of._plain_filter(filter), array_filters))


def _validated[T](convert: Callable[[Document], T], document: Document) -> T:
    """Build an instance before its claim, so that the call cannot raise after it has written."""
    try:
        return convert(document)
    except SchemaError as error:
        error.amend(effect=NOTHING_CHANGED, remedy="Fix or delete it through `untyped`")
        raise


def _has_wildcard(starts: list[str]) -> bool:
    """Whether a path has a position such as `$[]`, which no filter can test."""
    return any("$" in path for path in starts)


def _may_lack(collection: Collection, filter: Any, starts: list[str]) -> bool:
    """Whether a match of the filter may lack one of these paths."""
    if not starts or _has_wildcard(starts):
        return bool(starts)
    missing = {"$or": [{path: {"$exists": False}} for path in starts]}
    return collection.find_one({"$and": [filter, missing]}, fields=[ID]) is not None


def _same[R](result: R) -> R:
    return result


def _distinct(place: Place, are_integer_ids: bool, stored: list[Any]) -> list[Any]:
    """Convert the distinct stored values of a field, and restore their order."""
    if are_integer_ids:
        return sorted(map(int, stored))
    values = [place.element.decode(each) for each in stored]
    if (kind := next(filter(place.misorders, place.classes), None)) is not None:
        values = list(dict.fromkeys(values)) if kind is Decimal else values
        with suppress(TypeError, ArithmeticError):  # some have another type, or are NaN
            values = sorted(
                values, key=lambda each: (True, each) if type(each) is kind else (False,)
            )
    return values


class _Items[T](ItemsView[str, T]):
    """The ids and instances, as a scan yields them."""

    __slots__ = ()
    __repr__ = lazy_repr("ItemsView")
    _mapping: TypedCollection[T]

    def __iter__(self) -> Iterator[tuple[str, T]]:
        for document in self._mapping.untyped.scan():
            yield document.id, self._mapping._convert(document)
