"""DirectJobStore: the queue of an embedded collection, whose calls run in the core."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.engine import (
    JobWaiter,
    QueueCalls,
    Renewer,
    WouldBlock,
    collection_time,
    without_commit_wait,
)
from velocity._core.limits import check, on_cancel
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.documents import KEY_INDEX
from velocity.py.api.queue.schedules import enqueue_due
from velocity.py.api.queue.settings import store_settings
from velocity.py.api.queue.store import NO_KEYWORDS, JobStore, Taken, call_fields, claimed_of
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


class DirectJobStore(QueueCalls, EngineJobStore):
    """For an engine that is the entire database."""

    has_rules = True

    def enable(self, feature: str, keys: bool) -> None:
        jobs = self.jobs
        if not read_metadata(jobs).get(QUEUE_RULES):
            change_metadata(jobs, lambda metadata: metadata.update({QUEUE_RULES: True}))
        store_settings(jobs, {})
        if keys:
            jobs.create_index(**KEY_INDEX)

    def claim(self, *args: Any) -> Any:
        """Only a client of 0.2.0 makes this call, and it knows no schedules."""
        take: Callable[..., Taken | None] = self.take
        if (claimed := take(*args, "", True)) is None:
            enqueue_due(self)
            return take(*args, "", False)
        return claimed

    def _taken_with(self, token: int, lease: int, worker: str) -> Taken:
        """Return the result of `take` for the jobs that are held with a token, or an empty list."""
        terms = self.take([], 0, lease, 0, 0, False, worker, False) or []
        order = ["-priority", "position", "sequence"]
        jobs = [
            [*claimed_of(job), job.get("key")] if worker else claimed_of(job)
            for job in self.jobs.find({"state": "held", "token": token}, order)
            if self.renew(job.id, token, terms[0] if worker else lease)
        ]
        return jobs and terms + jobs

    def renew(self, id: str, token: int, lease: int) -> bool:
        return self.apply(events.RENEW, [[id, token, None]], lease, 0)[0]

    def run_renewer(self, renewer: Renewer) -> tuple[str, int, int] | None:
        return renewer.run(self.jobs)
