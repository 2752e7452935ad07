"""Term: a translated expression, with what is known about its value before the query runs.

A stored time has its offset in `_v.z`, so each term has a second expression, its *zone*, for the
offsets of the times in its value. The shape determines the form of the zone:

    with `fields`   an object with the zone of each field
    with `items`    a list with the zone of each element
    flat            the offsets of the stored field that the value is, or is a part of

A zone of null means that all offsets are 0.

No expression can make a BSON timestamp. A computed time therefore has the type `date`, whose 64
bits are those of the timestamp. It never occurs inside a flat value.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from velocity.py.language.expressions.values import MISSING
from velocity.py.mongodb.expressions.code import Code

INTEGERS = frozenset({"int", "long"})
NUMBERS = INTEGERS | {"double", "decimal"}
TIMES = frozenset({"timestamp", "date"})
CONTAINERS = frozenset({"object", "array"})
MISORDERED = CONTAINERS | {"binData"}  # MongoDB orders the values of these types differently


class UntranslatableError(Exception):
    """The client must evaluate something. The message is a noun phrase without values."""


class Shape(NamedTuple):
    """The BSON types that a value can have, besides null and missing.

    Attributes:
        fields: The shapes of an object's fields, by their names before escaping.
        is_open: Whether the object can have further fields.
        items: The shape of a list's elements.
    """

    types: frozenset[str]
    fields: Mapping[str, Shape] | None = None
    is_open: bool = False
    items: Shape | None = None

    @property
    def is_flat(self) -> bool:
        return self.fields is None and self.items is None

    @property
    def has_times(self) -> bool:
        if self.is_flat or self.is_open:
            return bool(self.types & (TIMES | CONTAINERS))
        return any(each.has_times for each in self._parts)

    @property
    def has_computed_times(self) -> bool:
        return "date" in self.types or any(each.has_computed_times for each in self._parts)

    @property
    def _parts(self) -> list[Shape]:
        return [self.items] if self.items else list((self.fields or {}).values())

    def field(self, name: str) -> Shape:
        if self.items is not None:
            return list_shape(self.items.field(name))
        if self.fields is None:
            return ANY if self.types & CONTAINERS else NULL
        return self.fields.get(name, ANY if self.is_open else NULL)

    def with_fields(self, fields: Mapping[str, Shape]) -> Shape:
        return self._replace(fields={**(self.fields or {}), **fields})


def shape_of(*types: str) -> Shape:
    return Shape(frozenset(types))


def object_shape(fields: Mapping[str, Shape], is_open: bool = False) -> Shape:
    return Shape(frozenset({"object"}), fields, is_open)


def list_shape(items: Shape) -> Shape:
    return Shape(frozenset({"array"}), items=items)


NULL, BOOLEAN, STRING, INTEGER = shape_of(), shape_of("bool"), shape_of("string"), Shape(INTEGERS)
ANY = shape_of(*NUMBERS, *MISORDERED, "bool", "string", "timestamp")
DOCUMENT = object_shape({"_id": STRING}, is_open=True)


class Term(NamedTuple):
    code: Code
    shape: Shape
    offsets: Code = None
    constant: Any = MISSING  # the value, if it is the same for all documents

    @property
    def types(self) -> frozenset[str]:
        return self.shape.types

    @property
    def zone(self) -> Code:
        return self.offsets if self.shape.has_times else None


def common_shape(terms: Sequence[Term]) -> Shape:
    """Return the shape of a value that is any one of several."""
    shapes = [each.shape for each in terms if each.types]
    for shape in shapes:
        if not shape.is_flat:
            empty: Any = [] if shape.items else {}
            if all(each.shape in (shape, NULL) or each.constant == empty for each in terms):
                return shape
            raise UntranslatableError("a choice between values of different structures")
    types = frozenset[str]().union(*(each.types for each in shapes))
    if types >= TIMES:
        raise UntranslatableError("a choice between a computed time and a stored value")
    return Shape(types)
