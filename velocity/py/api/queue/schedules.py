"""Recurring jobs: stores schedules, and enqueues their occurrences.

A schedule's document has `schedule: {job, timing, next, error}`. `next` is the time of the next
occurrence. It equals the document's `due`, except while that occurrence is postponed by an error.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.errors import (
    CorruptionError,
    DuplicateKeyError,
    MemoryLimitError,
    QueryError,
    StorageError,
    UniqueError,
)
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import EPOCH, SECOND, SECONDS_MIN, checked_topic, duration
from velocity.py.api.queue.documents import RESERVED, SCHEDULE
from velocity.py.wire.values import encoded_plain

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.queue.store import JobStore


STEP = 64  # schedules in one call of enqueue_due
CRON_MAX = 1000  # characters
POSTPONEMENT_MIN, POSTPONEMENT_MAX = SECOND, 60 * SECOND
_SCHEDULES = {"state": "schedule", "topic": None, "priority": None}  # a prefix of queue_topics
# The errors of a schedule that is invalid or does not fit. Any other would also fail the claim.
_FAILURES = (
    ArithmeticError, AttributeError, LookupError, TypeError, ValueError, CorruptionError,
    MemoryLimitError, StorageError, UniqueError,
)  # fmt: skip


@dataclass(frozen=True)
class ScheduleInfo:
    """A recurring job, as returned by `Queue.schedules`.

    Attributes:
        name: The schedule's name.
        body: The body of its jobs, as it is stored.
        topic: Their topic.
        priority: Their priority.
        key: Their key, or None.
        every: The seconds between two occurrences, or None.
        cron: The cron expression, or None.
        timezone: The name of the cron expression's time zone, or None.
        due: When the next job is enqueued.
        error: The reason why the latest occurrence has not been enqueued yet, or None.
    """

    name: str
    body: Any
    topic: str
    priority: int
    key: str | None
    every: float | None
    cron: str | None
    timezone: str | None
    due: datetime
    error: str | None


def checked_name(name: Any) -> str:
    if (checked := checked_topic(name, "name")).startswith(RESERVED):
        raise QueryError(f"name must not begin with {RESERVED!r}, got {name!r:.80}")
    return checked


def checked_timing(every: Any, cron: Any, timezone: Any) -> dict[str, Any]:
    """Return the `timing` of a schedule."""
    if (every is None) == (cron is None):
        raise QueryError("pass either every or cron")
    if cron is None:
        if timezone is not None:
            raise QueryError("timezone requires cron, because every counts elapsed time")
        return {"every": duration("every", every, SECONDS_MIN) / SECOND}
    if not isinstance(cron, str) or len(cron) > CRON_MAX:
        raise QueryError(f"cron must be a string of up to {CRON_MAX} characters, got {cron!r:.80}")
    zone = "UTC" if timezone in (None, EPOCH.tzinfo) else getattr(timezone, "key", timezone)
    if not isinstance(zone, str) or not zone:
        raise QueryError(
            f"timezone must be a name such as 'Europe/Paris' or a ZoneInfo, got {timezone!r:.80}"
        )
    timing = {"cron": " ".join(cron.split()), "timezone": zone}
    next_occurrence(timing, 0, 0)
    return timing


def next_occurrence(timing: Mapping[str, Any], previous: int, now: int) -> int:
    """Return the first occurrence after `now`. Intervals count from `previous`."""
    if "every" in timing:
        every = duration("every", timing["every"], SECONDS_MIN)
        return now + every - (now - previous) % every
    from velocity.py.values.cron import parse, zone_named

    run = parse(timing["cron"]).next_run(_datetime(now), zone_named(timing["timezone"]))
    if run is None:
        raise QueryError(f"cron expression must match some date, got {timing['cron']!r:.80}")
    return int(run.timestamp()) * SECOND


def define(store: JobStore, name: str, job: dict[str, Any], timing: dict[str, Any]) -> None:
    """Store a schedule. The next occurrence is kept if it is due, or if the timing is the same.

    Writes nothing if nothing changes, so that a process can also start on a full database.
    """
    id, job = SCHEDULE + name, store.jobs._converted(job)
    store.new_job(job, 0, 0, 0)  # rejects a job that could never be enqueued
    with store.jobs._attempts("the change of a schedule") as attempts:
        while attempts.begin():
            stored, now = store.jobs.get(id), store.time()
            previous = _part(stored, "schedule")
            due = previous.get("next")
            if not isinstance(due, int) or (due > now and previous.get("timing") != timing):
                due = next_occurrence(timing, now, now)
            elif encoded_plain(previous) == encoded_plain(
                {**previous, "job": job, "timing": timing}
            ):
                return  # encoded, because True == 1
            stamp = 0 if stored is None else stored._stamp
            if store._apply(("put", store.jobs, id, _document(job, timing, due), None, stamp)):
                return


def remove(store: JobStore, name: str) -> bool:
    return store.jobs.find_one_and_delete({"_id": SCHEDULE + name, **_SCHEDULES}) is not None


def listed(store: JobStore) -> list[ScheduleInfo]:
    return sorted(map(_info, store.jobs.find(_SCHEDULES)), key=lambda info: info.name)


def enqueue_due(store: JobStore) -> bool:
    """Enqueue one job for each of the next STEP schedules that are due. Return False for no job.

    A schedule that fails is postponed. It stays due only if not even that can be written.
    """
    now, has_enqueued = store.time(), False
    for found in store.jobs.find({**_SCHEDULES, "due": {"$lte": now}}, "due", STEP, fields=["due"]):
        stored = store.jobs.get(found.id)  # one at a time, because bodies may be large
        if stored is not None and stored["due"] <= now:
            try:
                _enqueue(store, stored, now)
                has_enqueued = True
            except _FAILURES as error:
                _postpone(store, stored, now, f"{type(error).__name__}: {error}")
    return has_enqueued


def _enqueue(store: JobStore, stored: Document, now: int) -> None:
    """Of the processes that have read this version of the schedule, one succeeds."""
    schedule = stored["schedule"]
    job, timing, occurrence = schedule["job"], schedule["timing"], schedule["next"]
    advanced = _document(job, timing, next_occurrence(timing, occurrence, now))
    advance: Op = "replace", store.jobs, stored.id, advanced, None, stored._stamp
    id = f"{_name(stored)}@{_datetime(occurrence).isoformat()}"
    try:
        store._apply(advance, ("insert", store.jobs, id, store.new_job(job, now, 0, 0), None, None))
    except DuplicateKeyError:
        store._apply(advance)
    store.after_writes([job])


def _postpone(store: JobStore, stored: Document, now: int, error: str) -> None:
    """Wait for as long as the occurrence is late, which doubles the delay each time."""
    schedule = _part(stored, "schedule")
    occurrence = schedule["next"] if isinstance(schedule.get("next"), int) else 0
    _warn_once(store.jobs.name, _name(stored), occurrence, error)
    due = now + min(max(now - occurrence, POSTPONEMENT_MIN), POSTPONEMENT_MAX)
    changes = {"due": due, "schedule": {**schedule, "error": error}}
    with contextlib.suppress(*_FAILURES):
        store._apply(("update", store.jobs, stored.id, changes, None, stored._stamp))


@lru_cache(maxsize=4 * STEP)
def _warn_once(queue: str, name: str, occurrence: int, error: str) -> None:
    logger.warning("cannot enqueue a job of schedule %r in %r, retrying: %s", name, queue, error)


def _document(job: dict[str, Any], timing: dict[str, Any], due: int) -> dict[str, Any]:
    schedule = {"job": job, "timing": timing, "next": due}
    return {"state": "schedule", "due": due, "schedule": schedule}


def _info(stored: Document) -> ScheduleInfo:
    schedule = _part(stored, "schedule")
    fields = {**schedule, **_part(schedule, "job"), **_part(schedule, "timing")}
    fields.update(name=_name(stored), due=_datetime(stored["due"]))
    named: dict[str, Any] = {name: fields.get(name) for name in ScheduleInfo.__dataclass_fields__}
    return ScheduleInfo(**named)


def _part(fields: Document | dict[str, Any] | None, name: str) -> dict[str, Any]:
    """Return a nested object, or an empty one, so that a broken schedule can be repaired."""
    part = None if fields is None else fields.get(name)
    return part if isinstance(part, dict) else {}


def _name(stored: Document) -> str:
    return stored.id.removeprefix(SCHEDULE)


def _datetime(ns: int) -> datetime:
    return EPOCH + timedelta(microseconds=ns // 1000)
