"""Date parts. `timezone` is an offset (`+02:00`) or a name (`Europe/Oslo`), and defaults to UTC. A
single `date` argument can also be `{date, timezone}`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any

from velocity.py.language.expressions.date_text import week_of
from velocity.py.language.expressions.lists import checked_integer
from velocity.py.language.expressions.registry import Expression, Scope, form, operator
from velocity.py.language.expressions.time_zones import (
    DEFAULT_ZONE,
    instant_of,
    moment_in,
    zone_for,
    zone_of,
)
from velocity.py.language.expressions.values import MISSING, Fields, fail, is_nullish

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

_UTC = zone_of("", DEFAULT_ZONE)
_DAYS_IN_400_YEARS = 146_097
_PART_MAX = 1 << 15  # $dateFromParts rejects parts of this magnitude


def _part(name: str, description: str, of: Callable[[datetime], int]) -> None:
    def compile(compiler: Compiler, argument: Any) -> Expression:
        location = compiler.location
        if isinstance(argument, Mapping) and not any(str(each)[:1] == "$" for each in argument):
            parts = compiler.named(argument, ("date",), ("timezone",))
            date, zone = parts["date"], parts.get("timezone")
        else:
            [date], zone = compiler.arguments(argument, 1, 1), None

        def call(document: Fields, scope: Scope) -> Any:
            value = date(document, scope)
            if is_nullish(value):
                return None
            if zone is None:
                return of(moment_in(location, value, _UTC))
            where = zone(document, scope)
            return (
                None
                if is_nullish(where)
                else of(moment_in(location, value, zone_for(location, where, value)))
            )

        return call

    compile.__doc__ = description
    form(name, "date")(compile)


_part("$year", "Calendar date, counted from 1.", lambda moment: moment.year)
_part("$month", "Calendar date, counted from 1.", lambda moment: moment.month)
_part("$dayOfMonth", "Calendar date, counted from 1.", lambda moment: moment.day)
_part("$dayOfWeek", "1 (Sunday) to 7.", lambda moment: moment.isoweekday() % 7 + 1)
_part("$dayOfYear", "Calendar date, counted from 1.", lambda moment: moment.timetuple().tm_yday)
_part("$week", "From 0. Weeks start on Sunday.", week_of)
_part("$isoWeekYear", "ISO 8601 week date. Monday is 1.", lambda moment: moment.isocalendar()[0])
_part("$isoWeek", "ISO 8601 week date. Monday is 1.", lambda moment: moment.isocalendar()[1])
_part("$isoDayOfWeek", "ISO 8601 week date. Monday is 1.", lambda moment: moment.isoweekday())
_part("$hour", "Time of day.", lambda moment: moment.hour)
_part("$minute", "Time of day.", lambda moment: moment.minute)
_part("$second", "Time of day.", lambda moment: moment.second)
_part("$millisecond", "Time of day.", lambda moment: moment.microsecond // 1000)


@operator("$dateToParts", named=True)
def date_to_parts(location: str, date: Any, timezone: Any = ..., iso8601: Any = False) -> Fields:
    """Splits a datetime into a dict of parts. `iso8601` selects the ISO week date."""
    moment = moment_in(location, date, zone_for(location, timezone, date))
    if not isinstance(iso8601, bool):
        fail(location, f"iso8601 must be a boolean, got {iso8601!r:.80}")
    day: Fields = {"year": moment.year, "month": moment.month, "day": moment.day}
    if iso8601:
        day = dict(zip(("isoWeekYear", "isoWeek", "isoDayOfWeek"), moment.isocalendar()))
    return {
        **day,
        "hour": moment.hour,
        "minute": moment.minute,
        "second": moment.second,
        "millisecond": moment.microsecond // 1000,
    }


@operator("$dateFromParts", named=True)
def date_from_parts(
    location: str,
    year: Any = MISSING,
    month: Any = 1,
    day: Any = 1,
    hour: Any = 0,
    minute: Any = 0,
    second: Any = 0,
    millisecond: Any = 0,
    timezone: Any = DEFAULT_ZONE,
    isoWeekYear: Any = MISSING,
    isoWeek: Any = 1,
    isoDayOfWeek: Any = 1,
) -> datetime:
    """Builds a datetime. Requires `year` or `isoWeekYear`. A part out of range carries over."""
    if (year is MISSING) is (isoWeekYear is MISSING):
        fail(location, "exactly one of year and isoWeekYear is required")
    parts = (year, month, day) if isoWeekYear is MISSING else (isoWeekYear, isoWeek, isoDayOfWeek)
    numbers = [
        checked_integer(location, part, "each date part")
        for part in (*parts, hour, minute, second, millisecond)
    ]
    if any(abs(number) >= _PART_MAX for number in numbers[:-2]):
        fail(
            location,
            f"date parts other than second and millisecond must be from {1 - _PART_MAX} "
            f"to {_PART_MAX - 1}",
        )
    years, months = divmod(numbers[1] - 1, 12) if isoWeekYear is MISSING else (0, 0)
    # The calendar repeats every 400 years. Only the result has to be in the years 1 to 9999.
    cycles, in_cycle = divmod(numbers[0] + years - 1, 400)
    days = cycles * _DAYS_IN_400_YEARS + numbers[2] - 1
    if isoWeekYear is MISSING:
        start = datetime(in_cycle + 1, months + 1, 1)
    else:
        start = datetime.fromisocalendar(in_cycle + 1, 1, 1)
        days += 7 * (numbers[1] - 1)
    hours, minutes, seconds, milliseconds = numbers[3:]
    try:
        start += timedelta(days, seconds, 0, milliseconds, minutes, hours)
    except OverflowError:
        fail(location, "the resulting datetime is outside the years 1 to 9999")
    return instant_of(location, start, zone_of(location, timezone))
