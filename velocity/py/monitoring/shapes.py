"""The shape of a query: its fields and operators, without the operands, which may be secrets."""

from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from typing import Any

TEXT_MAX = 500  # characters
PIECES_MAX = 200  # also bounds the work and the depth for a query that contains itself

type Pieces = Iterator[str]
type Shape = Callable[[Any], Pieces]


def shape_of(query: Any) -> str:
    """Describe a filter, a pipeline or a search text, with `?` for each operand."""
    shape = _expression if isinstance(query, (list, tuple)) else _filter
    pieces = shape({} if query is None else query)
    text = "".join(islice(pieces, PIECES_MAX))
    is_complete = len(text) <= TEXT_MAX and next(pieces, None) is None
    return text if is_complete else f"{text[:TEXT_MAX]}…"


def _operand(value: Any) -> Pieces:
    yield "?"


def _names(value: Any) -> Pieces:
    yield repr(value)


def _filter(value: Any) -> Pieces:
    return _mapping(value, lambda key: _IN_FILTER.get(key, _operand) if _is_dollar(key) else _field)


def _filters(value: Any) -> Pieces:
    return _list(value, _filter)


def _field(value: Any) -> Pieces:
    """The keys of an object that a field must equal are part of the operand."""
    has_operators = isinstance(value, Mapping) and all(map(_is_dollar, value))
    return _filter(value) if has_operators else _operand(value)


def _expression(value: Any) -> Pieces:
    """A pipeline and its stages are treated as expressions."""
    if isinstance(value, Mapping):
        return _mapping(value, lambda key: _IN_EXPRESSION.get(key, _expression))
    return _names(value) if _is_dollar(value) else _list(value, _expression)


def _join(value: Any) -> Pieces:
    return _mapping(value, lambda key: _IN_JOIN.get(key, _expression))


def _mapping(value: Any, shape_for: Callable[[Any], Shape]) -> Pieces:
    if not isinstance(value, Mapping):
        yield "?"
        return
    yield "{"
    for number, (key, item) in enumerate(value.items()):
        yield f"{', ' if number else ''}{key!r}: "
        yield from shape_for(key)(item)
    yield "}"


def _list(value: Any, shape: Shape) -> Pieces:
    if not isinstance(value, (list, tuple)):
        yield "?"
        return
    yield "["
    for number, item in enumerate(value):
        if number:
            yield ", "
        yield from shape(item)
    yield "]"


def _is_dollar(value: Any) -> bool:
    return isinstance(value, str) and value.startswith("$")


_IN_FILTER: dict[str, Shape] = {
    **dict.fromkeys(["$and", "$or", "$nor"], _filters),
    **dict.fromkeys(["$not", "$elemMatch"], _filter),
    "$expr": _expression,
}
_IN_EXPRESSION: dict[str, Shape] = {
    **dict.fromkeys(["$literal", "$documents"], _operand),
    **dict.fromkeys(["$lookup", "$graphLookup"], _join),
    "$match": _filter,
    "$sort": _names,
}
_IN_JOIN: dict[str, Shape] = {
    **dict.fromkeys(["from", "as", "localField", "foreignField"], _names),
    "restrictSearchWithMatch": _filter,
}
