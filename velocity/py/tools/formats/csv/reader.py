"""Reads CSV and TSV files, including the variants that spreadsheets write.

The file is read at least twice: first to infer the column types from all rows, then to convert
them. An ambiguity is therefore found before the first document is returned.
"""

import codecs
import io
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import repeat
from typing import Any, NamedTuple

from velocity._core.plurals import counted
from velocity._core.suggestions import did_you_mean
from velocity.py.tools.formats.csv.blocks import Block, Cells
from velocity.py.tools.formats.csv.body import Body, Failure
from velocity.py.tools.formats.csv.dialect import (
    SAMPLE,
    declared_separator,
    detect,
    export_separator,
    header_line,
)
from velocity.py.tools.formats.csv.inference import (
    Column,
    Decision,
    Notation,
    decide_all,
    padding_notes,
    usual_mark,
)
from velocity.py.tools.formats.csv.tokenizer import PIECE, QUOTED_EMPTY, Tokenizer
from velocity.py.tools.formats.errors import CorruptInputError, InputError
from velocity.py.tools.formats.options import ALL_COLUMNS, CellRange, ReadOptions
from velocity.py.tools.formats.spelling import option_problem
from velocity.py.tools.formats.streams import text_chunks
from velocity.py.tools.formats.tabular.cells import unguarded
from velocity.py.tools.formats.tabular.converters import Converter
from velocity.py.tools.formats.tabular.header import (
    SAMPLE_ROWS,
    Row,
    find_header,
    footer_note,
    keep_advice,
)
from velocity.py.tools.formats.tabular.totals import Sum, are_totals, term, totals_columns

COLUMN_NOTES_MAX = 50

_FIELD_SIZE = 12  # bytes that a stored field takes in addition to its name and text
_UNGUARDED = (
    "the apostrophe in cells such as '=A1, which protects them in a spreadsheet, is removed"
)


class Run(NamedTuple):
    """Consecutive valid rows, both as documents and as columns."""

    lines: Sequence[int]
    documents: list[dict[str, Any]]
    columns: dict[str, list[Any]]
    size: int  # a rough estimate of the documents' size in bytes


