"""Converts between kombu's messages and jobs.

The body of a job is a pair: the message's headers and properties in kombu's JSON, and its payload.
"""

import os
import time
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

from kombu.utils.json import dumps, loads

import velocity

Message = dict[str, Any]

EARLIEST_ZONE = timezone(timedelta(hours=14))
SECONDS_MAX = 50 * 365 * 86400  # of a delay or a time to live
TTL_MIN = 0.001


def new_tag() -> str:
    """Return a unique prefix for the job ids of a message."""
    return f"{time.time_ns():016x}{os.urandom(8).hex()}"


def sent_at(job: velocity.Job) -> float:
    """Return the time of a job's tag, or the current time if its id has no tag."""
    try:
        return int(job.id[:16], 16) / 1e9
    except ValueError:
        return time.time()


def job_of(message: Message, queue_ttl: float | None) -> dict[str, Any]:
    """Return the arguments `body`, `at` and `ttl` of Queue.put."""
    headers, expiration = message["headers"], message["properties"].get("expiration")
    at, ttl = None, queue_ttl
    if "task" in headers:  # an expired task must reach a worker, which marks it as revoked
        at = _eta(headers, EARLIEST_ZONE)  # the worker waits for any remainder
    elif expiration is not None:
        ttl = min(float(expiration) / 1000, SECONDS_MAX if ttl is None else ttl)
    if ttl is not None:
        ttl = min(max(ttl, TTL_MIN), SECONDS_MAX) + (0 if at is None else max(0, at - time.time()))
    return {"body": [dumps({**message, "body": None}), message["body"]], "at": at, "ttl": ttl}


def is_early(headers: Mapping[str, Any]) -> bool:
    """Return whether a task waits in its worker, with Celery's default time zone."""
    return (_eta(headers, UTC) or 0) > time.time()


def _eta(headers: Mapping[str, Any], default_zone: timezone) -> float | None:
    try:
        eta = datetime.fromisoformat(headers["eta"])
    except KeyError, TypeError, ValueError:
        return None
    if eta.utcoffset() is None:  # the worker's configuration determines the time zone
        eta = eta.replace(tzinfo=default_zone)
    return min(eta.timestamp(), time.time() + SECONDS_MAX)


def message_of(job: velocity.Job) -> Message:
    """Return the message of a claimed job. Raises ValueError if the job is not a message."""
    try:
        envelope, payload = job.body
        message: Message = loads(envelope)
        properties = message["properties"]
        properties["delivery_info"]["redelivered"] = job.attempts > 1
    except (LookupError, TypeError, ValueError) as error:
        raise ValueError(f"job {job.id!r} is not a valid kombu message: {error!r}") from error
    message["body"], properties["delivery_tag"] = payload, job.receipt
    return message
