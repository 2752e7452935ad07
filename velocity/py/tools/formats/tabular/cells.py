"""Classifies and converts the text of a single cell."""

import re
from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal
from functools import lru_cache
from typing import Any, NamedTuple

from velocity.py.tools.formats.json_text import dump_json, is_out_of_float_range, parse_time
from velocity.py.tools.formats.tabular.amounts import split_currency

DATE_ORDERS = ("dmy", "mdy")

NUMBERS = {"integer", "long", "point3", "comma3", "point", "comma", "power", "special"}
DATES = {"day2", "dotted", "slashed", "month", "iso"}

VALUE_MAX = 400  # characters of a number or date
_DIGITS_EXACT = 15  # a float preserves any number with this many digits
_SPACES = "\u00a0\u202f"  # thousands separators of spreadsheets
_WIDE = str.maketrans("\u2212－．，０１２３４５６７８９", "--.,0123456789")  # non-ASCII forms
_TO_PYTHON = {
    ".": str.maketrans("", "", f",'’{_SPACES}"),
    ",": str.maketrans(",", ".", f".'’{_SPACES}"),
}
_MONTHS = (
    "january february march april may june july august september october november december".split()
)
_CLOCK = r"(?:[T ]\d{1,2}:\d\d(?::\d\d(?:[.,]\d+)?)?(?:[ ]?[AaPp][Mm])?)?"
_WHOLE = r"(?:0|[1-9]\d*)"
_GROUP = r"[1-9]\d{0,2}"
_OCTET = r"(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)"
_SPECIAL = r"(?:[Nn]a[Nn]|NAN|[Ii]nf(?:inity)?|INF(?:INITY)?)"

