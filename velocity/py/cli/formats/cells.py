"""Infers column types. A column holds numbers, booleans or dates only if all of its cells do.

A number such as 1.234 and a date such as 03/04/2024 mean different things in different countries.
If the rest of the file does not resolve the ambiguity, the user must pass an option.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import date, timedelta
from typing import Any, NamedTuple

from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import is_out_of_float_range, parse_time

DATE_ORDERS = ("dmy", "mdy")

_SPACES = "\u00a0\u202f"  # thousands separators of spreadsheets
_WIDE = str.maketrans("\u2212－．，０１２３４５６７８９", "--.,0123456789")  # non-ASCII forms
_MONTHS = (
    "january february march april may june july august september october november december".split()
)
_CLOCK = r"(?:[T ]\d{1,2}:\d\d(?::\d\d(?:[.,]\d+)?)?(?:[ ]?[AaPp][Mm])?)?"

# The kind of a cell is the name of the group that matches it. Kinds with a digit in their name are
# ambiguous. A number with a leading zero, a plus sign or too many digits is text. The kinds `power`
# and `special` count as numbers only in a column that also has other numbers.
_KIND = re.compile(
    rf"""
      (?P<integer>0|-?[1-9]\d{{0,18}})
    | (?P<point3>-?[1-9]\d{{0,2}}\.\d{{3}})
    | (?P<comma3>-?[1-9]\d{{0,2}},\d{{3}})
    | (?P<point>-?(?:\d*\.\d+(?:[eE][-+]?\d+)?|[1-9]\d{{0,2}}(?:[,{_SPACES}]\d{{3}})+\.\d+
                |[1-9]\d{{0,2}}(?:,\d{{3}}){{2,}}))
    | (?P<comma>-?(?:\d*,\d+(?:[eE][-+]?\d+)?|[1-9]\d{{0,2}}(?:[.{_SPACES}]\d{{3}})+,\d+
                |[1-9]\d{{0,2}}(?:\.\d{{3}}){{2,}}))
    | (?P<spaced>-?[1-9]\d{{0,2}}(?:[{_SPACES}]\d{{3}})+)
    | (?P<power>-?\d+[eE][-+]\d+)
    | (?P<special>-?(?:[Nn]a[Nn]|NAN|[Ii]nf(?:inity)?|INF(?:INITY)?))
    | (?P<boolean>[Tt]rue|TRUE|[Ff]alse|FALSE)
    | (?P<time>\d{{4}}-\d\d-\d\d[Tt ]\d\d:?\d\d(?::?\d\d(?:[.,]\d+)?)?(?:[Zz]|[-+]\d\d:?(?:\d\d)?))
    | (?P<day2>\d{{1,2}}(?:/\d{{1,2}}/|-\d{{1,2}}-)\d{{4}}{_CLOCK})
    | (?P<short>\d{{1,2}}(?:/\d{{1,2}}/|-\d{{1,2}}-|\.\d{{1,2}}\.)\d\d{_CLOCK})
    | (?P<dotted>\d{{1,2}}\.\d{{1,2}}\.\d{{4}}{_CLOCK})
    | (?P<slashed>\d{{4}}/\d{{1,2}}/\d{{1,2}}{_CLOCK})
    | (?P<month>(?:\d{{1,2}}\.?[ -][A-Za-z]{{3,9}}\.?,?[ -]
                |[A-Za-z]{{3,9}}\.?[ ]\d{{1,2}},?[ ])\d{{4}}{_CLOCK})
    """,
    re.VERBOSE | re.ASCII,
)
_EXACT_MAX = 1 << 53  # floats represent integers exactly up to this value
_NUMBERS = {"integer", "point3", "comma3", "point", "comma", "spaced", "power", "special"}
_DATES = {"day2", "dotted", "slashed", "month"}
_WORD = re.compile(r"[^\s\d,'\"]{1,8}")  # a possible null marker, such as n/a
_DATE_NAME = re.compile(
    r"(?<![a-z])(?:date|datum|fecha|born|birth\w*|day|when)(?![a-z])|_(?:at|on)$", re.IGNORECASE
)
_HUMP = re.compile(r"(?<=[a-z])(?=[A-Z])")  # dueDate has two words
_SERIAL = re.compile(r"([1-7]\d{4})(?:[.,]\d+)?", re.ASCII)  # a spreadsheet date, 1927 or later
_ROUNDED = re.compile(r"-?\d[.,]\d{1,5}E\+1[1-9]", re.ASCII)  # a long number, rounded for display
_DAY = re.compile(r"(\d+)[./-](\d+)[./-](\d+)(.*)", re.ASCII | re.DOTALL)
_NAMED = re.compile(r"(?:(\d+)\.?[ -])?([A-Za-z]+)\.?,?[ -](?:(\d+),?[ ])?(\d{4})(.*)", re.DOTALL)
# Spreadsheets may skip leading white space, and some accept full-width operators. A sign followed
# only by digits and their punctuation, as in a phone number, cannot call or refer to anything.
_FORMULA = re.compile(r"'*(?:[\t\r\n]|[\s\0]*(?:[=@＝＠]|[-+－＋](?![\d ().-]*$)))")

Convert = Callable[[str], Any]


class Choices(NamedTuple):
    """The user's options for a file. None means that the value is detected."""

    decimal: str | None = None
    dates: str | None = None
    nulls: frozenset[str] = frozenset()  # cells that are treated as empty


