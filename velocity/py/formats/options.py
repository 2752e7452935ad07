"""The options that control how import reads a file."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import NamedTuple

ALL_COLUMNS = "*"  # in `types`, the columns that are not named

_FORMATS_OF = {  # the options that only some formats use
    "encoding": ("csv", "tsv", "json", "yaml"),
    "table": ("xlsx", "sqlite", "json", "yaml", "msgpack"),
    **dict.fromkeys(("separator", "quote", "escape", "decimal", "dates"), ("csv", "tsv")),
    **dict.fromkeys(("header", "header_row"), ("csv", "tsv", "xlsx")),
}


class ReadOptions(NamedTuple):
    """How to read a file. None means that the value is detected."""

    format: str | None = None
    encoding: str | None = None
    table: str | None = None
    separator: str | None = None
    quote: str | None = None  # "" if quotes are ordinary characters
    escape: str | None = None
    header: list[str] | None = None
    header_row: int | None = None
    decimal: str | None = None
    dates: str | None = None
    nulls: frozenset[str] = frozenset()  # cells that are treated as empty
    types: Mapping[str, str] = {}
    guess: bool = True
    id_field: str | None = None
    partial: bool = False  # whether to read the beginning of a file whose end is unreadable

    def type_of(self, name: str) -> str:
        """Return the type that a column must have, or "auto" if it is inferred."""
        default = "auto" if self.guess else "string"
        return self.types.get(name) or self.types.get(ALL_COLUMNS, default)

    def is_id(self, name: object) -> bool:
        return self.id_field is not None and str(name).strip().lower() == self.id_field.lower()


def unused_options(format: str, options: ReadOptions) -> list[str]:
    """Return a warning for each option that was given, but has no effect on a format."""
    conversions = ("decimal", "dates") if options.types else ()  # --types uses them in any format
    return [
        f"--{name.replace('_', '-')} has no effect on {format} files"
        + (", except together with --types" if name in ("decimal", "dates") else "")
        for name, formats in _FORMATS_OF.items()
        if getattr(options, name) is not None and format not in formats and name not in conversions
    ]


def types_option(name: str, type: str) -> str:
    """Return the option that sets a column's type, quoted for a shell."""
    shown = name if name.isprintable() and 0 < len(name) <= 80 else "NAME"
    return f"--types {shlex.quote(f'{shown}={type}')}"


def null_advice(cell: str) -> str:
    """Return a sentence that suggests --null if the cell may be a marker such as n/a, else ""."""
    if len(cell) > 8 or not cell.isprintable() or any(c.isdigit() or c in " ," for c in cell):
        return ""
    return f". Use --null {shlex.quote(cell)} to import such cells as null"
