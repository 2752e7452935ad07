"""Summaries of the values of a field, from which a table derives the type of its column."""

import math
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, NamedTuple

EXACT_MAX = 1 << 53  # floats represent all integers up to this value


class NaiveDatetime:
    """The kind of a datetime without a time zone, which needs another column type."""


def kind_of(value: Any) -> type:
    return NaiveDatetime if type(value) is datetime and value.tzinfo is None else type(value)


def whole_digits(value: Decimal | int) -> int:
    """Return the number of digits before the point."""
    return max(0, Decimal(value).adjusted() + 1) if value else 0


class Bounds(NamedTuple):
    """The largest values that a shape describes."""

    depth: float = math.inf  # levels
    fields: float = math.inf  # different names in the objects


UNBOUNDED = Bounds()


class Shape:
    """A summary of the values of a field, including the values nested in them."""

    def __init__(self, bounds: Bounds = UNBOUNDED, depth: int = 0) -> None:
        self.count = 0  # of values, including nulls
        self.kinds: set[type] = set()  # of values other than null
        self.fields: dict[str, Shape] = {}  # of the objects
        self.items: Shape | None = None  # of the lists
        self.objects = 0
        self.largest_integer = 0  # in magnitude
        self.whole_digits = 0  # the most that a decimal has before its point
        self.scales: set[int] = set()  # of the decimals
        self.offsets: dict[timedelta, None] = {}  # of the aware datetimes, in their order
        self._bounds = bounds
        self._depth = depth

    def add(self, value: Any) -> None:
        self.count += 1
        if value is None:
            return
        kind = kind_of(value)
        self.kinds.add(kind)
        if kind is int:
            self.largest_integer = max(self.largest_integer, abs(value))
        elif kind is Decimal:
            self.whole_digits = max(self.whole_digits, whole_digits(value))
            self.scales.add(-value.as_tuple().exponent)
        elif kind is datetime:
            self.offsets[value.utcoffset()] = None
        elif kind is dict and not self.is_irregular():
            self.add_fields(value)
        elif kind is list and not self.is_irregular():
            self.items = self.items or Shape(self._bounds, self._depth + 1)
            for item in value:
                self.items.add(item)

    def add_fields(self, fields: dict[str, Any]) -> None:
        self.objects += 1
        for name, value in fields.items():
            if name not in self.fields:
                self.fields[name] = Shape(self._bounds, self._depth + 1)
            self.fields[name].add(value)

    def is_irregular(self) -> bool:
        """Return whether the values are too deep or too wide to be described."""
        return self._depth > self._bounds.depth or len(self.fields) > self._bounds.fields

    def optional_fields(self) -> list[str]:
        """Return the names of the fields that some of the objects lack."""
        return [name for name, shape in self.fields.items() if shape.count < self.objects]