def guarded(text: str) -> str:
    """Prefix a CSV cell with an apostrophe if a spreadsheet would evaluate it as a formula."""
    return f"'{text}" if _FORMULA.match(text) else text


def unguarded(text: str) -> str:
    return text[1:] if text[:1] == "'" and _FORMULA.match(text) else text


class Column:
    """Infers the type of a column from its cells, one at a time."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.kinds: dict[str, tuple[int, str]] = {}  # the first line and cell of each kind
        self._texts = self._values = 0  # the number of text cells, and of other cells
        self._negatives = 0  # the number of negatives in accounting notation
        self._negative = 0, ""  # the first of them
        self.blank = 0  # the first line whose cell contains only spaces
        self.first_over_12 = self.second_over_12 = False

    def add(self, line: int, cell: str) -> None:
        kind, text = "text", _ascii(cell)
        if not text:
            if cell and not self.blank:
                self.blank = line
            return
        if found := _KIND.fullmatch(text):
            kind = _checked(str(found.lastgroup), text)
        elif text[-1] in "-)" and (found := _KIND.fullmatch(_minus_first(text))):
            kind = _checked(str(found.lastgroup), _minus_first(text))
            self._negative = self._negative if self._negatives else (line, text)
            self._negatives += 1
        if kind == "text":
            self._texts += 1
        else:
            self._values += 1
        if kind not in self.kinds:
            self.kinds[kind] = line, text
        if kind == "day2":
            first, second, *_ = _parts(text)
            self.first_over_12 |= first > 12
            self.second_over_12 |= second > 12

    def numeric(self) -> bool:
        kinds = self.kinds.keys()
        alone = kinds <= {"power", "special"} or self._values == self._negatives
        return kinds <= _NUMBERS and not alone

    def note(self, converted: bool) -> str:
        """Return a note if the column's type may not be the intended one, otherwise "".

        That applies to a string column in which at least half of the cells have another type, and
        to numbers that may have been rounded or may represent dates.
        """
        if not converted and "short" in self.kinds and self._texts <= self._values:
            line, cell = self.kinds["short"]
            return (
                f"column {self.name!r} is imported as strings because {cell!r} in line {line} has "
                "a two-digit year. If it is a date, save it with a four-digit year"
            )
        if not converted and 0 < self._texts <= self._values:
            line, cell = self.kinds["text"]
            note = f"column {self.name!r} is imported as strings because line {line} has {cell!r}"
            if _WORD.fullmatch(cell):
                return f"{note}. Use --null {cell} to import such cells as null"
            return note
        if converted and self._negatives:
            line, cell = self._negative
            return f"column {self.name!r}: {cell!r} in line {line} is read as a negative number"
        if not (converted and self.numeric()):
            return ""
        line, cell = next(iter(self.kinds.values()))
        if _ROUNDED.fullmatch(cell):
            return (
                f"column {self.name!r}: {cell} in line {line} appears to have been rounded by a "
                "spreadsheet. To keep all digits, save the column as text or with number format 0"
            )
        found = _SERIAL.fullmatch(cell)
        if found and _DATE_NAME.search(_HUMP.sub(" ", self.name)):
            day = date(1899, 12, 30) + timedelta(int(found[1]))
            return (
                f"column {self.name!r} is imported as numbers. If they are spreadsheet dates "
                f"({cell} in line {line} would be {day}), save the column with a date format"
            )
        return ""

    def text_cells_note(self, unit: str) -> str:
        """Return a note if all text cells of a sheet's column look like other types, else ""."""
        if not self.kinds or self._texts or "short" in self.kinds:
            return ""
        line, cell = next(iter(self.kinds.values()))
        return (
            f"column {self.name!r} is imported as strings because the sheet stores values such as "
            f"{cell!r} ({unit} {line}) as text. To convert them, save the sheet as CSV"
        )

    def convert(self, decimal: str | None, dates: str | None) -> Convert | None:
        """Return the converter for the cells, or None for text. Raises InputError if ambiguous."""
        kinds = self.kinds.keys()
        if self.numeric():
            return self._number(decimal)
        if kinds == {"boolean"}:
            return lambda cell: cell.strip().lower() == "true"
        if kinds == {"time"}:
            return lambda cell: parse_time(cell.strip())
        if kinds and kinds <= _DATES:
            return self._date(dates)
        return None

    def _number(self, decimal: str | None) -> Convert | None:
        kinds = self.kinds.keys()
        if kinds <= {"integer", "spaced"}:
            return _integer
        comma, point = "comma" in kinds, "point" in kinds
        if comma and point:
            return None
        mark = decimal or ("," if comma else "." if point else None)
        three = self.kinds.get("point3") or self.kinds.get("comma3")
        if mark is None and three:
            line, cell = three
            raise InputError(
                f"line {line}: {cell} in column {self.name!r} is ambiguous: it may have a decimal "
                "mark or a thousands separator. Specify the decimal mark with --decimal ',' or "
                "--decimal '.'"
            )
        if (mark == "," and point) or (mark == "." and comma):
            return None
        if kinds <= {"integer", "spaced", "comma3" if mark == "." else "point3"}:
            return _integer
        return lambda cell: _exact(cell, mark or ".")

    def _date(self, dates: str | None) -> Convert | None:
        if "day2" not in self.kinds:
            return lambda cell: _iso(cell, True)
        if self.first_over_12 and self.second_over_12:
            return None
        if not (self.first_over_12 or self.second_over_12) and dates is None:
            line, cell = self.kinds["day2"]
            raise InputError(
                f"line {line}: {cell} in column {self.name!r} is ambiguous: it may start with the "
                "day or the month. Use --dates dmy or --dates mdy"
            )
        day_first = self.first_over_12 or (not self.second_over_12 and dates == "dmy")
        return lambda cell: _iso(cell, day_first)


