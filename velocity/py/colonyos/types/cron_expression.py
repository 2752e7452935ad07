"""Finds the next match of a six-field cron expression, as robfig/cron does.

The fields match the wall clock of the expression's time zone. A time that daylight saving skips
never matches, and a repeated time matches twice. robfig/cron also misses or shifts matches where a
clock skips midnight or half an hour; this module does not.
"""

import re
from datetime import UTC, datetime, timedelta
from fractions import Fraction

from velocity._core.errors import QueryError
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.serialization.json_time import utc
from velocity.py.values.cron import FIELDS, parse, zone_named

YEARS_MAX = 5  # the search stops at the end of the start year plus this many
EVERY_MAX = Fraction(2**63 - 1, 10**9)  # seconds in the longest of Go's durations

_ZONE = re.compile(r"(?:CRON_)?TZ=(\S*)\s+(.*)", re.DOTALL)
_NUMBER = r"(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)"
_DURATION = re.compile(rf"([+-]?)((?:{_NUMBER}(?:ns|us|µs|μs|ms|s|m|h))+|0)")
_PART = re.compile(rf"({_NUMBER})(ns|us|µs|μs|ms|s|m|h)")
_UNITS = {
    "ns": Fraction(1, 10**9),
    "us": Fraction(1, 10**6),
    "µs": Fraction(1, 10**6),
    "μs": Fraction(1, 10**6),
    "ms": Fraction(1, 1000),
    "s": Fraction(1),
    "m": Fraction(60),
    "h": Fraction(3600),
}


def next_match(expression: str, now: datetime) -> datetime:
    """Return the first matching second after `now`, in UTC.

    The expression uses the time zone of `now` unless it starts with TZ=Zone or CRON_TZ=Zone.
    Returns ZERO_TIME if nothing matches by the end of the fifth year after the current one. Raises
    QueryError for an invalid expression, and SchemaError for a naive datetime.
    """
    if not isinstance(expression, str):
        raise QueryError(f"cron expression must be a string, got {type(expression).__name__}")
    start = utc(now, "now").replace(microsecond=0)
    text, zone = expression.strip(), now.tzinfo or UTC
    if text.startswith(("TZ=", "CRON_TZ=")):
        parts = _ZONE.fullmatch(text)
        if parts is None:
            raise QueryError(
                f"cron expression must have a schedule after the time zone, got {expression!r:.80}"
            )
        zone, text = zone_named(parts[1]), parts[2]
    try:
        if text.startswith("@every "):
            return start + timedelta(seconds=_every(text.removeprefix("@every ")))
        parsed = parse(text, FIELDS, ("@every 1h30m",))
        return parsed.next_match(start, zone, YEARS_MAX) or ZERO_TIME
    except OverflowError:  # beyond the last year of datetime
        return ZERO_TIME


def _every(text: str) -> int:
    """Convert a Go duration to seconds, rounded down but at least 1."""
    duration = _DURATION.fullmatch(text)
    if duration is None:
        raise QueryError(
            f"cron expression: @every requires a duration such as 1h30m, got {text!r:.80}"
        )
    parts = _PART.findall(duration[2])
    seconds = sum((Fraction(number) * _UNITS[unit] for number, unit in parts), Fraction(0))
    if seconds > EVERY_MAX:
        raise QueryError(
            f"cron expression: @every must be at most about 292 years, got {text!r:.80}"
        )
    return 1 if duration[1] == "-" else max(1, int(seconds))
