"""Finds the header of a table, and a row of units below it.

A row is skipped only if there is evidence that it is not data. Where the header could be either of
two rows, the user must pass --header-row.
"""

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Any, NamedTuple

from velocity._core.plurals import counted
from velocity.py.tools.formats.column_names import numbering_notes, unique_names
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.notes import quoted
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import NUMBERS, TEXT, shape_of

SAMPLE_ROWS = 100  # rows that are searched for the header

_SPARE_MAX = 100  # spreadsheets may write thousands of empty columns
_WORDS_MAX = 100  # of a name, whose white space is normalized
_NUMBER = re.compile(r"[-+]?\d[\d.,]*|\d+[./-]\d+[./-]\d+(?:[T ]\d\d?:\d\d.*)?", re.ASCII)
_YEAR = re.compile(r"(?:19|20)\d\d", re.ASCII)
_DIGITS = re.compile(r"\d+")
_VALUE = re.compile(r"[^\s@]+@[^\s@.]+\.[^\s@]+|https?://\S+|[0-9a-f-]{24,}|true|false", re.I)
_COMMENT = re.compile(r"(?:#|//)+(\s?)")
_UNIT = re.compile(
    r"[(\[]?(?:in )?(?:[/·*]?(?:(?:[kcmµμn]?m|ft|s)[23²³]?|[kcmµμnMGT]?(?:g|s|l|L|Wh?|Hz|Pa|mol|B|V"
    r"|J|N)|t|h|min|ha|bar|lbs?|oz|mph|rpm|ppm|pcs|°[CF]?|[%‰€$£¥]|EUR|USD|GBP|percent|count"
    r"|(?:year|month|week|day|hour|minute|second|ton|tonne|unit|piece|person)s)){1,3}[)\]]?"
)


class Row(NamedTuple):
    """A row that is not empty, with its first line or its row number."""

    line: int
    cells: Sequence[str]


class Header(NamedTuple):
    """The column names, those among them that were generated, and the last line before the data."""

    names: Sequence[str]
    unnamed: Sequence[str] = ()
    last_line: int = 0
    spare: int = 0  # the number of unnamed columns at the end, which a row may lack
    written: Sequence[str] = ()  # the cells, unless the names are those of an option

    def drop_unnamed(self, document: dict[str, Any]) -> dict[str, Any]:
        """Remove the unnamed columns that have no value."""
        for name in self.unnamed:
            if document[name] is None:
                del document[name]
        return document

    def may_be_repeated(self) -> bool:
        """Return whether a row that equals the header is unlikely to be data.

        With --header alone it must count as a document, since --skip 1 may be meant to remove it.
        """
        return self.last_line > 0 and len(self.names) - self.spare > 1

    def is_repeated_by(self, cells: Sequence[str]) -> bool:
        """Return whether a row is the header of an appended file.

        Raises InputError if it has the same names in another order.
        """
        found = _names(cells)
        found[:1] = [name.lstrip("\ufeff").strip('"') for name in found[:1]]
        names = list((self.written or self.names)[: -self.spare or None])
        if found != names and sorted(found) == sorted(names):
            raise InputError(
                "the row repeats the header in another order. Import the files separately, or use "
                f"{option('no_guess', True)} if it is data"
            )
        return found == names


def filled(cells: Sequence[object]) -> int:
    return sum(cell is not None and str(cell).strip() != "" for cell in cells)


def find_header(rows: list[Row], options: ReadOptions, unit: str, notes: list[str]) -> Header:
    """Find the header in the first rows, from --header-row on. Raises InputError if ambiguous."""
    if options.header and not options.header_row:
        return Header(options.header)
    if options.first_row() and not options.header_row and rows:  # a range begins with its header
        options = options._replace(header_row=rows[0].line)
    if options.header_row and not (rows and rows[0].line == options.header_row):
        given = option("header_row", options.header_row)
        raise InputError(f"{given}: that {unit} is empty or missing")
    if not rows:
        return Header([])
    if options.header:
        return Header(options.header, last_line=rows[0].line)
    if not options.guess:
        return _header(rows[0], list(rows[0].cells), notes)
    if not options.header_row:
        at = _header_index(rows, options, unit)
        _check_names(rows[at], rows[at + 1 :], options, unit)
        notes += _header_notes(rows, at, unit)
        rows = rows[at:]
    names = _names(rows[0].cells)
    spare = min(len(rows[0].cells) - len(names), _SPARE_MAX)
    header = _header(rows[0], names + [""] * spare, notes)._replace(spare=spare)
    if not _has_units([row for row in rows if row.cells != rows[0].cells]):
        return header
    notes.append(
        f"{unit} {rows[1].line}: skipped a row of units ({quoted(rows[1].cells)}). {keep_advice()}"
    )
    return header._replace(last_line=rows[1].line)


