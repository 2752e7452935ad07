"""Splits delimited text into pieces of complete lines, and those into rows, in bounded memory."""

import csv
import io
import re
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice

from velocity.py.tools.formats.csv.dialect import Dialect
from velocity.py.tools.formats.errors import CorruptInputError, InputError
from velocity.py.tools.formats.spelling import option

ROW_MAX = 1 << 24  # characters
COLUMNS_MAX = 100_000
PIECE = 1 << 18  # characters that are parsed at a time

LONG_ROW = f"a row must have at most {ROW_MAX:,} characters"

_NUL_AT_END = "the file ends with NUL bytes. It is an unfinished download, or not a text file"


def quote_advice() -> str:
    return f"If quotes are ordinary characters in this file, use {option('quote', 'none')}"


class _QuotedEmpty(str):
    """An empty cell that is in quotes, as some programs write a string that is not null."""


QUOTED_EMPTY = _QuotedEmpty()


class Tokenizer:
    """Reads a text once.

    Attributes:
        line: The number of lines that were consumed.
        first_line: The first line of the row that is being read.
        lines: The lines of the last row.
        size: The number of their characters.
    """

    def __init__(
        self, text: Iterator[str], skipped: int, last_line: int | None, columns: slice
    ) -> None:
        """The first `skipped` lines and those after `last_line` are not parsed."""
        self.line, self.first_line, self.size = 0, 1, 0
        self.lines: list[str] = []
        self._skipped, self._columns = skipped, columns
        self._pieces = _pieces(text) if last_line is None else _until(last_line, _pieces(text))
        self._pending: deque[str] = deque()

    def piece(self) -> str:
        """Return the next lines, or "" at the end. Raises CorruptInputError.

        The caller must pass them to `rows`, or add their number to `line`.
        """
        while True:
            self.first_line = self.line + 1
            piece = next(self._pieces, "")
            if not piece or self.line >= self._skipped:
                return piece
            rest = io.StringIO(piece, newline="")
            self.line += len(list(islice(rest, min(self._skipped - self.line, len(piece)))))
            if piece := rest.read():
                return piece

    def rows(
        self, piece: str, dialect: Dialect, keeps_empty: bool = False
    ) -> Iterator[tuple[int, list[str] | InputError]]:
        """Yield each row with its first line, until a row ends where a piece ends.

        With `keeps_empty`, an empty cell in quotes is QUOTED_EMPTY. A CorruptInputError is the last
        row of the text.
        """
        csv.field_size_limit(ROW_MAX)
        self._pending.extend(io.StringIO(piece, newline=""))
        keeps_empty = keeps_empty and bool(dialect.quote)
        rows = dialect.reader(self._lines(dialect), nulls=keeps_empty)
        while self._pending:
            self.first_line = first = self.line + 1
            self.lines.clear()
            try:
                cells = next(rows)[self._columns]
                if keeps_empty and not all(cells):
                    cells = ["" if cell is None else cell or QUOTED_EMPTY for cell in cells]
                yield first, cells
            except csv.Error as error:  # the next row begins on the next line
                rest = f" (the row continues to line {self.line})" if self.line > first else ""
                advice = self.escape_advice(dialect) or quote_advice()
                yield first, InputError(f"invalid CSV: {error}{rest}. {advice}")
            except CorruptInputError as error:
                self._pending.clear()
                self._pieces = iter(())
                yield first, error

    def escape_advice(self, dialect: Dialect) -> str:
        """Return a sentence that suggests --escape if the last row may need it, else ""."""
        if dialect.escape or not dialect.quote or f"\\{dialect.quote}" not in "".join(self.lines):
            return ""
        remedy = option("escape", "\\")
        return f"If a backslash escapes quotes in this file, as Spark writes it, use {remedy}"

    def all_rows(self, dialect: Dialect) -> Iterator[tuple[int, list[str] | InputError]]:
        """Like `rows`, up to the end of the readable text."""
        with suppress(CorruptInputError):
            while piece := self.piece():
                yield from self.rows(piece, dialect)

    def last_lines(self, count: int) -> list[tuple[int, str]]:
        """Return the numbers and beginnings of the last lines that have more than delimiters."""
        last: deque[tuple[int, str]] = deque(maxlen=count)
        while piece := self.piece():
            for line in io.StringIO(piece, newline=""):
                self.line += 1
                if line.strip(' ,;|"\t\r\n'):
                    last.append((self.line, line[:80]))
        return list(last)

    def _lines(self, dialect: Dialect) -> Iterator[str]:
        check_at = 0
        while True:
            if not self._pending:
                self._pending.extend(io.StringIO(next(self._pieces, ""), newline=""))
                if not self._pending:
                    return
            if not self.lines:
                self.size, check_at = 0, COLUMNS_MAX
            line = self._pending.popleft()
            self.lines.append(line)
            self.line += 1
            self.size += len(line)
            if self.size >= check_at:
                self._check_row(dialect)
                check_at = min(self.size + max(self.size // 4, COLUMNS_MAX), ROW_MAX + 1)
            yield line

    def _check_row(self, dialect: Dialect) -> None:
        """Check the limits before the cells are created, which take many times the text's size."""
        text = "".join(self.lines)
        self.lines[:] = [text]
        if len(text) > ROW_MAX:
            unclosed = f", and a quote in this one is not closed. {quote_advice()}"
            raise CorruptInputError(LONG_ROW + (unclosed if self.line > self.first_line else ""))
        if text.count(dialect.separator) < COLUMNS_MAX:
            return
        separator, quote = re.escape(dialect.separator), re.escape(dialect.quote)
        quoted = (
            f"|(?<![^{separator}{quote} ])(?:{quote}[^{quote}]*{quote}?){{1,1000}}" if quote else ""
        )
        found = re.finditer(f"({separator}){quoted}", text)
        if next(islice((each for each in found if each[1]), COLUMNS_MAX - 1, None), None):
            raise CorruptInputError(f"a row must have at most {COLUMNS_MAX:,} cells")


def bounded_lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the chunks of a stream, until a line is too long in any encoding."""
    size = 0
    for chunk in chunks:
        size = 0 if b"\n" in chunk or b"\r" in chunk else size + len(chunk)
        if size > 4 * ROW_MAX:
            raise InputError(LONG_ROW)
        yield chunk


def _until(last_line: int, pieces: Iterator[str]) -> Iterator[str]:
    while last_line and (piece := next(pieces, "")):
        lines = list(islice(io.StringIO(piece, newline=""), last_line))
        last_line -= len(lines)
        yield "".join(lines)


def _pieces(text: Iterator[str]) -> Iterator[str]:
    """Yield the text in non-empty pieces that end with a line."""
    complete: list[str] = []
    partial: list[str] = []  # the beginning of a line
    size = partial_size = 0
    try:
        for chunk in text:
            if end := max(chunk.rfind("\n"), chunk.rfind("\r")) + 1:
                complete += [*partial, chunk[:end]]
                size += partial_size + end
                partial, partial_size = [], 0
            partial.append(chunk[end:])
            partial_size += len(chunk) - end
            if size >= PIECE:
                piece, complete, size = "".join(complete), [], 0
                yield piece
            if partial_size > ROW_MAX:
                raise CorruptInputError(_NUL_AT_END if chunk.endswith("\0") else LONG_ROW)
        if partial and partial[-1].endswith("\0"):
            raise CorruptInputError(_NUL_AT_END)
    except CorruptInputError:
        if complete:
            yield "".join(complete)
        raise
    if piece := "".join(complete + partial):
        yield piece
