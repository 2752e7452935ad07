"""Text cells as values: a column is numbers, truth values or dates where all its cells are.

Nothing is guessed. A number such as 1.234 and a date such as 03/04/2024 mean different things in
different countries. Where the rest of the file does not tell which, the user is asked.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import date, timedelta
from typing import Any, NamedTuple

from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import is_out_of_float_range, parse_time

DATE_ORDERS = ("dmy", "mdy")

_SPACES = "\u00a0\u202f"  # what spreadsheets put between thousands
_WIDE = str.maketrans("\u2212－．，０１２３４５６７８９", "--.,0123456789")  # typeset, Japanese
_MONTHS = (
    "january february march april may june july august september october november december".split()
)
_CLOCK = r"(?:[T ]\d{1,2}:\d\d(?::\d\d(?:[.,]\d+)?)?(?:[ ]?[AaPp][Mm])?)?"

# The kind of a cell is the group that matches all of it. Those with a digit in their name can be
# read in two ways. A number with a leading zero, a plus, or more digits than fit is no number, and
# a power or a special one only among others.
_KIND = re.compile(
    rf"""
      (?P<whole>0|-?[1-9]\d{{0,18}})
    | (?P<point3>-?[1-9]\d{{0,2}}\.\d{{3}})
    | (?P<comma3>-?[1-9]\d{{0,2}},\d{{3}})
    | (?P<point>-?(?:\d*\.\d+(?:[eE][-+]?\d+)?|[1-9]\d{{0,2}}(?:[,{_SPACES}]\d{{3}})+\.\d+
                |[1-9]\d{{0,2}}(?:,\d{{3}}){{2,}}))
    | (?P<comma>-?(?:\d*,\d+(?:[eE][-+]?\d+)?|[1-9]\d{{0,2}}(?:[.{_SPACES}]\d{{3}})+,\d+
                |[1-9]\d{{0,2}}(?:\.\d{{3}}){{2,}}))
    | (?P<spaced>-?[1-9]\d{{0,2}}(?:[{_SPACES}]\d{{3}})+)
    | (?P<power>-?\d+[eE][-+]\d+)
    | (?P<special>-?(?:[Nn]a[Nn]|NAN|[Ii]nf(?:inity)?|INF(?:INITY)?))
    | (?P<truth>[Tt]rue|TRUE|[Ff]alse|FALSE)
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
_EXACT_MAX = 1 << 53  # floats keep whole numbers up to here
_NUMBERS = {"whole", "point3", "comma3", "point", "comma", "spaced", "power", "special"}
_DATES = {"day2", "dotted", "slashed", "month"}
_WORD = re.compile(r"[^\s\d,'\"]{1,8}")  # may stand for no value, as n/a does
_DATE_NAME = re.compile(
    r"(?<![a-z])(?:date|datum|fecha|born|birth\w*|day|when)(?![a-z])|_(?:at|on)$", re.IGNORECASE
)
_HUMP = re.compile(r"(?<=[a-z])(?=[A-Z])")  # dueDate has two words
_SERIAL = re.compile(r"([1-7]\d{4})(?:[.,]\d+)?", re.ASCII)  # a spreadsheet's days, from 1927 on
_CUT = re.compile(r"-?\d[.,]\d{1,5}E\+1[1-9]", re.ASCII)  # a long number in a usual cell
_DAY = re.compile(r"(\d+)[./-](\d+)[./-](\d+)(.*)", re.ASCII | re.DOTALL)
_NAMED = re.compile(r"(?:(\d+)\.?[ -])?([A-Za-z]+)\.?,?[ -](?:(\d+),?[ ])?(\d{4})(.*)", re.DOTALL)
# Spreadsheets may skip leading white space, and some accept full-width operators. A sign followed
# only by digits and their punctuation, as in a phone number, cannot call or refer to anything.
_FORMULA = re.compile(r"'*(?:[\t\r\n]|[\s\0]*(?:[=@＝＠]|[-+－＋](?![\d ().-]*$)))")

Convert = Callable[[str], Any]


class Choices(NamedTuple):
    """What the user says of a file; None: the file must tell."""

    decimal: str | None = None
    dates: str | None = None
    nulls: frozenset[str] = frozenset()  # cells that are as good as empty


