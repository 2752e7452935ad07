"""Upkeep: returns the jobs whose leases have ended and sweeps keys, a bounded number at a time."""

from __future__ import annotations

import random
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

import pymongo

from velocity._core.document import Document
from velocity._core.errors import SchemaError, UnavailableError, UniqueError
from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.transitions import reject_replacement
from velocity.py.config.values import QUEUE_LEASE
from velocity.py.mongodb.queue import survey
from velocity.py.mongodb.queue.survey import LIFETIME, Survey
from velocity.py.mongodb.writes.edits import Unsuitable

if TYPE_CHECKING:
    from velocity.py.mongodb.queue.store import MongoJobStore

BLOCKED_PAUSE = 5 * SECOND


class Upkeep:
    """Thread-safe, because each write is conditional."""

    def __init__(self, store: MongoJobStore) -> None:
        self._store, self._table = store, store.table
        self.survey = Survey()  # the latest that has been acted on
        self._latest = self.survey
        self._blocked: dict[str, int] = {}  # by id: when to write it again

    def rules(self) -> Survey:
        """Return a survey with the current rules."""
        if not self._latest.is_current:
            self._latest = survey.read(self._table, self._store.time(), [])
        return self._latest

    def expect(self, lease_due: int) -> None:
        """Note a lease that may end before the next survey."""
        self.survey.lease_due = min(self.survey.lease_due, lease_due)

    def run_if_due(self, lease: int = UNSET) -> Survey:
        """Without rules, a survey lasts until a lease of this length may have begun and ended."""
        known, has_rules = self.survey, self._table.has_rules
        length = QUEUE_LEASE if lease == UNSET else min(lease / SECOND, QUEUE_LEASE)
        seconds = LIFETIME if has_rules else length
        if (
            known.has_rules != has_rules
            or time.monotonic() - known.began >= min(seconds, known.seconds)
            or min(known.lease_due, known.schedule_due) <= self._store.time()
        ):
            self.run(seconds)
        return self.survey

    def run(self, seconds: float = LIFETIME) -> bool:
        """Take a survey and act on it. Return whether a job may have become ready."""
        now = self._store.time()
        self._blocked = {id: until for id, until in self._blocked.copy().items() if until > now}
        self._latest = found = survey.read(self._table, now, list(self._blocked), seconds)
        for lease in found.leases:
            self._dissolve(lease)
        self.recover(found.ended)
        found.lease_due = min([found.lease_due, *self._blocked.copy().values()])
        self._store.keys.prepare(found)
        swept = self._table.has_keys and self._store.keys.sweep_step(found.swept, found.key_limit)
        self.survey = found
        return bool(found.ended or found.leases or swept)

    def recover(self, jobs: Sequence[Document]) -> None:
        """Clients that have found the same jobs share the work, by writing in random orders."""
        store, now = self._store, self._store.time()
        ended = [job for job in jobs if job["state"] == "held" and job["due"] <= now]
        left = {job.id: job for job in ended if job.id not in self._blocked}
        ops = store._promotions((job for job in left.values() if not job.get("next")), now)
        random.SystemRandom().shuffle(updates := [op for op in ops if op.kind == "update"])
        with suppress(Unsuitable, UnavailableError), pymongo.timeout(self._table.patience):
            self._table.update_each(updates)
            for op in updates:
                del left[op.id]
        for job in left.values():
            try:
                with pymongo.timeout(self._table.patience):
                    self._recover_one(job, now)
            except UnavailableError:
                self._blocked[job.id] = store.time() + BLOCKED_PAUSE
        store.after_writes(ended)

    def _recover_one(self, job: Document, now: int) -> None:
        store = self._store
        try:
            store._apply(*store._promotions([job], now))
        except SchemaError, UniqueError:
            if not job.get("next"):
                raise
            store._apply(
                store._write_of(job, reject_replacement(job.to_dict(), store._rules()), now)
            )

    def _dissolve(self, lease: Document) -> None:
        """The core keeps the lease of a large job in a separate document."""
        store = self._store
        ops = [
            store._update(job, {"due": lease["due"]})
            for job in store.heads([lease["job"]]).values()
            if job["state"] == "held" and job["token"] == lease["token"]
        ]
        store._apply(*ops, store._removal(lease))
