"""Projections of part of a list: $slice, $elemMatch and the positional `$`."""

from collections.abc import Callable, Mapping
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity.py.language.aggregate.registry import FIND, Context
from velocity.py.language.expressions.lists import checked_list
from velocity.py.language.expressions.values import MISSING, Fields, value_at
from velocity.py.language.operators.matched import Matched
from velocity.py.values.ordering import as_integer, is_integer

Pairs = list[tuple[str, Any]]


def is_slice(spec: Any) -> bool:
    """Whether this is the projection {"$slice": count} or {"$slice": [skip, count]}.

    The $slice expression differs in taking a list as its first argument.
    """
    if not isinstance(spec, Mapping) or list(spec) != ["$slice"]:
        return False
    cut = spec["$slice"]
    numbers = cut if isinstance(cut, (list, tuple)) and len(cut) == 2 else [cut]
    return all(is_integer(as_integer(each)) for each in numbers)


def changed_list(context: Context, spec: Any) -> Callable[[Any], Any] | None:
    """Compile a $slice or $elemMatch projection. Return None for anything else."""
    if is_slice(spec):
        return _compile_slice(context.at("$slice"), spec["$slice"])
    if not isinstance(spec, Mapping) or list(spec) != ["$elemMatch"]:
        return None
    try:
        matches = Filter({"item": spec}).matches
    except QueryError as error:
        context.fail(error)

    def first(value: Any) -> Any:
        items = value if isinstance(value, list) else []
        return next(([item] for item in items if matches({"item": [item]})), MISSING)

    return first


def slice_bounds(argument: Any) -> tuple[int, int]:
    """Return the skip and the count of a $slice. A negative skip counts from the end."""
    if isinstance(argument, (list, tuple)):
        return int(argument[0]), int(argument[1])
    return min(int(argument), 0), abs(int(argument))


def _compile_slice(context: Context, argument: Any) -> Callable[[Any], Any]:
    skip, count = slice_bounds(argument)
    if count < 1 and isinstance(argument, (list, tuple)):
        context.fail(f"count must be at least 1, got {count}")

    def cut(items: Any) -> Any:
        if items is None or (context.within == FIND and not isinstance(items, list)):
            return items
        checked_list(context.location, items)
        start = skip if skip >= 0 else max(len(items) + skip, 0)
        return items[start : start + count]

    return cut


def first_found(context: Context, pairs: Pairs) -> tuple[Callable[[Fields], Fields] | None, Pairs]:
    """Compile the positional projection `path.$`, which keeps the element the filter matched.

    Return its function, or None if there is none, and the pairs with the `.$` removed.
    """
    positional = [path for path, _ in pairs if path.endswith(".$")]
    if not positional:
        return None, pairs
    [path, *more] = positional
    if more:
        context.fail(f"a projection can have only one positional $, got a second in {more[0]!r}")
    if not context.found_by:
        context.fail(f"the positional $ in {path!r} requires a filter on that list")
    matched, parts = Matched(context.found_by), path.split(".")[:-1]

    def cut(document: Fields) -> Fields:
        position = matched.position(document, parts)
        if position is None:
            if context.within == FIND and not isinstance(value_at(document, parts), list):
                return document
            context.fail(
                f"cannot resolve the positional $ in {path!r}: the filter did not match a "
                "list element"
            )
        return _only(document, parts, position)

    return cut, [(name.removesuffix(".$"), spec) for name, spec in pairs]


def _only(fields: Fields, parts: list[str], position: int) -> Fields:
    """Reduce the first list on the path to one element, or remove it if it is too short."""
    name, *rest = parts
    value = fields.get(name)
    if isinstance(value, list):
        if position < len(value):
            return {**fields, name: [value[position]]}
        return {other: item for other, item in fields.items() if other != name}
    if isinstance(value, dict) and rest:
        return {**fields, name: _only(value, rest, position)}
    return fields
