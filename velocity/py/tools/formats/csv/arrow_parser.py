"""Parses the regular parts of a delimited file with pyarrow, with the same result as without it."""

import re
import resource
from collections.abc import Sequence
from typing import Any

from velocity.py.tools.formats.csv.blocks import Block, Cells
from velocity.py.tools.formats.csv.dialect import Dialect

SIZE_MIN = 1 << 21  # bytes of a file for which importing pyarrow pays off
COLUMNS_MAX = 200  # with more, a block has too few rows to be worth the calls


class ArrowParser:
    """Parses text in which every line is one row with one cell per column."""

    def __init__(self, dialect: Dialect, width: int) -> None:
        from pyarrow import compute, csv, string  # noqa: F401  # a failed import must show here

        self._names = [str(number) for number in range(width)]
        self._parse = csv.ParseOptions(
            delimiter=dialect.separator, quote_char=dialect.quote or False
        )
        self._convert = csv.ConvertOptions(
            check_utf8=False,
            column_types=dict.fromkeys(self._names, string()),
            null_values=[""],
            strings_can_be_null=True,
        )
        self._quote = dialect.quote
        quote, inner = re.escape(dialect.quote or '"'), rf"[^{re.escape(dialect.separator)}\r\n]"
        text = rf"[^{quote}\r\n]*"
        self._quoted_cell = re.compile(
            rf"{quote}(?<!{inner}{quote}){text}(?:{quote}{quote}{text}){{0,100}}{quote}(?!{inner})"
        )

    def parse(self, piece: str, first_line: int) -> Block | None:
        """Return the rows, or None if the text is irregular, where the parsers could differ."""
        import pyarrow
        from pyarrow import csv

        if piece[0] == "\ufeff" or ("\r" in piece and piece.count("\r") != piece.count("\r\n")):
            return None
        if self._quote and self._quote in piece and self._quote in self._quoted_cell.sub("", piece):
            return None
        try:
            data = piece.encode()
            read = csv.ReadOptions(
                use_threads=False, block_size=len(data) + 1, column_names=self._names
            )
            table = csv.read_csv(pyarrow.py_buffer(data), read, self._parse, self._convert)
        except ValueError:  # a row of another width, or a lone surrogate
            return None
        if table.num_rows != piece.count("\n") + (piece[-1] != "\n"):  # empty lines
            return None
        lines = range(first_line, first_line + table.num_rows)
        return Block(lines, [_ArrowCells(column) for column in table.columns], len(piece))


def arrow_parser(dialect: Dialect, width: int, size: int) -> ArrowParser | None:
    """Return a parser for a file of `size` bytes, or None if pyarrow is missing or unsuitable.

    Under a limit of the address space, pyarrow may abort the process instead of raising an error.
    """
    is_limited = resource.getrlimit(resource.RLIMIT_AS)[0] != resource.RLIM_INFINITY
    is_ascii = (dialect.separator + dialect.quote).isascii()
    is_simple = is_ascii and not dialect.spaced and not dialect.escape
    if size < SIZE_MIN or not 0 < width <= COLUMNS_MAX or is_limited or not is_simple:
        return None
    try:
        return ArrowParser(dialect, width)
    except ImportError:
        return None


class _ArrowCells(Cells):
    """Cells in an array of strings, in which the empty ones are null."""

    def __init__(self, array: Any) -> None:
        self._array = array
        self._texts = ()

    def texts(self) -> Sequence[str]:
        if not self._texts:
            strings = self.strings()
            self._texts = [text or "" for text in strings] if self._array.null_count else strings
        return self._texts

    def filled(self) -> int:
        return int(len(self._array) - self._array.null_count)

    def other_than(self, pattern: str) -> list[int]:
        from pyarrow import compute

        matches = compute.match_substring_regex(self._array, f"^(?:{pattern})$")
        return list(compute.indices_nonzero(compute.invert(matches)).to_pylist())

    def strings(self) -> list[Any]:
        return list(self._array.to_pylist())

    def numbers(self, kind: type[int] | type[float]) -> list[Any]:
        return list(self._array.cast("int64" if kind is int else "float64").to_pylist())