def guarded(text: str) -> str:
    """A text for a cell of CSV: an apostrophe before what a spreadsheet would calculate."""
    return f"'{text}" if _FORMULA.match(text) else text


def unguarded(text: str) -> str:
    return text[1:] if text[:1] == "'" and _FORMULA.match(text) else text


class Column:
    """Infers the type of a column from its cells, one at a time."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.kinds: dict[str, tuple[int, str]] = {}  # each kind, with the first line and its cell
        self._texts = self._values = 0  # how many cells are text, and how many are not
        self._negatives = 0  # how many are numbers with a minus in an accountant's spelling
        self._negative = 0, ""  # the first of them
        self.blank = 0  # the first line whose cell has nothing but spaces
        self.first_over_12 = self.second_over_12 = False

    def add(self, line: int, cell: str) -> None:
        kind, text = "text", _typed(cell)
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

    def doubt(self, converted: bool) -> str:
        """What to say of a column that may be meant otherwise: a text of which half the cells or
        more are something else, or numbers that people write for something else; "" for nothing."""
        if not converted and "short" in self.kinds and self._texts <= self._values:
            line, cell = self.kinds["short"]
            return (
                f"column {self.name!r} stays text, since {cell!r} in line {line} does not say the "
                "century; if it is a date, save it with four digits for the year"
            )
        if not converted and 0 < self._texts <= self._values:
            line, cell = self.kinds["text"]
            what = f"column {self.name!r} stays text, since line {line} has {cell!r}"
            return f"{what}; --null {cell} makes such cells null" if _WORD.fullmatch(cell) else what
        if converted and self._negatives:
            line, cell = self._negative
            return f"column {self.name!r}: {cell!r} in line {line} is read as a negative number"
        if not (converted and self.numeric()):
            return ""
        line, cell = next(iter(self.kinds.values()))
        if _CUT.fullmatch(cell):
            return (
                f"column {self.name!r}: a spreadsheet has cut the number in line {line} to {cell}; "
                "if its last digits matter, save it there as a text or with the format 0"
            )
        found = _SERIAL.fullmatch(cell)
        if found and _DATE_NAME.search(_HUMP.sub(" ", self.name)):
            day = date(1899, 12, 30) + timedelta(int(found[1]))
            return (
                f"column {self.name!r} has numbers; if they are a spreadsheet's dates ({cell} in "
                f"line {line} would be {day}), save them there as dates"
            )
        return ""

    def looks(self, unit: str) -> str:
        """What to say of a column of text whose cells all look like something else, "" if not."""
        if not self.kinds or self._texts or "short" in self.kinds:
            return ""
        line, cell = next(iter(self.kinds.values()))
        return (
            f"column {self.name!r} stays text, as the file has it, though its cells look like "
            f"other values ({unit} {line}: {cell!r}); in a CSV file of the sheet they are those"
        )

    def convert(self, decimal: str | None, dates: str | None) -> Convert | None:
        """How to read a cell; None: it is text. Raises InputError for what can be read in two
        ways."""
        kinds = self.kinds.keys()
        if self.numeric():
            return self._number(decimal)
        if kinds == {"truth"}:
            return lambda cell: cell.strip().lower() == "true"
        if kinds == {"time"}:
            return lambda cell: parse_time(cell.strip())
        if kinds and kinds <= _DATES:
            return self._date(dates)
        return None

    def _number(self, decimal: str | None) -> Convert | None:
        kinds = self.kinds.keys()
        if kinds <= {"whole", "spaced"}:
            return _whole
        comma, point = "comma" in kinds, "point" in kinds
        if comma and point:
            return None
        mark = decimal or ("," if comma else "." if point else None)
        three = self.kinds.get("point3") or self.kinds.get("comma3")
        if mark is None and three:
            line, cell = three
            raise InputError(
                f"line {line}: {cell} in column {self.name!r} may be a number over a thousand or "
                "one with three decimals: say --decimal , or --decimal ."
            )
        if (mark == "," and point) or (mark == "." and comma):
            return None
        if kinds <= {"whole", "spaced", "comma3" if mark == "." else "point3"}:
            return _whole
        return lambda cell: _exact(cell, mark or ".")

    def _date(self, dates: str | None) -> Convert | None:
        if "day2" not in self.kinds:
            return lambda cell: _iso(cell, True)
        if self.first_over_12 and self.second_over_12:
            return None
        if not (self.first_over_12 or self.second_over_12) and dates is None:
            line, cell = self.kinds["day2"]
            raise InputError(
                f"line {line}: {cell} in column {self.name!r} may begin with the day or with the "
                "month: say --dates dmy or --dates mdy"
            )
        day_first = self.first_over_12 or (not self.second_over_12 and dates == "dmy")
        return lambda cell: _iso(cell, day_first)


def decimal_mark(columns: list[Column], choices: Choices, separator: str) -> str | None:
    """The decimal mark of a file: as the user says, or as its numbers show. Where commas part the
    columns, spreadsheets write a point."""
    if choices.decimal:
        return choices.decimal
    kinds = {kind for column in columns if column.numeric() for kind in column.kinds}
    if ("comma" in kinds) != ("point" in kinds):
        return "," if "comma" in kinds else "."
    return "." if separator == "," and "comma" not in kinds else None


def _checked(kind: str, text: str) -> str:
    """The kind, unless the value cannot be what it looks like: then it is text."""
    try:
        if kind == "whole" and len(text) > 18 and not -(1 << 63) <= int(text) < 1 << 63:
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


def _typed(cell: str) -> str:
    """A cell with its digits and signs as a keyboard has them."""
    text = cell.strip()
    return text if text.isascii() else text.translate(_WIDE)


def _minus_first(text: str) -> str:
    """(3.25) and 3.25- as -3.25; other texts as they are. 2019- may be a year and later ones."""
    if text[:1] == "(" and text[-1:] == ")":
        return f"-{text[1:-1]}"
    return f"-{text[:-1]}" if text[-1:] == "-" and ("." in text or "," in text) else text


def _parts(text: str) -> tuple[int, int, int, str]:
    """The three numbers of a date, and what follows."""
    found = _DAY.fullmatch(text)
    assert found is not None
    first, second, third, clock = found.groups()
    return int(first), int(second), int(third), clock


def _whole(cell: str) -> int:
    try:
        return int(cell)
    except ValueError:  # another minus, or something between the thousands
        return int(re.sub(f"[{_SPACES},.]", "", _minus_first(_typed(cell))))


def _float(cell: str, mark: str) -> float:
    if mark == ",":
        return float(re.sub(f"[{_SPACES}.]", "", _minus_first(_typed(cell))).replace(",", "."))
    try:
        return float(cell)
    except ValueError:
        return float(re.sub(f"[{_SPACES},]", "", _minus_first(_typed(cell))))


def _exact(cell: str, mark: str) -> int | float:
    """A float, but for a whole number that a float does not keep."""
    near = _float(cell, mark)
    if abs(near) < _EXACT_MAX or not near.is_integer():
        return near
    digits = re.sub(f"[{_SPACES}{',.'.replace(mark, '')}]", "", _minus_first(_typed(cell)))
    found = _KIND.fullmatch(digits)
    is_whole = found and found.lastgroup == "whole" and _checked("whole", digits) == "whole"
    return int(digits) if is_whole and int(digits) != near else near


def _iso(cell: str, day_first: bool) -> str:
    """A date in one spelling, 2024-03-04, with the time of day as it stands there. Raises
    ValueError."""
    text = cell.strip()
    if named := _NAMED.fullmatch(text):
        before, name, behind, last, clock = named.groups()
        year, day = int(last), int(before or behind)
        month = 1 + next((n for n, full in enumerate(_MONTHS) if full.startswith(name.lower())), 12)
    else:
        day, month, year, clock = _parts(text)
        if day > 31:  # 2024/03/04
            year, day = day, year
        elif not day_first:
            month, day = day, month
    return f"{date(year, month, day)}{_clock(clock)}"


def _clock(text: str) -> str:
    """A time of day on 24 hours, with two digits for each. Raises ValueError."""
    if not text:
        return ""
    hour, rest = text[1:].split(":", 1)
    number = int(hour)
    if rest[-1:].lower() == "m":
        if not 1 <= number <= 12:
            raise ValueError("no hour before or after noon")
        number = number % 12 + 12 * (rest[-2].lower() == "p")
        rest = rest[:-2].strip()
    if number > 23:
        raise ValueError("no hour of a day")
    return f"{text[0]}{number:02}:{rest}"
