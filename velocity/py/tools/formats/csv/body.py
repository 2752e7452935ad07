"""Reads the rows below the header of a delimited file, in blocks."""

import io
import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from velocity.py.tools.formats.csv.arrow_parser import arrow_parser
from velocity.py.tools.formats.csv.blocks import Block, Cells, block_of
from velocity.py.tools.formats.csv.dialect import Dialect
from velocity.py.tools.formats.csv.tokenizer import PIECE, Tokenizer, quote_advice
from velocity.py.tools.formats.errors import CorruptInputError, InputError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.header import (
    Header,
    Occurrences,
    empty_rows,
    repeated_headers,
    too_many_cells,
)

MISSING_MAX = 1000  # cells that a row may lack, so that a small file cannot produce endless nulls

_SHORT = (
    "the row has fewer cells than the header, and the missing ones are imported as null. Check "
    "whether the file is truncated, or use {} if it ends with remarks"
)
_SPANNING = "a quoted cell spans lines that could each be a row"


class Failure(NamedTuple):
    """A row that cannot be imported."""

    line: int
    error: InputError

    def located(self) -> InputError:
        return InputError(f"line {self.line}: {self.error}")


class Body:
    """Selects the rows that are data, and gives each one cell per column."""

    def __init__(
        self,
        dialect: Dialect,
        header: Header,
        options: ReadOptions,
        is_export: bool,
        keeps_empty: bool,
        size: int,
    ) -> None:
        """With `keeps_empty`, "" is an empty string. `size` is that of the file, in bytes."""
        self._dialect, self._header, self._options = dialect, header, options
        self._guess = options.guess and not is_export
        self._keeps_empty = keeps_empty
        self._width = len(header.names)
        self._arrow = None if options.range else arrow_parser(dialect, self._width, size)
        # The first cells of the rows that may be empty or a header.
        marked = [f"\ufeff{q}{name}{q}" for name in header.names for q in ("", '"')]
        self._suspects = {"", "\ufeff", *header.names, *marked}
        pair, inner = re.escape(2 * dialect.quote), rf"[^{re.escape(dialect.separator)}\r\n]"
        self._quoted_empty = re.compile(f"{pair}(?<!{inner}{pair})(?!{inner})") if pair else None

    def blocks(
        self, tokenizer: Tokenizer, totals_line: int = 0, notes: list[str] | None = None
    ) -> Iterator[Block | Failure]:
        """Yield the rows, except the one in `totals_line`. Irregularities are added to `notes`.

        Raises InputError if the quoting is ambiguous.
        """
        self._short = Occurrences("line", _SHORT.format(option("skip_footer")))
        self._last_complete = 0  # the line of the last row that has all cells
        self._spanning = Occurrences("line", f"{_SPANNING}. {quote_advice()}")
        self._repeated = repeated_headers("line")
        self._kept = Occurrences("line", "the row equals the header, and is imported as data")
        self._empty = empty_rows("line")
        try:
            while piece := tokenizer.piece():
                block = self._regular(piece, tokenizer.line + 1, totals_line)
                if block:
                    tokenizer.line += len(block.lines)
                    self._last_complete = tokenizer.line
                for each in [block] if block else self._parsed(piece, tokenizer, totals_line):
                    yield self._without_nulls(each) if isinstance(each, Block) else each
        except CorruptInputError as error:
            yield Failure(tokenizer.first_line, error)
        if notes is not None:
            if 0 < self._last_complete < self._short.first:  # otherwise rows just omit empty cells
                notes += self._short.notes()
            for each_kind in (self._spanning, self._repeated, self._kept, self._empty):
                notes += each_kind.notes()

    def _has_quoted_empty(self, piece: str) -> bool:
        return bool(self._quoted_empty and self._quoted_empty.search(piece))

    def _regular(self, piece: str, line: int, totals_line: int) -> Block | None:
        """Parse a piece with pyarrow, if none of its rows requires a decision."""
        if self._arrow is None or line <= self._header.last_line or len(piece) > 2 * PIECE:
            return None
        if self._keeps_empty and self._has_quoted_empty(piece):
            return None
        block = self._arrow.parse(piece, line)
        if block is None or totals_line in block.lines:
            return None
        for cells in block.columns[:2]:
            if self._suspects.isdisjoint(map(str.strip, cells.texts())):
                return block
        return None

    def _parsed(
        self, piece: str, tokenizer: Tokenizer, totals_line: int
    ) -> Iterator[Block | Failure]:
        lines: list[int] = []
        rows: list[list[str]] = []
        size, width, suspects = 0, self._width, self._suspects
        for line, cells in tokenizer.rows(piece, self._dialect, self._keeps_empty):
            if line <= self._header.last_line or line == totals_line:
                continue
            if not isinstance(cells, InputError):
                if tokenizer.line > line:
                    self._check_quotes(line, tokenizer.lines)
                if len(cells) >= width - self._header.spare:
                    self._last_complete = line
                if len(cells) != width or suspects.issuperset(map(str.strip, cells[:2])):
                    cells = self._adjusted(line, cells)
                if isinstance(cells, InputError) and (
                    tip := tokenizer.escape_advice(self._dialect)
                ):
                    cells = InputError(f"{cells}. {tip}")
            if isinstance(cells, list) and cells:
                lines.append(line)
                rows.append(cells)
                size += max(width, tokenizer.size)
            if rows and (size > 2 * PIECE or isinstance(cells, InputError)):
                yield block_of(lines, rows, size)
                lines, rows, size = [], [], 0
            if isinstance(cells, InputError):
                yield Failure(line, cells)
        if rows:
            yield block_of(lines, rows, size)

    def _adjusted(self, line: int, cells: list[str]) -> list[str] | InputError:
        """Return a row with one cell per column, or without cells if it is not data."""
        width, named = self._width, self._width - self._header.spare
        if not cells and width != 1:  # an empty line
            return []
        is_null = width == 1 and cells == [""]  # written as "", to differ from an empty line
        is_empty = not any(map(str.strip, cells) if self._guess else cells)
        if self._options.guess and is_empty and not is_null:
            self._empty.add(line)
            return []
        cells = cells or [""]
        if len(cells) > width and any(map(str.strip, cells[named:])):
            return too_many_cells(len(cells), width)
        if len(cells) < width - MISSING_MAX:
            return InputError(
                f"a row may lack at most {MISSING_MAX:,} cells, but has {len(cells)} of {width}"
            )
        if self._options.guess and len(cells) >= named:
            try:
                if self._skips_as_header(line, cells):
                    return []
            except InputError as error:
                return error
        if len(cells) < named:
            self._short.add(line)
        return cells[:width] + [""] * (width - len(cells))

    def _skips_as_header(self, line: int, cells: list[str]) -> bool:
        """Note a row that repeats the header, and return whether it is certainly not data.

        Raises InputError as `is_repeated_by` does, unless the row may be data.
        """
        # Only a byte-order mark distinguishes an appended export from a document.
        is_marked = cells[0].startswith("\ufeff")
        is_certain = is_marked or (self._guess and self._header.may_be_repeated())
        try:
            if not self._header.is_repeated_by(cells):
                return False
        except InputError:
            if is_certain:
                raise
            return False
        (self._repeated if is_certain else self._kept).add(line)
        return is_certain

    def _check_quotes(self, line: int, lines: list[str]) -> None:
        """Notice a quoted cell whose quotes may instead be text in two different rows."""
        separator = self._dialect.separator
        if not self._guess or self._options.quote is not None or self._width < 2:
            return
        text = "".join(lines)
        fits = Counter(
            each.count(separator) == self._width - 1 for each in io.StringIO(text) if each != "\n"
        )
        # Only a program that quotes cells doubles or escapes quotes.
        is_quoted = '""' in text or self._dialect.escape
        if is_quoted or fits[True] <= fits[False]:
            return
        if separator not in ",;":  # tabs are rare within cells, and TSV is often not quoted
            remedy = option("quote", '"')
            raise InputError(
                f"line {line}: {_SPANNING}. {quote_advice()}. If they enclose cells, use {remedy}"
            )
        self._spanning.add(line)

    def _without_nulls(self, block: Block) -> Block:
        if not (nulls := self._options.nulls):
            return block
        columns = (cells.texts() for cells in block.columns)
        return block._replace(
            columns=[Cells(["" if c.strip() in nulls else c for c in each]) for each in columns]
        )
