"""Converts the values of a collection without native types to native ones, without loss.

Each function returns a value of its own type unchanged, and raises ValueError for one that it
cannot convert. Replicas must agree, so the syntax is fixed here: that of `fromisoformat` depends on
the Python version.
"""

import re
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal

from velocity.py.values.decimals import EXACT, is_storable, to_decimal
from velocity.py.values.native import as_datetime

_NUMBER = re.compile(r"[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d{1,6})?", re.ASCII)
_TIME = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)"
    r"(?:[Tt ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d{1,6})0*)?)?([Zz]|[+-]\d\d:?[0-5]\d)?)?",
    re.ASCII,
)
_DURATION = re.compile(
    "([+-]?)P(?=.)(?:#Y)?(?:#W)?(?:#D)?(?:T(?=.)(?:#H)?(?:#M)?(?:#S)?)?".replace(
        "#", r"([0-9]+(?:\.[0-9]+)?)"
    )
)
_TIMEDELTA = re.compile(
    r"(?:(-?\d{1,9}) days?, )?(\d\d?):([0-5]\d):([0-5]\d(?:\.\d{6})?)", re.ASCII
)
_DAY = 86_400
_SECONDS = 365 * _DAY, 7 * _DAY, _DAY, 3600, 60, 1  # of each unit; the year is pydantic's


def as_decimal(value: object) -> Decimal:
    if isinstance(value, str) and _NUMBER.fullmatch(value):
        value = Decimal(value)
    elif type(value) is int or type(value) is float:
        value = to_decimal(value)
    if not isinstance(value, Decimal) or not is_storable(value):
        raise ValueError
    return value


def as_seconds(value: object) -> Decimal:
    """Convert an ISO 8601 duration, the `str` of a timedelta, or a number of seconds."""
    if isinstance(value, str):
        if match := _DURATION.fullmatch(value):
            sign, *counts = match.groups("0")
            value = _total_seconds([sign + count for count in counts])
        elif match := _TIMEDELTA.fullmatch(value):
            value = _total_seconds(["0", "0", *match.groups("0")])
    return as_decimal(value)


def _total_seconds(counts: list[str]) -> Decimal:
    total = Decimal(0)
    for count, seconds in zip(counts, _SECONDS, strict=True):
        total = EXACT.fma(Decimal(count), seconds, total)
    return total


def as_date_or_naive_time(value: object) -> date:
    """The result has a time of day only if the value has one."""
    moment = _moment(value)
    if isinstance(moment, datetime) and moment.tzinfo is not None:
        raise ValueError
    return moment


def as_date(value: object) -> date:
    moment = as_date_or_naive_time(value)
    if not isinstance(moment, datetime):
        return moment
    if moment.time() != time():
        raise ValueError
    return moment.date()


def as_naive_time(value: object) -> datetime:
    return as_datetime(as_date_or_naive_time(value))


def as_aware_time(value: object) -> datetime:
    moment = _moment(value)
    if not isinstance(moment, datetime) or moment.tzinfo is None:
        raise ValueError
    return moment


def _moment(value: object) -> date:
    if isinstance(value, date):
        return value
    if not isinstance(value, str) or not (match := _TIME.fullmatch(value)):
        raise ValueError
    year, month, day, hour, minute, second, fraction, offset = match.groups("")
    whole_day = date(int(year), int(month), int(day))
    if not hour:
        return whole_day
    clock = time(int(hour), int(minute), int(second or 0), int(fraction.ljust(6, "0")))
    return datetime.combine(whole_day, clock, _zone(offset) if offset else None)


def _zone(offset: str) -> timezone:
    if offset in "Zz":
        return UTC
    return timezone(timedelta(hours=int(offset[:3]), minutes=int(offset[0] + offset[-2:])))
