"""The conditions for the documents that follow a position in an order.

They are a sequence of index ranges. Each matches at least the documents of its part of the order.
One with a list can match again in a later range, because a condition holds for any of its items.
"""

import math
from collections.abc import Callable, Iterator
from datetime import date
from functools import partial
from typing import Any, NamedTuple

from velocity.py.external.primitives import Record
from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb.layout import Stored, encode_path, encode_value, has_position
from velocity.py.mongodb.reads.sorts import key_of, outer_lists, value_of
from velocity.py.values.ordering import order_key

# A comparison matches only values of one class. These are the classes of scalars, in their order.
_NULL, _NAN, _NUMBER, _STRING, _BOOL, _TIME = range(6)
_CLASSES: list[Stored] = [
    {"$eq": None}, {"$eq": math.nan}, {"$gte": -math.inf},
    {"$type": "string"}, {"$type": "bool"}, {"$type": "timestamp"},
]  # fmt: skip


class Range(NamedTuple):
    """Of the matches of `conditions`, those whose key starts with `prefix`, which is that of the
    first `tied` fields. Without a prefix, all of them."""

    conditions: list[Stored]
    prefix: bytes | None = None
    tied: int = 0

    def has(self, record: Record, order: Sort, after: bytes) -> bool:
        """The documents up to the key `after` belong to earlier ranges."""
        if self.prefix is None:
            return True
        key = key_of(record, order)
        return key.startswith(self.prefix) and key > after


def ranges_after(
    position: Record, order: Sort, last_of: Callable[[list[Stored]], Record | None]
) -> Iterator[Range]:
    """Yield the ranges in their order.

    Args:
        position: A record for which `is_sorted_alike` holds.
        order: If it does not end with the id, the first range includes all ties of the position.
        last_of: Returns the last record with some conditions, or None if that is unknown.
    """

    def within(ties: list[Stored]) -> Iterator[Range]:
        range_of = partial(Range, prefix=key_of(position, order[: len(ties)]), tied=len(ties))
        if len(ties) == len(order):
            yield range_of(ties)
            return
        path, direction = order[len(ties)]
        stored, after = encode_path(path), "$gt" if direction > 0 else "$lt"
        value = value_of(position, path)
        if path == ID:
            yield range_of([*ties, {ID: {after: value}}])
            return
        if value == []:  # no condition selects what follows it
            yield range_of(ties)
            return
        if type(value) is list:
            value = (min if direction > 0 else max)(value, key=order_key)
        operand, rank = encode_value(value), _class_of(value)
        equal: Stored = {stored: {"$eq": operand}}
        if value is None:  # so is the key of a list that has no objects
            equal = {"$or": [equal, *outer_lists(stored)]}
        yield from within([*ties, equal])
        if rank > _NAN:
            yield range_of([*ties, {stored: {after: operand}}])
        # No index has bounds for the other classes, and most fields have only one.
        if (last := last_of(ties)) is None or _class_of(value_of(last, path)) != rank:
            passed = _CLASSES[: rank + 1] if direction > 0 else _CLASSES[rank:]
            others = {"$nor": [{stored: each} for each in passed]}
            # A position also matches null if another element of its list is an object.
            yield range_of(ties if has_position(path) else [*ties, others])

    return within([])


def _class_of(value: Any) -> int:
    if value is None:
        return _NULL
    if isinstance(value, date):
        return _TIME
    return {str: _STRING, bool: _BOOL}.get(type(value), _NUMBER if value == value else _NAN)
