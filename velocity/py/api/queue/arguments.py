"""Checks the arguments of queue and lock calls. Durations and times become ints of ns."""

import math
import time
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from velocity._core.errors import QueryError, VelocityError
from velocity._core.foreign import plain
from velocity.py.api.queue.documents import RESERVED
from velocity.py.values import clock

Seconds = float | timedelta
Topics = str | Iterable[str] | None

SECOND = 10**9
SECONDS_MAX = 100 * 31_557_600  # 100 years, as for a time to live
SECONDS_MIN = 0.001  # of a lease or a time to live
UNSET, FOREVER = -1, 2**63 - 1  # as in db/queue_state.h
TOPIC_MAX = 255  # bytes
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_TIME_MAX = datetime(2200, 1, 1, tzinfo=UTC)  # ns since 1970 fit in 64 bits


def _seconds(value: Any) -> float:
    """Return NaN unless the value is a number or a timedelta."""
    if isinstance(value, timedelta):
        return value.total_seconds()
    value = plain(value)
    return value if isinstance(value, (int, float)) and not isinstance(value, bool) else math.nan


def duration(
    name: str, value: Any, least: float = 0, error: type[VelocityError] = QueryError
) -> int:
    if not least <= (seconds := _seconds(value)) <= SECONDS_MAX:
        raise error(
            f"{name} must be from {least} seconds to 100 years, as a number or a timedelta, got "
            f"{value!r:.80}"
        )
    return round(seconds * SECOND)


def deadline(name: str, wait: Any) -> float:
    """Return the end of a wait on the monotonic clock. None means no limit."""
    if not (seconds := math.inf if wait is None else _seconds(wait)) >= 0:
        raise QueryError(
            f"{name} must be a non-negative number of seconds, a timedelta or None, got "
            f"{wait!r:.80}"
        )
    return time.monotonic() + seconds


def integer(name: str, value: Any, least: int, error: type[VelocityError] = QueryError) -> int:
    number = value if type(value) is int else plain(value)
    if isinstance(number, bool) or not isinstance(number, int) or not least <= number < 2**63:
        bounds = "of 64 bits" if least < 0 else f"of at least {least}"
        raise error(f"{name} must be an integer {bounds}, got {value!r:.80}")
    return int(number)


def checked_topic(value: Any, name: str = "topic") -> str:
    if type(value) is str and value.isascii() and 0 < len(value) <= TOPIC_MAX:
        return value
    text = plain(value)
    if isinstance(text, str) and 0 < len(encoded := text.encode(errors="replace")) <= TOPIC_MAX:
        if (valid := encoded.decode()) == text:
            return valid
    raise QueryError(
        f"{name} must be a string of 1 to {TOPIC_MAX} bytes of UTF-8, got {value!r:.80}"
    )


def checked_topics(topics: Topics) -> list[str]:
    """Return an empty list for all topics."""
    if topics is None:
        return []
    if isinstance(topics, (str, bytes)) or not isinstance(topics, Iterable):
        return [checked_topic(topics)]
    if not (checked := [checked_topic(each) for each in topics]):
        raise QueryError("topics must not be empty. Pass None for all topics")
    return checked


def listed(name: str, values: Any) -> list[Any]:
    if isinstance(values, (str, bytes, Mapping)) or not isinstance(values, Iterable):
        raise QueryError(f"{name} must be a list or another iterable, got {type(values).__name__}")
    return list(values)


def checked_id(id: Any) -> str:
    if not isinstance(id, str):
        raise QueryError(f"id must be a string, got {type(id).__name__}")
    return id


def own_id(id: Any) -> Any:
    """Return the id of a new job. Its write checks the rest."""
    if isinstance(id, str) and id.startswith(RESERVED):
        raise QueryError(f"id must not begin with {RESERVED!r}, got {id!r:.80}")
    return id


def checked_bodies(bodies: Any) -> Iterable[Any]:
    if isinstance(bodies, (str, bytes, Mapping)) or not isinstance(bodies, Iterable):
        raise QueryError(
            f"bodies must be an iterable of bodies, got {type(bodies).__name__}. Use put() for "
            "one job"
        )
    return bodies


def job_fields(body: Any, topic: Any, priority: Any, key: Any = None) -> dict[str, Any]:
    """Return the fields of a new job that do not depend on the time."""
    topic, priority = checked_topic(topic), integer("priority", priority, -(2**63))
    fields = {"topic": topic, "priority": priority, "attempts": 0, "body": body}
    if key is not None:
        fields["key"] = checked_topic(key, "key")
    return fields


def timing(delay: Any, at: Any, ttl: Any) -> tuple[int, int, int]:
    """Return the same for a new job, with 0 for None."""
    if delay is not None and at is not None:
        raise QueryError("pass either delay or at, not both")
    delay = 0 if delay is None else duration("delay", delay)
    at = 0 if at is None else _instant(at)
    ttl = 0 if ttl is None else duration("ttl", ttl, SECONDS_MIN)
    if ttl and ttl <= (wait := max(delay, at and at - _instant(clock.now()))):
        raise QueryError(
            f"ttl must exceed the {wait / SECOND:g} seconds until the job is ready, got "
            f"{ttl / SECOND:g}. It counts from the put, so add those seconds"
        )
    return delay, at, ttl


def _instant(at: Any) -> int:
    if isinstance(at, datetime):
        if at.utcoffset() is None:
            raise QueryError("at must have a time zone. Use datetime.now(timezone.utc)")
        if at < _TIME_MAX:
            return max(0, (at - EPOCH) // timedelta(microseconds=1) * 1000)
    elif not isinstance(at, timedelta) and (seconds := _seconds(at)) < _TIME_MAX.timestamp():
        return round(max(0, seconds) * SECOND)
    raise QueryError(
        f"at must be a datetime or seconds since 1970, before the year 2200, got {at!r:.80}"
    )


def unknown_claim_argument(name: str) -> TypeError:
    """Return the usual error, with a remedy for the arguments of `queue.Queue.get`."""
    remedy = ". Use wait=seconds, or wait=None for no limit" if name in ("timeout", "block") else ""
    return TypeError(f"claim() got an unexpected keyword argument {name!r}{remedy}")
