"""The formats of --date-format, in the notation of strptime."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option

_TEXT_MAX = 100
_EXAMPLE = datetime(2001, 11, 23, 14, 35, 46, tzinfo=UTC)
_PARTS = re.compile(
    r"\w{1,9}([-/., 年년]+)\w{1,9}([-/., 月월]+)\d{1,4}([.日일]?)(?:(T|,? )\d.*)?", re.ASCII
)
_ORDERS = ("Ymd", "dmY", "mdY", "dbY", "dBY", "bdY", "BdY", "dmy", "mdy", "dby", "dBy", "bdy")
_CLOCKS = ("%H:%M", "%H:%M:%S", "%H:%M:%S.%f", "%I:%M %p", "%I:%M:%S %p", "%I:%M%p", "%H.%M.%S")


def _directives(format: str) -> set[str]:
    return set(re.findall("%(.)", format))


def checked_format(format: str) -> str:
    """Raise InputError for a format with which strptime would fail, or invent or lose a part."""
    format = re.sub("%-?(.)", r"%\1", format)  # strptime requires no padding, and rejects %-d
    used = _directives(format)
    if "Z" in used:
        raise InputError(
            f"{option('date_format')} does not support %Z. Spell out the zone, and use "
            f"{option('timezone')}"
        )
    if ("I" in used) != ("p" in used):
        raise InputError(
            f"{option('date_format')} must have both %I and %p or neither, got {format!r}"
        )
    try:
        is_valid = used & set("YyG") and parse(_EXAMPLE.strftime(format), format).month == 11
    except ValueError, re.error:
        is_valid = False
    if not is_valid:
        raise InputError(
            f"{option('date_format')} must be a strptime format with a year and a month, such as "
            f"'%d/%m/%y', got {format!r:.80}"
        )
    return format


def type_of_format(format: str) -> str:
    used = _directives(format)
    return "datetime" if "z" in used else "naive_time" if used & set("HIMSX") else "date"


def parse(text: str, format: str) -> datetime:
    """Raises ValueError."""
    if len(text) > _TEXT_MAX:
        raise ValueError("too long")
    value = datetime.strptime(text, format)
    if text.isdigit() and value.strftime(format) != text:  # 2026111 is in January or November
        raise ValueError("digits are missing")
    return value


def fits(text: str, format: str) -> bool:
    try:
        parse(text, format)
    except ValueError:
        return False
    return True


def formats_of(texts: Sequence[str]) -> list[str]:
    """Return the common formats that fit all texts, one for each way to read them."""
    found = _PARTS.fullmatch(texts[0])
    if found is None:
        return []
    first, second, end, gap = found.groups()
    clocks = [gap + each + zone for each in _CLOCKS for zone in ("", "%z", " %z")] if gap else [""]
    day = texts[0][: found.start(4)] if gap else texts[0]
    days = [f"%{order[0]}{first}%{order[1]}{second}%{order[2]}{end}" for order in _ORDERS]
    readings: dict[tuple[datetime, ...], str] = {}
    for format in (each + clock for each in days if fits(day, each) for clock in clocks):
        if all(fits(text, format) for text in texts):
            readings.setdefault(tuple(parse(text, format) for text in texts), format)
    return list(readings.values())
