"""Values on the command line: read from JSON, and printed as JSON or as the rows of a table."""

import argparse
import json
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from velocity.py.tools.cli.common.literals import with_floats
from velocity.py.tools.cli.common.table import NUMBER, Cell, on_terminal, print_table, styled
from velocity.py.tools.formats.json_arguments import ALL_WRAPPERS
from velocity.py.tools.formats.json_text import dump_json, from_plain

_NOT_ASCII = re.compile(r"[^\0-~]")
_STRING = r'"(?:[^"\\]|\\.)*+"'
_TOKEN = re.compile(  # of JSON. Each group has the name of its style
    rf"(?P<blue>{_STRING}(?=:))|(?P<green>{_STRING})|(?P<magenta>true|false|null)"
    r"|(?P<cyan>-?\d[-+.\deE]*)"
)
Row = Mapping[str, Any]


def unwrapped(value: Any) -> Any:
    """Convert the wrappers in a parsed argument."""
    return from_plain(with_floats(value), ALL_WRAPPERS)


def print_json(value: Any, indent: int | None = None) -> None:
    """Print JSON. On a terminal, escape unprintable characters, and colour it if it is indented."""
    text = dump_json(value, indent, ALL_WRAPPERS)
    if on_terminal():
        text = _NOT_ASCII.sub(
            lambda c: c[0] if c[0].isprintable() else json.dumps(c[0])[1:-1], text
        )
        if indent:
            text = _TOKEN.sub(lambda token: styled(token[0], str(token.lastgroup)), text)
    sys.stdout.write(f"{text}\n")  # in one call, so that Ctrl-C cannot leave half a line


def print_rows(rows: Sequence[Row], first: Iterable[str] = (), leading: Sequence[Row] = ()) -> None:
    """Print dicts as a table, with a column for each field that occurs.

    The fields in `first` precede the others. `leading` has the metadata of each row, whose names
    get an underscore if a field has the same name. The id always does, as in filters.
    """
    present = _names(rows)
    names = [*(name for name in dict.fromkeys(first) if name in present)]
    names += [name for name in present if name not in names]
    own = _names(leading)
    if not (names or own):
        print("no results")
        return
    cells = [[_cell(row, name) for name in names] for row in rows]
    for line, metadata in zip(cells, leading):
        line[:0] = [_cell(metadata, name) for name in own]
    print_table(
        [*(f"_{name}" if name in ("id", *present) else name for name in own), *names], cells
    )


def _names(rows: Sequence[Row]) -> dict[str, None]:
    return dict.fromkeys(name for row in rows for name in row)


def _cell(row: Row, name: str) -> Cell:
    value = row.get(name, "")
    if isinstance(value, str):
        return Cell(value)
    if isinstance(value, date):
        return Cell(_readable(value), "green")
    if value is None or isinstance(value, bool):
        return Cell(dump_json(value), "magenta")
    if isinstance(value, (int, float, Decimal)):
        return Cell(str(value), NUMBER)
    return Cell(dump_json(_readable(value)))


def _readable(value: Any) -> Any:
    """Replace dates, datetimes and decimals by their text."""
    if isinstance(value, datetime):
        return re.sub(r"\+00:00$", "Z", value.isoformat(" "))
    if isinstance(value, (date, Decimal)):
        return str(value)
    if isinstance(value, (list, tuple)):
        return [_readable(item) for item in value]
    if isinstance(value, Mapping):
        return {name: _readable(item) for name, item in value.items()}
    return value


def print_result(options: argparse.Namespace, facts: Mapping[str, Any], *lines: object) -> None:
    """Print a command's result: `facts` with --json, else `lines`."""
    for line in [dump_json(facts)] if options.json else lines:
        print(line, flush=True)
