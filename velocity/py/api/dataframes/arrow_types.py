"""Infers the Arrow types of field values, for tables in memory and for exported files."""

from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.api.dataframes.shapes import EXACT_MAX, NaiveDatetime, Shape, whole_digits
from velocity.py.values.native import as_datetime

DIGITS_128, DIGITS_256 = 38, 76  # of Arrow's decimals


class NoCommonType(Exception):
    """The values of a column do not fit one Arrow type."""


class TooManyDigits(NoCommonType):
    """The decimals of a column do not fit the widest decimal type."""


def arrow_type(pyarrow: Any, shape: Shape, is_nested: bool = False) -> Any:
    """Return the type that holds the values of a shape. Raises NoCommonType."""
    kinds = shape.kinds
    if kinds == {int, float}:
        if shape.largest_integer > EXACT_MAX:
            raise NoCommonType("it mixes floats and integers beyond 2**53")
        return pyarrow.float64()
    if kinds - {int} == {Decimal}:
        return _decimal_type(pyarrow, shape)
    if kinds == {date, NaiveDatetime}:
        return scalar_type(pyarrow, NaiveDatetime, is_nested)
    if len(kinds) > 1:
        names = ("naive datetime" if kind is NaiveDatetime else kind.__name__ for kind in kinds)
        raise NoCommonType("it mixes " + " and ".join(sorted(names)))
    if shape.is_irregular():
        raise NoCommonType("it has too many levels or names")
    if shape.items:
        return pyarrow.list_(arrow_type(pyarrow, shape.items, True))
    if kinds == {dict}:
        fields = shape.fields.items()
        return pyarrow.struct([(name, arrow_type(pyarrow, each, True)) for name, each in fields])
    if not kinds:
        return pyarrow.null()
    return scalar_type(pyarrow, next(iter(kinds)), is_nested, next(iter(shape.offsets), None))


def scalar_type(pyarrow: Any, kind: type, is_nested: bool, offset: timedelta | None = None) -> Any:
    """Return the type for values of one kind. `offset` is that of the first aware datetime."""
    if kind is datetime:
        zone = timezone(column_offset(offset, is_nested))
        return pyarrow.infer_type([datetime(2000, 1, 1, tzinfo=zone)])
    if kind is NaiveDatetime:
        return pyarrow.timestamp("us")
    if kind is str:
        return pyarrow.string() if is_nested else pyarrow.large_string()
    if kind is bytes:
        return pyarrow.binary() if is_nested else pyarrow.large_binary()
    makers = {bool: pyarrow.bool_, int: pyarrow.int64, float: pyarrow.float64, date: pyarrow.date32}
    return makers[kind]()


def column_offset(first: timedelta | None, is_nested: bool) -> timedelta:
    """Return the UTC offset of a column of datetimes. Arrow's offsets are whole minutes."""
    if first and is_nested and not first % timedelta(minutes=1):
        return first
    return timedelta()


def _decimal_type(pyarrow: Any, shape: Shape) -> Any:
    scale = max(0, *shape.scales)
    digits = max(shape.whole_digits, whole_digits(shape.largest_integer)) + scale
    if digits > DIGITS_256:
        raise TooManyDigits(
            f"its decimals need {digits} digits at a common scale, and Arrow has {DIGITS_256}"
        )
    if digits > DIGITS_128:
        return pyarrow.decimal256(DIGITS_256, scale)
    return pyarrow.decimal128(DIGITS_128, scale)


def fitted(value: Any, kind: Any) -> Any:
    """Convert the native values that pyarrow does not accept for an Arrow type, at any depth."""
    if type(value) is list:
        return [fitted(item, kind.value_type) for item in value]
    if type(value) is dict:
        return {name: fitted(item, kind[name].type) for name, item in value.items()}
    if type(value) is date and hasattr(kind, "unit"):
        return as_datetime(value)
    if type(value) in (Decimal, int) and hasattr(kind, "scale"):
        return Decimal(f"{Decimal(value):.{kind.scale}f}")
    return value


def array_of(pyarrow: Any, name: str, values: list[Any]) -> Any:
    """Convert Python objects to an Arrow array. Raises QueryError if they have no common type."""
    shape = Shape()
    for value in values:
        shape.add(value)
    try:
        kind = arrow_type(pyarrow, shape)
        return pyarrow.array([fitted(value, kind) for value in values], kind)
    except (NoCommonType, pyarrow.ArrowException, ValueError, OverflowError) as error:
        raise QueryError(
            f"cannot convert the values of field {name!r} to one Arrow type: {error}"
        ) from error