# The kind of a cell is the name of the group that matches it. Kinds with a digit in their name are
# ambiguous. An IP address is text, and so is a number with a leading zero or a plus sign.
# -0 is grouped with the powers, because only a float can hold it.
_KIND = re.compile(
    rf"""
      (?P<integer>0|-?[1-9]\d*|-?{_GROUP}(?:[{_SPACES}]\d{{3}})+)
    | (?P<text>{_OCTET}(?:\.{_OCTET}){{3}})
    | (?P<point3>-?{_GROUP}\.\d{{3}})
    | (?P<comma3>-?{_GROUP},\d{{3}})
    | (?P<point>-?(?:{_WHOLE}?\.\d+(?:[eE][-+]?\d{{1,4}})?|{_GROUP}(?:[,{_SPACES}]\d{{3}})+\.\d+
                |{_GROUP}(?:,\d{{3}}){{2,}}))
    | (?P<comma>-?(?:{_WHOLE}?,\d+(?:[eE][-+]?\d{{1,4}})?|{_GROUP}(?:[.{_SPACES}]\d{{3}})+,\d+
                |{_GROUP}(?:\.\d{{3}}){{2,}}))
    | (?P<power>-?{_WHOLE}[eE][-+]\d{{1,4}}|-0)
    | (?P<special>-?{_SPECIAL})
    | (?P<boolean>[Tt]rue|TRUE|[Ff]alse|FALSE)
    | (?P<time>\d{{4}}-\d\d-\d\d[Tt ]\d\d:?\d\d(?::?\d\d(?:[.,]\d{{1,6}}0*)?)?
                (?:[Zz]|[-+]\d\d(?::?[0-5]\d){{0,2}}))
    | (?P<day2>\d{{1,2}}(?:/\d{{1,2}}/|-\d{{1,2}}-)\d{{4}}{_CLOCK})
    | (?P<short>\d{{1,2}}(?:/\d{{1,2}}/|-\d{{1,2}}-|\.\d{{1,2}}\.)\d\d{_CLOCK})
    | (?P<dotted>\d{{1,2}}\.\d{{1,2}}\.\d{{4}}{_CLOCK})
    | (?P<slashed>\d{{4}}/\d{{1,2}}/\d{{1,2}}{_CLOCK})
    | (?P<month>(?:\d{{1,2}}\.?[ -][A-Za-z]{{3,9}}\.?,?[ -]
                |[A-Za-z]{{3,9}}\.?[ ]\d{{1,2}},?[ ])\d{{4}}{_CLOCK})
    """,
    re.VERBOSE | re.ASCII,
)
_ROUNDED = re.compile(r"-?\d[.,]\d{1,5}E\+0?1[1-9]", re.ASCII)
_EXPONENT = re.compile(r"[eE]\+?0?1[1-9]$")
_ANY_NUMBER = {  # what a numeric type accepts, by decimal mark, including 1'800 and 1,80,000
    mark: re.compile(
        rf"[-+]?(?:(?:{_GROUP}(?:[{group} '’{_SPACES}]\d{{3}})+"
        rf"|[1-9]\d?(?:[{group}]\d\d)+[{group}]\d{{3}}|\d*)(?:[{mark}]\d*)?"
        rf"(?:[eE][-+]?\d{{1,4}})?|{_SPECIAL})",
        re.ASCII,
    )
    for mark, group in (".,", ",.")
}
_TYPOGRAPHIC = str.maketrans("–—\u2009", "-- ", "\u200e\u200f")  # with direction marks
_NO_CENTS = re.compile(r"(?<=\d[.,])--?(?=\)?$)")
_SIGN_GAP = re.compile(r"(?<=^[-+(]) +| +(?=[-)]$)")
_ZONE = r" ?(?:(?:UTC|GMT)?([-+]\d\d(?::?[0-5]\d)?)|UTC|GMT|Z)"
_ZONED = re.compile(rf"(.*:\d\d(?:[.,]\d+)?(?: ?[AaPp][Mm])?){_ZONE}", re.ASCII)
_ISO = re.compile(
    rf"\d{{4}}-\d\d-\d\d(?:[T ]\d\d?:\d\d(?::\d\d(?:[.,]\d{{1,6}}0*)?)?(?:{_ZONE})?)?", re.ASCII
)
_COMMON_DAY = "[12][0-9]{3}-(?:0[1-9]|1[0-2])-(?:0[1-9]|1[0-9]|2[0-8])"
_COMMON_TIME = _COMMON_DAY + "[T ](?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](?:[.][0-9]{1,6})?"
_NAIVE = re.compile(r"\d{4}-\d\d-\d\d(?:[T ](?!24)\d\d:\d\d(?::\d\d)?)?", re.ASCII)
_DAY = re.compile(rf"(\d{{1,4}})[./-](\d{{1,2}})[./-](\d{{1,4}})({_CLOCK})", re.ASCII)
_NAMED = re.compile(
    rf"(?:(\d\d?)\.?[ -])?([A-Za-z]{{3,9}})\.?,?[ -](?:(\d\d?),?[ ])?(\d{{4}})({_CLOCK})", re.ASCII
)
# Spreadsheets may skip leading white space, and some accept full-width operators. A sign followed
# only by digits and their punctuation, as in a phone number, cannot call or refer to anything.
_FORMULA = re.compile(r"'*(?:[\t\r\n]|[\s\0]*(?:[=@＝＠]|[-+－＋](?![\d ().-]*$)))")


class Shape(NamedTuple):
    """The kind of a cell and its notation."""

    kind: str
    decimals: int = 0  # digits after the decimal mark, if there is no exponent
    padded: bool = False  # the last of them is a zero
    grouped: bool = False  # it has thousands separators
    accounting: bool = False  # a negative number such as (3.25)
    order: str = ""  # the only order of day and month that gives a valid date
    versionlike: bool = False  # a date such as 1.2.2019
    timed: bool = False  # a date with a time of day
    currency: bool = False
    wide: bool = False  # an integer of more than three digits
    exponent: bool = False  # one that a long id would have, from 11 to 19
    rounded: bool = False  # a long number as a spreadsheet shortens it, such as 4.79123E+11

    def pattern(self) -> str:
        """Return a pattern for common cells of this shape, or "". Every match is a valid value.

        It has the same meaning for Python and for RE2, which pyarrow uses.
        """
        if self.grouped or self.accounting:
            return ""
        if self.kind == "iso":
            return _COMMON_TIME if self.timed else _COMMON_DAY
        if 0 < self.decimals < _DIGITS_EXACT:
            mark = "[.]" if self.kind.startswith("point") else ","
            more = _DIGITS_EXACT - self.decimals - 1
            whole = "[1-9][0-9]{0,2}" if "3" in self.kind else f"(?:0|[1-9][0-9]{{0,{more}}})"
            return f"-?{whole}{mark}[0-9]{{{self.decimals - 1}}}{'0' if self.padded else '[1-9]'}"
        return "-?[1-9][0-9]{3,14}" if self.wide else _COMMON.get(self.kind, "")


