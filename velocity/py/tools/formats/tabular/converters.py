"""Converts the text of a cell to the type of its column."""

import math
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import load_json
from velocity.py.tools.formats.options import ALL_COLUMNS, ReadOptions, null_advice, types_option
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular import date_formats
from velocity.py.tools.formats.tabular.amounts import split_currency
from velocity.py.tools.formats.tabular.cells import (
    VALUE_MAX,
    digits_of,
    to_float,
    to_int,
    to_time,
)

NUMBER_TYPES = ("int", "float", "decimal")
TIME_TYPES = ("date", "naive_time", "datetime")
NATIVE_KINDS = ("decimal", "date", "naive_time")
TYPES = ("string", *NUMBER_TYPES, "bool", *TIME_TYPES, "json", "auto")

_BOOLEANS = {
    **dict.fromkeys(("true", "t", "yes", "y", "1"), True),
    **dict.fromkeys(("false", "f", "no", "n", "0"), False),
}


def _expected(type: str) -> str:
    """Describe the cells that a type accepts."""
    number = f"a number with the decimal mark of {option('decimal')}"
    return {
        "int": "a 64-bit integer",
        "float": number,
        "decimal": number,
        "bool": "a boolean",
        "date": f"a date with a four-digit year, in the order of {option('dates')}",
        "naive_time": "a date and time without a UTC offset",
        "datetime": "an ISO 8601 datetime with a UTC offset",
        "json": "JSON",
    }[type]


class Converter:
    """Converts the stripped cells of one column to one of TYPES, except "string" and "auto".

    With --timezone, the type "datetime" may return a naive value. The import adds the zone.
    """

    def __init__(
        self,
        name: str,
        type: str,
        options: ReadOptions,
        mark: str = ".",
        order: str | None = None,
        format: str | None = None,
    ) -> None:
        self._name, self._type, self._options = name, type, options
        self.mark, self._order, self._format = mark, order, format
        self.currency = ""
        converters: dict[str, Callable[[str], Any]] = {
            "int": lambda cell: to_int(self._number(cell), self.mark),
            "float": lambda cell: to_float(self._number(cell), self.mark),
            "decimal": self._decimal,
            "bool": lambda cell: _BOOLEANS[cell.lower()],
            "date": self._date,
            "naive_time": self._naive_time,
            "datetime": self._datetime,
            "json": self._json,
        }
        self._convert = converters[type]

    def __call__(self, cell: str) -> Any:
        """Raises InputError."""
        try:
            return self._convert(cell)
        except ValueError, KeyError:
            if self._format:
                raise self._mismatch(cell, f". Its format is {self._format!r}", "a date") from None
            other = f". Use {option('date_format')} for other notations" * (
                self._type in TIME_TYPES
            )
            raise self._mismatch(cell, null_advice(cell) or other) from None

    def _mismatch(self, cell: str, advice: str, expected: str = "") -> InputError:
        origin = self._options.origin_of(self._name)
        reason = f", as the {origin} requires" if origin in ("schema", "model") else ""
        expected = expected or _expected(self._type)
        return InputError(
            f"column {self._name!r} must be {expected}{reason}, got {cell!r:.80}{advice}"
        )

    def _number(self, cell: str) -> str:
        if len(cell) > VALUE_MAX:
            raise ValueError("too long")
        number, currency = split_currency(cell)
        if currency and currency != self.currency:
            digits_of(number, self.mark)  # a word sets no currency
            if self.currency:
                keep = types_option(self._name, "string")
                advice = f". Move the currencies to a column of their own, or use {keep}"
                raise self._mismatch(cell, advice, f"in one currency ({self.currency})")
            self.currency = currency
        return number

    def _decimal(self, cell: str) -> Decimal:
        digits = digits_of(self._number(cell), self.mark)
        if not math.isfinite(float(digits)):  # unlike Decimal, it raises in any decimal context
            raise ValueError("not finite")
        return Decimal(digits)

    def _time(self, cell: str) -> datetime:
        return (
            date_formats.parse(cell, self._format) if self._format else to_time(cell, self._order)
        )

    def _date(self, cell: str) -> date:
        value = self._time(cell)
        if value.tzinfo or value.time() != time():
            remedy = types_option(self._name, "datetime" if value.tzinfo else "naive_time")
            raise self._mismatch(cell, f". Use {remedy}", "a date without a time of day")
        return value.date()

    def _naive_time(self, cell: str) -> datetime:
        if (value := self._time(cell)).tzinfo:
            raise self._mismatch(cell, f". Use {types_option(self._name, 'datetime')}")
        return value

    def _datetime(self, cell: str) -> datetime:
        if not (value := self._time(cell)).tzinfo and not self._options.timezone:
            raise self._mismatch(cell, f". Specify its time zone with {option('timezone')}")
        return value

    def _json(self, cell: str) -> Any:
        try:
            return load_json(cell)
        except InputError as error:
            if self._options.origin_of(self._name) == "model":
                return cell  # its serializer may write a list as text, which its validator reads
            raise ValueError(error) from None


def dated(name: str, type: str, first: str, options: ReadOptions) -> tuple[str, str | None]:
    """Return the type of a column and its --date-format, if one applies, given its first cell."""
    named = options.date_formats.get(name)
    format = named or options.date_formats.get(ALL_COLUMNS)
    is_open = type == "auto"
    if not format or not (is_open or type in TIME_TYPES):
        return type, None
    if not named and not date_formats.fits(first, format):
        return type, None
    return date_formats.type_of_format(format) if is_open else type, format


def ambiguous_number(name: str, cell: str) -> str:
    return (
        f"{cell} in column {name!r} is ambiguous: it may have a decimal mark or a thousands "
        f"separator. Specify the decimal mark with {option('decimal', ',')} or "
        f"{option('decimal', '.')}, or use {types_option(name, 'string')}"
    )
