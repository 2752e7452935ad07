"""The options of the import command."""

from __future__ import annotations

import argparse
import codecs
import re

from velocity._core.suggestions import suggest_or_list
from velocity.py.cli.common.arguments import Parser, one_of
from velocity.py.cli.common.options import add_unsharded, check_minimum, comma_separated
from velocity.py.formats.options import ALL_COLUMNS, ReadOptions
from velocity.py.formats.readers import FORMATS
from velocity.py.formats.tabular.cells import DATE_ORDERS, TYPES

_TYPE_ALIASES = {
    "str": "string", "text": "string", "integer": "int", "number": "float", "double": "float",
    "boolean": "bool", "time": "datetime",
}  # fmt: skip
_TYPE = re.compile(r"(.+?)[=:]\s*(\w+)\s*(?:,|\Z)", re.DOTALL)  # a name may contain commas


def add_arguments(parser: Parser) -> None:
    add = parser.add_argument
    add("file", nargs="?", default="-", help="file to import (standard input by default)")
    add("-c", "--collection", help="target collection (the one in each export record by default)")
    add("--id-field", metavar="NAME", help="read plain documents, with the id in this field")
    add("--auto-id", action="store_true", help="read plain documents and generate their ids")
    add(
        "--skip", type=int, default=0, metavar="N", help="skip the first N documents (0 by default)"
    )
    add(
        "--on-error",
        default="stop",
        help="stop at an invalid document, or skip it (stop by default)",
        **one_of(["stop", "skip"]),
    )
    add("--insert-only", action="store_true", help="skip documents whose id already exists")
    add_unsharded(parser)
    add("--dry-run", action="store_true", help="validate the file without storing anything")
    add("--clean", action="store_true", help="trim strings and normalize spaces and accents")
    add(
        "--format",
        metavar="FORMAT",
        help=f"file format: {', '.join(FORMATS)} (detected by default)",
        **one_of(FORMATS),
    )
    add("--table", metavar="NAME", help="Excel sheet, SQLite table or nested list to read")
    add("--encoding", type=_encoding, help="text encoding, such as cp1252 (detected by default)")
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
        "columns (detected by default)",
    )
    add(
        "--null",
        type=comma_separated,
        default=(),
        metavar="A,B",
        help="cell values to import as null",
    )
    add(
        "--decimal",
        metavar="CHAR",
        help="decimal separator, ',' or '.' (detected by default)",
        **one_of([",", "."]),
    )
    add(
        "--dates",
        help="order of day and month in dates such as 03/04/2024 (detected by default)",
        **one_of(DATE_ORDERS),
    )
    add("--nest", action="store_true", help="import names such as address.city as nested fields")


def _add_layout(parser: Parser) -> None:
    add = parser.add_argument_group("layout of CSV, TSV and Excel files").add_argument
    add(
        "--separator", type=_separator, metavar="CHAR", help="field delimiter (detected by default)"
    )
    add(
        "--quote",
        type=_quote,
        metavar="CHAR",
        help="character that encloses cells, or 'none' (\" by default)",
    )
    add(
        "--escape",
        type=_quote,
        metavar="CHAR",
        help="character that precedes a quote within a quoted cell (a second quote by default)",
    )
    add("--header", type=_names, metavar="A,B", help="column names, for a file without a header")
    add(
        "--header-row",
        type=int,
        metavar="N",
        help="line or row of the header, counted from 1 (detected by default)",
    )
    add(
        "--no-guess",
        action="store_true",
        help="use the first row as the header, keep all other rows, and infer no types",
    )


def read_options(options: argparse.Namespace) -> ReadOptions:
    if options.header_row is not None:
        check_minimum("--header-row", options.header_row, 1)
    return ReadOptions(
        format=options.format,
        encoding=options.encoding,
        table=options.table,
        separator=options.separator,
        quote=options.quote,
        escape=options.escape,
        header=options.header,
        header_row=options.header_row,
        decimal=options.decimal,
        dates=options.dates,
        nulls=frozenset(options.null),
        types=dict(options.types or ()),
        guess=not options.no_guess,
        id_field=options.id_field,
        partial=options.on_error == "skip",
    )


def _types(text: str) -> list[tuple[str, str]]:
    """Parse a list such as zip=string,age=int. It may begin with a type for all other columns."""
    first, _, rest = text.partition(",")
    if first in (*TYPES, *_TYPE_ALIASES):
        text = f"{ALL_COLUMNS}={first},{rest}"
    if not text or _TYPE.sub("", text):
        raise argparse.ArgumentTypeError(f"must be such as zip=string,age=int, got {text!r}")
    pairs = [(name.strip(), _TYPE_ALIASES.get(type, type)) for name, type in _TYPE.findall(text)]
    for _, type in pairs:
        if type not in TYPES:
            raise argparse.ArgumentTypeError(f"unknown type {type!r}{suggest_or_list(type, TYPES)}")
    return pairs


def _quote(text: str) -> str:
    character = "" if text == "none" else text
    if len(character) > 1 or character.isspace():
        raise argparse.ArgumentTypeError(f"must be 'none' or one visible character, got {text!r}")
    return character


def _encoding(name: str) -> str:
    try:
        "".encode(name)  # rejects codecs such as base64
        return codecs.lookup(name).name
    except (LookupError, ValueError):
        raise argparse.ArgumentTypeError(
            f"unknown encoding {name!r}. Example: windows-1252"
        ) from None


def _separator(text: str) -> str:
    character = {"tab": "\t", "\\t": "\t"}.get(text, text)
    if len(character) != 1 or character in '"\r\n':
        raise argparse.ArgumentTypeError(
            f"must be 'tab' or one character other than a quote or line break, got {text!r}"
        )
    return character


def _names(text: str) -> list[str]:
    names = comma_separated(text)
    if "" in names or len(set(names)) != len(names):
        raise argparse.ArgumentTypeError(f"must be unique names separated by commas, got {text!r}")
    return names
