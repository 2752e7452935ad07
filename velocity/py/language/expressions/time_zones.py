"""Time zones: UTC offsets and IANA names."""

import re
from datetime import UTC, date, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from typing import Any
from zoneinfo import ZoneInfo

from velocity._core.interrupts import reraise_interrupt
from velocity.py.language.expressions.values import fail, kind_of
from velocity.py.values.native import as_datetime, is_naive

DEFAULT_ZONE = "UTC"
_OFFSET = re.compile(r"([+-])(\d\d):?(\d\d)?")
_LETTERS = "YXWVUTSRQPONZABCDEFGHIKLM"  # military zones from -12 to 12 hours
_HOURS = {
    "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "BST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3,
    "MSK": 3, "JST": 9, "EST": -5, "EDT": -4, "CST": -6, "CDT": -5, "MST": -7, "MDT": -6,
    "PST": -8, "PDT": -7,
}  # fmt: skip


def offset_of(text: str) -> timezone | None:
    """Parse an offset such as +02:00, +0200 or +02. Return None if it is invalid."""
    found = _OFFSET.fullmatch(text)
    if found is None:
        return None
    size = timedelta(hours=int(found[2]), minutes=int(found[3] or 0))
    return timezone(-size if found[1] == "-" else size) if size < timedelta(days=1) else None


def abbreviated_zone(text: str) -> timezone | None:
    """Parse a time zone abbreviation such as Z, B or EST. Return None if it is unknown."""
    name = text.upper()
    if len(name) == 1 and name in _LETTERS:
        return timezone(timedelta(hours=_LETTERS.index(name) - 12))
    return timezone(timedelta(hours=_HOURS[name])) if name in _HOURS else None


@lru_cache(maxsize=64)
def _named(name: str) -> tzinfo | None:
    if name == DEFAULT_ZONE:
        return UTC
    try:
        return offset_of(name) or ZoneInfo(name)
    except (ValueError, OSError, KeyError) as error:
        reraise_interrupt(error)
        return None


def zone_of(location: str, name: Any) -> tzinfo:
    """Return the time zone for an offset (+02:00) or a name (Europe/Oslo)."""
    found = _named(name) if isinstance(name, str) else None
    if found is None:
        fail(
            location,
            "timezone must be an offset such as '+02:00' or a name such as "
            f"'Europe/Oslo', got {name!r:.80}",
        )
    return found


def zone_for(location: str, name: Any, value: Any) -> tzinfo:
    """Return the time zone in which an operator reads a value. `name` is ... if none is given."""
    if name is ...:
        return UTC
    if is_naive(value):
        fail(location, "timezone cannot be used with a date or a naive datetime")
    return zone_of(location, name)


def moment_in(location: str, value: Any, zone: tzinfo) -> datetime:
    """Convert a datetime to a time zone. Dates and naive datetimes are computed as if in UTC."""
    if not isinstance(value, datetime) or (value.tzinfo is not UTC and is_naive(value)):
        if not isinstance(value, date):
            fail(location, f"expected a datetime, got {kind_of(value)}")
        return as_datetime(value).replace(tzinfo=UTC)
    try:
        return value.astimezone(zone)
    except OverflowError:
        fail(location, f"{value.isoformat()} is outside the years 1 to 9999 in time zone {zone}")


def instant_of(location: str, clock: datetime, zone: tzinfo, fold: int = 0) -> datetime:
    """Convert a wall-clock time in a zone to UTC. If it is ambiguous, fold=1 picks the later."""
    try:
        first = clock.replace(tzinfo=zone, fold=0).astimezone(UTC)
        if not fold:
            return first
        return max(first, clock.replace(tzinfo=zone, fold=1).astimezone(UTC))
    except OverflowError:
        fail(location, "the resulting datetime is outside the years 1 to 9999")
