"""The types that occur in one field of many documents, from which a table's column is derived."""

from __future__ import annotations

from datetime import datetime
from typing import Any

EXACT_MAX = 1 << 53  # floats represent all integers up to this value
FIELDS_MAX = 1000  # of a nested object. More suggest a map, whose keys are data
DEPTH_MAX = 30  # levels. Readers of Arrow and Parquet limit the depth of a schema


class Shape:
    """A summary of the values of a field, including the values nested in them."""

    def __init__(self, depth: int = 0) -> None:
        self.count = 0  # of values, including nulls
        self.kinds: set[type] = set()  # of values other than null
        self.fields: dict[str, Shape] = {}  # of the objects
        self.items: Shape | None = None  # of the lists
        self.objects = 0
        self.has_long_integer = False  # beyond EXACT_MAX
        self.has_offset = False  # a datetime that is not in UTC
        self._depth = depth

    def add(self, value: Any) -> None:
        self.count += 1
        if value is None:
            return
        kind = type(value)
        self.kinds.add(kind)
        if kind is int:
            self.has_long_integer |= abs(value) > EXACT_MAX
        elif kind is datetime:
            self.has_offset |= bool(value.utcoffset())
        elif kind is dict and not self.is_irregular():
            self.add_fields(value)
        elif kind is list and not self.is_irregular():
            self.items = self.items or Shape(self._depth + 1)
            for item in value:
                self.items.add(item)

    def add_fields(self, fields: dict[str, Any]) -> None:
        self.objects += 1
        for name, value in fields.items():
            if name not in self.fields:
                self.fields[name] = Shape(self._depth + 1)
            self.fields[name].add(value)

    def is_irregular(self) -> bool:
        """Return whether the values are too deep or too wide to be described."""
        return self._depth > DEPTH_MAX or len(self.fields) > FIELDS_MAX

    def optional_fields(self) -> list[str]:
        """Return the names of the fields that some of the objects lack."""
        return [name for name, shape in self.fields.items() if shape.count < self.objects]
