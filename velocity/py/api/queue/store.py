"""JobStore: the atomic operations of a queue, on the methods of any collection.

Subclasses run them in the core, on a server or in MongoDB, with the same arguments: these are the
calls of the wire protocol (served.py). Only they have the rules: stored settings, keys,
replacements, pauses and schedules. Times and durations are in ns, and an empty list of topics
stands for all.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import Renewer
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
from velocity.py.api.methods import METHODS
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.documents import BLOCKED, BY_DUE, DUE_FIELDS, ORDER, TIMED, ready_in
from velocity.py.api.queue.events import Event, events_of
from velocity.py.api.queue.info import lease_end
from velocity.py.api.queue.records import Claimed, ClaimRequest, Taken, Write
from velocity.py.api.queue.transitions import (
    NO_RULES,
    PROMOTION,
    RULED_EVENTS,
    Change,
    Rules,
    transition,
)
from velocity.py.api.writes.attempts import ATTEMPTS_MAX, Attempts
from velocity.py.config.values import QUEUE_ATTEMPTS, QUEUE_LEASE
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.api.backend import Op
    from velocity.py.api.collection import Collection
    from velocity.py.api.reads.watch import Watch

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
    has_rules = False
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
            f"{feature} requires VelocityDB's own engine or MongoDB. Other storage backends do not "
            "support it"
        )

    # --- for a store whose clients enforce the rules ---

    def prepare(self) -> None:
        """Create what claims need besides the queue's own indexes."""

    def publish_rules(self) -> None:
        """Return once all clients follow the settings and pauses that are stored."""

    def after_writes(self, jobs: Iterable[Mapping[str, Any]]) -> None:
        """Give the next turns in the keys of these jobs. It does not raise."""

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
        return self.jobs._tentative().get(id) is not None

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

    def take(self, request: ClaimRequest) -> Taken | None:
        """Make the due jobs ready, and claim some. Return None if a schedule is due instead, or if
        a request for no jobs and no schedules has more keys to examine."""
        if request.lease == UNSET:
            request = request._replace(lease=QUEUE_LEASE * SECOND)
        if request.max_attempts == UNSET:
            request = request._replace(max_attempts=int(QUEUE_ATTEMPTS))
        return Taken(request.lease, 0, 0, self._claim(request))

    def _claim(self, request: ClaimRequest) -> Sequence[Claimed]:
        """Claim the jobs of a request that has nothing UNSET."""
        if request.resent and (before := self._claimed_with(request.token, request.lease)):
            return before
        self._promote()
        held = {
            "state": "held",
            "max_attempts": request.max_attempts,
            "token": request.token,
            "worker": request.worker,
        }
        claimed: list[Claimed] = []
        size = 0
        try:
            while len(claimed) < request.limit and size <= CLAIM_BYTES:
                if (job := self._claim_one(request.topics, request.lease, held)) is None:
                    break
                claimed.append(Claimed.of(job))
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
            job = self.jobs.find_one_and_update(ready_in(topics), update, sort=ORDER)
            if job is None or job.expires is None or self._apply(self._without_expiry(job)):
                return job

    def _without_expiry(self, job: Document, **changes: Any) -> Write:
        return Write("replace", self.jobs, job.id, {**job.to_dict(), **changes}, None, job._stamp)

    def _claimed_with(self, token: int, lease: int) -> list[Claimed]:
        now = self.time()
        found = self.jobs.find(
            {"state": "held", "token": token, "due": {"$gt": now}}, sort="claimed"
        )
        return [
            Claimed.of(job)
            for job in found
            if self._apply(self._without_expiry(job, due=now + lease))
        ]

    def _promote(self) -> None:
        """After a conflict another claim is promoting the same jobs, or a lease was renewed."""
        now, conflicts = self.time(), 0
        while conflicts < ATTEMPTS_MAX and (found := self._due(now)):
            is_promoted = self._apply(*self._promotions(found, now))
            conflicts = 0 if is_promoted else conflicts + 1

    def _promotions(self, jobs: Iterable[Document], now: int) -> list[Write]:
        return [write for job in jobs if (write := self.write_for(job, PROMOTION, now))]

    def _due(self, now: int) -> list[Document]:
        """Return the next jobs that are due, without their bodies."""
        due = {**TIMED, "due": {"$lte": now}}
        return self.jobs.find(due, sort=BY_DUE, limit=PROMOTIONS, fields=DUE_FIELDS).documents

    # --- events ---

    def apply(self, event: int, jobs: events.Targets, duration: int, backoff: int) -> list[bool]:
        """Return for each job whether the event has applied to it. `Event` has the arguments."""
        return [self._apply_event(*each) for each in events_of(event, jobs, duration, backoff)]

    def _apply_event(self, id: str, event: Event) -> bool:
        with self.jobs._attempts("the change of a job") as attempts:
            while attempts.begin():
                job, now = self.jobs.get(id), self.time()
                if job is None or (write := self.write_for(job, event, now)) is None:
                    return False
                if event.kind == events.RELEASE and lease_end(self.jobs, job) <= now:
                    return False  # only a postponement gets here with a job that a core holds
                if self._apply(write):
                    return True

    def write_for(self, job: Document, event: Event, now: int) -> Write | None:
        """Return the write of an event, or None if that does not apply.

        It is conditional on the job that was passed, which may lack its body.
        """
        rules = self._rules() if event.kind in RULED_EVENTS else NO_RULES
        change = transition(job.to_dict(), event, rules, now)
        if change is not None and change.is_whole:
            change = transition(self._whole(job).to_dict(), event, rules, now)
        return None if change is None else self._write_of(job, change, now)

    def _rules(self) -> Rules:
        return NO_RULES

    def _whole(self, job: Document) -> Document:
        """Read all fields. If the job has changed, any will do, because its write fails."""
        whole = job if "body" in job else self.jobs.get(job.id)
        return whole if whole is not None and whole._stamp == job._stamp else job

    def _write_of(self, job: Document, change: Change, now: int) -> Write:
        if change.kind == "delete" or 0 < change.expiry <= now:
            return self._removal(job)
        ttl = (change.expiry - now) / SECOND if change.expiry else None
        return Write(change.kind, self.jobs, job.id, change.fields, ttl, job._stamp)

    def _update(self, job: Document, fields: dict[str, Any]) -> Write:
        return Write("update", self.jobs, job.id, fields, None, job._stamp)

    def _removal(self, job: Document) -> Write:
        return Write("delete", self.jobs, job.id, None, None, job._stamp)

    def _apply(self, *ops: Op) -> bool:
        """Return False if a job has changed since it was read."""
        try:
            self.jobs._backend.apply(plain_ops(ops))
        except ConflictError, NotFoundError:  # the next read reports a dropped collection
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
        first = self.jobs.find_one(TIMED, sort=BY_DUE, fields=["due"])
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


def plain_ops(ops: Iterable[Op]) -> list[Op]:
    """The core accepts no subclass of tuple."""
    return [(*op,) for op in ops]


def call_fields(verb: str, jobs: Collection) -> dict[str, Any]:
    """Return the fields of a CALL that precede its arguments."""
    return {"method": VERBS[verb].wire, "collection": [jobs.name, jobs._number]}
