"""Cron expressions: their fields, the search for the next match, and the five-field syntax."""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import lru_cache
from typing import NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from velocity._core.errors import QueryError
from velocity._core.suggestions import unknown_name_error

LEAP_YEARS_APART = 8  # at most, so an expression that ever matches does so within this many years
LAST_DAY = 32  # the value of `L` among the days of the month

_SECOND, _HOUR, _DAY = timedelta(seconds=1), timedelta(hours=1), timedelta(days=1)

_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_DAYS = ("sun", "mon", "tue", "wed", "thu", "fri", "sat")


class CronField(NamedTuple):
    name: str
    lowest: int
    highest: int
    names: tuple[str, ...] = ()  # of the values, from the lowest
    wraps: bool = False  # highest + 1 stands for the lowest value, which may also end a range
    has_last: bool = False  # `L` stands for LAST_DAY


FIELDS = (
    CronField("second", 0, 59),
    CronField("minute", 0, 59),
    CronField("hour", 0, 23),
    CronField("day of month", 1, 31),
    CronField("month", 1, 12, _MONTHS),
    CronField("day of week", 0, 6, _DAYS),
)
_CRONTAB_FIELDS = (
    *FIELDS[1:3],
    FIELDS[3]._replace(has_last=True),
    FIELDS[4],
    FIELDS[5]._replace(wraps=True),
)
_DESCRIPTORS = {
    "@yearly": "0 0 0 1 1 *",
    "@annually": "0 0 0 1 1 *",
    "@monthly": "0 0 0 1 * *",
    "@weekly": "0 0 0 * * 0",
    "@daily": "0 0 0 * * *",
    "@midnight": "0 0 0 * * *",
    "@hourly": "0 0 * * * *",
}


@dataclass(frozen=True)
class Expression:
    """Six fields: the values that each allows, in ascending order."""

    seconds: tuple[int, ...]
    minutes: tuple[int, ...]
    hours: tuple[int, ...]
    days: tuple[int, ...]
    months: tuple[int, ...]
    weekdays: tuple[int, ...]
    either_day: bool  # one of the two day fields is enough
    is_fixed: bool  # neither the minute nor the hour begins with a star

    def next_match(self, moment: datetime, zone: tzinfo, years: int) -> datetime | None:
        """Return the first second after `moment` at which the zone's clock shows a match.

        Both times are in UTC. The search ends `years` after the end of the current year.
        """
        start = moment.replace(microsecond=0) + _SECOND
        today = start.astimezone(zone).date()
        for day in self._days(today, today.year + years):
            for first, last in _spans(day, zone):
                found = self._within(max(first, start), last, zone)
                if found is not None:
                    return found
        return None

    def next_run(self, moment: datetime, zone: tzinfo) -> datetime | None:
        """Like `next_match`, with the cron daemon's rule for daylight saving: a fixed time runs
        once, when the clock first reaches or passes it.
        """
        if not self.is_fixed:
            return self.next_match(moment, zone, LEAP_YEARS_APART)
        wall = _wall(moment, zone).replace(tzinfo=UTC)
        while match := self.next_match(wall, UTC, LEAP_YEARS_APART):
            if (reached := _first_reached(match, zone)) > moment:
                return reached
            wall = match
        return None

    def _days(self, day: date, last_year: int) -> Iterator[date]:
        """Yield the matching days, starting at `day`."""
        while day.year <= last_year:
            if day.month not in self.months:
                day = (day.replace(day=28) + timedelta(days=4)).replace(day=1)
                continue
            in_month = day.day in self.days or (LAST_DAY in self.days and (day + _DAY).day == 1)
            in_week = day.isoweekday() % 7 in self.weekdays
            if (in_month or in_week) if self.either_day else (in_month and in_week):
                yield day
            day += _DAY

    def _within(self, first: datetime, last: datetime, zone: tzinfo) -> datetime | None:
        """Return the first match from `first` to `last`, which have the same UTC offset."""
        if first > last:
            return None
        wall = _wall(first, zone)
        clock = self._clock(wall.time())
        if clock is None:
            return None
        wait = datetime.combine(wall.date(), clock) - wall
        return first + wait if first + wait <= last else None

    def _clock(self, at: time) -> time | None:
        """Return the first matching time of day at or after `at`."""
        hours, minutes, seconds = self.hours, self.minutes, self.seconds
        hour, minute = at.hour, at.minute
        if hour in hours:
            if minute in minutes:
                later = bisect_left(seconds, at.second)
                if later < len(seconds):
                    return time(hour, minute, seconds[later])
            later = bisect_left(minutes, minute + 1)
            if later < len(minutes):
                return time(hour, minutes[later], seconds[0])
        later = bisect_left(hours, hour + 1)
        return time(hours[later], minutes[0], seconds[0]) if later < len(hours) else None