def _header_notes(rows: list[Row], at: int, unit: str) -> list[str]:
    """Report the choice of the header, unless it is the first row and not like a comment."""
    row = rows[at]
    choice = f"{unit} {row.line} is used as the header ({quoted(row.cells)})"
    if at:
        above = quoted([" ".join(_names(each.cells)) for each in rows[:at]])
        return [
            f"skipped {counted(at, 'rows')} above the header ({above}): {choice}. "
            f"Use {option('header_row')} to change that"
        ]
    first = row.cells[0][:200].strip()
    if _COMMENT.match(first) and len(first) > 1:
        return [f"{choice}. If it is a comment, use {option('header_row')}"]
    return []


def _names_typed_column(row: Row, below: list[Row]) -> bool:
    return any(_is_typed(_column(below, at)) for at, name in enumerate(row.cells) if name)


def _names(cells: Sequence[str]) -> list[str]:
    """Normalize the white space of the cells, and remove the empty ones at the end."""
    names = [" ".join(cell.split(None, _WORDS_MAX)).rstrip() for cell in cells]
    while names and not names[-1]:
        names.pop()
    return names


def _header(row: Row, written: list[str], notes: list[str]) -> Header:
    """Return the header with these cells. Their names take precedence over generated ones."""
    named = {at: name for at, name in enumerate(written) if name}
    unnamed = {at: f"column {at + 1}" for at, name in enumerate(written) if not name}
    wanted = named | unnamed
    unique = dict(zip(wanted, unique_names(list(wanted.values()))))
    notes += numbering_notes(list(named.values()), [unique[at] for at in named])
    names = [unique[at] for at in range(len(written))]
    return Header(names, [unique[at] for at in unnamed], row.line, written=written)


def _header_index(rows: list[Row], options: ReadOptions, unit: str) -> int:
    """Return the index of the header: the first row, unless a later one begins a wider table."""
    sizes = [_size(row) for row in rows]
    for at in range(len(rows) - 2, 0, -1):
        widest, below = max(sizes[:at]), sizes[at + 1 :]
        begins_table = sizes[at] > widest and 2 * sum(size > widest for size in below) > len(below)
        if not begins_table or _value_in(rows[at], rows[at + 1 :], options):
            continue
        if _is_preamble(rows[:at], rows[at], rows[at + 1 :], options):
            return at
        if _is_comment(rows[at - 1]):
            raise _comment_error(rows[at - 1], unit)
        advice = (
            f". If the file has one column, use {option('separator')} with a character that it "
            "lacks"
        )
        raise InputError(
            f"{unit} {rows[at].line} has more cells than the {unit}s above it, so the header is "
            f"ambiguous. Use {option('header_row', rows[at].line)} if that is the header, or "
            f"{option('header_row', rows[0].line)}"
            f"{advice if len(rows[0].cells) == 1 and unit == 'line' else ''}"
        )
    return 0


def _size(row: Row) -> int:
    """Return the number of columns that a row spans. A title or a comment counts as one."""
    extent = len(_names(row.cells))
    return 1 if _is_comment(row) or (extent > 2 and filled(row.cells) == 1) else extent


def _is_comment(row: Row) -> bool:
    found = _COMMENT.match(row.cells[0][:200].rstrip())
    return found is not None and found[1] != ""


def _is_preamble(above: list[Row], header: Row, below: list[Row], options: ReadOptions) -> bool:
    """Return whether the rows above a possible header are certainly not a table themselves."""
    is_marked = _is_marked(above, header, below, options)
    is_evident = is_marked or _names_typed_column(header, below)
    if not is_evident and _comment_may_be_header(above, header):
        return False
    others = [row for row in above if not _is_comment(row)]
    if pairs := [row for row in others if filled(row.cells) > 1]:
        return _are_labels(pairs) or (is_evident and _are_unlike_table(pairs, header, options))
    if others and len(others[0].cells) >= _size(header) and not _is_title(others[0]):
        return is_marked  # such as "name,,", which may be a header with unnamed columns
    return is_evident or (all(map(_is_title, others)) and not _recurs(header, below))


def _is_marked(above: list[Row], header: Row, below: list[Row], options: ReadOptions) -> bool:
    """Return whether a possible header has an id column, or an empty line only above it."""
    is_apart = header.line > above[-1].line + 1 and below[0].line == header.line + 1
    return is_apart or any(map(options.is_id, header.cells))


def _comment_may_be_header(above: list[Row], header: Row) -> bool:
    """Return whether the last comment is wide enough to be the header instead."""
    comments = [row for row in above if _is_comment(row)]
    return bool(comments) and len(_names(comments[-1].cells)) >= _size(header)


def _are_labels(rows: list[Row]) -> bool:
    """Return whether all rows are such as "Account:", 12."""
    return all(_first_value(row.cells).endswith(":") for row in rows)


def _are_unlike_table(rows: list[Row], header: Row, options: ReadOptions) -> bool:
    """Return whether rows are much narrower than a header, and either apart or above an id."""
    are_apart = all(lower.line > upper.line + 1 for upper, lower in pairwise(rows))
    are_narrow = all(2 * filled(row.cells) <= _size(header) for row in rows)
    return are_narrow and (are_apart or any(map(options.is_id, header.cells)))


