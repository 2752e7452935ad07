"""Compiles date parts and $dateTrunc. Options must be constants, and the zone a fixed offset."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from velocity.py.language.expressions.date_units import WEEKDAYS
from velocity.py.language.expressions.time_zones import DEFAULT_ZONE, offset_of
from velocity.py.language.native.program import Op, UnsupportedError

# In the order of the core's date_part.
_PARTS = (
    "$year", "$month", "$dayOfMonth", "$dayOfWeek", "$dayOfYear", "$week", "$isoWeekYear",
    "$isoWeek", "$isoDayOfWeek", "$hour", "$minute", "$second", "$millisecond",
)  # fmt: skip

_DAY = 86_400_000_000  # microseconds
_LENGTHS = {
    "week": 7 * _DAY,
    "day": _DAY,
    "hour": _DAY // 24,
    "minute": 60_000_000,
    "second": 1_000_000,
    "millisecond": 1000,
}
_MONTHS = {"year": 12, "quarter": 3, "month": 1}
_ORIGIN, _ORIGIN_WEEKDAY = 10_957 * _DAY, 5  # 2000-01-01, a Saturday
_BIN_MAX = 10_000  # units


def step_of(name: str, argument: Any) -> tuple[Op, Any, int, int, bytes]:
    """Return the step of an operator, the expression of its date, its two numbers and its data."""
    if name != "$dateTrunc" and name not in _PARTS:
        raise UnsupportedError
    if not isinstance(argument, Mapping) or "date" not in argument:
        argument = {"date": argument[0] if isinstance(argument, (list, tuple)) else argument}
    date, east = argument["date"], _offset(argument.get("timezone", DEFAULT_ZONE))
    if name != "$dateTrunc":
        return Op.DATE_PART, date, _PARTS.index(name), east, _naive(argument, _DAY)
    unit, size = argument["unit"], argument.get("binSize", 1)
    start = argument.get("startOfWeek", "sunday")
    if type(unit) is not str or type(size) is not int or not 1 <= size <= _BIN_MAX:
        raise UnsupportedError
    weekday = _weekday(start)
    if unit in _MONTHS:
        return Op.TRUNCATE_MONTHS, date, _MONTHS[unit] * size, east, _naive(argument, _DAY)
    if unit not in _LENGTHS:
        raise UnsupportedError
    days = (weekday - _ORIGIN_WEEKDAY) % 7 if unit == "week" else 0
    length, origin = _LENGTHS[unit], _ORIGIN + days * _DAY - east
    return Op.TRUNCATE, date, length * size, origin, _naive(argument, length)


def _naive(argument: Mapping[str, Any], unit: int) -> bytes:
    """Return the data for dates and naive datetimes, which Python rejects if there is a zone."""
    return b"" if "timezone" in argument else bytes([unit >= _DAY])


def _offset(name: Any) -> int:
    """Return the microseconds east of UTC."""
    zone = offset_of("+00" if name == DEFAULT_ZONE else name) if type(name) is str else None
    if zone is None:
        raise UnsupportedError
    return zone.utcoffset(None) // timedelta(microseconds=1)


def _weekday(name: Any) -> int:
    for number, known in enumerate(WEEKDAYS):
        if type(name) is str and name.lower() in (known, known[:3]):
            return number
    raise UnsupportedError
