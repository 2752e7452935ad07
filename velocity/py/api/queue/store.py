"""JobStore: the atomic operations of a queue, on the methods of any collection.

Subclasses run them in the core, on a server or in MongoDB, with the same arguments: these are the
calls of the wire protocol. Only they have the rules: stored settings, keys, replacements, pauses
and schedules. Times and durations are in ns, and an empty list of topics stands for all.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import Renewer, retry_delay
from velocity._core.errors import (
    ConfigError,
    ConflictError,
    DuplicateKeyError,
    HistoryLostError,
    NotFoundError,
    SchemaError,
    VelocityError,
)
from velocity._core.limits import check, checked, on_cancel
from velocity.py.api.attempts import ATTEMPTS_MAX, Attempts
from velocity.py.api.methods import METHODS
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import FOREVER, SECOND, UNSET
from velocity.py.api.queue.documents import (
    BLOCKED,
    DUE_FIELDS,
    ORDER,
    TIMED,
    is_held,
    position_of,
    ready_in,
    when_due,
)
from velocity.py.config.values import QUEUE_ATTEMPTS, QUEUE_LEASE
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.collection import Collection
    from velocity.py.api.watch import Watch

Claimed = list[Any]  # id, topic, body, priority, attempts, fence
# The lease, the time limit and `keep`; then a Claimed with the key for each job. May be empty.
Taken = list[Any]
Change = tuple[Mapping[str, Any] | None, int, int]  # the last arguments of JobStore.change

NOTHING, READY, DUE = range(3)  # the outcomes of a wait, as in db/waiters.h
JOB_SIZE_MAX = 15 << 20  # bytes: its document must have space for a claim and an error
CLAIM_BYTES = 16 << 20  # a claim ends once its jobs exceed this size
PROMOTIONS = 256  # due jobs in one batch
POLL = 0.05  # seconds between two checks on a backend without change streams
VERBS = {method.queue_verb: method for method in METHODS.values() if method.queue_verb}
NO_KEYWORDS: dict[str, Any] = {}


class JobStore:
    """Thread-safe."""

    wait_slice = 30.0  # the longest single wait, in seconds
    has_rules = False  # a client learns only from each call whether its server has them
    commits_in_client = False  # whether it has rules, but its backend does not know them
    has_schedules = False  # whether this process has seen one

    def __init__(self, jobs: Collection) -> None:
        self.jobs = jobs

    def time(self) -> int:
        """Return the time that leases and delays refer to."""
        return time.time_ns()

    def enable(self, feature: str, keys: bool) -> None:
        """Prepare the queue for rules, and for `keys`. Idempotent."""
        raise ConfigError(
            f"{feature} requires VelocityDB's own engine, of a release after 0.2.0, or MongoDB. "
            "Other storage backends do not support it"
        )

    # --- for a store whose clients enforce the rules ---

    def prepare(self) -> None:
        """Create what claims need besides the queue's own indexes."""

    def publish_rules(self) -> None:
        """Return once all clients follow the settings and pauses that are stored."""

    def after_writes(self, jobs: Iterable[Mapping[str, Any]]) -> None:
        """Give the next turns in the keys of these jobs. It does not raise."""

    def defer_renewals(self, jobs: Iterable[Document], seconds: float) -> None:
        """Keep the renewals of these held jobs from conflicting with a write of this duration."""

    def review_keys(self) -> None:
        """Give the next turns in all keys."""

    # --- jobs ---

    def put(
        self, jobs: Sequence[Sequence[Any]], delay: int, at: int, ttl: int, replace: bool = False
    ) -> bool:
        """Insert (id, fields) pairs atomically. Return False if one of the ids exists."""
        if replace:
            self.enable("replace", False)
        now = self.time()
        numbered = enumerate(checked(jobs))
        new = [(id, self.new_job(each, now, delay, at, n)) for n, (id, each) in numbered]
        try:
            if len(new) == 1:
                self.jobs.insert(*new[0], ttl=ttl / SECOND or None)
            else:
                self.jobs.insert_many(new, ttl=ttl / SECOND or None)
        except DuplicateKeyError:
            return False
        return True

    def has_job(self, id: str) -> bool:
        """It may miss a job that has just been put."""
        return self.jobs.get(id) is not None

    def new_job(
        self, fields: Mapping[str, Any], now: int, delay: int, at: int, offset: int = 0
    ) -> dict[str, Any]:
        """Return the document of a new job, which is at this offset in its batch."""
        fields = self.jobs._converted(fields)
        check_size(fields)
        position = max(now + delay, at)
        due = BLOCKED if fields.get("key") else position  # until its turn
        times = {"due": due, "sequence": now + offset, "position": position}
        return {**fields, "state": "delayed" if due > now else "ready", **times}

    def take(
        self,
        topics: Sequence[str],
        count: int,
        lease: int,
        max_attempts: int,
        token: int,
        resent: bool,
        worker: str,
        checks_schedules: bool,
    ) -> Taken | None:
        """Like `claim`, but `lease` and `max_attempts` may be UNSET.

        With `checks_schedules`, it claims nothing and returns None if a schedule is due.
        """
        lease = QUEUE_LEASE * SECOND if lease == UNSET else lease
        most = int(QUEUE_ATTEMPTS) if max_attempts == UNSET else max_attempts
        claimed = self.claim(topics, count, lease, most, token, resent, worker)
        return [lease, 0, 0, *([*each, None] for each in claimed)]

    def claim(
        self,
        topics: Sequence[str],
        count: int,
        lease: int,
        max_attempts: int,
        token: int,
        resent: bool,
        worker: str | None = None,
    ) -> list[Claimed]:
        """Make the due jobs ready, and claim up to `count`. `max_attempts` is 0 for no limit.

        A claim that is `resent` returns the jobs that it has claimed before, if there are any.
        """
        if resent and (claimed := self._claimed_with(token, lease)):
            return claimed
        self._promote()
        held = {"state": "held", "max_attempts": max_attempts, "token": token, "worker": worker}
        claimed, size = [], 0
        try:
            while len(claimed) < count and size <= CLAIM_BYTES:
                if (job := self._claim_one(topics, lease, held)) is None:
                    break
                claimed.append(claimed_of(job))
                size += sys.getsizeof(job)
        except VelocityError:
            if not claimed:  # otherwise the caller gets those, and the error on its next claim
                raise
        return claimed

    def _claim_one(
        self, topics: Sequence[str], lease: int, held: dict[str, Any]
    ) -> Document | None:
        attempts = Attempts("claim")
        while attempts.begin():
            now = self.time()
            update = {
                "$set": {**held, "due": now + lease},
                "$inc": {"attempts": 1, "claims": 1},
                "$max": {"claimed": now},
            }
            job = self._update_first(ready_in(topics), update)
            if job is None or job.expires is None or self._apply(self._without_expiry(job)):
                return job

    def _update_first(self, filter: dict[str, Any], update: dict[str, Any]) -> Document | None:
        return self.jobs.find_one_and_update(filter, update, ORDER)

    def _without_expiry(self, job: Document, **changes: Any) -> Op:
        return "replace", self.jobs, job.id, {**job.to_dict(), **changes}, None, job._stamp

    def _claimed_with(self, token: int, lease: int) -> list[Claimed]:
        now = self.time()
        found = self.jobs.find({"state": "held", "token": token, "due": {"$gt": now}}, "claimed")
        return [
            claimed_of(job)
            for job in found
            if self._apply(self._without_expiry(job, due=now + lease))
        ]

    def _promote(self) -> None:
        """After a conflict another claim is promoting the same jobs, or a lease was renewed."""
        now, conflicts = self.time(), 0
        while conflicts < ATTEMPTS_MAX and (found := self._due(now)):
            is_promoted = self._apply(*map(self._promotion, found))
            conflicts = 0 if is_promoted else conflicts + 1

    def _promotion(self, job: Document) -> Op:
        changes = when_due(job)
        return self._removal(job) if changes is None else self._update(job, changes)

    def _due(self, now: int) -> list[Document]:
        """Return the next jobs that are due, with the fields of `when_due`."""
        due = {**TIMED, "due": {"$lte": now}}
        return self.jobs.find(due, "due", PROMOTIONS, fields=DUE_FIELDS).documents

    def apply(self, event: int, jobs: events.Targets, duration: int, backoff: int) -> list[bool]:
        """Return for each job whether the event has applied to it.

        `duration` is the time to keep a done job, the length of an extension, or a retry's delay.
        If that is UNSET, `backoff` is the first delay, unless the queue has its own. With RETURN,
        clients of 0.3.0 may send a number of uncounted claims, after which the lease ends instead.
        """
        return [self._apply_event(event, duration, backoff, *job) for job in jobs]

    def _apply_event(
        self, event: int, duration: int, backoff: int, id: str, token: int, fields: Any
    ) -> bool:
        if event >= events.CANCEL:
            return self._control(event, id)
        if event == events.RENEW:
            return self.renew(id, token, fields)
        if event == events.EXTEND:
            return self.change(id, token, {}, duration, 0)
        if event == events.DONE:
            return self.change(id, token, *completion(fields, duration))
        job = self.jobs.get(id)
        return job is not None and self.change(
            id, token, *return_of(job, event, fields or {}, duration, backoff)
        )

    def _control(self, event: int, id: str) -> bool:
        self.claim([], 0, 0, 0, 0, False)
        if event != events.REVIVE:
            removable = {"_id": id, "state": {"$in": ["delayed", "ready", "dead"]}}
            return self.jobs.find_one_and_delete(removable) is not None
        now = self.time()
        ready = {"state": "ready", "attempts": 0, "due": now, "sequence": now, "position": now}
        return self.jobs.find_one_and_update({"_id": id, "state": "dead"}, ready) is not None

    def change(
        self, id: str, token: int, fields: Mapping[str, Any] | None, delay: int, ttl: int
    ) -> bool:
        """If the job is held with this token, merge `fields` and make it due after `delay`, or
        delete it if `fields` is None. Return whether it was held.
        """
        with self.jobs._attempts("the change of a job") as attempts:
            while attempts.begin():
                op = self.change_op(self.jobs.get(id), self.time(), token, fields, delay, ttl)
                if op is None or self._apply(op):
                    return op is not None

    def change_op(
        self,
        job: Document | None,
        now: int,
        token: int,
        fields: Mapping[str, Any] | None,
        delay: int,
        ttl: int,
    ) -> Op | None:
        """Return `change` as a conditional write, or None if the job is not held."""
        if job is None or not is_held(job, token, now):
            return None
        if fields is None:
            return self._removal(job)
        due = fields.get("position", now + delay)
        moves = fields.get("state") in ("delayed", "ready") and "position" not in fields
        place = {"position": due, "sequence": now} if moves else {}
        return self._update(job, {**fields, "due": due, **place}, ttl)

    def renew(self, id: str, token: int, lease: int) -> bool:
        """Like `change`, but only make the lease last at least `lease` from now."""
        with self.jobs._attempts("the renewal of a lease") as attempts:
            while attempts.begin():
                job, now = self.jobs.get(id), self.time()
                if job is None or not is_held(job, token, now):
                    return False
                if self._apply(self._update(job, {"due": max(job["due"], now + lease)})):
                    return True

    def _update(self, job: Document, fields: dict[str, Any], ttl: int = 0) -> Op:
        return "update", self.jobs, job.id, fields, ttl / SECOND or None, job._stamp

    def _removal(self, job: Document) -> Op:
        return "delete", self.jobs, job.id, None, None, job._stamp

    def _apply(self, *ops: Op) -> bool:
        """Return False if a job has changed since it was read."""
        try:
            self.jobs._backend.apply(ops)
        except (ConflictError, NotFoundError):  # the next read reports a dropped collection
            return False
        return True

    def followed_by(self, write: Callable[[], None]) -> AbstractContextManager[None]:
        """Call `write` during this thread's next write in the block, if the two can then share
        their commit. It must not raise."""
        return nullcontext()

    # --- waiting ---

    def wait(self, topics: Sequence[str], duration: int) -> int:
        """Wait until a job is ready or due. Cancelling the call's limits ends the wait."""
        outcome, due = self._outlook(topics)
        if outcome or not duration:
            return outcome
        if not self.jobs._backend.capabilities.watch:
            time.sleep(min(POLL, duration / SECOND))
            return self._outlook(topics)[0]
        with self.jobs.watch({"$or": [ready_in(topics), TIMED]}) as changes:
            try:
                with on_cancel(changes.close):
                    outcome = self._watch(changes, topics, time.monotonic() + duration / SECOND)
            except HistoryLostError:
                return READY
        check()
        return outcome

    def _outlook(self, topics: Sequence[str]) -> tuple[int, float]:
        """Return the outcome of a wait at this moment, and the next due time."""
        if self.jobs.find_one(ready_in(topics), fields=["state"]) is not None:
            return READY, math.inf
        first = self.jobs.find_one(TIMED, "due", fields=["due"])
        due = math.inf if first is None else first["due"]
        return DUE if due <= self.time() else NOTHING, due

    def _watch(self, changes: Watch, topics: Sequence[str], end: float) -> int:
        outcome, due = self._outlook(topics)  # again, now that no change can be missed
        while not (outcome or changes.closed) and (left := end - time.monotonic()) > 0:
            event = changes.next(max(0, min(left, (due - self.time()) / SECOND)))
            if event is None:
                outcome, due = self._outlook(topics)
            elif (job := event.document) is not None:
                if job.get("state") == "ready" and (not topics or job.get("topic") in topics):
                    return READY
                if job.get("state") in ("delayed", "held"):
                    due = min(due, job["due"])
        return outcome

    # --- for the thread that renews leases ---

    def prepare_renewals(self) -> None:
        """Open what the renewals use."""

    def run_renewer(self, renewer: Renewer) -> events.Targets | None:
        """Call Renewer.run, with the means to renew leases in the core if there are any."""
        return renewer.run()

    def change_leases(self, event: int, jobs: events.Targets, duration: int) -> list[bool]:
        return self.apply(event, jobs, duration, 0)

    def close(self) -> None:
        """Release what the renewals use."""