def _recurs(header: Row, below: list[Row]) -> bool:
    """Return whether a name of a possible header is also a value below it."""
    names = set(_names(header.cells)) - {""}
    return any(names.intersection(row.cells) for row in below)


def _is_title(row: Row) -> bool:
    """Return whether a row's only value is unlike a column name."""
    text = _first_value(row.cells)
    return len(text.split(None, 3)) > (1 if len(row.cells) > 1 else 2) or text.startswith("#")


def _first_value(cells: Sequence[str]) -> str:
    return next(filter(None, map(str.strip, cells)), "")


def _column(rows: list[Row], at: int) -> list[str]:
    """Return the values that the rows have in a column."""
    cells = (row.cells[at].strip() for row in rows if at < len(row.cells))
    return [cell for cell in cells if cell]


def _is_typed(cells: list[str]) -> bool:
    """Return whether most cells are numbers, dates or other values that no name resembles."""
    typed = sum(bool(_NUMBER.fullmatch(cell[:200])) or _form(cell) == "value" for cell in cells)
    return 2 * typed > len(cells)


def _form(cell: str) -> str:
    """Return what a value has in common with the others of its column, or "" for a word."""
    text = cell[:200]
    if _YEAR.fullmatch(text):
        return "year"
    if _VALUE.fullmatch(text):
        return "value"
    return _DIGITS.sub("0", text) if _DIGITS.search(text) else ""


def _value_in(row: Row, below: list[Row], options: ReadOptions) -> str | None:
    """Return a cell that shows that the row is data: a number, or one like all those below it."""
    if any(map(options.is_id, row.cells)):
        return None
    cells = [cell.strip() for cell in row.cells]
    forms = list(map(_form, cells))
    has_years = forms.count("year") > 1  # as names
    for at, (cell, form) in enumerate(zip(cells, forms)):
        if form == "year" and has_years:
            continue
        if form not in ("", "year") and _NUMBER.fullmatch(cell[:200]):
            return cell
        if form and set(map(_form, _column(below, at))) == {form}:
            return cell
    return None


def _check_names(row: Row, below: list[Row], options: ReadOptions, unit: str) -> None:
    """Raise InputError if the row that would be the header may be something else."""
    if any("\0" in cell for cell in row.cells):
        raise InputError(f"{unit} {row.line}: not a text file: a column name contains a NUL byte")
    if value := _value_in(row, below, options):
        raise InputError(
            f"{unit} {row.line}: expected a column name, got {value!r:.80}. If the file has no "
            f"header, name the columns with {option('header')}, such as "
            f"{option('header', ['id', 'name', 'age'])}. If it is the header, use "
            f"{option('header_row', row.line)}"
        )
    if _is_comment(row):
        raise _comment_error(row, unit)


def _comment_error(row: Row, unit: str) -> InputError:
    return InputError(
        f"{unit} {row.line} may be a comment or the header. Specify the header's {unit} with "
        f"{option('header_row')}, such as {option('header_row', row.line + 1)}"
    )


def _has_units(rows: list[Row]) -> bool:
    """Return whether the first row has units above numbers, and no label in the first column."""
    if len(rows) < 2:
        return False
    units = {at: text for at, text in enumerate(_names(rows[0].cells)) if text not in ("", "-")}
    if not units or not filled(rows[1].cells[: min(units)]):
        return False
    for at, text in units.items():
        if len(text) > 30 or not text.isprintable() or not _UNIT.fullmatch(text):
            return False
        shapes = set(map(shape_of, _column(rows[1:], at))) or {TEXT}
        if any(shape.kind not in NUMBERS for shape in shapes):
            return False
    return True


def too_many_cells(cells: int, columns: int) -> InputError:
    """Return the error for a row that is wider than the header."""
    return InputError(
        f"the row has {cells} cells, but the header has only {columns}. If the header or the "
        f"delimiter was misdetected, use {option('header_row')} or {option('separator')}"
    )


def footer_note(unit: str, first: int, texts: Sequence[str]) -> str:
    return f"skipped the footer from {unit} {first} on ({quoted(texts)})"


class Occurrences:
    """Counts rows with some irregularity, for one note about all of them."""

    def __init__(self, unit: str, text: str) -> None:
        self._unit, self._text = unit, text
        self._count = self.first = 0

    def add(self, line: int) -> None:
        self._count += 1
        self.first = self.first or line

    def notes(self) -> list[str]:
        others = f" and {self._count - 1} more" if self._count > 1 else ""
        return [f"{self._unit} {self.first}{others}: {self._text}"] if self._count else []


def keep_advice() -> str:
    return f"Use {option('no_guess', True)} to keep it"


def repeated_headers(unit: str) -> Occurrences:
    return Occurrences(unit, f"skipped a repetition of the header. {keep_advice()}")


def empty_rows(unit: str) -> Occurrences:
    return Occurrences(unit, f"skipped a row whose cells are all empty. {keep_advice()}")
