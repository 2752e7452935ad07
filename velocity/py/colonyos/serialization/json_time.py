"""Times in the ColonyOS format: RFC 3339 strings, including Go's zero time."""

import re
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.colonyos.constants import ZERO_TIME

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_ZERO_TEXT = "0001-01-01T00:00:00Z"
_RFC3339 = re.compile(
    r"([0-9]{4})-([0-9]{2})-([0-9]{2})[Tt]([0-9]{2}):([0-9]{2}):([0-9]{2})"
    r"(?:\.([0-9]{1,9}))?(?:[Zz]|([+-])([0-9]{2}):([0-9]{2}))"
)


def write_time(time: Any, where: str, zone: tzinfo = UTC) -> str:
    """Format a datetime as RFC 3339 in a zone, with up to six fractional digits.

    Raises SchemaError, with the field name `where`, unless it is a timezone-aware datetime.
    """
    if time is ZERO_TIME:
        return _ZERO_TEXT
    if type(time) is not datetime or time.tzinfo is not UTC:
        time = utc(time, where)
    if time == ZERO_TIME:  # clients recognize it in UTC, and some cannot read the year 0
        return _ZERO_TEXT
    text: str = (time if zone is UTC else _local(time, zone)).isoformat()
    clock, offset = text[:26].rstrip("0") if time.microsecond else text[:19], text[-6:]
    return clock + ("Z" if offset == "+00:00" else offset)


def view_time(time: datetime, where: str, zone: tzinfo) -> datetime | str:
    """Like write_time, but leave the formatting to the encoder if all six digits are needed."""
    return _local(time, zone) if time.microsecond % 10 else write_time(time, where, zone)


def _local(time: datetime, zone: tzinfo) -> datetime:
    """Convert a time to a zone, unless RFC 3339 cannot express its year or its offset there."""
    try:
        local = time.astimezone(zone)
    except OverflowError:
        return time
    return local if local.second == time.second else time


def read_time(value: Any, where: str) -> datetime:
    """Parse an RFC 3339 string to a datetime in UTC, truncated to microseconds.

    Also accepts an aware datetime. None gives ZERO_TIME, and so do times before year 1, which is
    how zones west of Greenwich write it. Raises SchemaError.
    """
    if value is None or value == _ZERO_TEXT:
        return ZERO_TIME
    if isinstance(value, datetime):
        return utc(value, where)
    parts = _RFC3339.fullmatch(value) if isinstance(value, str) else None
    if parts is None:
        raise SchemaError(f"{where} must be an RFC 3339 timestamp, got {value!r:.80}")
    year, month, day, hour, minute, second, fraction, sign, hours, minutes = parts.groups()
    if year == "0000":
        return ZERO_TIME
    try:
        time = datetime(
            int(year),
            int(month),
            int(day),
            int(hour),
            int(minute),
            int(second),
            int(fraction[:6].ljust(6, "0")) if fraction else 0,
            UTC,
        )
        if sign is None:
            return time
        return _shifted(time, sign, int(hours), int(minutes))
    except (ValueError, OverflowError) as error:
        raise SchemaError(f"{where} must be a valid date and time, got {value!r}") from error


def utc(time: Any, where: str) -> datetime:
    """Convert a datetime to UTC. Raises SchemaError unless it is timezone-aware."""
    if not isinstance(time, datetime) or time.tzinfo is None:
        raise SchemaError(f"{where} must be a timezone-aware datetime, got {time!r:.80}")
    if time.tzinfo is UTC:
        return time
    try:
        return time.astimezone(UTC)
    except OverflowError as error:
        raise SchemaError(f"{where} must be in the years 1 to 9999 in UTC, got {time}") from error


def unix_nanoseconds(time: datetime) -> int:
    """Nanoseconds from 1970 to an aware time, exactly."""
    since = time - EPOCH
    return ((since.days * 86_400 + since.seconds) * 1_000_000 + since.microseconds) * 1_000


def _shifted(time: datetime, sign: str, hours: int, minutes: int) -> datetime:
    if hours > 23 or minutes > 59:
        raise ValueError("offset")
    offset = timedelta(hours=hours, minutes=minutes)
    if sign == "-":
        return time + offset
    return time - offset if time - ZERO_TIME >= offset else ZERO_TIME
