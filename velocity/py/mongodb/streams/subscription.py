"""Subscription: the changes that a feed has queued for one watch."""

import math
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from velocity._core.errors import NotFoundError, VelocityError
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.streams.changes import Change, Demand
from velocity.py.mongodb.streams.selection import Selection
from velocity.py.mongodb.streams.sequences import Place

BACKLOG_MAX = 4 << 20  # bytes


class Subscription:
    """A queue between the thread of a feed and the threads of a watch.

    It has no lock, because an interrupt of the watch's thread could leave that locked.

    Attributes:
        demand: The changes that it needs after `place`.
        place: All changes up to here have been queued.
        changes: The queue. Each change comes with the total size of those before it.
        error: Why the feed ended the subscription, until the watch raises it.
        used: When the watch last looked for changes, by `time.monotonic`.
        requested: When it last asked to catch up.
        caught_up: All changes that were acknowledged before this time have been queued.
        on_wake: Called by `wake`, for a watch that waits without a thread.
    """

    def __init__(self, source: Source, selection: Selection, place: Place) -> None:
        self.connection, self.place = source.connection, place
        self.name, self.stored_name = source.definition.name, source.definition.stored_name
        self.demand = Demand(self.stored_name, self.name, selection)
        self.changes: deque[tuple[Change, int]] = deque()
        self.error: Exception | None = None
        self.used = time.monotonic()
        self.requested = self.caught_up = -math.inf
        self._catalog, self._number = source.catalog, source.definition.number
        self._is_dropped = False
        self._total = 0
        self._waiters: deque[threading.Lock] = deque()
        self.on_wake: Callable[[], None] | None = None

    @property
    def is_full(self) -> bool:
        try:
            return self._total - self.changes[0][1] >= BACKLOG_MAX
        except IndexError:
            return False

    def is_renamed(self) -> bool:
        """Whether the collection has another name or number. The stream reports only drops."""
        try:
            return not self._is_dropped and self._catalog.cached(self._number).name != self.name
        except NotFoundError:
            self._is_dropped = not self._catalog.is_live(self.stored_name)
            return not self._is_dropped

    def offer(self, change: Change) -> None:
        """Queue a change, unless it was queued before or is not needed."""
        if change.stored_name != self.stored_name or change.place <= self.place:
            return
        outcome = change.outcome
        if not isinstance(outcome, VelocityError) and not self.demand.selection.admits(outcome):
            self.place = change.place
        else:
            self.changes.append((change, self._total))
            self.place = change.place
            self._total += change.size
            self.wake()

    def wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Wait for `wake` unless the condition holds. Return whether it holds."""
        waiter = threading.Lock()
        waiter.acquire()
        self._waiters.append(waiter)
        try:
            if not condition():
                waiter.acquire(timeout=seconds)
        finally:
            with suppress(ValueError, IndexError, RuntimeError):  # `wake` is removing it
                self._waiters.remove(waiter)
        return condition()

    def wake(self) -> None:
        if on_wake := self.on_wake:
            on_wake()
        while self._waiters:
            with suppress(IndexError):
                self._waiters.popleft().release()
