"""Stages that write their input to a collection: $out and $merge."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError, QueryError
from velocity._core.limits import check, checked, held, unlimited
from velocity._core.suggestions import similar
from velocity.py.language.aggregate.lookup import other_collection
from velocity.py.language.aggregate.registry import (
    Context,
    Stage,
    Target,
    compile_stages,
    run_stages,
    stage,
)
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
    if isinstance(value, datetime):
        return time_text(value)
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"), default=id_text)


def _split(document: Fields) -> tuple[str, Fields]:
    fields = {name: value for name, value in document.items() if name != "_id"}
    return id_text(document.get("_id", MISSING)), fields


def _name_of(context: Context, spec: Any, what: str) -> str:
    """Return the output collection's name. In {db, coll}, `db` is ignored."""
    if isinstance(spec, Mapping):
        spec = context.compiler.parts(spec, ("coll",), ("db",))["coll"]
    name = other_collection(context, spec, what)
    assert context.database is not None
    context.database.check_output(name)
    return name


@stage("$out", "collection")
def _out(context: Context, spec: Any) -> Stage:
    """Replaces the contents of a collection."""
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
        collection = database.existing(name)
        check()
        with unlimited():  # a timeout must not leave an empty collection
            if collection is None:
                collection = database.create(name, contents)
            obsolete = [id for id in collection if id not in contents]
            collection._backend.apply(
                [("delete", collection, id, None, None, None) for id in obsolete]
                + [("put", collection, id, fields, None, None) for id, fields in contents.items()]
            )
        return []

    return out


Change = Callable[[Fields, Fields], Fields | None]  # (old, new) -> fields, or None to keep old


def _when_matched(context: Context, spec: Any, variables: Mapping[str, Any]) -> Change:
    inner = context.at("whenMatched")
    if isinstance(spec, (list, tuple)):
        scope: dict[str, Any] = {}
        known = inner.compiler.with_variables("new", *variables)
        within = inner._replace(compiler=known, scope=scope, database=None, within="$merge")
        stages = compile_stages(within, spec)

        def change(old: Fields, new: Fields) -> Fields:
            scope["new"] = new
            for name, value in variables.items():
                scope[name] = value(new, context.scope)
            [made] = run_stages(stages, [old])
            return made

        return change
    actions: dict[str, Change] = {
        "replace": lambda _old, new: new,
        "merge": lambda old, new: {**old, **new},
        "keepExisting": lambda _old, _new: None,
        "fail": lambda old, _new: inner.fail(f"document {old['_id']!r} already exists"),
    }
    if spec not in tuple(actions):
        problem = f"expected a pipeline or one of {', '.join(actions)}, got {spec!r:.80}"
        inner.fail(QueryError(problem, suggestions=similar(spec, actions)))
    return actions[spec]


def _operation(collection: Target, id: str, fields: Fields, old: Document | None) -> Operation:
    """Return the write for a merged document, conditional on no concurrent change.

    A document that expires or is evicted during the merge counts as merged first and removed
    afterwards.
    """
    if old is None:
        return "insert", collection, id, fields, None, None
    transient = old.expires is not None or collection._evicts
    kind = "rewrite_if_present" if transient else "rewrite"
    return kind, collection, id, fields, None, old._stamp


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
        inner = context.at("let").compiler
        let = checked_mapping(inner.location, fields.get("let", {}), "a dict of expressions")
        variables = {inner.variable(name): inner.expression(value) for name, value in let.items()}
        self._change = _when_matched(context, fields.get("whenMatched", "merge"), variables)
        self._when_not_matched = fields.get("whenNotMatched", "insert")
        if self._when_not_matched not in _WHEN_NOT_MATCHED:
            context.fail(
                unknown_name("whenNotMatched action", self._when_not_matched, _WHEN_NOT_MATCHED)
            )

    def __call__(self, documents: Iterable[Fields]) -> list[Fields]:
        database, found = self._context.database, list(held(documents))
        assert database is not None
        while True:
            collection = database.existing(self._name)
            written, stored = self._merged(collection, found)
            with unlimited():  # a timeout must not leave an empty collection
                if collection is None:
                    collection = database.create(self._name, written)
                try:
                    collection._backend.apply(
                        _operation(collection, id, fields, stored.get(id))
                        for id, fields in written.items()
                    )
                    return []
                except ConflictError:  # a concurrent write: retry
                    continue

    def _merged(
        self, collection: Target | None, documents: list[Fields]
    ) -> tuple[dict[str, Fields], dict[str, Document]]:
        """Return the fields to write and the stored documents they were computed from, by id."""
        ids: dict[bytes, str] = {}  # target id by the key of the `on` fields
        stored: dict[str, Document] = {}
        written: dict[str, Fields] = {}
        for document in checked(documents):
            id, new = _split(document)
            key, filter = self._target_filter(document)
            if key not in ids:
                found = None if collection is None else collection.find_one(filter)
                ids[key] = id if found is None else found.id
                if found is not None:
                    stored[found.id] = found
            id = ids[key]
            if id not in written and id not in stored:
                if self._when_not_matched == "fail":
                    self._context.fail(f"no document matches {id!r}, and whenNotMatched is 'fail'")
                if self._when_not_matched == "insert":
                    written[id] = new
                continue
            old = written[id] if id in written else stored[id].to_dict()
            changed = self._change({**old, "_id": id}, {**new, "_id": id})
            if changed is not None:
                written[id] = {name: value for name, value in changed.items() if name != "_id"}
        return written, stored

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
