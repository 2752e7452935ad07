"""Date formatting."""

import re
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.time_zones import DEFAULT_ZONE, moment_in, zone_for, zone_of
from velocity.py.language.expressions.values import fail, is_nullish, kind_of
from velocity.py.values.native import is_naive

FORMAT = "%Y-%m-%dT%H:%M:%S.%L"  # followed by Z for UTC
MONTHS = (
    "January", "February", "March", "April", "May", "June", "July", "August", "September",
    "October", "November", "December",
)  # fmt: skip


def week_of(moment: datetime) -> int:
    """Return the week of the year, from 0. Weeks start on Sunday."""
    return (moment.timetuple().tm_yday + 6 - moment.isoweekday() % 7) // 7


def offset_minutes(moment: datetime) -> int:
    return int((moment.utcoffset() or timedelta()).total_seconds() // 60)


def _offset(moment: datetime) -> str:
    minutes = offset_minutes(moment)
    return f"{'-' if minutes < 0 else '+'}{abs(minutes) // 60:02}{abs(minutes) % 60:02}"


DIRECTIVES: dict[str, Callable[[datetime], str]] = {
    "Y": lambda moment: f"{moment.year:04}",
    "m": lambda moment: f"{moment.month:02}",
    "b": lambda moment: MONTHS[moment.month - 1][:3],
    "B": lambda moment: MONTHS[moment.month - 1],
    "d": lambda moment: f"{moment.day:02}",
    "H": lambda moment: f"{moment.hour:02}",
    "M": lambda moment: f"{moment.minute:02}",
    "S": lambda moment: f"{moment.second:02}",
    "L": lambda moment: f"{moment.microsecond // 1000:03}",
    "j": lambda moment: f"{moment.timetuple().tm_yday:03}",
    "w": lambda moment: f"{moment.isoweekday() % 7 + 1}",
    "u": lambda moment: f"{moment.isoweekday()}",
    "U": lambda moment: f"{week_of(moment):02}",
    "G": lambda moment: f"{moment.isocalendar()[0]:04}",
    "V": lambda moment: f"{moment.isocalendar()[1]:02}",
    "z": _offset,
    "Z": lambda moment: str(offset_minutes(moment)),
    "%": lambda moment: "%",
}


@operator("$dateToString", named=True, nulls=False)
def date_to_string(
    location: str, date: Any, format: Any = ..., timezone: Any = ..., onNull: Any = None
) -> Any:
    """`format` accepts `%Y %m %b %B %d %H %M %S %L %j %w %u %U %G %V %z %Z %%`. The default is ISO
    8601.
    """
    if is_nullish(date):
        return onNull
    if is_nullish(format) or is_nullish(timezone):
        return None
    moment = moment_in(location, date, zone_for(location, timezone, date))
    if format is ... and is_naive(date):
        format = FORMAT if isinstance(date, datetime) else "%Y-%m-%d"
    elif format is ...:
        format = f"{FORMAT}Z" if moment.tzinfo == zone_of(location, DEFAULT_ZONE) else FORMAT
    if not isinstance(format, str):
        fail(location, f"format must be a string, got {kind_of(format)}")

    def directive(match: re.Match[str]) -> str:
        if match[1] not in DIRECTIVES:
            known = " ".join(f"%{letter}" for letter in DIRECTIVES)
            fail(location, f"unknown format directive {match[0]!r}: expected one of {known}")
        if match[1] in "zZ" and is_naive(date):
            fail(location, f"{match[0]} cannot be used with a date or a naive datetime")
        return DIRECTIVES[match[1]](moment)

    return re.sub(r"%(.?)", directive, format, flags=re.DOTALL)
