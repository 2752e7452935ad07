"""MongoJobStore: a queue in MongoDB."""

import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, cast

from velocity._core.document import Document
from velocity._core.errors import PermissionDeniedError, VelocityError
from velocity.py.api.backend import Op
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.documents import (
    KEY_INDEX,
    SETTINGS,
)
from velocity.py.api.queue.events import events_of
from velocity.py.api.queue.records import Claimed, ClaimRequest, Taken, Write
from velocity.py.api.queue.ruled import RuledJobStore
from velocity.py.api.queue.schedules import enqueue_due
from velocity.py.api.queue.settings import store_settings
from velocity.py.api.queue.store import CLAIM_BYTES, check_size
from velocity.py.api.queue.transitions import Rules
from velocity.py.api.writes.attempts import Attempts
from velocity.py.config.values import QUEUE_ATTEMPTS, QUEUE_LEASE
from velocity.py.embedded.queue import mark_rules
from velocity.py.external import definitions
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.querying import QueryingCollection
from velocity.py.mongodb.queue.claims import LeaseEnded, RulesAdded, Search, Terms
from velocity.py.mongodb.queue.clock import ServerClock
from velocity.py.mongodb.queue.keys import Keys
from velocity.py.mongodb.queue.survey import JOB_FIELDS, LIFETIME
from velocity.py.mongodb.queue.table import JobTable, document
from velocity.py.mongodb.queue.upkeep import Upkeep
from velocity.py.mongodb.queue.waiting import Waiting
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes import locking
from velocity.py.mongodb.writes.edits import Unsuitable

BATCH = 256  # jobs that are settled or renewed together
RECOVERIES_MAX = 3  # ended leases that one claim stops for
_UNCOUNTED = events.RELEASE, events.RETURN, events.UNCLAIM