@lru_cache(maxsize=256)
def parse(
    text: str, fields: Sequence[CronField] = _CRONTAB_FIELDS, other_descriptors: Sequence[str] = ()
) -> Expression:
    """Read a descriptor or these fields. Raises QueryError, which names the field that is wrong."""
    text = text.strip()
    if text.startswith("@"):
        if text not in _DESCRIPTORS:
            problem = f"cron expression: unknown descriptor {text!r:.80}"
            raise unknown_name_error(QueryError, problem, text, [*_DESCRIPTORS, *other_descriptors])
        text, fields = _DESCRIPTORS[text], FIELDS
    texts = text.split()
    if len(texts) != len(fields):
        names = ", ".join(field.name for field in fields)
        raise QueryError(
            f"cron expression must have {len(fields)} fields ({names}), got {len(texts)} in "
            f"{text!r:.80}"
        )
    if len(fields) < len(FIELDS):
        texts, fields = ["0", *texts], [FIELDS[0], *fields]
    read = [_field(text, field) for text, field in zip(texts, fields)]
    second, minute, hour, day, month, weekday = (tuple(sorted(values)) for values, _ in read)
    either_day = not (read[3][1] or read[5][1])
    is_fixed = not any(text.startswith(("*", "?")) for text in texts[1:3])
    return Expression(second, minute, hour, day, month, weekday, either_day, is_fixed)


def _field(text: str, field: CronField) -> tuple[set[int], bool]:
    """The values that a field allows, and whether one of its parts is a star without a step."""
    values: set[int] = set()
    star = False
    for part in text.split(","):
        if field.has_last and part in ("L", "l"):
            values.add(LAST_DAY)
            continue
        try:
            first, last, step, every = _range(part, field)
        except ValueError as error:
            raise QueryError(
                f"cron expression: {error} in the {field.name} field {text!r:.80}"
            ) from None
        values.update(value % (field.highest + 1) for value in range(first, last + 1, step))
        star = star or (every and step == 1)
    return values, star


def _range(part: str, field: CronField) -> tuple[int, int, int, bool]:
    """Parse `*`, `n` or `n-m` with an optional /step into (first, last, step, is a star)."""
    span, slash, step_text = part.partition("/")
    step = _number(step_text, {}) if slash else 1
    if step == 0:
        raise ValueError("a step must be positive, got 0")
    if span in ("*", "?"):
        return field.lowest, field.highest, step, True
    lowest, highest = field.lowest, field.highest + field.wraps
    names = {name: number for number, name in enumerate(field.names, lowest)}
    first_text, hyphen, last_text = span.partition("-")
    first = _number(first_text, names)
    last = _number(last_text, names) if hyphen else field.highest if slash else first
    if field.wraps and first > last == lowest:
        last = highest
    if not lowest <= first <= highest or last > highest:
        raise ValueError(f"values must be from {lowest} to {highest}, got {span}")
    if first > last:
        raise ValueError(f"a range must be ascending, got {first} to {last}")
    return first, last, step, False


def _number(text: str, names: dict[str, int]) -> int:
    named = names.get(text.lower())
    if named is not None:
        return named
    if not (text.isascii() and text.isdigit()) or len(text) > 18:
        also = f" or one of {', '.join(names)}" if names else ""
        raise ValueError(f"expected a number{also}, got {text!r:.80}")
    return int(text)


def zone_named(name: str) -> tzinfo:
    if name in ("", "UTC"):
        return UTC
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        raise QueryError(f"cron expression: unknown time zone {name!r:.80}") from error


def _first_reached(wall: datetime, zone: tzinfo) -> datetime:
    """Return the first second (UTC) at which the zone's clock shows this time or a later one."""
    by_old, by_new = (wall.replace(tzinfo=zone, fold=n).astimezone(UTC) for n in (0, 1))
    is_skipped = by_new < by_old  # by the offsets before and after a change (PEP 495)
    return _last_of(by_new, by_old, zone) + _SECOND if is_skipped else by_old


def _spans(day: date, zone: tzinfo) -> Iterator[tuple[datetime, datetime]]:
    """Yield the first and last second (UTC) of each part of a day with a constant UTC offset."""
    midnight = datetime.combine(day, time(), zone)
    next_midnight = midnight + _DAY
    first = min(midnight.replace(fold=fold).astimezone(UTC) for fold in (0, 1))
    end = max(next_midnight.replace(fold=fold).astimezone(UTC) for fold in (0, 1))
    if end - first == _DAY and _offset(first, zone) == _offset(end, zone):
        yield first, end - _SECOND
        return
    while first < end:
        last = _last_of(first, end, zone)
        # Clip the part to this day's wall clock, because a fold may begin the day before.
        early, late = _wall(first, zone), _wall(last, zone)
        start = first + max(datetime.combine(day, time()) - early, timedelta())
        stop = last - max(late - datetime.combine(day, time(23, 59, 59)), timedelta())
        if start <= stop:
            yield start, stop
        first = last + _SECOND


def _last_of(first: datetime, end: datetime, zone: tzinfo) -> datetime:
    """Return the last second before `end` up to which the offset of `first` applies."""
    offset = _offset(first, zone)
    even, other = first, first
    while _offset(other, zone) == offset:
        even, other = other, other + _HOUR
        if even >= end:
            return end - _SECOND
    while other - even > _SECOND:
        middle = even + (other - even) // _SECOND // 2 * _SECOND
        if _offset(middle, zone) == offset:
            even = middle
        else:
            other = middle
    return min(even, end - _SECOND)


def _wall(moment: datetime, zone: tzinfo) -> datetime:
    return moment.astimezone(zone).replace(tzinfo=None)


def _offset(moment: datetime, zone: tzinfo) -> timedelta | None:
    return moment.astimezone(zone).utcoffset()
