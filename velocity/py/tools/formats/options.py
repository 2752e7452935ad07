"""The options that control how import reads a file."""

from collections.abc import Mapping
from datetime import tzinfo
from typing import NamedTuple

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option

ALL_COLUMNS = "*"  # in `types`, the columns that are not named

_FORMATS_OF = {  # the options that only some formats use
    "encoding": ("csv", "tsv", "json", "yaml"),
    "table": ("xlsx", "sqlite", "json", "yaml", "msgpack"),
    **dict.fromkeys(("separator", "quote", "escape", "decimal", "dates"), ("csv", "tsv")),
    **dict.fromkeys(("header", "header_row", "range", "skip_footer"), ("csv", "tsv", "xlsx")),
}


class CellRange(NamedTuple):
    """A part of a table. Rows are counted from 1, and None is an open end."""

    top: int | None = None
    bottom: int | None = None
    columns: slice = slice(None)


class TargetType(NamedTuple):
    """The type of a field in the target, according to its "schema", "model" or "documents"."""

    type: str
    origin: str


class ReadOptions(NamedTuple):
    """How to read a file. None means that the value is detected."""

    format: str | None = None
    encoding: str | None = None
    table: str | None = None
    member: str | None = None  # of a zip archive
    separator: str | None = None
    quote: str | None = None  # "" if quotes are ordinary characters
    escape: str | None = None
    header: list[str] | None = None
    header_row: int | None = None
    range: CellRange | None = None
    skip_footer: int | None = None
    decimal: str | None = None
    dates: str | None = None
    date_formats: Mapping[str, str] = {}
    timezone: tzinfo | None = None
    nulls: frozenset[str] = frozenset()  # cells that are treated as empty
    types: Mapping[str, str] = {}
    guess: bool = True
    id_field: str | None = None
    id_parts: tuple[str, ...] = ()  # the columns of a compound id
    partial: bool = False  # whether to read the beginning of a file whose end is unreadable
    target_types: Mapping[str, TargetType] = {}

    def origin_of(self, name: str) -> str:
        """Return what decides a column's type: an "option", the target, or else the "data"."""
        is_named = name in self.types or (
            name in self.date_formats and name not in self.target_types
        )
        if is_named or self.types.get(ALL_COLUMNS, "auto") != "auto":
            return "option"
        return self.target_types[name].origin if name in self.target_types else "data"

    def type_of(self, name: str) -> str:
        """Return the type that a column must have, or "auto" if it is inferred."""
        if self.origin_of(name) in ("schema", "model"):
            return self.target_types[name].type
        if name in self.date_formats:
            return self.types.get(name, "auto")
        default = "auto" if self.guess else "string"
        return self.types.get(name) or self.types.get(ALL_COLUMNS, default)

    def stored_type(self, name: str) -> str | None:
        """Return the type that stored documents suggest for a column that has no other."""
        is_open = self.origin_of(name) == "documents" and self.type_of(name) == "auto"
        return self.target_types[name].type if is_open else None

    def needs_text(self, name: str) -> bool:
        """Return whether the numbers of a field must be read as they are written."""
        is_typed = self.origin_of(name) not in ("data", "documents")
        return (is_typed and self.type_of(name) in ("string", "decimal")) or (
            self.stored_type(name) == "decimal"
        )

    def has_decimals(self) -> bool:
        """Return whether an option or the target may make a column one of decimals."""
        return "decimal" in (*self.types.values(), *(t.type for t in self.target_types.values()))

    def first_row(self) -> int:
        """Return the row at which the table begins, or 0 if that is detected."""
        return self.header_row or (self.range and self.range.top) or 0

    def is_id(self, name: object) -> bool:
        names = self.id_parts if self.id_field is None else [self.id_field]
        return str(name).strip().lower() in map(str.lower, names)


def check_options(format: str, options: ReadOptions) -> None:
    """Raise InputError for an option that was given, but has no effect on a format."""
    has_conversions = bool(options.types or options.target_types)
    for name, formats in _FORMATS_OF.items():
        converts = name in ("decimal", "dates")
        if getattr(options, name) is None or format in formats or (converts and has_conversions):
            continue
        remedy = f"Omit it, or add {option('types')}" if converts else "Omit it"
        raise InputError(f"{option(name)} has no effect on {format} files. {remedy}")


def types_option(name: str, type: str) -> str:
    return named_option("types", name, type)


def named_option(keyword: str, name: str, value: str) -> str:
    """Return an option for one column."""
    shown = name if name.isprintable() and 0 < len(name) <= 80 else "NAME"
    return option(keyword, {shown: value})


def either_order() -> str:
    """Return the two options for the order of day and month."""
    return f"{option('dates', 'dmy')} or {option('dates', 'mdy')}"


def null_advice(cell: str) -> str:
    """Return a sentence that suggests --null if the cell may be a marker such as n/a, else ""."""
    if len(cell) > 8 or not cell.isprintable() or any(c.isdigit() or c in " ," for c in cell):
        return ""
    return f". Use {option('null', [cell])} to import such cells as null"
