"""The options of the import command."""

import argparse
import re
from typing import Any

from velocity.py.records.importing import ImportOptions
from velocity.py.tools.cli.common.arguments import Parser, one_of
from velocity.py.tools.cli.common.options import add_retired, add_unsharded, comma_separated
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ALL_COLUMNS
from velocity.py.tools.formats.readers import FORMATS
from velocity.py.tools.formats.tabular.cells import DATE_ORDERS
from velocity.py.tools.formats.tabular.converters import TYPES
from velocity.py.tools.transfer.settings import TYPE_ALIASES

_TYPE = re.compile(r"(.+?)[=:]\s*(\w+)\s*(?:,|\Z)", re.DOTALL)  # a name may contain commas


def add_arguments(parser: Parser) -> None:
    add = parser.add_argument
    add("file", nargs="*", help="files to import (default: standard input)")
    add("-c", "--collection", help="target collection (default: the one in each export record)")
    add(
        "--id-field",
        action="append",
        metavar="NAME",
        help="read plain documents, with the id in this field (repeat it for a compound id)",
    )
    add("--auto-id", action="store_true", help="read plain documents and generate their ids")
    add("--skip", type=int, default=0, metavar="N", help="skip the first N documents (default: 0)")
    add(
        "--on-error",
        default="stop",
        help="store nothing if a document is invalid, or skip it (default: stop)",
        **one_of(["stop", "skip"]),
    )
    add("--insert-only", action="store_true", help="skip documents whose id already exists")
    add_unsharded(parser)
    add_retired(parser)
    add("--dry-run", action="store_true", help="validate, print the plan and store nothing")
    add("--clean", action="store_true", help="trim strings and normalize spaces and accents")
    add(
        "--format",
        metavar="FORMAT",
        help=f"file format: {', '.join(FORMATS)} (default: detected)",
        **one_of(FORMATS),
    )
    add("--table", metavar="NAME", help="Excel sheet, SQLite table or nested list to read")
    add("--member", metavar="NAME", help="file to read from a zip archive")
    add("--encoding", help="text encoding, such as cp1252 or utf-16 (default: utf-8)")
    _add_conversions(parser)
    _add_layout(parser)


def _add_conversions(parser: Parser) -> None:
    add = parser.add_argument_group("columns").add_argument
    add(
        "--types",
        type=_types,
        action="extend",
        metavar="NAME=TYPE,...",
        help=f"set column types: {', '.join(TYPES)}; a type without a name applies to all other "
        "columns (default: detected)",
    )
    add(
        "--null",
        type=comma_separated,
        action="extend",
        metavar="A,B",
        help="cell values to import as null",
    )
    add(
        "--decimal",
        metavar="CHAR",
        help="decimal separator, ',' or '.' (default: detected)",
        **one_of([",", "."]),
    )
    add(
        "--dates",
        help="order of day and month in dates such as 03/04/2024 (default: detected)",
        **one_of(DATE_ORDERS),
    )
    add(
        "--date-format",
        type=_date_format,
        action="append",
        metavar="[NAME=]FORMAT",
        help="strptime format such as %%d/%%m/%%y, for one column or all that fit it (repeatable)",
    )
    add(
        "--timezone",
        metavar="ZONE",
        help="time zone of times without a UTC offset, such as Europe/Oslo (default: none)",
    )
    add(
        "--rename",
        type=_renaming,
        action="append",
        metavar="OLD=NEW",
        help="store a column under another name (repeatable)",
    )
    add("--nest", action="store_true", help="import names such as address.city as nested fields")


def _add_layout(parser: Parser) -> None:
    add = parser.add_argument_group("layout of CSV, TSV and Excel files").add_argument
    add("--separator", metavar="CHAR", help="field delimiter (default: detected)")
    add(
        "--quote",
        metavar="CHAR",
        help="character that encloses cells, or 'none' (default: \")",
    )
    add(
        "--escape",
        metavar="CHAR",
        help="character that precedes a quote within a quoted cell (default: a second quote)",
    )
    add(
        "--header",
        type=comma_separated,
        metavar="A,B",
        help="column names, for a file without a header",
    )
    add(
        "--header-row",
        type=int,
        metavar="N",
        help="line or row of the header, counted from 1 (default: detected)",
    )
    add("--range", metavar="CELLS", help="cells of the table, such as B3:F20 (default: all)")
    add(
        "--skip-footer",
        type=int,
        metavar="N",
        help="skip the last N lines or rows that are not empty (default: 0)",
    )
    add(
        "--no-guess",
        action="store_true",
        help="use the first row as the header, keep all other rows, and infer no types",
    )


def import_options(options: argparse.Namespace) -> dict[str, Any]:
    """Return the arguments as ImportOptions."""
    given = {name: getattr(options, name) for name in ImportOptions.__annotations__}
    for name in ("types", "date_format", "rename"):
        given[name] = dict(given[name] or ())
    if len(given["date_format"]) < len(options.date_format or ()):
        raise InputError("a column can have only one --date-format. Name each, as in due=%d/%m/%y")
    return given


def _types(text: str) -> list[tuple[str, str]]:
    """Parse a list such as zip=string,age=int. It may begin with a type for all other columns."""
    first, _, rest = text.partition(",")
    if first in (*TYPES, *TYPE_ALIASES):
        text = f"{ALL_COLUMNS}={first},{rest}"
    if not text or _TYPE.sub("", text):
        raise argparse.ArgumentTypeError(f"must be such as zip=string,age=int, got {text!r}")
    return [(name.strip(), type) for name, type in _TYPE.findall(text)]


def _date_format(text: str) -> tuple[str, str]:
    name, _, format = text.rpartition("=")
    return name or ALL_COLUMNS, format


def _renaming(text: str) -> tuple[str, str]:
    old, _, new = text.rpartition("=")
    if not old or not new:
        raise argparse.ArgumentTypeError(f"must be OLD=NEW, got {text!r}")
    return old, new
