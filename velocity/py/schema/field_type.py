"""FieldType: the types that a schema can require."""

from enum import Enum


class FieldType(str, Enum):  # noqa: UP042 (StrEnum would change `str`)
    """The type of a schema field.

    A type can also be given by name, in any case: `"int"` or `"INT"`.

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

    @property
    def _converts_text(self) -> bool:
        return self in (FieldType.TIME, FieldType.DATE, FieldType.NAIVE_TIME, FieldType.DECIMAL)

    @classmethod
    def _missing_(cls, value: object) -> FieldType | None:
        return cls.__members__.get(value.upper()) if isinstance(value, str) else None