def decimal_mark(columns: list[Column], choices: Choices, separator: str) -> str | None:
    """Return the decimal mark that the user chose or that the numbers imply, or None.

    Spreadsheets write a decimal point when the delimiter is a comma.
    """
    if choices.decimal:
        return choices.decimal
    kinds = {kind for column in columns if column.numeric() for kind in column.kinds}
    if ("comma" in kinds) != ("point" in kinds):
        return "," if "comma" in kinds else "."
    return "." if separator == "," and "comma" not in kinds else None


def _checked(kind: str, text: str) -> str:
    """Return `kind`, or "text" if the cell is not a valid value of that kind."""
    try:
        if kind == "integer" and len(text) > 18 and not -(1 << 63) <= int(text) < 1 << 63:
            return "text"
        mark = {"point": ".", "comma": ","}.get(kind)
        if mark and is_out_of_float_range(text, _float(text, mark)):
            return "text"
        if kind == "time":
            parse_time(text)
        if kind in ("day2", "short"):
            first, second, year, clock = _parts(text)
            date(year if kind == "day2" else 2000, min(first, second), max(first, second))
            _clock(clock)
        if kind in _DATES - {"day2"}:
            _iso(text, True)
    except ValueError:
        return "text"
    return kind


def _ascii(cell: str) -> str:
    """Strip a cell, and convert its digits and signs to ASCII."""
    text = cell.strip()
    return text if text.isascii() else text.translate(_WIDE)


