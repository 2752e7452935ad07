"""Reads the state of a queue. A job that is due counts as promoted, but nothing is written."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import BY_DUE, DUE_FIELDS, ORDER, TIMED
from velocity.py.api.queue.info import STATES, JobInfo, info_of, promoted, rules_for
from velocity.py.api.queue.store import JobStore
from velocity.py.language.arguments import any_ties

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

PRIORITIES_MAX = 32  # with more of them, a search by due time reads the jobs of the rest
BY_PRIORITY = any_ties(ORDER)
LEASES = {"state": "lease", "topic": None, "priority": None}  # an index has them by due time
EXPIRED_FIELDS = [
    *DUE_FIELDS, "topic", "priority", "next.topic", "next.priority", "next.sequence",
]  # fmt: skip


def current_info(store: JobStore, id: str) -> JobInfo | None:
    now = store.time()  # before the read, so that a lease that is renewed cannot seem to have ended
    job = store.jobs.get(id)
    return None if job is None else info_of(store.jobs, job, now)


def is_in(topic: Mapping[str, str], job: Mapping[str, Any]) -> bool:
    return not topic or job.get("topic") == topic["topic"]


def expired(
    jobs: Collection, topic: Mapping[str, str], now: int
) -> list[tuple[Document, dict[str, Any] | None]]:
    """Return each held job whose lease has ended, with the result of `promoted`.

    A replacement can move a job to another topic, so either of the two may be outside `topic`.
    """
    held: dict[str, Any] = {"state": "held"}
    if topic:
        held["$or"] = [topic, {"next.topic": topic["topic"]}]
    found = jobs.find({**held, "due": {"$lte": now}}, fields=EXPIRED_FIELDS)
    ended = {job.id: (job, job["due"]) for job in found}
    if leases := {each["job"]: each for each in jobs.find({**LEASES, "due": {"$lte": now}})}:
        for job in jobs.find({**held, "_id": {"$in": list(leases)}}, fields=EXPIRED_FIELDS):
            if job.get("token") == leases[job.id]["token"]:
                ended[job.id] = job, leases[job.id]["due"]
    rules = rules_for(jobs, (job for job, _ in ended.values()))
    return [(job, promoted(job, end, rules, now)) for job, end in ended.values()]


def by_priority(jobs: Collection, filter: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """Split a filter by descending priority. Within one, the indexes are ordered by due time."""
    rest = {name: value for name, value in filter.items() if name != "due"}
    for _ in range(PRIORITIES_MAX):
        if (first := jobs.find_one(rest, sort=BY_PRIORITY, fields=["priority"])) is None:
            return
        yield {**filter, "priority": first["priority"]}
        rest["priority"] = {"$lt": first["priority"]}
    yield {**filter, **rest}


def counts(store: JobStore, topic: Mapping[str, str]) -> dict[str, int]:
    jobs, now = store.jobs, store.time()
    found: dict[str, int] = {state: jobs.count({"state": state, **topic}) for state in STATES}
    if found["delayed"]:
        due = min(found["delayed"], _count_due(jobs, topic, now))
        found["delayed"] -= due
        found["ready"] += due
    for job, fields in expired(jobs, topic, now):
        if is_in(topic, job) and found["held"]:
            found["held"] -= 1
        if fields and is_in(topic, fields):
            found[fields["state"]] += 1
    return found


def _count_due(jobs: Collection, topic: Mapping[str, str], now: int) -> int:
    """Count the delayed jobs that are due, from the sizes of index ranges."""
    due = {"due": {"$lte": now}}
    if not (timed := jobs.count({**TIMED, **due})):
        return 0
    if topic:
        return sum(map(jobs.count, by_priority(jobs, {"state": "delayed", **topic, **due})))
    return max(0, timed - jobs.count({"state": "held", **due}))


def oldest_age(store: JobStore, topic: Mapping[str, str]) -> float:
    jobs, now = store.jobs, store.time()
    times = [
        fields["due"]
        for _, fields in expired(jobs, topic, now)
        if fields and fields["state"] == "ready" and is_in(topic, fields)
    ]
    due = {"state": "delayed", **topic, "due": {"$lte": now}}
    ready = by_priority(jobs, {"state": "ready", **topic})
    for filter in (*(by_priority(jobs, due) if topic else [due]), *ready):
        times += [job["due"] for job in jobs.find(filter, sort=BY_DUE, limit=1, fields=["due"])]
    return float(now - min([now, *times])) / SECOND
