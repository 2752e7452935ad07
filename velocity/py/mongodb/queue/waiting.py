"""Waiting: follows the change stream until a claim may succeed.

A stream wakes every waiting worker for each job. So a worker that was woken in vain leaves it to
the winner, and polls for a while, at a cost that does not depend on the number of jobs.
"""

from __future__ import annotations

import math
import random
import threading
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.errors import HistoryLostError
from velocity._core.limits import check, on_cancel
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import BLOCKED, TIMED
from velocity.py.api.queue.store import DUE, NOTHING, READY
from velocity.py.api.reads.watch import Watch
from velocity.py.mongodb.queue.claims import Search
from velocity.py.mongodb.queue.survey import LIFETIME

if TYPE_CHECKING:
    from velocity.py.mongodb.queue.store import MongoJobStore

POLLING, POLL_MAX = 10.0, 1.0  # seconds of polls after a lost race, and between two of them
AHEAD = 16  # due times that a wait reads at once
REMOVALS_MAX = 8  # events after which a wait excludes them, which reopens the stream


class Waiting:
    def __init__(self, store: MongoJobStore) -> None:
        self._store = store
        self._woken: frozenset[str] | None = None  # the topics of the latest wait that saw a job
        self._polled: dict[frozenset[str], float] = {}  # until when, on the monotonic clock

    def after_claim(self, topics: Sequence[str], has_won: bool) -> None:
        if (woken := frozenset(topics)) == self._woken:
            self._woken, now = None, time.monotonic()
            if not has_won:
                others = {each: end for each, end in self._polled.copy().items() if end > now}
                self._polled = {**others, woken: now + POLLING}

    def wait(self, topics: Sequence[str], duration: int) -> int:
        if not duration:
            self._store.table.refresh()
            self._store.upkeep.run_if_due()
            return self._outcome(topics)
        if time.monotonic() < self._polled.get(frozenset(topics), 0):
            cancelled = threading.Event()
            with on_cancel(cancelled.set):
                cancelled.wait(min(random.SystemRandom().uniform(0, POLL_MAX), duration / SECOND))
            check()
            return self.wait(topics, 0)
        end, filter = time.monotonic() + duration / SECOND, _concerning(topics)
        with self._store.jobs.watch(filter) as changes, on_cancel(changes.close):
            try:
                outcome = self._watch(changes, topics, end)
            except HistoryLostError:
                return READY
        check()
        if outcome == READY:
            self._woken = frozenset(topics)
        return outcome

    def _outcome(self, topics: Sequence[str]) -> int:
        store, survey = self._store, self._store.upkeep.survey
        search = Search(store, store.table, topics, survey)
        search.timed = ["delayed"]
        if search.first():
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
            wanted = (job["due"] for job in found if self._is_wanted(job, topics))
            due = min(survey.lease_due, survey.schedule_due, unread, *wanted)
            if found and store.table.has_keys:  # a blocked job may depend on the sweep
                due = min(due, store.time() + LIFETIME * SECOND)
            if self._follow(changes, topics, due, end):
                return READY
            if changes.closed:
                return NOTHING
            if time.monotonic() >= end:  # the stream may lag
                return self.wait(topics, 0)

    def _is_wanted(self, job: Mapping[str, Any], topics: Sequence[str]) -> bool:
        topic, paused = job.get("topic"), self._store.upkeep.survey.paused
        return (not topics or topic in topics) and paused.isdisjoint((None, topic))

    def _follow(self, changes: Watch, topics: Sequence[str], due: float, end: float) -> bool:
        """Return True if a job has become ready, or False once the queue must be read again."""
        store, removals = self._store, 0
        while (left := min(end - time.monotonic(), (due - store.time()) / SECOND)) > 0:
            if (event := changes.next(left)) is None:
                break
            if (job := event.document) is None:
                if (removals := removals + 1) == REMOVALS_MAX:
                    changes._narrow([_concerning(topics)])
                continue
            state, is_wanted = job.get("state"), self._is_wanted(job, topics)
            if state == "ready" and is_wanted:
                return True
            if state == "settings":  # which each change of a rule writes
                break
            if job.get("due") == BLOCKED:
                due = min(due, store.time() + LIFETIME * SECOND)
            elif state in ("held", "schedule") or (state == "delayed" and is_wanted):
                due = min(due, job["due"])
        return False


def _concerning(topics: Sequence[str]) -> dict[str, Any]:
    own = {"$in": list(topics)} if topics else {"$exists": True}
    rules = {"state": {"$in": ["schedule", "settings"]}}
    return {"$or": [{"topic": own}, {"next.topic": own}, rules]}