def _minus_first(text: str) -> str:
    """Convert (3.25) and 3.25- to -3.25. 2019- is unchanged: it may be an open range of years."""
    if text[:1] == "(" and text[-1:] == ")":
        return f"-{text[1:-1]}"
    return f"-{text[:-1]}" if text[-1:] == "-" and ("." in text or "," in text) else text


def _parts(text: str) -> tuple[int, int, int, str]:
    """Return the three numbers of a date, and the text that follows them."""
    found = _DAY.fullmatch(text)
    assert found is not None
    first, second, third, clock = found.groups()
    return int(first), int(second), int(third), clock


def _integer(cell: str) -> int:
    try:
        return int(cell)
    except ValueError:  # another notation for the sign, or thousands separators
        return int(re.sub(f"[{_SPACES},.]", "", _minus_first(_ascii(cell))))


def _float(cell: str, mark: str) -> float:
    if mark == ",":
        return float(re.sub(f"[{_SPACES}.]", "", _minus_first(_ascii(cell))).replace(",", "."))
    try:
        return float(cell)
    except ValueError:
        return float(re.sub(f"[{_SPACES},]", "", _minus_first(_ascii(cell))))


def _exact(cell: str, mark: str) -> int | float:
    """Convert to float, or to int if the cell is an integer that a float would round."""
    near = _float(cell, mark)
    if abs(near) < _EXACT_MAX or not near.is_integer():
        return near
    digits = re.sub(f"[{_SPACES}{',.'.replace(mark, '')}]", "", _minus_first(_ascii(cell)))
    found = _KIND.fullmatch(digits)
    is_integer = found and found.lastgroup == "integer" and _checked("integer", digits) == "integer"
    return int(digits) if is_integer and int(digits) != near else near


def _iso(cell: str, day_first: bool) -> str:
    """Format a date as 2024-03-04, followed by its time of day, if any. Raises ValueError."""
    text = cell.strip()
    if named := _NAMED.fullmatch(text):
        before, name, after, last, clock = named.groups()
        year, day = int(last), int(before or after)
        month = 1 + next((n for n, full in enumerate(_MONTHS) if full.startswith(name.lower())), 12)
    else:
        day, month, year, clock = _parts(text)
        if day > 31:  # 2024/03/04
            year, day = day, year
        elif not day_first:
            month, day = day, month
    return f"{date(year, month, day)}{_clock(clock)}"


def _clock(text: str) -> str:
    """Format a time of day on the 24-hour clock, with a two-digit hour. Raises ValueError."""
    if not text:
        return ""
    hour, rest = text[1:].split(":", 1)
    number = int(hour)
    if rest[-1:].lower() == "m":
        if not 1 <= number <= 12:
            raise ValueError(f"hour must be between 1 and 12, got {number}")
        number = number % 12 + 12 * (rest[-2].lower() == "p")
        rest = rest[:-2].strip()
    if number > 23:
        raise ValueError(f"hour must be between 0 and 23, got {number}")
    return f"{text[0]}{number:02}:{rest}"