class MongoJobStore(RuledJobStore):
    jobs: QueryingCollection
    commits_in_client = True

    def __init__(self, jobs: QueryingCollection) -> None:
        super().__init__(jobs)
        self._clock = ServerClock(jobs._backend.connection)
        self.table = JobTable(jobs, self.time)
        self.keys, self.upkeep, self._waiting = Keys(self, self.table), Upkeep(self), Waiting(self)

    def time(self) -> int:
        return self._clock.time()

    def prepare(self) -> None:
        self.time()
        with suppress(PermissionDeniedError):
            self.table.create_indexes()

    def wait(self, topics: Sequence[str], duration: int) -> int:
        return self._waiting.wait(topics, duration)

    # --- rules ---

    def enable(self, feature: str, keys: bool) -> None:
        if not self.table.has_rules:
            definitions.alter(self.jobs._backend, self.jobs, "queue rules", mark_rules, check=False)
        store_settings(self.jobs, {})
        if keys and not self.table.has_keys:
            self.jobs.create_index(**KEY_INDEX)
        self.table.refresh()

    def _rules(self) -> Rules:
        return Rules.of(self.upkeep.rules().settings)

    def publish_rules(self) -> None:
        self.jobs.update(SETTINGS, {"$set": {"state": "settings"}}, upsert=True)  # ends waits
        time.sleep(LIFETIME)

    def review_keys(self) -> None:
        self.table.refresh()
        self.keys.prepare(self.upkeep.rules())
        if self.table.has_keys:
            self.keys.sweep_all(self.upkeep.rules().key_limit)

    def after_writes(self, jobs: Iterable[Mapping[str, Any]]) -> None:
        keys = {each.get("key") for job in jobs for each in (job, job.get("next") or {})}
        with suppress(VelocityError):  # the caller's write has succeeded
            for key in filter(None, keys):
                self.keys.advance(key, self.upkeep.rules().key_limit)

    # --- puts ---

    def put(
        self, jobs: Sequence[Sequence[Any]], delay: int, at: int, ttl: int, replace: bool = False
    ) -> bool:
        if replace:
            [(id, fields)] = jobs
            self._replace(id, fields, delay, at, ttl)
        elif not super().put(jobs, delay, at, ttl):
            return False
        self.after_writes(fields for _, fields in jobs)
        return True

    def _replace(self, id: str, fields: Mapping[str, Any], delay: int, at: int, ttl: int) -> None:
        with self.jobs._attempts("the replacement of a job") as attempts:
            while attempts.begin():
                old, now = self.jobs._tentative().get(id), self.time()
                new, stamp = self.new_job(fields, now, delay, at), old._stamp if old else 0
                op = Write("put", self.jobs, id, new, ttl / SECOND or None, stamp)
                if old and old["state"] == "held" and old["due"] > now:
                    check_size({**old.to_dict(), "next": new})
                    op = self._update(old, {"next": new, "next_expiry": ttl and now + ttl})
                if self._apply(op):
                    break
        self.after_writes([old] if old else [])

    # --- claims ---

    def take(self, request: ClaimRequest) -> Taken | None:
        if request.resent and (taken := self._taken_before(request)):
            return taken
        attempts = Attempts("claim", cause="changes of the definition")
        while attempts.begin():
            with suppress(RulesAdded):
                return self._take(request)

    def _take(self, request: ClaimRequest) -> Taken:
        topics, lease, max_attempts = request.topics, request.lease, request.max_attempts
        began, stored = time.monotonic(), self.upkeep.run_if_due(lease).settings
        if self._is_schedule_due():
            enqueue_due(self)
        if lease == UNSET:
            lease = stored.get("lease", QUEUE_LEASE * SECOND)
        if max_attempts == UNSET:
            max_attempts = stored.get("max_attempts", int(QUEUE_ATTEMPTS))
        time_limit = stored.get("time_limit", 0)
        terms = Terms(lease, time_limit, max_attempts, request.token, request.worker or None)
        claimed: list[Claimed] = []
        size = 0
        try:
            while len(claimed) < request.limit and size <= CLAIM_BYTES:
                if (job := self._claim_first(topics, terms)) is not None:
                    claimed.append(Claimed.of(job))
                    size += sys.getsizeof(job)
                elif not self._catch_up(began):
                    break
        except RulesAdded, VelocityError:
            if not claimed:  # otherwise the caller gets those, and the error on its next claim
                raise
        self._waiting.after_claim(topics, bool(claimed))
        return Taken(lease, time_limit, stored.get("keep", 0), claimed)

    def _is_schedule_due(self) -> bool:
        return self.upkeep.survey.schedule_due <= self.time()

    def _claim_first(self, topics: Sequence[str], terms: Terms) -> Document | None:
        survey, recoveries = self.upkeep.survey, 0
        search = Search(self, self.table, topics, survey)
        while True:
            try:
                job = search.claim(terms)
                break
            except LeaseEnded as ended:
                if not recoveries:
                    self.upkeep.run()
                self.upkeep.recover(list(self.heads(ended.args).values()))
                if (recoveries := recoveries + 1) == RECOVERIES_MAX:
                    search.timed = ["delayed"]
        if job is not None:
            self.upkeep.expect(job["due"])
            if survey.key_limit > 1:
                self.after_writes([job])
        return job

    def _catch_up(self, began: float) -> bool:
        """Return whether the rules yield a job after all. It does so once for each call."""
        self.table.refresh()
        if self.table.has_rules and not self.upkeep.survey.has_rules:
            raise RulesAdded
        if not self.table.has_rules or self.upkeep.survey.began >= began:
            return False
        return self.upkeep.run() | (self._is_schedule_due() and enqueue_due(self))

    # --- events ---

    def heads(self, ids: Sequence[str], *fields: str) -> dict[str, Document]:
        """Read jobs without their bodies."""
        query, names = {"_id": {"$in": list(ids)}}, [*JOB_FIELDS, *fields]

        def find(source: Source) -> list[Stored]:
            return self.table.find("_id_", query, {}, len(ids), names, source.session)

        found = locking.read(self.table.source._replace(is_tentative=True), ids, find)
        if len(found) < len(ids):
            self.table.refresh()
        return {each["_id"]: document(each) for each in found}

    def apply(self, event: int, jobs: events.Targets, duration: int, backoff: int) -> list[bool]:
        if event >= events.CANCEL:
            for id, _, _ in jobs:
                Document(id, {})  # raises SchemaError for an invalid id
        batches = (jobs[at : at + BATCH] for at in range(0, len(jobs), BATCH))
        return [each for some in batches for each in self._apply_to(event, some, duration, backoff)]

    def _apply_to(
        self, event: int, jobs: events.Targets, duration: int, backoff: int
    ) -> list[bool]:
        began, targets = self.time(), events_of(event, jobs, duration, backoff)
        fields = ("error", "released") if event in _UNCOUNTED else ()
        with self.jobs._attempts("the change of a job") as attempts:
            while attempts.begin():
                stored, now = self.heads([id for id, _ in targets], *fields), self.time()
                ops = [
                    self.write_for(stored[id], each, now) if id in stored else None
                    for id, each in targets
                ]
                writes = list(filter(None, ops))
                if event == events.RENEW:
                    writes = [op for op in writes if op.fields != {"due": stored[op.id]["due"]}]
                if not writes or (self._renew if event == events.RENEW else self._apply)(*writes):
                    break
        if event == events.EXTEND:
            self.upkeep.expect(began + duration)
        elif event != events.RENEW:
            self.after_writes(stored.values())
        return [op is not None for op in ops]

    def _renew(self, *ops: Op) -> bool:
        """Like `_apply`, but not atomic, because a renewal can be repeated."""
        with suppress(Unsuitable):
            return self.table.update_each(ops) == len(ops)
        return super()._apply(*ops)

    def _apply(self, *ops: Op) -> bool:
        kind, _, id, _, _, stamp = cast("Write", ops[0])
        with suppress(Unsuitable):
            if len(ops) == 1 and kind == "update":
                return bool(self.table.update_each(ops))
            if len(ops) == 1 and kind == "delete":
                return bool(self.table.write(lambda writes: writes.delete(id, stamp)))
        return super()._apply(*ops)
