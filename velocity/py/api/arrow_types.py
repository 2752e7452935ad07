"""Arrow arrays of Python objects, for the columns that the core does not lay out."""

from __future__ import annotations

from datetime import date, datetime
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.values.native import as_datetime, has_native

DIGITS_128, DIGITS_256 = 38, 76  # of Arrow's decimals


class NaiveDatetime:
    """The kind of a datetime without a time zone, which needs another column type."""


def kind_of(value: Any) -> type:
    return NaiveDatetime if type(value) is datetime and value.tzinfo is None else type(value)


class DecimalWidth:
    """The digits that a column needs before and after the point."""

    def __init__(self) -> None:
        self.whole = 0
        self.scales: set[int] = set()

    def add(self, value: Decimal | int) -> None:
        _, digits, exponent = Decimal(value).as_tuple()
        self.whole = max(self.whole, len(digits) + int(exponent) if value else 0)
        self.scales.add(-int(exponent))

    @property
    def scale(self) -> int:
        return max(0, *self.scales)

    def arrow_type(self, pyarrow: Any) -> Any:
        """Raises ValueError if no type holds all values."""
        digits = self.whole + self.scale
        if digits > DIGITS_256:
            raise ValueError(
                f"its decimals need {digits} digits at a common scale, and Arrow has {DIGITS_256}"
            )
        if digits > DIGITS_128:
            return pyarrow.decimal256(DIGITS_256, self.scale)
        return pyarrow.decimal128(DIGITS_128, self.scale)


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
    try:
        if not has_native(values):
            return _inferred(pyarrow, values)
        kind = _common_type(pyarrow, values)
        return pyarrow.array([fitted(value, kind) for value in values], kind)
    except (pyarrow.ArrowException, TypeError, ValueError, OverflowError) as error:
        raise QueryError(
            f"cannot convert the values of field {name!r} to one Arrow type: {error}"
        ) from error


def _common_type(pyarrow: Any, values: list[Any]) -> Any:
    """pyarrow's inference would cut datetimes among dates, and take naive ones for UTC."""
    values = [value for value in values if value is not None]
    kinds = set(map(kind_of, values))
    if not has_native(values):
        return _inferred(pyarrow, values).type
    if kinds == {list}:
        return pyarrow.list_(_common_type(pyarrow, [item for value in values for item in value]))
    if kinds == {dict}:
        names = dict.fromkeys(name for value in values for name in value)
        return pyarrow.struct({n: _common_type(pyarrow, [v.get(n) for v in values]) for n in names})
    if kinds <= {date, NaiveDatetime}:
        return pyarrow.date32() if kinds == {date} else pyarrow.timestamp("us")
    if not kinds <= {Decimal, int}:
        raise _mixture(kinds)
    width = DecimalWidth()
    for value in values:
        width.add(value)
    return width.arrow_type(pyarrow)


def _inferred(pyarrow: Any, values: list[Any]) -> Any:
    made = pyarrow.array(values)
    if "timestamp" in str(made.type) or "binary" in str(made.type):
        _check_same_type(values)
    return made


def _check_same_type(values: list[Any]) -> None:
    """Raise TypeError for datetimes mixed with numbers, or bytes with strings, which pyarrow would
    coerce.
    """
    kinds = {type(value) for value in values if value is not None}
    if len(kinds) > 1 and kinds & {datetime, bytes}:
        raise _mixture(kinds)
    if kinds == {list}:
        _check_same_type([item for value in values if value for item in value])
    if kinds == {dict}:
        for name in {name for value in values if value for name in value}:
            _check_same_type([value[name] for value in values if value and name in value])


def _mixture(kinds: set[type]) -> TypeError:
    names = ("naive datetime" if kind is NaiveDatetime else kind.__name__ for kind in kinds)
    return TypeError("it mixes " + " and ".join(sorted(names)))
