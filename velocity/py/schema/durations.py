"""A timedelta as decimal seconds, which is its stored form."""

from datetime import timedelta
from decimal import Decimal

from velocity.py.values.decimals import EXACT, to_decimal


def seconds_of(duration: timedelta) -> Decimal:
    """Return the exact number of seconds, without trailing zeros after the point."""
    seconds = EXACT.scaleb(duration // timedelta.resolution, -6)
    return EXACT.normalize(seconds) if duration.microseconds else Decimal(int(seconds))


def duration_of(seconds: float | Decimal) -> timedelta:
    """Invert `seconds_of`, rounding to microseconds. Raises ValueError if it is out of range."""
    try:
        return timedelta(microseconds=round(EXACT.scaleb(to_decimal(seconds), 6)))
    except OverflowError:
        raise ValueError(f"{seconds} seconds are out of range for a timedelta") from None
