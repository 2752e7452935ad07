"""Lists the paths of stored documents that a filter, sort, projection, pipeline or update names.

Invalid parts are skipped, for the call to report.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from velocity.py.language.arguments import BRANCHES, sort_of

# The uses of a path other than by an update operator.
MATCHED = "matched"  # by a condition
SORTED = "sorted"
READ = "read"  # by an expression
NAMED = "named"  # with no effect if the field is missing

_LISTS = (list, tuple)
_TOLERANT = frozenset({"$ifNull", "$type"})  # expressions that allow for missing fields
# The stages whose options are expressions on their input, and whose output has other fields.
_RESHAPING = frozenset(
    "$group $bucket $bucketAuto $sortByCount $replaceRoot $replaceWith $setWindowFields".split()
)


class Use(NamedTuple):
    """A path in an argument.

    Attributes:
        kind: MATCHED, SORTED, READ, NAMED or an update operator.
        condition: The condition of a filter.
    """

    kind: str
    path: str
    condition: Any = None


def of_filter(filter: Any, prefix: str = "") -> Iterator[Use]:
    for name, value in _items(filter):
        if name in BRANCHES and isinstance(value, _LISTS):
            for each in value:
                yield from of_filter(each, prefix)
        elif name == "$expr" and not prefix:
            yield from of_expression(value)
        elif name in ("$elemMatch", "$not") and prefix:
            yield from of_filter(value, prefix)
        elif name == "$all" and prefix and isinstance(value, _LISTS):
            for each in value:
                yield from _of_elements(each, prefix)
        elif not name.startswith("$"):
            yield Use(MATCHED, prefix + name, value)
            yield from _of_elements(value, f"{prefix}{name}.")


def _of_elements(condition: Any, prefix: str) -> Iterator[Use]:
    """Yield the paths below $elemMatch. An object without operators is a value."""
    return of_filter({name: each for name, each in _items(condition) if name[:1] == "$"}, prefix)


def of_sort(sort: Any) -> Iterator[Use]:
    return (Use(SORTED, path) for path, _ in sort_of(sort))


def of_field(path: Any) -> Iterator[Use]:
    """Yield the use of a path whose values a call returns."""
    if isinstance(path, str):
        yield Use(READ, path)


def of_projection(fields: Any, prefix: str = "") -> Iterator[Use]:
    for path in fields if isinstance(fields, (*_LISTS, set, frozenset)) else [fields]:
        if isinstance(path, str):
            yield Use(NAMED, path.removeprefix("-"))
    for name, value in _items(fields):
        if name.startswith("$"):
            yield from of_expression({name: value} if name != "$elemMatch" else None)
        elif isinstance(value, (int, float)):
            yield Use(NAMED, prefix + name)
        elif isinstance(value, Mapping):
            yield from of_projection(value, f"{prefix}{name}.")
        else:
            yield from of_expression(value)


def of_expression(expression: Any, kind: str = READ) -> Iterator[Use]:
    for name, each in _items(expression):
        if name != "$literal":
            yield from of_expression(each, NAMED if name in _TOLERANT else kind)
    for each in expression if isinstance(expression, _LISTS) else ():
        yield from of_expression(each, kind)
    if isinstance(expression, str) and expression[:1] == "$" and expression[1:2] not in "$":
        yield Use(kind, expression[1:])


def of_pipeline(pipeline: Any, added: frozenset[str] = frozenset()) -> Iterator[Use]:
    """Follow the stages while they get the stored documents, with the fields `added`."""
    for stage in pipeline if isinstance(pipeline, _LISTS) else ():
        for name, argument in _items(stage):
            if name == "$facet":
                for _, each in _items(argument):
                    yield from of_pipeline(each, added)
            uses, outputs = _of_stage(name, argument)
            yield from (each for each in uses if each.path.partition(".")[0] not in added)
            if outputs is None:
                return
            added |= {path.partition(".")[0] for path in outputs if isinstance(path, str)}


def _of_stage(name: str, argument: Any) -> tuple[list[Use], list[Any] | None]:
    """Return the uses of a stage, and the paths that it sets. None means other documents."""
    options = dict(_items(argument))
    match name:
        case "$match":
            return [*of_filter(argument)], []
        case "$sort":
            return [Use(SORTED, path) for path in options], []
        case "$set" | "$addFields":
            return [*of_expression(argument)], [*options]
        case "$unset":
            return [*of_projection(argument)], []
        case "$unwind":
            return [*of_expression(argument)], [options.get("includeArrayIndex")]
        case "$lookup":
            uses = [*of_field(options.get("localField")), *of_expression(options.get("let"))]
            return uses, [options.get("as")]
        case "$project":
            return [*of_projection(argument)], None
        case "$limit" | "$skip" | "$sample":
            return [], []
    return [*of_expression(argument)] if name in _RESHAPING else [], None


def of_update(update: Any, array_filters: Any = None) -> Iterator[Use]:
    """The names of an update without operators are not paths."""
    yield from of_pipeline(update)
    for operator, changes in _items(update):
        for path, operand in _items(changes) if operator.startswith("$") else ():
            yield Use(operator, path)
            if operator == "$rename" and isinstance(operand, str):
                yield Use("$set", operand)
            elif operator == "$pull":
                yield from of_filter(operand, f"{path}.")
            if isinstance(array_filters, _LISTS):
                yield from _of_array_filters(path, array_filters)


def _of_array_filters(path: str, filters: Any) -> Iterator[Use]:
    for use in of_filter({"$and": filters}):
        name, dot, rest = use.path.partition(".")
        before, position, _ = path.partition(f"$[{name}]")
        if position:
            yield use._replace(path=before + position + dot + rest)


def _items(value: Any) -> list[tuple[str, Any]]:
    if not isinstance(value, Mapping):
        return []
    return [each for each in value.items() if isinstance(each[0], str)]
