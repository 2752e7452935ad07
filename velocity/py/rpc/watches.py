"""A client's watch, and its requests for the next changes."""

import time
from typing import Any

from velocity._core.engine import ChangeReader, CollectionBase
from velocity._core.errors import VelocityError
from velocity._core.waiting import Wait
from velocity.py.api.reads.watch import Watch
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.change_summary import ChangeSummary
from velocity.py.runtime.threads import BackgroundThread, native_lock

WAIT_MAX = 1.0  # maximum seconds until a request is answered
SUMMARY_TIME = 0.02  # seconds of reading for one summarized reply
SUMMARY_IDS = 5000  # after which such a reply ends
RETENTION = 10.0  # seconds

_retained: dict[Any, Wait] = {}  # by engine; ends the retention early
_lock = native_lock()  # guards _retained

SentPosition = tuple[int, int | None]  # sequence number, and position in the batch or None
# The events, the sequence number read, the new position, and any summaries of earlier events.
Changes = tuple[Any, ...]


class ServedWatch(Watch):
    """A client's watch. It does not keep the process alive, so it may outlive the main thread."""

    _ends_with_main_thread = False

    def __init__(self, collection: EmbeddedCollection, filter: Any, since: Any) -> None:
        if type(since) is tuple:
            sequence, position = since
            since = sequence if position is None else ChangeEvent("update", "", None, 0, *since)
        super().__init__(collection, filter, since)
        collection._backend.report_watch(self)
        self.collection = collection
        self.position: SentPosition | None = None  # of the last change sent to the client


class WatchRequest:
    """Waits at most `seconds` for the changes after `since`.

    With `summarize`, only the last change is sent as an event.
    """

    def __init__(self, watch: ServedWatch, since: Any, seconds: float, summarize: bool) -> None:
        self.watch, self._since, self._summarize = watch, since, summarize
        self.deadline = time.monotonic() + (min(seconds, WAIT_MAX) if seconds > 0 else 0.0)
        self._start = watch._reader.sequence

    @property
    def sequence(self) -> int:
        """The sequence number up to which the changes have been read."""
        sequence: int = self.watch._reader.sequence
        return sequence

    def wait(self) -> Changes:
        """Block until there are changes, or until the deadline."""
        return self._changes(self.watch.next(self.deadline - time.monotonic()))

    def poll(self) -> Changes | None:
        """Like `wait`, but return None instead of blocking."""
        first = self.watch.next(0)
        if first is None and not self.watch.closed and time.monotonic() < self.deadline:
            return None
        return self._changes(first)

    def _changes(self, first: ChangeEvent | None) -> Changes:
        watch = self.watch
        events = [] if first is None else [first, *watch._events]
        summaries = self._summaries(events) if self._summarize else []
        read = self.sequence
        if watch.closed:  # by a stopping server, which discards the events that were read
            return [], self._start, (self._start, None) if self._since is None else self._since
        if events and watch._has_pending():  # the filter has failed for the next change
            read = events[-1].sequence - 1
        watch.position = read, None
        if events and events[-1].sequence > read:  # part of a large batch
            watch.position = events[-1].sequence, events[-1].position
        return events, read, watch.position, *map(list, summaries)

    def _summaries(self, events: list[ChangeEvent]) -> list[ChangeSummary]:
        """Read on, and leave only the last change in `events`."""
        watch, deadline = self.watch, time.monotonic() + SUMMARY_TIME
        watch.position = None  # after an error, the next request must read these changes again
        summaries, ids = [], 0
        while len(events) > 1:
            summaries.append(ChangeSummary.of(events[:-1]))
            del events[:-1]
            ids += len(summaries[-1].ids)
            if ids < SUMMARY_IDS and time.monotonic() < deadline and watch._poll() is None:
                events += watch._events
        return summaries


class WatchIsIdle(BaseException):
    """Raised instead of waiting for changes. It is not an error, and is never sent."""

    def __init__(self, request: WatchRequest) -> None:
        self.request = request


def retain_changes(collection: CollectionBase) -> None:
    """Let a client that has disconnected resume within RETENTION seconds.

    A memory-only database keeps its changes only while it is being watched.
    """
    engine: Any = collection._engine.root
    if engine.data_dir is not None:
        return  # its log retains them
    try:
        reader = ChangeReader(collection)
    except VelocityError:  # for example, the database is closed
        return
    replaced = Wait()
    with _lock:
        before, _retained[engine] = _retained.get(engine), replaced
    BackgroundThread("velocity-retain_changes", _retain, engine, reader, replaced)
    if before is not None:
        before.end()


def _retain(engine: Any, reader: ChangeReader, replaced: Wait) -> None:
    replaced.wait(RETENTION)
    with _lock:
        if _retained.get(engine) is replaced:
            del _retained[engine]
    reader.stop()
