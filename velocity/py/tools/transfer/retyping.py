"""Applies the types of a plan to the top-level fields of a format that has types of its own."""

import sys
from datetime import date
from decimal import Decimal
from typing import Any

from velocity.py.tools.formats.conversion import Literal
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.tabular.cells import amount_shape, iso_shape, text_of
from velocity.py.tools.formats.tabular.converters import (
    NATIVE_KINDS,
    NUMBER_TYPES,
    Converter,
    ambiguous_number,
    dated,
)
from velocity.py.values.native import is_naive

_FIELDS_MAX = 10_000  # whose conversion is remembered
_CLASSES = {"int": int, "float": float, "bool": bool, "decimal": Decimal}


class Retyping:
    """Converts documents.

    Attributes:
        dated: The fields to which --date-format was applied.
    """

    def __init__(self, options: ReadOptions, is_sheet: bool) -> None:
        self._is_sheet = is_sheet
        self._options = options = options._replace(guess=True)  # --no-guess makes no strings here
        self._fields: dict[tuple[str, bool], _Field] = {}
        self._is_needed = bool(
            options.types or options.nulls or options.date_formats or options.timezone
        ) or any(
            origin != "documents" or type in NATIVE_KINDS
            for type, origin in options.target_types.values()
        )
        self.dated: set[str] = set()

    def applied(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Return the converted document. Raises InputError if a value does not have its type."""
        if not self._is_needed:
            return fields
        return {name: self._converted(name, value) for name, value in fields.items()}

    def _converted(self, name: str, value: Any) -> Any:
        nulls = self._options.nulls
        if value is None or (
            nulls and not isinstance(value, (dict, list)) and _text(value).strip() in nulls
        ):
            return None
        key = name, isinstance(value, date)  # a sheet may mix dates with text that needs a format
        field = self._fields.get(key)
        if field is None or field.awaits_time(value):
            field = _Field(name, value, self._options, self._is_sheet)
            if (key in self._fields or len(self._fields) < _FIELDS_MAX) and value != "":
                self._fields[key] = field
                self.dated.update([name] if field.format else [])
        return field.converted(value)


class _Field:
    def __init__(self, name: str, first: Any, options: ReadOptions, is_sheet: bool) -> None:
        self._name, self._is_sheet = name, is_sheet
        text = str(first).strip() if isinstance(first, (str, int)) else ""
        type, self.format = dated(name, options.type_of(name), text, options)
        self._is_required = type != "auto"
        self._is_option = options.origin_of(name) == "option"
        # Most formats cannot express these. Otherwise the file's type outranks the stored one.
        if type == "auto" and options.stored_type(name) in NATIVE_KINDS:
            type = str(options.stored_type(name))
        self._type = type
        self._has_zone = options.timezone is not None and name != options.id_field
        if self.awaits_time(first):
            type = self._type = "datetime"
        self._mark = options.decimal
        if type not in ("auto", "string"):
            self._from_value = Converter(name, type, options)
            self._from_text = Converter(
                name, type, options, order=options.dates, format=self.format
            )

    def awaits_time(self, value: Any) -> bool:
        """Return whether a value is a time that gets a zone, and the field has no type yet."""
        is_open = self._has_zone and self._type == "auto"
        return is_open and isinstance(value, str) and iso_shape(value.strip()).timed

    def converted(self, value: Any) -> Any:
        if self._type == "auto" or type(value) is _CLASSES.get(self._type):
            return value
        if (value == "" or isinstance(value, (dict, list, bytes))) and not (
            self._is_option or self.format
        ):
            return value  # for the schema to reject
        if type(value) is float and self._type == "int" and value.is_integer():
            return int(value)
        if (
            type(value) is float
            and self._type == "decimal"
            and self._is_sheet
            and not value.is_integer()
        ):
            # Spreadsheets show no more digits. The others are the rounding errors of formulas.
            return Decimal(f"{value:.{sys.float_info.dig}g}")
        if self._type == "string":
            return _text(value)
        if self._type == "json" and not isinstance(value, str):
            return value
        try:
            return self._parsed(value)
        except InputError:
            if self._is_required:
                raise
            return str(value) if type(value) is Literal else value

    def _parsed(self, value: Any) -> Any:
        if not (text := _text(value).strip()):
            return None
        if type(value) is not str and not (self.format and type(value) is int):
            return self._from_value(text)
        if self._type in NUMBER_TYPES:
            self._mark = self._mark or self._mark_of(text)
            self._from_text.mark = self._mark or "."
        return self._from_text(text)

    def _mark_of(self, text: str) -> str | None:
        """Return the decimal mark that a text implies. Later ones must have the same."""
        shape = amount_shape(text)
        if shape.kind in ("text", "integer"):
            return None
        if self._type != "decimal" and not shape.currency and self._is_option:
            return "."
        if shape.kind == "comma3" or (
            shape.kind == "point3" and (shape.currency or self._is_sheet)
        ):
            raise InputError(ambiguous_number(self._name, text))
        return "," if shape.kind == "comma" else "."


def _text(value: Any) -> str:
    return str(value if is_naive(value) else text_of(value))
