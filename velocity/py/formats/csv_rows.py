"""csv.reader and csv.writer, with support for NUL characters on Python 3.10."""

from __future__ import annotations

import csv
import sys
from collections.abc import Iterable
from typing import IO, Any

if sys.version_info >= (3, 11):
    reader, writer = csv.reader, csv.writer
else:
    _STAND_IN = "\ud800"  # a lone surrogate, which no document can contain

    class reader:
        def __init__(self, lines: Iterable[str], **dialect: Any) -> None:
            self._rows = csv.reader((line.replace("\0", _STAND_IN) for line in lines), **dialect)

        def __iter__(self) -> reader:
            return self

        def __next__(self) -> list[str]:
            return [cell.replace(_STAND_IN, "\0") for cell in next(self._rows)]

        @property
        def line_num(self) -> int:
            return self._rows.line_num

    class writer:
        def __init__(self, file: IO[str], **dialect: Any) -> None:
            self._file = file
            self._rows = csv.writer(self, **dialect)

        def writerow(self, cells: Iterable[Any]) -> None:
            self._rows.writerow(
                cell.replace("\0", _STAND_IN) if isinstance(cell, str) else cell for cell in cells
            )

        def write(self, line: str) -> None:
            """Receive a formatted row from csv.writer."""
            self._file.write(line.replace(_STAND_IN, "\0"))
