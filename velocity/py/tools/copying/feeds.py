"""Reduces change streams to the ids that have changed.

A hot document costs one entry, however often it changes. A thread drains the streams while the copy
is busy, so that they do not lose their history. A full feed leaves further changes in the history.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, NamedTuple, cast

from velocity._core.errors import ConfigError, HistoryLostError, PermissionDeniedError
from velocity.py.api.collection import Collection
from velocity.py.api.reads.watch import Watch
from velocity.py.api.schemes import is_mongodb
from velocity.py.client.watch import RemoteWatch
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.change_summary import ChangeSummary
from velocity.py.tools.copying.writer import Sizes

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend

IDS_MAX = 50_000  # of one feed

# Times in seconds.
POLL, YIELD = 0.1, 0.001  # between turns, if the streams are idle or busy
TURN = 0.1  # of reading one stream, before it counts as busy
CATCH_UP = 2.0  # of reading a busy stream, before it counts as behind


class FeedPosition(NamedTuple):
    """A place in a change stream.

    A database that was replaced, or lost writes in a power failure, assigns sequence numbers again.
    So a position precedes the last change that was read, which `proof` identifies.
    """

    sequence: int
    offset: int | None = None
    proof: str | None = None

    def watch(self, collection: Collection) -> Watch:
        if self.offset is None:
            return collection.watch(since=self.sequence)
        return collection.watch(
            since=ChangeEvent("update", "", None, 0, self.sequence, self.offset)
        )


def present(collection: Collection) -> FeedPosition | None:
    """Return the end of a collection's history, or None if it has none that can be resumed."""
    if is_mongodb(collection._backend):  # where opening a stream is expensive
        from velocity.py.mongodb.streams.clock import current_sequence  # imports pymongo

        return FeedPosition(current_sequence(cast("MongoBackend", collection._backend).connection))
    try:
        with collection.watch() as watch:
            return FeedPosition(watch._reader.sequence) if _is_built_in(watch) else None
    except ConfigError, PermissionDeniedError:
        return None


def _is_built_in(watch: Watch) -> bool:
    """The stream of another backend may have only the public methods."""
    return hasattr(watch, "_reader")


def _proof(event: ChangeEvent) -> str:
    stamp = 0 if event.document is None else event.document._stamp
    return f"{event.sequence} {event.version} {stamp} {event.id}"


class Changes(NamedTuple):
    ids: Sizes
    writes: int  # the number of changes, except for expiry
    newest: int  # the modification time of the last written document, in ns
    position: FeedPosition | None
    is_behind: bool  # whether changes from before the call remain
    is_drained: bool  # whether none remain


class Feed:
    """The changes of a collection after `since`, or from now on. Raises HistoryLostError."""

    def __init__(self, collection: Collection, since: FeedPosition | None = None) -> None:
        self._collection, self._lock = collection, threading.Lock()
        self._ids: Sizes = {}
        self._writes = self._newest = 0
        self._error: Exception | None = None
        self._last: ChangeEvent | None = None
        start = since or present(collection)
        self._before_last = self._end = None if start is None else start[:2]
        self._watch = since.watch(collection) if since else collection.watch()
        if since and since.proof:
            try:
                self._expect(since.proof)
            except BaseException:
                self.close()
                raise
        if isinstance(self._watch, RemoteWatch):
            self._watch._reader.on_summary = self._add_summary

    def _expect(self, proof: str) -> None:
        first = self._watch.next(0)
        if first is None or _proof(first) != proof:
            raise HistoryLostError(f"collection {self._collection.name!r} has another history")
        self._add(first)

    def close(self) -> None:
        self._watch.close()

    def take(self) -> Changes:
        """Return the changes since the last call. After an error, the next call returns them."""
        with self._lock:
            if error := self._error:
                self._error = None
                raise error
            is_current = is_drained = self._read(TURN, None)
            if not is_drained:  # a busy stream has no end
                is_current = self._read(CATCH_UP, present(self._collection))
            proof = None if self._last is None else _proof(self._last)
            position = (
                None if self._before_last is None else FeedPosition(*self._before_last, proof)
            )
            ids, writes, self._ids, self._writes = self._ids, self._writes, {}, 0
            return Changes(ids, writes, self._newest, position, not is_current, is_drained)

    def _read(self, seconds: float, end: FeedPosition | None) -> bool:
        """Return whether the stream was read to its end, or beyond `end`."""
        deadline = time.monotonic() + seconds
        while len(self._ids) < IDS_MAX:
            if (event := self._watch.next(0)) is None:
                return True
            self._add(event)
            if end and event.sequence > end.sequence:
                return True
            if time.monotonic() >= deadline:
                break
        return False

    def drain(self) -> bool:
        """Read the changes that have arrived. Return whether more remain. `take` raises errors."""
        watch, deadline = self._watch, time.monotonic() + TURN
        if not _is_built_in(watch) or not self._lock.acquire(blocking=False):
            return False
        try:
            while not (self._error or watch.closed) and len(self._ids) < IDS_MAX:
                if watch._poll() is not None:
                    break
                for event in watch._events:
                    self._add(event)
                if time.monotonic() >= deadline:
                    return True
        except Exception as error:
            self._error = error
        finally:
            self._lock.release()
        return False

    def _add(self, event: ChangeEvent) -> None:
        self._ids[event.id] = sys.getsizeof(event.document)
        self._writes += event.kind != "expire"
        if event.document is not None:
            self._newest = event.document._stamp
        self._before_last, self._end = self._end, (event.sequence, event.position)
        self._last = event

    def _add_summary(self, summary: ChangeSummary) -> None:
        self._ids.update(zip(summary.ids, summary.sizes))
        self._writes += summary.writes
        self._newest = summary.newest or self._newest
        self._end = summary.sequence, summary.position


@contextmanager
def draining(feeds: Callable[[], Iterable[Feed | None]]) -> Iterator[None]:
    """Drain feeds in a thread. They should be of one database, since an outage blocks it."""
    stop = threading.Event()

    def run() -> None:
        busy = 0
        while not stop.wait(YIELD if busy else POLL):
            busy = sum(each.drain() for each in feeds() if each)

    thread = threading.Thread(target=run, name="velocity-copy-changes", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(CATCH_UP)  # in an outage, it ends when its feed is closed
