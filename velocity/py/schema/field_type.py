"""FieldType: the types that a schema can require."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, EnumMeta
from itertools import islice
from typing import Any


class _WithoutNativeTypes(EnumMeta):
    """Programs that iterate over the types expect each to be valid in any collection."""

    def __len__(cls) -> int:
        return list(cls.__members__).index("DECIMAL")

    def __iter__(cls) -> Iterator[Any]:
        return islice(cls.__members__.values(), len(cls))

    def __reversed__(cls) -> Iterator[Any]:
        return iter(list(cls)[::-1])


class FieldType(str, Enum, metaclass=_WithoutNativeTypes):
    """The type of a schema field.

    A type can also be given by name, in any case: `"int"` or `"INT"`. The last three require a
    collection with `native_types=True`, and iteration omits them. `__members__` has all types.

    Attributes:
        STRING: A `str`.
        INT: A 64-bit `int`. A `float` with an integral value is converted. A `bool` is rejected.
        FLOAT: A `float`. An `int` is converted if a float can represent it exactly.
        BOOL: A `bool`.
        TIME: A timezone-aware `datetime`. An RFC 3339 string with a time zone is converted.
        BYTES: A `bytes` value.
        ARRAY: A `list` with elements of any type. A `tuple` is converted.
        OBJECT: A `dict` with values of any type.
        DECIMAL: A `Decimal`. A number or a numeric string is converted.
        DATE: A `date`. An ISO 8601 string is converted.
        NAIVE_TIME: A `datetime` without a time zone. An ISO 8601 string is converted.
    """

    __module__ = "velocity.py.schema.definition"  # stored in pickles and in the ids of `memoize`

    STRING = "string"
    INT = "int"
    FLOAT = "float"
    BOOL = "bool"
    TIME = "time"
    BYTES = "bytes"
    ARRAY = "array"
    OBJECT = "object"
    DECIMAL = "decimal"
    DATE = "date"
    NAIVE_TIME = "naive_time"

    def __str__(self) -> str:
        return self.name

    @classmethod
    def _missing_(cls, value: object) -> FieldType | None:
        return cls.__members__.get(value.upper()) if isinstance(value, str) else None