class Delimited:
    """The rows of a file as documents.

    Attributes:
        names: The names of the columns.
        dated: The columns to which --date-format applies.
    """

    def __init__(
        self, file: io.BufferedReader, start: bytes, options: ReadOptions, notes: list[str]
    ) -> None:
        """Inspect a seekable file, whose first bytes are `start`. Decisions are added to `notes`.

        Raises InputError if the file is ambiguous.
        """
        self._file, self._start, self._begin = file, start, file.tell()
        self._options, self._notes = options, notes
        exported = export_separator(start, options)
        self._is_export = exported is not None
        # An export has no titles or totals, and its names and line breaks are meant as they are.
        self._layout = options._replace(guess=options.guess and not exported)
        self._skipped = 0
        _, self._last_line, self._columns = options.range or CellRange()
        declared = declared_separator(self._sample())
        self._skipped = top - 1 if (top := options.first_row()) else int(declared is not None)
        if options.skip_footer and (footer := self._tokenizer().last_lines(options.skip_footer)):
            self._last_line = footer[0][0] - 1
            notes.append(footer_note("line", footer[0][0], [text for _, text in footer]))
        separator = options.separator or declared or exported
        self._dialect = detect(self._sample(), self._layout._replace(separator=separator), notes)
        self._header = find_header(self._first_rows(), self._layout, "line", notes)
        self.names = self._header.names
        self._check_types()
        size = os.fstat(file.fileno()).st_size
        self._keeps_empty = not options.guess or self._is_quoted_as_export()
        self._body = Body(
            self._dialect, self._header, options, self._is_export, self._keeps_empty, size
        )
        self._totals_line = 0
        self._inspected = self._inspect()
        self._decisions = dict(zip(self._header.names, self._decide(self._inspected)))
        self.dated = {name for name, each in self._decisions.items() if each.format}
        self._converters = {
            name: Converter(name, each.type, options, each.mark, each.order, each.format)
            for name, each in self._decisions.items()
            if each.type != "string"
        }

    def __iter__(self) -> Iterator[tuple[int, dict[str, Any] | InputError]]:
        for run in self.runs():
            yield from zip(run.lines, run.documents) if isinstance(run, Run) else [run]

    def runs(self) -> Iterator[Run | Failure]:
        """Yield the documents in runs. A CorruptInputError is always the last value."""
        for block in self._body.blocks(self._tokenizer(), self._totals_line):
            if isinstance(block, Block):
                yield from self._converted(block)
            else:
                yield block

    def notations(self) -> Iterator[Notation]:
        """Yield the notations of the columns, after the documents were read."""
        for column in self._inspected:
            yield from column.notations(self._decisions[column.name], self._options)
        for name, converter in self._converters.items():
            if converter.currency:
                remedy = "The currency is not stored, so import the files separately"
                yield Notation(name, "currency", converter.currency, remedy)

    def _tokenizer(self) -> Tokenizer:
        self._file.seek(self._begin)
        text = text_chunks(self._file, self._options.encoding, self._layout.guess)
        return Tokenizer(text, self._skipped, self._last_line, self._columns)

    def _blocks(self) -> Iterator[Block]:
        blocks = self._body.blocks(self._tokenizer(), self._totals_line)
        return (block for block in blocks if isinstance(block, Block))

    def _sample(self) -> str:
        tokenizer = self._tokenizer()
        try:
            return tokenizer.piece()[:SAMPLE]
        except CorruptInputError as error:
            raise Failure(tokenizer.first_line, error).located() from None

    def _first_rows(self) -> list[Row]:
        """Return the rows in which to search for the header. Later errors are reported later."""
        rows: list[Row] = []
        tokenizer, size = self._tokenizer(), 0
        for line, cells in tokenizer.all_rows(self._dialect):
            if isinstance(cells, InputError):
                if not rows and not self._options.header:
                    raise Failure(line, cells).located()
            elif any(map(str.strip, cells) if self._layout.guess else cells):
                rows.append(Row(line, cells))
            size += tokenizer.size
            if len(rows) == SAMPLE_ROWS or (size > 4 * PIECE and len(rows) > 1):
                break
        if rows and self._unguards():
            rows[0] = Row(rows[0].line, list(map(unguarded, rows[0].cells)))
        return rows

    def _is_quoted_as_export(self) -> bool:
        """Return whether the header is exactly that of an export, which does not quote nulls."""
        if not (self._is_export and self._start.startswith(codecs.BOM_UTF8)):
            return False
        line = header_line(self._header.written, self._dialect.separator)
        return self._sample().startswith(line[:SAMPLE])

    def _unguards(self) -> bool:
        return self._is_export or self._options.guess

    def _check_types(self) -> None:
        names = self._header.names
        unknown = self._options.types.keys() - {ALL_COLUMNS, *names}
        if names and unknown:
            name = min(unknown)
            problem = f"column {name!r} not found{did_you_mean(name, names)}"
            raise InputError(option_problem("types", problem))

    def _inspect(self) -> list[Column]:
        """Read the file, and return what was found in each column."""
        has_decimals = self._options.has_decimals()
        columns = [Column(name, self._options, has_decimals) for name in self._header.names]
        rows, held = 0, None  # the last block is held back, since it may end with a row of totals
        for block in self._body.blocks(self._tokenizer(), notes=self._notes):
            if isinstance(block, Block):
                rows += _add(columns, held) if held else 0
                held = block
            elif isinstance(block.error, CorruptInputError) and not self._options.partial:
                raise block.located()
        if held:
            rows += _add(columns, held.part(slice(-1)))
            if self._layout.guess and self._is_totals(columns, rows, held.lines[-1], held.row(-1)):
                self._totals_line = held.lines[-1]
            else:
                _add(columns, held.part(slice(-1, None)))
        irregular = [
            at
            for at, column in enumerate(columns)
            if column.is_irregular() and self._options.type_of(column.name) == "auto"
        ]
        for block in self._blocks() if irregular else ():
            for at in irregular:
                columns[at].compare(block.columns[at].texts())
        return columns

    def _is_totals(self, columns: list[Column], rows: int, line: int, cells: list[str]) -> bool:
        summed = totals_columns(cells, rows, [column.filled for column in columns])
        if summed is None:
            return False
        usual = self._options.decimal or usual_mark(columns, self._dialect.separator) or "."
        marks = {at: min(columns[at].marks(), default=usual) for at in summed}
        are_amounts = {at: columns[at].is_numeric() for at in summed}
        totals = {at: Sum() for at in summed}
        for block in self._blocks():
            others = block.part(slice(-1)) if block.lines[-1] == line else block
            for at, mark in marks.items():
                for cell in others.columns[at].texts():
                    totals[at].add(term(cell, mark, are_amounts[at]))
        pairs = [(term(cells[at], mark, are_amounts[at]), totals[at]) for at, mark in marks.items()]
        return are_totals(cells, pairs, f"line {line}", self._notes)

    def _decide(self, columns: list[Column]) -> list[Decision]:
        decisions = decide_all(columns, self._options, self._dialect.separator, self._is_export)
        notes = [note for decision in decisions for note in decision.notes]
        notes += [note for column in columns for note in column.rounding_notes()]
        self._notes += notes[:COLUMN_NOTES_MAX]
        if notes[COLUMN_NOTES_MAX:]:
            more = counted(len(notes) - COLUMN_NOTES_MAX, "more notes")
            self._notes.append(f"omitted {more} on columns")
        self._notes += padding_notes(self._header.names, decisions)
        return decisions

    def _converted(self, block: Block) -> Iterator[Run | Failure]:
        names = self._header.names
        errors: dict[int, InputError] = {}  # by the index of the row
        columns = [
            self._values(name, decision, cells, errors)
            for (name, decision), cells in zip(self._decisions.items(), block.columns)
        ]
        documents = list(map(dict, map(zip, repeat(names), zip(*columns))))
        if self._header.unnamed:
            documents = list(map(self._header.drop_unnamed, documents))
        begin, names_size = 0, sum(len(name) + _FIELD_SIZE for name in names)
        for end in [*sorted(errors), len(documents)]:
            if begin < end:
                parts = {name: values[begin:end] for name, values in zip(names, columns)}
                size = (end - begin) * (names_size + block.size // len(documents))
                yield Run(block.lines[begin:end], documents[begin:end], parts, size)
            if end in errors:
                yield Failure(block.lines[end], errors[end])
            begin = end + 1

    def _values(
        self, name: str, decision: Decision, cells: Cells, errors: dict[int, InputError]
    ) -> list[Any]:
        """Convert the cells of a column, and add those that do not have its type to `errors`."""
        if decision.type == "string":
            return self._strings(cells)
        if decision.plain:
            with suppress(ValueError):  # the file has changed since it was inspected
                return cells.numbers(int if decision.type == "int" else float)
        convert, texts = self._converters[name], cells.texts()
        values, invalid = {}, {}
        for cell in dict.fromkeys(texts):
            try:
                text = unguarded(cell).strip()
                values[cell] = convert(text) if text else None
            except InputError as error:
                invalid[cell] = error
        for at, cell in enumerate(texts) if invalid else ():
            if cell in invalid:
                errors.setdefault(at, invalid[cell])
        return list(map(values.get, texts))

    def _strings(self, cells: Cells) -> list[Any]:
        if self._keeps_empty:
            strings = ["" if text is QUOTED_EMPTY else text or None for text in cells.texts()]
        else:
            strings = cells.strings()
        if not self._unguards() or "\n'" not in "\n" + "\n".join(filter(None, strings)):
            return strings
        restored = [each and unguarded(each) for each in strings]
        note = f"{_UNGUARDED}. {keep_advice()}"
        if not self._is_export and restored != strings and note not in self._notes:
            self._notes.append(note)
        return restored


def _add(columns: list[Column], block: Block) -> int:
    for column, cells in zip(columns, block.columns):
        column.add_all(block.lines, cells)
    return len(block.lines)
