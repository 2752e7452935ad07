"""Date arithmetic. `unit` is one of `year quarter month week day hour minute second
millisecond`.
"""

from calendar import monthrange
from datetime import UTC, datetime, timedelta, tzinfo
from datetime import date as Date
from typing import Any

from velocity.py.language.expressions.arithmetic import check_same_class
from velocity.py.language.expressions.lists import checked_integer
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.time_zones import (
    instant_of,
    moment_in,
    zone_for,
)
from velocity.py.language.expressions.values import fail, is_nullish
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.native import is_naive
from velocity.py.values.ordering import computed_integer, is_integer

_FIXED_UNITS = {  # fixed-length units
    "hour": timedelta(hours=1),
    "minute": timedelta(minutes=1),
    "second": timedelta(seconds=1),
    "millisecond": timedelta(milliseconds=1),
}
UNITS = ("year", "quarter", "month", "week", "day", *_FIXED_UNITS)
_MONTHS = {"year": 12, "quarter": 3, "month": 1}
_DAYS = {"week": 7, "day": 1}
WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_REFERENCE = datetime(2000, 1, 1)  # origin of the bins of $dateTrunc


def checked_unit(location: str, unit: Any) -> str:
    if not isinstance(unit, str) or unit not in UNITS:
        fail(location, unknown_name("unit", unit, UNITS))
    return unit


def _weekday(location: str, name: Any) -> int:
    """Parse a weekday's name or its first three letters. Monday is 0."""
    if isinstance(name, str):
        for number, known in enumerate(WEEKDAYS):
            if name.lower() in (known, known[:3]):
                return number
    fail(location, unknown_name("startOfWeek", name, WEEKDAYS))


def _gives_null(unit: Any, start_of_week: Any, *others: Any) -> bool:
    """Whether an argument is null or missing. `start_of_week` matters only for weeks."""
    return any(map(is_nullish, (unit, *others))) or (unit == "week" and is_nullish(start_of_week))


def _number(clock: datetime, unit: str, weekday: int) -> int:
    """Return the ordinal of the day, week, month, quarter or year of a wall-clock time."""
    if unit in _MONTHS:
        return (clock.year * 12 + clock.month - 1) // _MONTHS[unit]
    days = clock.toordinal()
    return days if unit == "day" else (days - 1 - weekday) // 7


def _start(location: str, unit: str, number: int, weekday: int) -> datetime:
    """Return the wall-clock time at which the unit with this ordinal starts."""
    try:
        if unit in _MONTHS:
            year, month = divmod(number * _MONTHS[unit], 12)
            return datetime(year, month + 1, 1)
        days = number if unit == "day" else number * 7 + 1 + weekday
        return datetime.combine(Date.fromordinal(days), datetime.min.time())
    except ValueError, OverflowError:
        fail(location, "the resulting datetime is outside the years 1 to 9999")


@operator("$dateTrunc", named=True, nulls=False)
def date_trunc(
    location: str,
    date: Any,
    unit: Any,
    binSize: Any = 1,
    timezone: Any = ...,
    startOfWeek: Any = "sunday",
) -> Any:
    """Rounds down to `binSize` units, counted from the year 2000."""
    if _gives_null(unit, startOfWeek, date, binSize, timezone):
        return None
    unit, size = checked_unit(location, unit), checked_integer(location, binSize, "binSize", 1)
    zone = zone_for(location, timezone, date)
    clock = moment_in(location, date, zone)
    if unit in _FIXED_UNITS:
        reference = instant_of(location, _REFERENCE, zone)
        try:
            return _like(
                date, unit, _utc(clock) - (clock - reference) % (_FIXED_UNITS[unit] * size)
            )
        except OverflowError:
            fail(location, f"binSize {size} is too large")
    weekday = _weekday(location, startOfWeek) if unit == "week" else 0
    first = _REFERENCE
    if unit == "week":
        first += timedelta(days=(weekday - first.weekday()) % 7)
    number = _number(clock, unit, weekday)
    number -= (number - _number(first, unit, weekday)) % size
    return _like(date, unit, instant_of(location, _start(location, unit, number, weekday), zone))


