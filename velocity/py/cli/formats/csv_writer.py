"""Writes CSV and TSV files."""

from __future__ import annotations

import io
from collections.abc import Iterable
from datetime import datetime
from typing import IO, Any

from velocity.py.cli.common.json_text import dump_json
from velocity.py.cli.formats.cells import guarded
from velocity.py.cli.formats.csv_rows import writer


def write(
    file: IO[bytes], names: list[str], rows: Iterable[tuple[str, dict[str, Any]]], separator: str
) -> None:
    """Write CSV or TSV in UTF-8 with a byte-order mark. Without it Excel assumes a code page."""
    text = io.TextIOWrapper(file, "utf-8-sig", newline="")
    lines = writer(text, delimiter=separator)
    lines.writerow(map(guarded, names))
    for _, document in rows:
        lines.writerow([_cell(document.get(name)) for name in names])
    text.detach()


def _cell(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, str):
        return guarded(value)
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, float):
        short = repr(value)
        return short if "." in short else short.replace("e", ".0e")  # 1e+300 could be a code
    return dump_json(value)
