"""Converts ranges of values to ranges of index keys (value_key.h).

A key is self-delimiting and begins with neither 00 nor FF, so all entries with the prefix k lie in
[k, k + AFTER). A descending field reverses its ranges. The first byte of its keys is inverted, but
not all others (see the keys of decimals).
"""

from collections.abc import Iterable
from datetime import UTC, date, datetime
from typing import Any

from velocity._core.document import KEY_CLASSES, order_key
from velocity._core.engine import AFTER
from velocity.py.language.conditions import Bound
from velocity.py.values.sorting import in_order

Range = tuple[bytes, bytes]  # inclusive start, exclusive end

_INVERTED = bytes(range(255, -1, -1))
_TIMES: dict[type, date] = {datetime: datetime(1970, 1, 1, tzinfo=UTC), date: date.min}


def value_key(value: Any, direction: int) -> bytes:
    """Return the key of a value in a field with this direction."""
    return order_key(value, direction < 0)


def range_of(
    low: Bound | None, high: Bound | None, direction: int, all_types: bool = False
) -> Range | None:
    """Return the key range between two bounds, or None if it is empty.

    One bound may be missing. With `all_types` the range spans all types, not only the type of the
    bounds.
    """
    first = order_key(low.value) if low else b""
    last = order_key(high.value) if high else b""
    begin, end = (b"", AFTER) if all_types else _class_of(first or last)
    if low and high and not all_types and not begin <= last[:1] < end:
        return None  # bounds of different types match nothing
    if direction < 0:
        low, high = high, low
        first = order_key(low.value, True) if low else b""
        last = order_key(high.value, True) if high else b""
        if not all_types:
            begin, end = _before(end).translate(_INVERTED), _before(begin).translate(_INVERTED)
    start = first + (b"" if low and low.included else AFTER) if low else begin
    stop = last + (AFTER if high and high.included else b"") if high else end
    return (start, stop) if start < stop else None


def disjoint(ranges: Iterable[Range]) -> list[Range]:
    """Sort ranges, and combine those that overlap."""
    found: list[Range] = []
    for begin, end in in_order(ranges):
        if found and begin < found[-1][1]:
            found[-1] = found[-1][0], max(end, found[-1][1])
        else:
            found.append((begin, end))
    return found


def range_of_type(kind: type) -> Range:
    """Return the key range of the values that are comparable with those of a scalar type."""
    return _class_of(order_key(_TIMES.get(kind) or kind()))


def _class_of(key: bytes) -> Range:
    for begin, end in KEY_CLASSES:
        if begin <= key[:1] < end:
            return begin, end
    raise AssertionError(f"{key!r} is not the key of a comparable type")


def _before(byte: bytes) -> bytes:
    return bytes([byte[0] - 1])