_COMMON = {
    "integer": "0|-?[1-9][0-9]{0,2}",
    "long": "-?[1-9][0-9]{15,17}",
    "boolean": "true|false|True|False|TRUE|FALSE",
    "time": _COMMON_TIME + "(?:Z|[-+][01][0-9]:[0-5][0-9])",
}
TEXT = Shape("text")


def shape_of(cell: str) -> Shape:
    """Classify a stripped cell. It is TEXT unless it can be converted without loss."""
    return TEXT if len(cell) > VALUE_MAX else _shape_of(cell)


@lru_cache(maxsize=4096)
def _shape_of(cell: str) -> Shape:
    text = _standard(cell)
    found = _KIND.fullmatch(text)
    kind = str(found.lastgroup) if found else "text"
    accounting = cell[-1] in "-)"
    try:
        if kind in NUMBERS:
            return _number_shape(kind, text, accounting)
        if kind == "time":
            parse_time(cell)
        if kind in ("day2", "dotted", "short"):
            is_short = kind == "dotted" and len(cell) < len("01.02.2019")
            return Shape(kind, order=_order(cell), versionlike=is_short, timed=":" in cell)
        if kind in DATES:
            to_date(cell, None)
            return Shape(kind, timed=":" in cell)
    except ValueError:
        return TEXT
    return Shape(kind)


def iso_shape(cell: str) -> Shape:
    """Classify a cell that `shape_of` takes for text, in case it is an ISO 8601 date or time."""
    if _ISO.fullmatch(cell):
        with suppress(ValueError):
            return Shape("time") if to_time(cell, None).tzinfo else Shape("iso", timed=":" in cell)
    return TEXT


def amount_shape(cell: str) -> Shape:
    """Classify a cell by the decimal marks with which a numeric type accepts it."""
    if len(cell) > VALUE_MAX or not any(map(str.isdigit, cell)):
        return TEXT
    number, currency = split_currency(cell)
    text = _standard_amount(number)
    marks = [mark for mark, pattern in _ANY_NUMBER.items() if pattern.fullmatch(text)]
    if len(marks) == 2:
        kind = "point3" if "." in text else "comma3" if "," in text else "integer"
    else:
        kind = "point" if marks == ["."] else "comma"
    return Shape(kind, grouped=True, currency=bool(currency)) if marks else TEXT


def _number_shape(kind: str, text: str, accounting: bool) -> Shape:
    mark = "," if kind.startswith("comma") else "."
    digits = text.translate(_TO_PYTHON[mark])
    _, _, fraction = digits.partition(".")
    if digits.lstrip("-").isdigit():
        _checked_integer(int(digits))
        kind = "long" if kind == "integer" and len(digits.lstrip("-")) > _DIGITS_EXACT else kind
    elif kind != "special" and not _is_exact(digits):
        return TEXT
    decimals = len(fraction) if fraction.isdigit() else 0
    padded = decimals > 0 and fraction[-1] == "0"
    grouped = len(digits) < len(text)
    wide = kind == "integer" and len(digits.lstrip("-")) > 3
    exponent = _EXPONENT.search(text) is not None
    rounded = _ROUNDED.fullmatch(text) is not None
    return Shape(
        kind, decimals, padded, grouped, accounting, wide=wide, exponent=exponent, rounded=rounded
    )


def _is_exact(digits: str) -> bool:
    """Return whether the nearest float gives these digits when it is printed with as many."""
    number = float(digits)
    if repr(number) == digits:
        return True
    written = Decimal(digits)
    printed = f"{number:.{len(written.as_tuple().digits) - 1}e}"
    return written in (Decimal(repr(number)), Decimal(printed))


def _checked_integer(number: int) -> int:
    if not -(1 << 63) <= number < 1 << 63:
        raise ValueError("not a 64-bit integer")
    return number


def _standard(cell: str) -> str:
    """Convert digits and signs to ASCII, and (3.25) and 3.25- to -3.25.

    2019- is unchanged: it may be an open range of years.
    """
    text = cell if cell.isascii() else cell.translate(_WIDE)
    if text[:1] == "(" and text[-1:] == ")":
        return f"-{text[1:-1]}"
    return f"-{text[:-1]}" if text[-1:] == "-" and ("." in text or "," in text) else text