def check_size(job: Mapping[str, Any]) -> None:
    if (size := len(encoded(dict(job)))) > JOB_SIZE_MAX:
        raise SchemaError(
            f"a job must be at most {JOB_SIZE_MAX:,} bytes, got {size:,}. Store the data "
            "elsewhere, and put a reference to it"
        )


def completion(fields: Mapping[str, Any] | None, keep: int) -> Change:
    done = {**(fields or {}), "state": "done"} if keep else None
    return done, 0, 0 if keep == FOREVER else keep


def return_of(
    job: Document, event: int, fields: Mapping[str, Any], delay: int, backoff: int
) -> Change:
    """Return the change that ends an attempt without completing the job."""
    attempts = job.get("attempts", 0)
    if event == events.RETURN and 0 < delay <= job.get("claims", 0) - attempts:
        return {}, 0, 0
    if event in (events.RELEASE, events.RETURN, events.UNCLAIM):
        place = {} if event == events.RELEASE else {"position": position_of(job)}
        return {"state": "ready", "attempts": attempts - 1, **place}, 0, 0
    if event == events.FAIL or 0 < job.get("max_attempts", 0) <= attempts:
        return {**fields, "state": "dead"}, 0, 0
    if delay == UNSET:
        delay = retry_delay(backoff, attempts, job._stamp)
    return {**fields, "state": "delayed" if delay else "ready"}, delay, 0


def claimed_of(job: Document) -> Claimed:
    fields = job.get("topic"), job.get("body"), job.get("priority"), job["attempts"]
    return [job.id, *fields, job["claimed"] + job["claims"]]


def call_fields(verb: str, jobs: Collection) -> dict[str, Any]:
    """Return the fields of a CALL that precede its arguments."""
    return {"method": VERBS[verb].wire, "collection": [jobs.name, jobs._number]}