def _like(input: Date, unit: str, result: datetime) -> Date:
    """Give a result in UTC the type of the input. Units below a day make a date a datetime."""
    if not is_naive(input):
        return result
    has_time = isinstance(input, datetime) or unit in _FIXED_UNITS
    return result.replace(tzinfo=None) if has_time else result.date()


def _utc(moment: datetime) -> datetime:
    return moment.astimezone(UTC)


def difference(
    location: str, first: datetime, second: datetime, unit: str, zone: tzinfo, weekday: int = 6
) -> int:
    """Count the unit boundaries between two datetimes."""
    if unit == "millisecond":
        return (second - first) // _FIXED_UNITS[unit]
    a, b = moment_in(location, first, zone), moment_in(location, second, zone)
    if unit not in _FIXED_UNITS:
        return _number(b, unit, weekday) - _number(a, unit, weekday)
    origin, size = datetime.min, _FIXED_UNITS[unit]
    shift = (b.utcoffset() or timedelta()) - (a.utcoffset() or timedelta())
    clocks = b.replace(tzinfo=None) - shift - origin, a.replace(tzinfo=None) - origin
    return clocks[0] // size - clocks[1] // size


@operator("$dateDiff", named=True, nulls=False)
def date_diff(
    location: str,
    startDate: Any,
    endDate: Any,
    unit: Any,
    timezone: Any = ...,
    startOfWeek: Any = "sunday",
) -> int | None:
    """Number of unit boundaries crossed, negative if `endDate` is earlier."""
    if _gives_null(unit, startOfWeek, startDate, endDate, timezone):
        return None
    unit, zone = checked_unit(location, unit), zone_for(location, timezone, startDate)
    weekday = _weekday(location, startOfWeek) if unit == "week" else 0
    moments = moment_in(location, startDate, zone), moment_in(location, endDate, zone)
    check_same_class(location, startDate, endDate)
    if is_naive(startDate):
        startDate, endDate = moments
    return difference(location, startDate, endDate, unit, zone, weekday)


def shifted(location: str, moment: Any, unit: str, amount: int, zone: tzinfo) -> Any:
    """Add `amount` units to a datetime. Days and longer units preserve the wall-clock time.

    Returns None if the result is outside the years 1 to 9999.
    """
    if is_naive(moment):
        result = shifted(location, moment_in(location, moment, zone), unit, amount, zone)
        return result and _like(moment, unit, result)
    try:
        if unit in _FIXED_UNITS:
            return _utc(moment) + _FIXED_UNITS[unit] * amount
        clock = moment_in(location, moment, zone).replace(tzinfo=None)
        fold = int(amount < 0) if amount else clock.fold  # the nearer time, if ambiguous
        if unit in _DAYS:
            return instant_of(location, clock + timedelta(days=_DAYS[unit] * amount), zone, fold)
        year, month = divmod(clock.year * 12 + clock.month - 1 + _MONTHS[unit] * amount, 12)
        day = min(clock.day, monthrange(year, month + 1)[1])
        return instant_of(location, clock.replace(year, month + 1, day), zone, fold)
    except OverflowError, ValueError:
        return None


def _moved(location: str, date: Any, unit: Any, amount: Any, zone_name: Any, sign: int) -> Any:
    unit, zone, amount = (
        checked_unit(location, unit),
        zone_for(location, zone_name, date),
        computed_integer(amount),
    )
    if not is_integer(amount):
        fail(location, f"amount must be an integer, got {amount!r:.80}")
    moment_in(location, date, zone)
    if (result := shifted(location, date, unit, sign * amount, zone)) is None:
        fail(location, "the resulting datetime is outside the years 1 to 9999")
    return result


@operator("$dateAdd", named=True)
def date_add(location: str, startDate: Any, unit: Any, amount: Any, timezone: Any = ...) -> Any:
    """Shifts a datetime. The day is clamped to the end of the month."""
    return _moved(location, startDate, unit, amount, timezone, 1)


@operator("$dateSubtract", named=True)
def date_subtract(
    location: str, startDate: Any, unit: Any, amount: Any, timezone: Any = ...
) -> Any:
    """Shifts a datetime. The day is clamped to the end of the month."""
    return _moved(location, startDate, unit, amount, timezone, -1)
