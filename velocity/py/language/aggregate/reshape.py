"""Stages that reshape documents: $project, $set, $unset, $replaceWith, $redact and $unwind."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from velocity.py.language.aggregate.projection import compile_add_fields, compile_project
from velocity.py.language.aggregate.registry import Context, Stage, stage
from velocity.py.language.expressions.registry import Expression
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_path,
    kind_of,
    with_value,
)
from velocity.py.language.unknown_names import unknown_name


class Reshape:
    """A stage that changes each document. It has its definition as `project` if it is a $project,
    or as `add` if it is an $addFields.
    """

    def __init__(
        self, change: Callable[[Fields], Fields], *, project: Any = None, add: Any = None
    ) -> None:
        self._change = change
        self.project, self.add = project, add

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return map(self._change, documents)


@stage("$project", "{path: 1, 0 or expression, ...}", in_updates=True)
def _project(context: Context, spec: Any) -> Stage:
    """Includes, excludes or computes fields, also in the dicts of a list."""
    return Reshape(compile_project(context, spec), project=spec)


@stage("$addFields", "{path: expression, ...}", in_updates=True)
@stage("$set", "{path: expression, ...}", in_updates=True)
def _set(context: Context, spec: Any) -> Stage:
    """Sets fields."""
    return Reshape(compile_add_fields(context, spec), add=spec)


@stage("$unset", "path or [path, ...]", in_updates=True)
def _unset(context: Context, spec: Any) -> Stage:
    """Removes fields."""
    paths = [spec] if isinstance(spec, str) else spec
    if not isinstance(paths, (list, tuple)) or not paths:
        context.fail(f"expected a path or a non-empty list of paths, got {spec!r:.80}")
    for path in paths:
        checked_path(context.location, path)
    excluded = dict.fromkeys(paths, 0)
    return Reshape(compile_project(context, excluded), project=excluded)


def _replacing(context: Context, expression: Expression) -> Stage:
    scope = context.scope

    def replace(document: Fields) -> Fields:
        made = expression(document, scope)
        if not isinstance(made, dict):
            context.fail(f"the new document must be a dict, got {kind_of(made)}")
        return made

    return Reshape(replace)


@stage("$replaceRoot", "{newRoot: expression}", in_updates=True)
def _replace_root(context: Context, spec: Any) -> Stage:
    """Replaces the document."""
    return _replacing(context, context.compiler.named(spec, ("newRoot",))["newRoot"])


@stage("$replaceWith", "expression", in_updates=True)
def _replace_with(context: Context, spec: Any) -> Stage:
    """Shorthand for `$replaceRoot`."""
    return _replacing(context, context.expression(spec))


@stage("$redact", "expression")
def _redact(context: Context, spec: Any) -> Stage:
    """Applies `$$KEEP`, `$$PRUNE` or `$$DESCEND` to the document and its nested dicts."""
    names = ("KEEP", "PRUNE", "DESCEND")
    answers = {name: object() for name in names}
    decide = context.compiler.with_variables("ROOT", *names).expression(spec)

    def redacted(value: Any, scope: dict[str, Any]) -> Any:
        if isinstance(value, list):
            items = (redacted(item, scope) for item in value)
            return [item for item in items if item is not MISSING]
        if not isinstance(value, dict):
            return value
        answer = decide(value, scope)
        if answer is answers["KEEP"]:
            return value
        if answer is answers["PRUNE"]:
            return MISSING
        if answer is not answers["DESCEND"]:
            context.fail("the expression must evaluate to $$KEEP, $$PRUNE or $$DESCEND")
        inner = {name: redacted(item, scope) for name, item in value.items()}
        return {name: item for name, item in inner.items() if item is not MISSING}

    def redact(documents: Iterable[Fields]) -> Iterator[Fields]:
        for document in documents:
            kept = redacted(document, {**context.scope, **answers, "ROOT": document})
            if kept is not MISSING:
                yield kept

    return redact


@stage("$unwind", "$path or {path, preserveNullAndEmptyArrays?, includeArrayIndex?}")
class Unwind:
    """One document per list element."""

    def __init__(self, context: Context, spec: Any) -> None:
        names = ("path", "preserveNullAndEmptyArrays", "includeArrayIndex")
        fields = (
            {"path": spec}
            if isinstance(spec, str)
            else checked_mapping(context.location, spec, "a path or a dict")
        )
        for name in fields:
            if name not in names:
                context.fail(unknown_name("option", name, names))
        path = fields.get("path")
        if not isinstance(path, str) or not path.startswith("$"):
            context.fail(f"path must be a string that starts with '$', got {path!r:.80}")
        self.parts = checked_path(context.location, path[1:])
        self.preserve = fields.get("preserveNullAndEmptyArrays", False)
        if not isinstance(self.preserve, bool):
            context.fail(f"preserveNullAndEmptyArrays must be a boolean, got {self.preserve!r:.80}")
        index = fields.get("includeArrayIndex")
        self.index = None
        if index is not None:
            self.index = checked_path(f"{context.location}: includeArrayIndex", index)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        for document in documents:
            value: Any = document
            for part in self.parts:
                value = value.get(part, MISSING) if isinstance(value, dict) else MISSING
            if isinstance(value, list) and value:
                for position, item in enumerate(value):
                    yield self._numbered(with_value(document, self.parts, item), position)
            elif value is None or value is MISSING or value == []:
                if self.preserve:
                    if value == []:
                        document = with_value(document, self.parts, MISSING)
                    yield self._numbered(document, None)
            else:
                yield self._numbered(document, None)

    def _numbered(self, document: Fields, position: int | None) -> Fields:
        return document if self.index is None else with_value(document, self.index, position)
