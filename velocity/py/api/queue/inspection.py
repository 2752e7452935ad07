"""Reads the state of a queue. A job that is due counts as ready or dead, and nothing is written."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping
from typing import Any

from velocity._core.errors import HistoryLostError, MemoryLimitError
from velocity._core.limits import check, on_cancel
from velocity.py.api.queue.arguments import EPOCH, SECOND
from velocity.py.api.queue.job import JobInfo, info_of
from velocity.py.api.queue.store import ORDER, POLL, JobStore, when_due

STATES = "delayed", "ready", "held", "done", "dead"
PRIORITIES_MAX = 32  # with more of them, the search for the oldest job reads the rest


def current_info(store: JobStore, id: str) -> JobInfo | None:
    job = store.jobs.get(id)
    return None if job is None else info_of(job, store.time())


def final_info(store: JobStore, id: str, end: float) -> JobInfo | None:
    """Wait until a job is done, dead or missing, or until `end` on the monotonic clock."""
    changes, can_watch = None, store.jobs._backend.capabilities.watch
    with contextlib.ExitStack() as stack:
        while (job := current_info(store, id)) is not None and job.state not in ("done", "dead"):
            if (left := end - time.monotonic()) <= 0:
                return None
            if job.state == "held":  # the end of its last lease is not a change
                left = min(
                    left, max(POLL, (job.due - EPOCH).total_seconds() - store.time() / SECOND)
                )
            if not can_watch:
                time.sleep(min(left, POLL))
            elif changes is None:
                try:
                    changes = stack.enter_context(store.jobs.watch({"_id": id}))
                    stack.enter_context(on_cancel(changes.close))
                except MemoryLimitError:  # the change buffer does not fit
                    can_watch = False
            else:
                try:
                    changes.next(min(left, store.wait_slice))
                except HistoryLostError:
                    changes = None
            check()
    return job


def _expired(store: JobStore, topic: Mapping[str, str], now: int) -> list[tuple[str, int]]:
    """Return the state and the due time of each job whose lease has ended."""
    expired = {"state": "held", **topic, "due": {"$lte": now}}
    found = store.jobs.find(expired, fields=["state", "due", "attempts", "max_attempts"])
    return [(when_due(job)["state"], job["due"]) for job in found]


def counts(store: JobStore, topic: Mapping[str, str]) -> dict[str, int]:
    jobs, now = store.jobs, store.time()
    found = {state: jobs.count({"state": state, **topic}) for state in STATES}
    if found["delayed"]:
        due = min(found["delayed"], jobs.count({"state": "delayed", **topic, "due": {"$lte": now}}))
        found["delayed"] -= due
        found["ready"] += due
    if found["held"]:
        for state, _ in _expired(store, topic, now)[: found["held"]]:
            found["held"] -= 1
            found[state] += 1
    return found


def oldest_age(store: JobStore, topic: Mapping[str, str]) -> float:
    jobs, now = store.jobs, store.time()
    times = [now, *(due for state, due in _expired(store, topic, now) if state == "ready")]
    ready: dict[str, Any] = {"state": "ready", **topic}
    for _ in range(PRIORITIES_MAX):  # the first job of each priority is its oldest
        if (first := jobs.find_one(ready, ORDER, fields=["priority", "due"])) is None:
            break
        times.append(first["due"])
        ready["priority"] = {"$lt": first["priority"]}
    for rest in (ready, {"state": "delayed", **topic, "due": {"$lte": now}}):
        times += [job["due"] for job in jobs.find(rest, "due", 1, fields=["due"])]
    return float(now - min(times)) / SECOND
