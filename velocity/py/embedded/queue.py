"""DirectJobStore: the queue of an embedded collection, whose calls run in the core."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from velocity._core.engine import (
    CollectionBase,
    JobWaiter,
    QueueCalls,
    Renewer,
    WouldBlock,
    collection_time,
    without_commit_wait,
)
from velocity._core.errors import MemoryLimitError, StorageError
from velocity._core.limits import check, on_cancel
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import KEY_INDEX, SLOT_INDEX
from velocity.py.api.queue.records import ClaimRequest, Taken
from velocity.py.api.queue.ruled import RuledJobStore
from velocity.py.api.queue.settings import lacks_slot_index, store_settings
from velocity.py.api.queue.store import NO_KEYWORDS, JobStore, call_fields
from velocity.py.embedded.metadata import QUEUE_RULES, change_metadata, read_metadata
from velocity.py.runtime.threads import BackgroundThread, wait_cooperatively
from velocity.py.wire.frames import MESSAGE_MAX
from velocity.py.wire.values import call_encoder

if TYPE_CHECKING:
    from velocity.py.embedded.collection import EmbeddedCollection


def _interrupt(waiter: JobWaiter) -> None:
    """End a wait without waiting for the commit lock, because an event loop may be the caller."""
    try:
        without_commit_wait(waiter.interrupt)
    except WouldBlock:
        try:
            BackgroundThread("velocity-interrupt", waiter.interrupt)
        except RuntimeError:  # the interpreter is exiting
            waiter.interrupt()


class EngineJobStore(JobStore):
    """Uses the engine's clock and its waiters, and leaves writes to the collection's backend."""

    jobs: EmbeddedCollection
    wait_slice = 4.0

    def time(self) -> int:
        return collection_time(self.jobs)

    def wait(self, topics: Sequence[str], duration: int) -> int:
        waiter = JobWaiter(self.jobs)
        encode = call_encoder(call_fields("wait", self.jobs), None, MESSAGE_MAX)

        def wait(seconds: float) -> int:
            check()  # a greenlet polls, which no interruption ends
            return waiter.wait(encode((list(topics), round(seconds * SECOND)), NO_KEYWORDS))

        with on_cancel(lambda: _interrupt(waiter)):
            outcome = wait_cooperatively(wait, duration / SECOND)
        check()
        return outcome


def mark_rules(jobs: CollectionBase) -> None:
    """Keep the releases that would ignore the rules of a queue from opening it."""
    if not read_metadata(jobs).get(QUEUE_RULES):
        change_metadata(jobs, lambda metadata: metadata.update({QUEUE_RULES: True}))


class DirectJobStore(QueueCalls, RuledJobStore, EngineJobStore):
    """For a collection whose backend passes all writes to its engine."""

    def enable(self, feature: str, keys: bool) -> None:
        mark_rules(self.jobs)
        store_settings(self.jobs, {})
        if keys:
            self.jobs.create_index(**KEY_INDEX)
        if lacks_slot_index(self.jobs):
            with suppress(MemoryLimitError, StorageError):  # a full queue can be drained without it
                self.jobs.create_index(**SLOT_INDEX)

    def take(self, request: ClaimRequest) -> Taken | None:
        if request.resent and (taken := self._taken_before(request)):
            return taken
        return Taken.from_wire(self.claim_jobs(request))

    def run_renewer(self, renewer: Renewer) -> events.Targets | None:
        return renewer.run(self.jobs)
