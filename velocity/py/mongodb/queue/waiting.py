"""Waiting: follows the change stream until a claim may succeed.

Every waiting worker sees each new job. So each first waits a random time, and stays idle if it sees
another take the job. That time grows with the races that it loses, and is 0 without competitors.
"""

from __future__ import annotations

import math
import random
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.errors import HistoryLostError
from velocity._core.limits import check, on_cancel
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import BLOCKED, TIMED
from velocity.py.api.queue.store import DUE, NOTHING, READY
from velocity.py.api.watch import Watch
from velocity.py.mongodb.queue.claims import Search
from velocity.py.mongodb.queue.survey import LIFETIME

if TYPE_CHECKING:
    from velocity.py.mongodb.queue.store import MongoJobStore

SPREAD_MIN, SPREAD_MAX = SECOND // 20, SECOND // 2
AHEAD, TRACKED_MAX = 16, 256  # jobs whose due times a wait reads at once, and remembers


class Waiting:
    def __init__(self, store: MongoJobStore) -> None:
        self._store = store
        self._spread = 0  # the limit of the random time
        self._has_woken = False

    def after_claim(self, has_won: bool) -> None:
        if self._has_woken:
            longer = min(max(2 * self._spread, SPREAD_MIN), SPREAD_MAX)
            self._spread, self._has_woken = self._spread * 3 // 4 if has_won else longer, False

    def wait(self, topics: Sequence[str], duration: int) -> int:
        store = self._store
        store.table.refresh()
        if not duration:
            store.upkeep.run_if_due()
            return self._outcome(topics)
        end = time.monotonic() + duration / SECOND
        filter = _concerning(topics)
        with store.jobs.watch(filter) as changes, on_cancel(changes.close):
            try:
                if filter:  # without the removals in all topics
                    changes._narrow([filter])
                outcome = self._watch(changes, topics, end)
            except HistoryLostError:
                return READY
        check()
        self._has_woken |= outcome == READY
        return outcome

    def _outcome(self, topics: Sequence[str]) -> int:
        store, survey = self._store, self._store.upkeep.survey
        search = Search(store, store.table, topics, survey)
        search.timed = ["delayed"]
        if search.first(1):
            return READY
        return DUE if survey.schedule_due <= store.time() else NOTHING

    def _watch(self, changes: Watch, topics: Sequence[str], end: float) -> int:
        store = self._store
        while True:
            store.table.refresh()
            now = store.time()
            store.upkeep.run(max(LIFETIME, end - time.monotonic()))
            survey = store.upkeep.survey
            if outcome := self._outcome(topics):
                return outcome
            later = {**TIMED, "due": {"$gt": now}}
            found = store.table.find("queue_timers", later, {"due": 1}, AHEAD, ["due", "topic"])
            unread = found[-1]["due"] if len(found) == AHEAD else math.inf
            due = min(survey.lease_due, survey.schedule_due, unread)
            jobs = {job["_id"]: job["due"] for job in found if self._is_wanted(job, topics)}
            if found and store.table.has_keys:  # a blocked job may depend on the sweep
                due = min(due, store.time() + LIFETIME * SECOND)
            if self._follow(changes, topics, jobs, due, end):
                return READY
            if changes.closed:
                return NOTHING
            if time.monotonic() >= end:  # the stream may lag
                return self.wait(topics, 0)

    def _is_wanted(self, job: Mapping[str, Any], topics: Sequence[str]) -> bool:
        topic, paused = job.get("topic"), self._store.upkeep.survey.paused
        return (not topics or topic in topics) and paused.isdisjoint((None, topic))

    def _follow(
        self, changes: Watch, topics: Sequence[str], jobs: dict[str, float], due: float, end: float
    ) -> bool:
        """Return True if a job has become ready, or False once the queue must be read again.

        That is at `due`. `jobs` has the times at which jobs can be claimed, by id.
        """
        store, delay = self._store, random.SystemRandom().uniform(0, self._spread)
        while not changes.closed and (left := end - time.monotonic()) > 0:
            first, now = min(jobs.values(), default=math.inf), store.time()
            if (pause := min(first, due) + delay - now) <= 0:
                return first <= due
            if (event := changes.next(min(left, pause / SECOND))) is None:
                continue
            jobs.pop(event.id, None)
            if (job := event.document) is None:
                continue
            state, is_wanted, now = job.get("state"), self._is_wanted(job, topics), store.time()
            if state == "settings":  # which each change of a rule writes
                return False
            if job.get("due") == BLOCKED:
                due = min(due, now + LIFETIME * SECOND)
            elif state in ("ready", "delayed", "held") and is_wanted and len(jobs) < TRACKED_MAX:
                jobs[job.id] = now if state == "ready" else job["due"]
            elif state in ("held", "schedule") or (is_wanted and state in ("ready", "delayed")):
                due = min(due, job["due"])
        return False


def _concerning(topics: Sequence[str]) -> dict[str, Any] | None:
    own = {"$in": list(topics)}
    rules = {"state": {"$in": ["schedule", "settings"]}}
    return {"$or": [{"topic": own}, {"next.topic": own}, rules]} if topics else None
