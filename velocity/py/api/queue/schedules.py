"""Recurring jobs: stores schedules, and enqueues their occurrences.

A schedule's document has `schedule: {job, timing, next, last, error}`. `next` is the time of the
next occurrence. It equals the document's `due`, except while that occurrence is postponed by an
error. `last` is the time in the id of the latest job. It may be missing. `overlap` is in `timing`.

The core only detects that a schedule is due, because computing the next occurrence needs a time
zone database.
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
from velocity.py.api.queue.documents import BY_DUE, RESERVED, SCHEDULE
from velocity.py.api.queue.info import info_of
from velocity.py.language.arguments import any_ties
from velocity.py.wire.values import encoded_plain

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.queue.store import JobStore


STEP = 64  # schedules in one call of enqueue_due
CRON_MAX = 1000  # characters
POSTPONEMENT_MIN, POSTPONEMENT_MAX = SECOND, 60 * SECOND
CLOCK_SKEW = 2 * SECOND  # by which the nodes of a cluster or the clients of MongoDB may disagree
SMALL_STEP = 15 * 60 * SECOND  # of the clock, backward: a cron expression repeats no occurrence
CLOCK_MIN = 1_767_225_600 * SECOND  # 2026: a clock that shows an earlier time has been reset
_TIME_FIELDS = ["due", "schedule.timing", "schedule.next"]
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
        overlap: Whether a job may be enqueued while the previous one is in progress.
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
    overlap: bool = True


def checked_name(name: Any) -> str:
    if (checked := checked_topic(name, "name")).startswith(RESERVED):
        raise QueryError(f"name must not begin with {RESERVED!r}, got {name!r:.80}")
    return checked


def checked_timing(every: Any, cron: Any, timezone: Any, overlap: Any) -> dict[str, Any]:
    """Return the `timing` of a schedule."""
    if not isinstance(overlap, bool):
        raise QueryError(f"overlap must be True or False, got {overlap!r:.80}")
    return _checked_times(every, cron, timezone) | ({} if overlap else {"overlap": False})


def _checked_times(every: Any, cron: Any, timezone: Any) -> dict[str, Any]:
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
    """Store a schedule. The next occurrence is kept if it is due, or if the times are the same.

    Writes nothing if nothing changes, so that a process can also start on a full database.
    """
    id, job = SCHEDULE + name, store.jobs._converted(job)
    store.new_job(job, 0, 0, 0)  # rejects a job that could never be enqueued
    with store.jobs._attempts("the change of a schedule") as attempts:
        while attempts.begin():
            stored, now = store.jobs.get(id), store.time()
            previous = _part(stored, "schedule")
            due = previous.get("next")
            has_same_times = _times(_part(previous, "timing")) == _times(timing)
            if isinstance(due, int) and (due <= now or has_same_times):
                due = _corrected(timing, due, now)
            else:
                due = next_occurrence(timing, now, now)
            if _is_same(previous, {**previous, "job": job, "timing": timing, "next": due}):
                return
            # A job of another definition cannot stand for an occurrence, but it can overlap one.
            keeps_last = _is_same(_part(previous, "job"), job) or not _may_overlap(timing)
            document = _document(job, timing, due, previous.get("last") if keeps_last else None)
            stamp = 0 if stored is None else stored._stamp
            if store._apply(("put", store.jobs, id, document, None, stamp)):
                return


def remove(store: JobStore, name: str) -> bool:
    return store.jobs.find_one_and_delete({"_id": SCHEDULE + name, **_SCHEDULES}) is not None


def listed(store: JobStore) -> list[ScheduleInfo]:
    return sorted(map(_info, store.jobs.find(_SCHEDULES)), key=lambda info: info.name)


def enqueue_due(store: JobStore) -> bool:
    """Enqueue or skip an occurrence of the next STEP schedules that are due. Return False for none.

    A schedule that fails is postponed. It stays due only if not even that can be written.
    """
    now, has_advanced = store.time(), False
    for found in store.jobs.find(
        {**_SCHEDULES, "due": {"$lte": now}}, sort=BY_DUE, limit=STEP, fields=["due"]
    ):
        store.has_schedules = True
        stored = store.jobs.get(found.id)  # one at a time, because bodies may be large
        if stored is not None and stored["due"] <= now:
            try:
                _enqueue(store, stored, now)
                has_advanced = True
            except _FAILURES as error:
                _postpone(store, stored, now, f"{type(error).__name__}: {error}")
    return has_advanced


def follow_clock(store: JobStore, limit: int | None = None) -> None:
    """Bring forward the schedules that are due too late, because the clock has been set back.

    With a `limit`, examine only that many, beginning with the one that is due last.
    """
    found = store.jobs.find(
        _SCHEDULES, sort=any_ties("-due"), limit=limit, fields=_TIME_FIELDS
    ).documents
    if not found:
        return
    store.has_schedules, now = True, store.time()
    for times in found:
        with contextlib.suppress(*_FAILURES):  # which the schedule reports when it is due
            if _corrected_due(times, now) is not None:
                _bring_forward(store, times.id)


def _bring_forward(store: JobStore, id: str) -> None:
    stored = store.jobs.get(id)
    if stored is None or (due := _corrected_due(stored, store.time())) is None:
        return
    changes = {"due": due, "schedule": {**stored["schedule"], "next": due}}
    if store._apply(("update", store.jobs, id, changes, None, stored._stamp)):
        logger.warning(
            "the clock has gone back, so schedule %r in %r is due at %s instead of %s",
            _name(stored), store.jobs.name, _datetime(due), _datetime(stored["due"]),
        )  # fmt: skip


def _corrected_due(stored: Document, now: int) -> int | None:
    """Return when a schedule should be due, or None if the clock explains its stored time."""
    schedule = stored["schedule"]
    due = _corrected(schedule["timing"], schedule["next"], now)
    postponed_max = max(due, now + POSTPONEMENT_MAX + CLOCK_SKEW)
    is_late = due != schedule["next"] or stored["due"] > postponed_max
    return due if is_late and now >= CLOCK_MIN else None


def _corrected(timing: Mapping[str, Any], occurrence: int, now: int) -> int:
    """Return the first occurrence from now if this one is too far ahead, and otherwise this one.

    An interval restarts, so that its jobs do not get the ids of earlier ones.
    """
    ahead = now + (CLOCK_SKEW if "every" in timing else SMALL_STEP)
    if now < CLOCK_MIN or occurrence <= ahead:
        return occurrence
    is_plausible = occurrence <= next_occurrence(timing, ahead, ahead)
    return occurrence if is_plausible else next_occurrence(timing, now, now)


def _enqueue(store: JobStore, stored: Document, now: int) -> None:
    """Of the processes that have read this version of the schedule, one succeeds."""
    schedule = stored["schedule"]
    job, timing, occurrence = schedule["job"], schedule["timing"], schedule["next"]
    following = next_occurrence(timing, occurrence, now)

    def advance(last: int) -> Op:
        advanced = _document(job, timing, following, last)
        return "replace", store.jobs, stored.id, advanced, None, stored._stamp

    writes = [advance(occurrence)]
    # A job from a clock that was far ahead may be delayed or held until that time.
    if isinstance(last := schedule.get("last"), int) and last <= now + SMALL_STEP:
        last_id = _job_id(stored, last)
        previous = store.jobs.get(last_id)
        if previous is not None and _is_in_the_way(store, previous, timing, now):
            store._apply(advance(last))
            return
        if previous is not None and not _may_overlap(timing):  # it may be revived or renewed
            writes.append(("check", store.jobs, last_id, None, None, previous._stamp))
    id, new = _job_id(stored, occurrence), store.new_job(job, now, 0, 0)
    try:
        store._apply(*writes, ("insert", store.jobs, id, new, None, None))
    except DuplicateKeyError:
        store._apply(advance(occurrence))
    store.after_writes([job])


def _is_in_the_way(store: JobStore, job: Document, timing: Mapping[str, Any], now: int) -> bool:
    """Return whether an occurrence is skipped because of this job, the schedule's latest."""
    info = info_of(store.jobs, job, now)
    if info is None or info.state in ("done", "dead"):
        return False
    awaits_worker = not info.attempts and (info.state == "ready" or info.blocked)
    return awaits_worker or not _may_overlap(timing)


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


