"""The typed methods that a collection and a transaction have in common."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, overload
from uuid import UUID

from velocity._core.document import Document
from velocity._core.engine import (
    CASResult,
    check_filtered_write,
    check_paths,
    check_replacement,
    check_update,
    checked_query,
)
from velocity._core.errors import DuplicateKeyError, NotFoundError, SchemaError
from velocity._core.foreign import Fields, TimeToLive
from velocity._core.usage import PymongoRemedies, advisory, check_ids
from velocity.py.api.checks import paths
from velocity.py.api.checks.arguments import takes_keywords
from velocity.py.api.checks.sampling import Check, sampler_of
from velocity.py.api.collection import Collection, Filter, Level, Objects
from velocity.py.api.methods import DefinitionChanges, Timeout
from velocity.py.api.typed import defaults, origins
from velocity.py.api.typed.assignments import check_assignments
from velocity.py.api.typed.harmless import harmless_test
from velocity.py.api.typed.legacy import LegacyScope
from velocity.py.api.typed.pipelines import selecting_id, stored_projection
from velocity.py.api.typed.query_checks import checks_of
from velocity.py.api.typed.results import TypedCASResult, TypedResult, TypedScan
from velocity.py.api.typed.scope import Scope
from velocity.py.api.typed.translations import translations_of
from velocity.py.api.typed.unfilled import instance_reader
from velocity.py.api.typed.updates import stored_array_filters, stored_fields
from velocity.py.api.typed.validation import (
    Start,
    Validate,
    ValidatedUpdate,
    as_given,
    validate_result,
)
from velocity.py.api.writes.filtered_writes import APPLICATION_LEASE
from velocity.py.api.writes.revisions import check_request_alone
from velocity.py.api.writes.swap import checked_swap
from velocity.py.language.arguments import SortOrder
from velocity.py.language.id_field import ID
from velocity.py.language.updates import Change, read_update
from velocity.py.language.upsert import new_document
from velocity.py.records.results import CASRequest
from velocity.py.schema.binding import Binding
from velocity.py.schema.field_rules import rule_of
from velocity.py.schema.validated import Declarations, ReadStored

if TYPE_CHECKING:
    from velocity.py.api.transactions.transaction import Transaction


Id = str | int | UUID  # other types than str require an id field
Update = Fields | Sequence[Mapping[str, Any]]  # fields, operators or a pipeline
# An update, its array filters, the paths whose defaults it needs, and whether it is harmless.
type StoredUpdate = tuple[Any, Any, list[str], bool]

DEFINITION_LEASE = 1.0  # seconds until a handle notices the indexes and schemas of other processes


class TypedDocuments[T](PymongoRemedies):
    """Each method converts its arguments, makes one untyped call, and converts its result.

    Attributes:
        type: The type of the instances.
    """

    def __init__(self, collection: Collection, binding: Binding[T], declared: Declarations) -> None:
        name, kind = collection.name, LegacyScope if collection._is_legacy else Scope
        self.type = binding.model
        self._collection, self._name, self._binding = collection, name, binding
        self._declared = declared
        self._read_stored: ReadStored = collection.get  # the document that a write replaces
        self._scope = kind(binding.root, binding.form, binding, source=(name, binding))
        self._translations = translations_of(binding, kind)
        self._plain_sort: SortOrder = None  # the last that needed no translation and no check
        self._direct: Collection | None = None  # if set, `get` and `put` may skip `_call`
        self._convert: Callable[[Document], T] = instance_reader(collection, binding)
        self._sampler = sampler_of(collection)
        self._may_wait = True  # False in the copies that run on an event loop
        self._parts, self._has_id_field = self._sampler.parts, binding.id is not None
        self._marks_parts = bool(binding.version or binding.revision)
        self._rule = rule_of(binding.hint)
        self._checks = checks_of(self._sampler, self._rule, binding)
        self._settled = self._checks.settled[paths.MATCHED]
        self._is_harmless = harmless_test(self._rule, binding.root)

    def _method(self, name: str) -> Callable[..., Any]:
        """Return the untyped method of this name."""
        raise NotImplementedError

    def _call[R](self, name: str, convert: Callable[[Any], R], /, *args: Any, **options: Any) -> R:
        """Make the untyped call. A method must return this result as it is (aio/typed.py)."""
        return convert(self._method(name)(*args, **given(options)))

    def _steps[R](self, write: Callable[[], R]) -> R:
        """Like `_call`, for a write that takes several untyped calls."""
        return write()

    def _review(self, checks: list[Check]) -> None:
        """Make checks, which may read documents, and report their findings."""
        self._sampler.review(self._collection, checks, self._may_wait)

    def _check_paths(self, uses: Iterable[paths.Use]) -> None:
        if checks := self._checks.of_query(uses):
            self._review(checks)

    def _read_definition(self) -> None:
        """Read what the schema and the indexes declare."""
        declared = self._declared
        change, start = DefinitionChanges.last, monotonic()
        schema, indexes = self._collection.schema, self._collection.indexes
        fields = {} if schema is None else schema.fields
        indexed = (path.removeprefix("-") for index in indexes for path in index.fields)
        declared.names = {*fields, *(path.partition(".")[0] for path in indexed)}
        declared.defaults = given({name: each.default for name, each in fields.items()})
        declared.allowed = frozenset(fields) if schema is not None and schema.strict else None
        declared.change, declared.expires = change, start + DEFINITION_LEASE

    def _current(self) -> Declarations:
        """Return the declarations for a write. They decide whether it stores the id field."""
        declared = self._declared
        if self._has_id_field:
            if declared.change is not DefinitionChanges.last or declared.expires < monotonic():
                with advisory():
                    self._read_definition()
        return declared

    def _validator(self, revalidates: bool = False) -> Validate:
        """Return the validation of the results of an update."""
        return partial(validate_result, self._binding, self._name, self._declared, revalidates)

    def _start(self, starts: list[str]) -> Start:
        """Return the step that gives a document its defaults at these paths."""
        return partial(defaults.started, self._with_defaults, starts)

    def _with_defaults(self, document: Document) -> Any:
        return self._binding.with_defaults(self._name, document, self._declared)

    def _update_validated(
        self, validate: Validate, start: Start, key: str, update: Any, **options: Any
    ) -> int:
        """Like the untyped `update`, but store the validated result."""
        raise NotImplementedError

    def _update_if_stored(
        self, key: str, update: Any, starts: list[str], otherwise: Callable[[], int], **options: Any
    ) -> int:
        """Make a harmless update as one call if the document has the paths `starts`."""
        return self._steps(otherwise)

    def _swap_validated(self, validate: Validate, request: CASRequest, **options: Any) -> CASResult:
        """Like `_update_validated`, for `compare_and_swap`."""
        raise NotImplementedError

    def _optional(self, document: Document | None, default: Any = None) -> Any:
        return default if document is None else self._convert(document)

    def _keys(self, method: str, ids: Iterable[Id]) -> Any:
        if self._binding.id is None or isinstance(ids, str) or not isinstance(ids, Iterable):
            return ids
        check_ids(method, ids)
        return [self._binding.key(id) for id in ids]

    def _pair(self, id: Any, value: T | None, overwrites: bool = True) -> tuple[str, Any]:
        """Return the id and the fields to store. Without a value, `id` is the instance."""
        binding = self._binding
        if value is None:
            value, id = id, binding.own_id(id)
            if id is None:
                raise SchemaError(
                    f"a write to {self._name!r} requires an id and an instance, or an instance "
                    "whose id field is set. Use add() to generate an id"
                )
        elif self._has_id_field:
            id = binding.key(id)
            if (own := binding.own_id(value)) not in (None, id):
                raise SchemaError(
                    f"the id must be that of the instance, {own!r:.80}, got {id!r:.80}",
                    remedy="Pass the instance alone to use its own id, or clear its id field to "
                    "store a copy",
                )
        if overwrites and type(value) is Document:
            check_replacement(self._name, id, value)
        if overwrites and (origins.TRACKED or self._parts or self._marks_parts):
            origins.check_overwrite(self._collection, binding, id, value)
        read_stored = self._read_stored if overwrites else None
        declared = self._current() if self._has_id_field else self._declared  # saves a call
        return id, binding.fields(self._name, id, value, declared, False, read_stored)

    def _new_pair(self, value: T) -> tuple[str, Any]:
        id = self._binding.own_id(value) or self._binding.new_id()
        return id, self._binding.fields(self._name, id, value, self._current(), new=True)

    def _new_document(self, filter: Any, starts: list[str], change: Change) -> Document:
        """Return the document that an upsert inserts, with the schema's and the type's defaults."""
        binding, declared = self._binding, self._current()
        change = defaults.Inserting(change, binding, declared, starts)
        new = new_document(filter, change, binding.new_id)
        return Document(new.id, binding.completed(self._name, new.id, new.fields, declared))

    def _projection(self, fields: Any) -> tuple[Any, Callable[[Document], T]]:
        """Return the stored form of `fields`, and the conversion of the results."""
        if fields is None or fields == {}:
            return fields, self._convert
        fields = stored_projection(self._scope, fields)
        self._check_paths(paths.of_projection(fields))
        convert = origins.part_reader(self._collection, self._binding, fields)
        if (allowed := self._declared.allowed) is not None:  # a strict schema rejects other names
            specials = {name for each in self._binding.specials for name in each.aliases}
            fields = selecting_id(fields, specials - allowed)
        return fields, convert

    def _filter(self, filter: Filter, writes: bool = False) -> Any:
        if writes:
            check_filtered_write(filter)
        stored = self._translations.filter(filter)
        if writes:  # a validated write makes no untyped call
            check_paths(self._collection, stored, None, None, None, self._may_wait)
        if type(stored) is dict and not self._settled.issuperset(stored):
            self._check_paths(paths.of_filter(stored))
        return checked_query(self._collection, stored, self._may_wait)

    def _query(self, filter: Filter, sort: SortOrder, writes: bool = False) -> tuple[Any, Any]:
        order = sort
        if sort is not None and sort is not self._plain_sort:
            order = self._translations.sort(sort)
            if order and (checks := self._checks.of_sort(order)):
                self._review(checks)
            elif type(order) is str:
                self._plain_sort = sort
        return self._filter(filter, writes), order

    def _update(
        self, given: Any, key: str | None, exclude_unset: bool, array_filters: Any
    ) -> StoredUpdate:
        if array_filters is None and self._translations.is_ready(given):
            return given, None, [], True
        if origins.TRACKED or self._parts or self._marks_parts:
            value = given.get("$set", given) if type(given) is dict else given
            if type(value) is not dict and not (exclude_unset and origins.has_entire_fields(value)):
                origins.check_overwrite(self._collection, self._binding, key, value)
        update = self._translations.update(given, key, exclude_unset)
        if array_filters is not None:
            array_filters = stored_array_filters(self._scope, given, array_filters)
        checks, starts = self._checks.of_update(update, array_filters)
        if checks:
            self._review(checks)
        if update is not given:  # otherwise it has only scalars of the declared types
            check_assignments(self._name, self._binding.root, given, exclude_unset)
        return update, array_filters, starts, self._is_harmless(update)

    @overload
    def get(self, id: Id, default: None = None, *, consistency: Level = None) -> T | None: ...
    @overload
    def get[D](self, id: Id, default: D, *, consistency: Level = None) -> T | D: ...
    def get(self, id: Id, default: Any = None, *, consistency: Level = None) -> Any:
        """Return the instance with this id, or `default`. See `Collection.get`."""
        if self._direct is not None and consistency is None:
            document = self._direct.get(self._binding.key(id))
            return default if document is None else self._convert(document)
        convert = self._optional if default is None else partial(self._optional, default=default)
        return self._call("get", convert, self._binding.key(id), consistency=consistency)

    def get_many(self, ids: Iterable[Id], *, consistency: Level = None) -> list[T | None]:
        """Return the instances with these ids, None for missing ones. See `Collection.get_many`."""
        return self._call(
            "get_many",
            lambda found: list(map(self._optional, found)),
            self._keys("get_many", ids),
            consistency=consistency,
        )

    def add(
        self,
        value: T,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> str:
        """Insert an instance and return its id. See `Collection.add`.

        The id is generated unless the instance's id field is set. An id that already exists raises
        `DuplicateKeyError`.
        """
        id, stored = self._new_pair(value)
        if self._binding.id is None:
            return self._call("add", str, stored, ttl=ttl, consistency=consistency)
        return self._call("insert", lambda _: id, id, stored, ttl=ttl, consistency=consistency)

    def insert(
        self,
        id: Id | T,
        value: T | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert a new document, and return its version. See `Collection.insert`.

        An instance whose id field is set can be passed alone.
        """
        pair = self._pair(id, value, overwrites=False)
        return self._call("insert", int, *pair, ttl=ttl, consistency=consistency)

    def put(
        self,
        id: Id | T,
        value: T | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Insert or replace a document, and return its new version. See `Collection.put`.

        An instance whose id field is set can be passed alone. Its version field is ignored.
        """
        key, stored = self._pair(id, value)
        if self._direct is not None and ttl is None and consistency is None:
            return self._direct.put(key, stored)
        return self._call("put", int, key, stored, ttl=ttl, consistency=consistency)

    def replace(
        self,
        id: Id | T,
        value: T | None = None,
        *,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
    ) -> int:
        """Replace an existing document, and return its new version. See `Collection.replace`.

        An instance whose id field is set can be passed alone. Its version field is ignored.
        """
        return self._call("replace", int, *self._pair(id, value), ttl=ttl, consistency=consistency)

    def update(
        self,
        id: Id,
        fields: Update,
        *,
        exclude_unset: bool = True,
        upsert: bool = False,
        ttl: TimeToLive | None = None,
        array_filters: Objects | None = None,
        consistency: Level = None,
    ) -> int:
        """Atomically change fields of a document. See `Collection.update`.

        `fields` may be an instance of any model. A pydantic instance writes only the fields that
        were set in it. With `exclude_unset=False`, it also writes its defaults, except None in
        another class than the collection's. Operators start from the value that a read returns.

        An upsert inserts a document with all defaults, from which its operators start.

        Raises:
            SchemaError: The document would not be valid for the type, get an undeclared field, or
                not read back as it was given. Nothing was changed.
        """
        key = self._binding.key(id)
        update, filters, starts, is_harmless = self._update(
            fields, key, exclude_unset, array_filters
        )
        options = {"ttl": ttl, "consistency": consistency}
        if is_harmless and not (upsert or starts):
            return self._call("update", int, key, update, array_filters=filters, **options)
        check_update(update, key)
        write: Callable[..., int] = self._method("update")
        if starts or not is_harmless:
            validate = as_given if is_harmless else self._validator()
            write = partial(self._update_validated, validate, self._start(starts))

        def run() -> int:
            with self._collection._attempts("update", APPLICATION_LEASE) as attempts:
                while attempts.begin():  # exactly one of these calls takes effect
                    with suppress(*[NotFoundError] if upsert else []):
                        return write(key, update, **given({"array_filters": filters, **options}))
                    change = read_update(update, None, filters)
                    new = self._new_document({ID: key}, starts, change).fields
                    with suppress(DuplicateKeyError):
                        return int(self._method("insert")(key, new, **given(options)))

        if is_harmless and starts and filters is None:
            return self._update_if_stored(key, update, starts, run, **options)
        return self._steps(run)

    def delete(self, id: Id, *, consistency: Level = None) -> bool:
        """Delete a document. Return True if it existed. See `Collection.delete`."""
        return self._call("delete", bool, self._binding.key(id), consistency=consistency)

    def compare_and_swap(
        self,
        id: Id | CASRequest,
        expected: T | Mapping[str, Any] | None = None,
        value: T | Mapping[str, Any] | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Level = None,
        *,
        expected_revision: str | None = None,
    ) -> TypedCASResult[T]:
        """Write a document if it is as expected. See `Collection.compare_and_swap`.

        `expected` and `value` are instances, or dicts of some fields. Without `expected_version`
        and `expected_revision`, the version and revision fields of `expected` specify them, or else
        those of `value`.

        Raises:
            SchemaError: `value` was read with `fields`, or the result is not valid for the type.
        """
        if isinstance(id, CASRequest):
            check_request_alone(expected_revision)
            *request, revision = vars(id).values()
            request.append(consistency)
            return self.compare_and_swap(*request, expected_revision=revision)
        binding, key = self._binding, self._binding.key(id)
        if binding.is_part(value):
            raise SchemaError(
                "value was read with fields=, and would reset the other fields to their defaults. "
                "Read the entire document, or pass a dict of the fields to change"
            )
        if expected_version is None and expected_revision is None:
            expected_version = binding.own_version(expected) or binding.own_version(value)
            expected_revision = binding.own_revision(expected) or binding.own_revision(value)
        is_insert = expected is None and not expected_version and expected_revision is None
        merges = not (replace or is_insert or value is None)
        fields: Any = value
        is_patch = merges and (isinstance(value, Mapping) or not binding.is_instance(value))
        if is_patch:
            fields = self._patch_fields(key, value)
        elif value is not None:
            fields = self._pair(key, fields, overwrites=not is_insert)[1]
        old = None if expected is None else stored_fields(self._scope, expected, key, False)
        read = partial(binding.read, self._name, key)
        if is_patch and not self._is_harmless(fields):
            terms = CASRequest(key, old, fields, expected_version, False, ttl, expected_revision)
            level = given({"consistency": consistency})
            swap = partial(self._swap_validated, self._validator(), terms, **level)
            return self._steps(lambda: TypedCASResult(swap(), read))
        return self._call(
            "compare_and_swap",
            lambda result: TypedCASResult(result, read),
            key,
            old,
            fields,
            expected_version,
            replace,
            ttl,
            consistency=consistency,
            expected_revision=expected_revision,
        )

    def _patch_fields(self, key: str, patch: Any) -> Any:
        """Return the stored fields that a dict, or an instance of another class, changes."""
        if not isinstance(patch, Mapping) and not origins.has_entire_fields(patch):
            origins.check_overwrite(self._collection, self._binding, key, patch)
        fields = stored_fields(self._scope, patch, key)
        check_assignments(self._name, self._binding.root, patch, True)
        return fields

    def scan(
        self,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
        *,
        consistency: Level = None,
    ) -> Iterator[T]:
        """Iterate over instances in the order of their ids as strings. See `Collection.scan`."""
        convert = partial(TypedScan, convert=self._convert)
        bounds = prefix, start, end
        return self._call("scan", convert, *bounds, reverse, limit, consistency=consistency)

    @takes_keywords
    def find(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> TypedResult[T]:
        """Return the matching instances and their ids. See `Collection.find`.

        A field that `fields` omits needs a default value in the type.
        """
        fields, convert = self._projection(fields)
        matching, order = self._query(filter, sort)
        return self._call(
            "find",
            partial(TypedResult._of, convert, self._scope),
            matching,
            sort=order,
            limit=limit,
            offset=offset,
            fields=fields,
            consistency=consistency,
            timeout=timeout,
        )

    @takes_keywords
    def find_one(
        self,
        filter: Filter = None,
        *,
        sort: SortOrder = None,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
        timeout: Timeout = None,
    ) -> T | None:
        """Return the first matching instance, or None. See `Collection.find_one`."""
        fields, convert = self._projection(fields)
        options = {"fields": fields, "consistency": consistency, "timeout": timeout}
        matching, order = self._query(filter, sort)
        return self._call(
            "find_one",
            lambda document: None if document is None else convert(document),
            matching,
            sort=order,
            **options,
        )

    def count(
        self, filter: Filter = None, *, consistency: Level = None, timeout: Timeout = None
    ) -> int:
        """Return the number of documents that match a filter. See `Collection.count`."""
        options = {"consistency": consistency, "timeout": timeout}
        return self._call("count", int, self._filter(filter), **options)


class TypedTransaction[T](TypedDocuments[T]):
    """A typed collection within a transaction, as returned by `TypedCollection.in_transaction`.

    Its calls are those of the `Transaction`, so they do not accept `consistency`.

    Attributes:
        type: The type of the instances.
    """

    def __init__(self, of: TypedDocuments[T], transaction: Transaction) -> None:
        super().__init__(of._collection, of._binding, of._declared)
        self._transaction = transaction
        self._read_stored = self._method("get")

    def _method(self, name: str) -> Callable[..., Any]:
        return partial(getattr(self._transaction, name), self._name)

    def _update_validated(
        self, validate: Validate, start: Start, key: str, update: Any, **options: Any
    ) -> int:
        if (old := self._transaction.get(self._name, key)) is not None:
            filters = options.get("array_filters")
            compiled = ValidatedUpdate(validate, start, self._collection, update, None, filters)
            _, fields = compiled.write_of(old)
            if compiled.has_corrected:
                ttl = options.get("ttl")
                return self._transaction._write("rewrite", self._name, key, fields, ttl)
        return self._transaction.update(self._name, key, update, **options)

    def _swap_validated(self, validate: Validate, request: CASRequest, **options: Any) -> CASResult:
        swap = checked_swap(self._transaction._handle(self._name), request)
        if (old := self._transaction.get(self._name, request.key)) is not None and swap.holds(old):
            request = dataclasses.replace(request, value=validate(old, swap.write(old)[1]))
        return self._transaction.compare_and_swap(self._name, request, **options)

    def contains(self, id: Id) -> bool:
        """Return True if the document exists. See `Transaction.contains`."""
        return self._call("contains", bool, self._binding.key(id))


def given(options: dict[str, Any]) -> dict[str, Any]:
    """Omit the options that have their default. Calls without options take faster paths."""
    return {name: value for name, value in options.items() if value is not None}
