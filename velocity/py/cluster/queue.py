"""The queues and locks of replicated collections. Each call is one operation of the Raft log."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from threading import get_ident
from typing import TYPE_CHECKING, Any

from velocity._core.engine import JobWaiter, queue_call_jobs
from velocity._core.errors import NotFoundError, QueryError
from velocity.py.api.definitions.indexes import index_definition
from velocity.py.api.methods import METHODS
from velocity.py.api.queue import events
from velocity.py.api.queue.documents import DUE_INDEX, KEY_INDEX, SLOT_INDEX
from velocity.py.api.queue.records import NOTHING_TAKEN, ClaimRequest, Taken
from velocity.py.api.queue.ruled import RuledJobStore
from velocity.py.api.queue.settings import lacks_slot_index, store_settings
from velocity.py.api.queue.store import NO_KEYWORDS, VERBS
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.cluster.node import sizes
from velocity.py.cluster.node.admission import (
    admit,
    admit_at_once,
    admit_jobs,
    admit_kept,
    admitted,
    fits_headroom,
    headroom,
    result_size,
)
from velocity.py.cluster.writes.steps import prepare_index
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.queue import EngineJobStore

if TYPE_CHECKING:
    from velocity.py.cluster.replicated import ReplicatedCollection


CLAIM_GROWTH = 256  # bytes that a claim adds to a job and its indexes, at most
CLAIMS_WHEN_FULL = 64  # a claim of this many jobs needs no free memory


class ReplicatedJobStore(RuledJobStore):
    """A consumer waits on its own node's replica, and proposes a claim only if that has work."""

    jobs: ReplicatedCollection
    wait_slice = EngineJobStore.wait_slice

    def __init__(self, jobs: ReplicatedCollection) -> None:
        super().__init__(jobs)
        self._node, self._proposer = jobs._node, jobs._backend.writer.proposer
        self._encode = {verb: self._proposer.encoder(each, jobs) for verb, each in VERBS.items()}
        self._has_due_index = False
        self._next_writes: dict[int, Callable[[], None]] = {}  # by thread

    def time(self) -> int:
        return self._node.now()

    def wait(self, topics: Sequence[str], duration: int) -> int:
        with self._node.listeners.waiting():
            self._catch_up()  # fails on a partitioned node
            return self._read(lambda local: EngineJobStore(local).wait(topics, duration))

    @contextmanager
    def followed_by(self, write: Callable[[], None]) -> Iterator[None]:
        self._next_writes[get_ident()] = write
        try:
            yield
        finally:
            self._next_writes.pop(get_ident(), None)

    def _catch_up(self) -> None:
        self._node.before_read(self._proposer.timeout)

    def _read[T](self, function: Callable[[EmbeddedCollection], T]) -> T:
        try:
            return self._node.replica.reading(lambda _: function(self.jobs._in_replica()))
        except NotFoundError:  # a client's collection may be newer than the replica
            self._catch_up()
        return self._node.replica.reading(lambda _: function(self.jobs._in_replica()))

    # --- the calls ---

    def enable(self, feature: str, keys: bool) -> None:
        self._propose(self._encode["enable"]((), NO_KEYWORDS))
        store_settings(self.jobs, {})
        if keys:
            self._require_index(KEY_INDEX)
        if lacks_slot_index(self.jobs):
            self._require_index(SLOT_INDEX)

    def put(self, jobs: Sequence[Sequence[Any]], *terms: Any) -> Any:
        jobs = self._storable(jobs)
        message = self._message("put", jobs, *terms)
        if not sizes.is_claimable(self._node, len(message)):
            admit_jobs(self._node, jobs)
        with admitted(self._node, len(message), len(jobs) * CLAIM_GROWTH):
            return self._propose(message)

    def take(self, request: ClaimRequest) -> Taken | None:
        topics, limit = list(request.topics), request.limit
        while limit > CLAIMS_WHEN_FULL and not self._fits(limit * CLAIM_GROWTH):
            limit //= 2
        message = self._message("take", *request._replace(topics=topics, limit=limit, resent=False))
        if request.resent and (taken := self._taken_before(request)):
            return taken
        if not self._read(lambda local: _has_work(local, topics)):
            self._catch_up()  # only this result must be current, because it is not in the log
            if not self._read(lambda local: _has_work(local, topics)):
                return NOTHING_TAKEN
        if not self._has_due_index:
            self._require_index(DUE_INDEX)
            self._has_due_index = True
        return Taken.from_wire(self._propose(message))

    def apply(self, event: int, jobs: events.Targets, duration: int, backoff: int) -> Any:
        targets = jobs if event == events.RENEW else self._storable(jobs)
        message = self._message("apply", event, targets, duration, backoff)
        if event == events.DONE:
            self._admit_results(targets, is_kept=duration > 0)
        elif event in (events.RETRY, events.FAIL) and not self._fits(len(message)):
            without_errors = [[id, token, None] for id, token, _ in jobs]
            message = self._message("apply", event, without_errors, duration, backoff)
        return self._propose(message)

    def is_ready(self, verb: str | None, args: list[Any], size: int) -> bool:
        """Whether a client's call may be proposed as it is. This does not wait.

        Requires: `queue_call_jobs` accepts its payload, of `size` bytes.
        """
        match verb, args:
            case "take", _:
                request = ClaimRequest(*args)
                local = self.jobs._in_replica()
                fits = self._has_due_index and self._fits(request.limit * CLAIM_GROWTH)
                return fits and _has_work(local, request.topics)
            case "apply", [events.RENEW, *_]:
                return True
            case "apply", [_, jobs, _, _]:
                pass
            case _:
                jobs, *_ = args
        if not (sizes.is_claimable(self._node, size) and self._are_valid(jobs)):
            return False
        return admit_at_once(self._node, size, len(jobs) * CLAIM_GROWTH)

    # --- proposing ---

    def _are_valid(self, jobs: Sequence[Sequence[Any]]) -> bool:
        validator = self._proposer.validator
        return validator.accepts("commit", [_puts(None, jobs)], NO_KEYWORDS)

    def _storable(self, jobs: Sequence[Sequence[Any]]) -> list[list[Any]]:
        """Return jobs with their fields converted, or raise the error for an invalid one."""
        if not self._are_valid(jobs):
            jobs = [[*job[:-1], self.jobs._converted(job[-1])] for job in jobs]
            self._read(lambda local: validate_ops(local._engine, *_puts(local, jobs)))
        return list(map(list, jobs))

    def _message(self, verb: str, *args: Any) -> bytes:
        message = self._encode[verb](args, NO_KEYWORDS)
        if queue_call_jobs(message) < 0:
            raise QueryError(f"malformed request: invalid arguments for {VERBS[verb].wire}")
        return message

    def _fits(self, size: int) -> bool:
        return fits_headroom(self._node, size)

    def _admit_results(self, jobs: events.Targets, is_kept: bool) -> None:
        if size := sum(result_size(fields) for _, _, fields in jobs):
            with headroom():
                admit(self._node, size)
        elif is_kept:
            admit_kept(self._node, len(jobs))

    def _require_index(self, index: dict[str, Any]) -> None:
        """It is not subject to max_memory, because the queue must be drained."""
        if all(each.name != index["name"] for each in self._read(lambda local: local.indexes)):
            definition = index_definition(index["fields"], False, index["where"], index["name"])
            prepare_index(self._proposer, self.jobs, definition, is_essential=True)
            self._propose(self._proposer.encoder(METHODS["create_index"], self.jobs)((), index))

    def _propose(self, message: bytes) -> Any:
        meanwhile = self._next_writes.pop(get_ident(), None)
        try:
            return self._proposer.propose(message, [self.jobs.name], None, meanwhile)
        finally:
            self.jobs._backend.writes.count += 1


def _has_work(local: EmbeddedCollection, topics: Sequence[str]) -> bool:
    return bool(JobWaiter(local).poll(topics))


def _puts(jobs: EmbeddedCollection | None, targets: Sequence[Sequence[Any]]) -> list[Any]:
    """Return a write for each job. That of an event has a token, and may have no fields."""
    return [
        ("put", jobs, id, {} if token and fields is None else fields, None, None)
        for id, *token, fields in targets
    ]
