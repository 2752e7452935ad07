"""Stages that write their input to a collection: $out and $merge."""

import json
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from datetime import date
from decimal import Decimal
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import (
    ConflictError,
    DuplicateKeyError,
    QueryError,
    UniqueError,
    document_exists,
)
from velocity._core.limits import check, checked, held, unlimited
from velocity._core.suggestions import similar
from velocity._core.usage import unchecked
from velocity.py.language.aggregate.lookup import other_collection
from velocity.py.language.aggregate.registry import (
    Context,
    Stage,
    Target,
    compile_stages,
    run_stages,
    stage,
)
from velocity.py.language.arguments import ANY_ORDER
from velocity.py.language.expressions.conversions import number_text, time_text
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_path,
    is_nullish,
    kind_of,
    value_at,
)
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.decimals import EXACT
from velocity.py.values.ids import new_id
from velocity.py.values.ordering import is_number, order_key

Operation = tuple[Any, ...]  # an item of Backend.apply

_WHEN_NOT_MATCHED = ("insert", "discard", "fail")


def id_text(value: Any) -> str:
    """Convert an `_id` value to a document id, which must be a string. Objects become JSON."""
    if value is MISSING:
        return new_id()
    if isinstance(value, str):
        return value
    if is_number(value):
        return number_text(value)
    if isinstance(value, Decimal):  # equal numbers must have one id
        return number_text(EXACT.normalize(value))
    if isinstance(value, date):
        return time_text(value)
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=id_text)


def _split(document: Fields) -> tuple[str, Fields]:
    fields = dict(document)
    return id_text(fields.pop("_id", MISSING)), fields


def _name_of(context: Context, spec: Any, what: str) -> str:
    """Return the output collection's name."""
    if isinstance(spec, Mapping):
        if "db" in spec:
            context.fail("cannot write to another database. Remove 'db' to write to this one")
        spec = context.compiler.parts(spec, ("coll",), ())["coll"]
    name = other_collection(context, spec, what)
    assert context.database is not None
    context.database.check_output(name)
    return name


@stage("$out", "collection")
def _out(context: Context, spec: Any) -> Stage:
    """Atomically replaces the contents of a collection."""
    name, database = _name_of(context, spec, "the target"), context.database
    assert database is not None

    def out(documents: Iterable[Fields]) -> list[Fields]:
        contents: dict[str, Fields] = {}
        for id, fields in map(_split, held(documents)):
            if id in contents:
                context.fail(
                    f"two documents have the id {id!r}. Remove _id with $unset to generate new ids"
                )
            contents[id] = fields
        collection = database.target(name)
        check()
        if collection is not None:
            _replace(collection, contents)
        else:
            with unlimited():  # a timeout must not leave an empty collection
                _replace(database.create(name, contents), contents)
        return []

    return out


def _replace(collection: Target, contents: Mapping[str, Fields]) -> None:
    """Write the contents and delete all other documents, in one batch.

    Uniqueness is checked after each write, so a row can collide with a document that a later row
    replaces. In that case all documents are deleted first, which restarts their versions.
    """
    puts = [("put", collection, id, fields, None, None) for id, fields in contents.items()]
    kept: Container[str] = contents
    with collection._attempts("$out") as attempts:
        while attempts.begin():
            observed, expected = collection._observed()
            ids = observed._ids()
            obsolete = [id for id in ids if id not in kept]
            deletes = [("delete", collection, id, None, None, None) for id in obsolete]
            try:
                collection._backend.apply([_unwritten(collection, expected), *deletes, *puts])
                return
            except ConflictError:
                pass
            except UniqueError:
                if len(obsolete) == len(ids):
                    raise
                kept = ()


def _unwritten(collection: Target, expected: Any) -> Operation:
    return "unwritten", collection, None, None, None, expected


# (id, old, new) -> fields, or None to keep old. An "_id" among the fields is ignored.
Change = Callable[[str, Fields, Fields], Fields | None]


def _when_matched(context: Context, spec: Any, variables: Mapping[str, Any]) -> Change:
    inner = context.at("whenMatched")
    if isinstance(spec, (list, tuple)):
        scope: dict[str, Any] = {}
        known = inner.compiler.with_variables("new", *variables)
        within = inner._replace(compiler=known, scope=scope, database=None, within="$merge")
        stages = compile_stages(within, spec)

        def change(id: str, old: Fields, new: Fields) -> Fields:
            scope["new"] = new = {**new, "_id": id}
            for name, value in variables.items():
                scope[name] = value(new, context.scope)
            [made] = run_stages(stages, [{**old, "_id": id}])
            return dict(made)

        return change
    actions: dict[str, Change] = {
        "replace": lambda _id, _old, new: new,
        "merge": lambda _id, old, new: {**old, **new},
        "keepExisting": lambda _id, _old, _new: None,
        "fail": lambda id, _old, _new: inner.fail(f"document {id!r} already exists"),
    }
    if spec not in tuple(actions):
        problem = f"expected a pipeline or one of {', '.join(actions)}, got {spec!r:.80}"
        inner.fail(QueryError(problem, suggestions=similar(spec, actions)))
    return actions[spec]


class _Merged:
    """The writes of a $merge, and the stored documents that its rows have matched, by id."""

    def __init__(self) -> None:
        self.written: dict[str, Fields] = {}
        self.stored: dict[str, Document] = {}

    def operations(self, collection: Target, expected: Any, is_by_id: bool) -> Iterator[Operation]:
        """Yield the writes, on the condition that each row still has the same match, or none.

        A document that expires or is evicted during the merge counts as merged first and removed
        afterwards.
        """
        if not is_by_id and not self.written.keys() <= self.stored.keys():
            yield _unwritten(collection, expected)
        for id, fields in self.written.items():
            if (old := self.stored.get(id)) is None:
                yield "insert", collection, id, fields, None, 0 if is_by_id else None
            else:
                transient = old.expires is not None or collection._evicts
                kind = "rewrite_if_present" if transient else "rewrite"
                yield kind, collection, id, fields, None, old._stamp


