"""DirectJobStore: the queue of an embedded collection, whose calls run in the core."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NoReturn

from velocity._core.codec import CallEncoder
from velocity._core.engine import (
    JobWaiter,
    Renewer,
    WouldBlock,
    collection_time,
    queue_call,
    without_commit_wait,
)
from velocity._core.limits import check, on_cancel
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.store import NO_KEYWORDS, VERBS, EncodedJobStore, JobStore, call_fields
from velocity.py.runtime.threads import BackgroundThread, wait_cooperatively
from velocity.py.wire.frames import MESSAGE_MAX
from velocity.py.wire.values import decoded

if TYPE_CHECKING:
    from velocity.py.embedded.collection import EmbeddedCollection


class _NeedsConversion(Exception):
    """An argument is not a value that documents hold as it is."""


def _decline(value: object) -> NoReturn:
    raise _NeedsConversion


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

    def _encoder(self, verb: str) -> CallEncoder:
        return CallEncoder(call_fields(verb, self.jobs), _decline, _decline, MESSAGE_MAX)

    def time(self) -> int:
        return collection_time(self.jobs)

    def wait(self, topics: Sequence[str], duration: int) -> int:
        waiter, encode = JobWaiter(self.jobs), self._encoder("wait").encode

        def wait(seconds: float) -> int:
            return waiter.wait(encode((list(topics), round(seconds * SECOND)), NO_KEYWORDS))

        with on_cancel(lambda: _interrupt(waiter)):
            outcome = wait_cooperatively(wait, duration / SECOND)
        check()
        return outcome


class DirectJobStore(EncodedJobStore, EngineJobStore):
    """For an engine that is the entire database. JobStore executes what the core declines."""

    def __init__(self, jobs: EmbeddedCollection) -> None:
        super().__init__(jobs)
        self._encode = {verb: self._encoder(verb).encode for verb in VERBS}

    def _call(self, verb: str, args: tuple[Any, ...]) -> Any:
        try:
            reply = queue_call(self.jobs, self._encode[verb](args, NO_KEYWORDS))
        except _NeedsConversion:
            reply = None
        return getattr(JobStore, verb)(self, *args) if reply is None else decoded(reply)["value"]

    def run_renewer(self, renewer: Renewer) -> tuple[str, int, int] | None:
        return renewer.run(self.jobs)