def _document(
    job: dict[str, Any], timing: dict[str, Any], due: int, last: int | None
) -> dict[str, Any]:
    schedule: dict[str, Any] = {"job": job, "timing": timing, "next": due}
    if last is not None:
        schedule["last"] = last
    return {"state": "schedule", "due": due, "schedule": schedule}


def _may_overlap(timing: Mapping[str, Any]) -> bool:
    return timing.get("overlap") is not False


def _times(timing: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in timing.items() if name != "overlap"}


def _is_same(first: dict[str, Any], second: dict[str, Any]) -> bool:
    return encoded_plain(first) == encoded_plain(second)  # encoded, because True == 1


def _info(stored: Document) -> ScheduleInfo:
    schedule = _part(stored, "schedule")
    fields = {**schedule, **_part(schedule, "job"), **_part(schedule, "timing")}
    fields.update(name=_name(stored), due=_datetime(stored["due"]), overlap=_may_overlap(fields))
    named: dict[str, Any] = {name: fields.get(name) for name in ScheduleInfo.__dataclass_fields__}
    return ScheduleInfo(**named)


def _part(fields: Document | dict[str, Any] | None, name: str) -> dict[str, Any]:
    """Return a nested object, or an empty one, so that a broken schedule can be repaired."""
    part = None if fields is None else fields.get(name)
    return part if isinstance(part, dict) else {}


def _name(stored: Document) -> str:
    return stored.id.removeprefix(SCHEDULE)


def _job_id(stored: Document, occurrence: int) -> str:
    return f"{_name(stored)}@{_datetime(occurrence).isoformat()}"


def _datetime(ns: int) -> datetime:
    return EPOCH + timedelta(microseconds=ns // 1000)