def _standard_amount(cell: str) -> str:
    """Like `_standard`, for a cell that is known to be a number. 12,- is a positive amount."""
    text = cell if cell.isascii() else cell.translate(_TYPOGRAPHIC).translate(_WIDE)
    if text[-1:].isdigit() and " " not in text:
        return text
    return _standard(_SIGN_GAP.sub("", _NO_CENTS.sub("", text)))


def digits_of(cell: str, mark: str) -> str:
    """Return a number in Python's notation."""
    if len(cell) > VALUE_MAX or not _ANY_NUMBER[mark].fullmatch(text := _standard_amount(cell)):
        raise ValueError("not a number")
    return text.replace(" ", "").translate(_TO_PYTHON[mark])


def to_int(cell: str, mark: str) -> int:
    whole, _, fraction = digits_of(cell, mark).partition(".")
    if fraction.strip("0"):
        raise ValueError("not an integer")
    return _checked_integer(int(whole))


def to_float(cell: str, mark: str) -> int | float:
    """Convert to float, or to int if the cell is a 64-bit integer that is too long for a float."""
    digits = digits_of(cell, mark)
    number = float(digits)
    if is_out_of_float_range(digits, number):
        raise ValueError("out of range")
    if abs(number) >= 1 << 53 and digits.lstrip("+-").isdigit():
        with suppress(ValueError):
            return _checked_integer(int(digits))
    return number


def _order(cell: str) -> str:
    """Return the only order in which a date is valid, or "" if both are."""
    found = _DAY.fullmatch(cell)
    if found is None:
        raise ValueError("not a date")
    first, second, year = map(int, found.groups()[:3])
    date(year if len(found[3]) == 4 else 2000, min(first, second), max(first, second))
    _clock(found[4])
    return "dmy" if first > 12 else "mdy" if second > 12 else ""


def to_date(cell: str, order: str | None) -> str:
    """Format a date as 2024-03-04, followed by its time of day, if any."""
    if (named := _NAMED.fullmatch(cell)) and bool(named[1]) != bool(named[3]):
        before, name, after, year, clock = named.groups()
        month = 1 + next((n for n, full in enumerate(_MONTHS) if full.startswith(name.lower())), 12)
        return f"{date(int(year), month, int(before or after))}{_clock(clock)}"
    found = _DAY.fullmatch(cell)
    if found is None or 4 not in (len(found[1]), len(found[3])):
        raise ValueError("not a date with a four-digit year")
    first, second, third = map(int, found.groups()[:3])
    if len(found[1]) == 4:
        return f"{date(first, second, third)}{_clock(found[4])}"
    if order is None:
        raise ValueError("the order of day and month is unknown")
    day = date(third, second, first) if order == "dmy" else date(third, first, second)
    return f"{day}{_clock(found[4])}"


def _clock(text: str) -> str:
    """Format a time of day on the 24-hour clock, with a two-digit hour."""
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


def to_time(cell: str, order: str | None) -> datetime:
    """Parse a date with an optional time of day and UTC offset. Raises ValueError."""
    if _NAIVE.fullmatch(cell):
        return datetime.fromisoformat(cell)
    with suppress(ValueError):
        return parse_time(cell)
    if len(cell) <= VALUE_MAX and (zoned := _ZONED.fullmatch(cell)):
        return parse_time(to_date(zoned[1], order) + (zoned[2] or "Z"))
    text = to_date(cell, order)
    return parse_time(f"{text}Z" if ":" in text else f"{text}T00:00Z").replace(tzinfo=None)


def text_of(value: Any) -> str:
    """Return a value as the text of a cell."""
    if value is None or isinstance(value, str):
        return value or ""
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, Decimal):
        return f"{value:f}" if abs(value.adjusted()) < VALUE_MAX else str(value)
    if isinstance(value, float):
        short = repr(value)
        return short if "." in short else short.replace("e", ".0e")  # 1e+300 could be a code
    return str(value) if type(value) is int else dump_json(value)


def guarded(text: str) -> str:
    """Prefix a CSV cell with an apostrophe if a spreadsheet would evaluate it as a formula."""
    return f"'{text}" if _FORMULA.match(text) else text


def unguarded(text: str) -> str:
    return text[1:] if text[:1] == "'" and _FORMULA.match(text) else text