@stage("$merge", "collection or {into, on?, let?, whenMatched?, whenNotMatched?}")
class Merge:
    """Upserts into a collection, matching by `on` (default `_id`). `whenMatched` is `"merge"`
    (default), `"replace"`, `"keepExisting"`, `"fail"` or a pipeline, with the incoming document in
    `$$new`. `whenNotMatched` is `"insert"` (default), `"discard"` or `"fail"`.
    """

    def __init__(self, context: Context, spec: Any) -> None:
        if not isinstance(spec, Mapping) or ("coll" in spec and "into" not in spec):
            spec = {"into": spec}
        names = ("on", "let", "whenMatched", "whenNotMatched")
        fields = context.compiler.parts(spec, ("into",), names)
        self._context = context
        self._name = _name_of(context, fields["into"], "into")
        on = fields.get("on", "_id")
        paths = [on] if isinstance(on, str) else on
        if not isinstance(paths, (list, tuple)) or not paths:
            context.fail(f"on must be a path or a non-empty list of paths, got {on!r:.80}")
        self._on = [(path, checked_path(f"{context.location}: on", path)) for path in paths]
        self._is_by_id = list(paths) == ["_id"]
        inner = context.at("let").compiler
        let = checked_mapping(inner.location, fields.get("let", {}), "a dict of expressions")
        variables = {inner.variable(name): inner.expression(value) for name, value in let.items()}
        when_matched = fields.get("whenMatched", "merge")
        self._change = _when_matched(context, when_matched, variables)
        self._takes_any_match = self._is_by_id or when_matched in ("keepExisting", "fail")
        self._when_not_matched = fields.get("whenNotMatched", "insert")
        if self._when_not_matched not in _WHEN_NOT_MATCHED:
            context.fail(
                unknown_name("whenNotMatched action", self._when_not_matched, _WHEN_NOT_MATCHED)
            )

    def __call__(self, documents: Iterable[Fields]) -> list[Fields]:
        database, rows = self._context.database, list(held(documents))
        assert database is not None
        try:
            if (collection := database.target(self._name)) is not None:
                self._write(collection, rows, None)
            else:
                merged = self._merged(None, rows)
                with unlimited():  # a timeout must not leave an empty collection
                    self._write(database.create(self._name, merged.written), rows, merged)
        except DuplicateKeyError as error:
            raise error.amend(
                remedy="A row of $merge without a match must have an unused _id. Remove _id with "
                "$unset to generate new ids"
            ) from None
        return []

    def _write(self, collection: Target, rows: list[Fields], into_empty: _Merged | None) -> None:
        is_by_id = self._is_by_id
        with collection._attempts("$merge") as attempts:
            while attempts.begin():
                observed, expected = (collection, None) if is_by_id else collection._observed()
                if into_empty is not None and observed.find_one(ANY_ORDER) is None:
                    merged = into_empty
                else:
                    merged = self._merged(observed, rows)
                try:
                    collection._backend.apply(merged.operations(collection, expected, is_by_id))
                    return
                except ConflictError:
                    pass

    def _merged(self, collection: Target | None, rows: list[Fields]) -> _Merged:
        merged = _Merged()
        written, stored, database = merged.written, merged.stored, self._context.database
        assert database is not None
        ids: dict[bytes | str, str | None] = {}  # the id of the match, by the key of `on`
        for row in checked(rows):
            own_id, new = _split(row)
            is_own = self._is_by_id and "_id" in row
            key, filter = (own_id, {"_id": own_id}) if is_own else self._target_filter(row)
            if key not in ids:
                found = None if collection is None else self._match(collection, filter)
                if found is not None and found.id in written and found.id not in stored:
                    raise document_exists(self._name, found.id)  # an earlier row has inserted it
                ids[key] = None if found is None else stored.setdefault(found.id, found).id
            if (id := ids[key]) is not None:
                old = written[id] if id in written else stored[id].to_dict()
                if (changed := self._change(id, old, new)) is not None:
                    changed.pop("_id", None)
                    written[id] = changed
            elif self._when_not_matched == "fail":
                self._context.fail(f"no document matches {own_id!r}, and whenNotMatched is 'fail'")
            elif self._when_not_matched == "insert":
                if own_id in written or own_id in stored:
                    raise document_exists(self._name, own_id)
                ids[key], written[own_id] = own_id, new
        return merged

    def _match(self, collection: Target, filter: Fields) -> Document | None:
        if self._takes_any_match:
            return unchecked(collection.find_one, filter)
        found = unchecked(collection.find, filter, limit=2).documents
        if len(found) > 1:
            self._context.fail(
                f"on must identify one document, got a row that matches {found[0].id!r:.80} and "
                f"{found[1].id!r:.80}. Add a field to on, or remove the duplicates"
            )
        return found[0] if found else None

    def _target_filter(self, document: Fields) -> tuple[bytes, Fields]:
        """Return the key of the `on` fields, and the filter that finds the target document."""
        filter: Fields = {}
        for path, parts in self._on:
            value = value_at(document, parts)
            if path == "_id":
                value = id_text(value)
            if is_nullish(value) or isinstance(value, list):
                self._context.fail(
                    f"the 'on' field {path!r} must not be missing, None or a list, got "
                    f"{kind_of(value)}"
                )
            filter[path] = {"$eq": value}
        return order_key(list(filter.values())), filter
