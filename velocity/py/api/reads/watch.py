"""Watch: a collection's changes, one at a time and in commit order.

A watch holds a position in the log and does not queue future changes. Any number of threads may use
it: one at a time reads, and each event goes to the first that takes it. A waiting thread passes the
sequence number up to which it found nothing, so it cannot miss another thread's read.

An interrupt (an exception from a signal handler) loses no event. One can occur after any call, so
an event is taken by a step of a `for` loop and returned with no call in between.

The resume token is the later of two places: that of the last delivered event, and that up to which
a read found nothing to deliver. Neither can be beyond an undelivered event.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from operator import length_hint
from typing import Any, Protocol

from velocity._core.document import Document
from velocity._core.engine import detect_fork
from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity._core.foreign import plain
from velocity._core.reprs import AWAIT_CHANGES, lazy_repr
from velocity.py.language.id_field import ID, names_id
from velocity.py.records.change_event import ChangeEvent, ChangeKind
from velocity.py.records.resume_token import END, SEQUENCE_MAX, Place, token_of
from velocity.py.runtime.shutdown import check_main_thread
from velocity.py.runtime.threads import native_lock, wait_cooperatively

SLICE = 0.25  # seconds between checks for signals during a wait

MakeEvent = Callable[..., ChangeEvent | None]  # takes an event's fields; None skips the change


class Watchable(Protocol):
    """A collection of an engine in this process."""

    def _change_reader(
        self, since: int | None, position: int | None, filter: Any, make: MakeEvent
    ) -> Any:
        """Return a ChangeReader, or an object with its interface."""


class Watch(Iterator[ChangeEvent]):
    """A change stream: a blocking iterator over the changes of a collection, in commit order.

    `Collection.watch` returns it. Close it when you are done, or use it in a `with` block. Threads
    may share it, and each event is then delivered to one of them. Iteration ends when the stream is
    closed, and raises the same errors as `next`.
    """

    _ends_with_main_thread = True  # if that thread fails; otherwise the process would hang
    _slice = SLICE

    __repr__ = lazy_repr("Watch", AWAIT_CHANGES)

    def __init__(
        self,
        collection: Watchable,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> None:
        make: MakeEvent = ChangeEvent
        if isinstance(filter, Mapping) and names_id(filter):
            make, filter = _id_filter(filter), None
        reader = collection._change_reader(*_start_position(since), filter, make)
        self._begin(reader, reader.sequence if since is None else since)

    def _begin(self, reader: Any, since: int | ChangeEvent) -> None:
        sequence, position = _start_position(since)
        self._delivered: Place = sequence or 0, END if position is None else position
        self._passed = self._delivered
        self._reader = reader
        self._events: Iterator[ChangeEvent] = self._reader  # already read
        self._lock = native_lock()  # held while reading, not while waiting
        self._closed = False

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> ChangeEvent:
        while not self._closed:
            for event in self._events:
                if not self._closed:  # closing may have discarded earlier events
                    self._delivered = event.sequence, event.position
                return event
            self._wait(None)
        raise StopIteration

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self._closed

    @property
    def resume_token(self) -> str:
        """A string that resumes after the events returned so far, as `since` of a new stream.

        It also advances while `next` or a loop finds no event, past the writes to other collections
        and those that the filter excludes. Reading it never blocks, and works after `close`.
        """
        return token_of(max(self._delivered, self._passed))

    def next(self, timeout: float | None = None) -> ChangeEvent | None:
        """Wait for the next change.

        Args:
            timeout: The maximum wait in seconds. 0 returns immediately, and `None` waits
                indefinitely.

        Returns:
            The change, or `None` if the timeout expires or the stream is closed.

        Raises:
            HistoryLostError: The stream has fallen so far behind that its next change is no longer
                retained.
            DatabaseClosedError: The database is closed.
        """
        deadline = None if timeout is None else time.monotonic() + timeout
        while not self._closed:
            for event in self._events:
                if not self._closed:  # closing may have discarded earlier events
                    self._delivered = event.sequence, event.position
                return event
            if not self._wait(deadline):
                return None
        return None

    def _wait(self, deadline: float | None) -> bool:
        """Read, and wait for one slice if there is nothing new. Return False at the deadline."""
        sequence = self._poll()
        if sequence is not None:
            if self._ends_with_main_thread:
                check_main_thread()
            left = self._slice if deadline is None else deadline - time.monotonic()
            if left <= 0:
                return self._catch_up()
            self._wait_after(sequence, min(left, self._slice))
        return True

    def _catch_up(self) -> bool:
        """Wait for acknowledged changes that are still in transit. Return False if there are none.

        Only a reader that receives its changes in the background has such changes.
        """
        return False

    def _narrow(self, filters: Sequence[Mapping[str, Any]] = (), ids: Sequence[str] = ()) -> None:
        """Declare the only changes that are needed from now on, to spare a remote reader the rest.

        They are those of the ids, and those after which a document matches one of the filters.
        Removals of other ids are not needed. Each call replaces the previous one.
        """

    def _notify(self, callback: Callable[[], None]) -> bool:
        """Call back from any thread when there may be changes, at least for the next two seconds.

        Return False if the reader cannot, because it has no thread in the background.
        """
        return False

    def _wait_after(self, sequence: int, seconds: float) -> None:
        wait_cooperatively(partial(self._reader.wait, sequence), seconds)

    def _poll(self) -> int | None:
        """Read events without waiting. Return None if some may be available, or else the sequence
        number up to which there are none.
        """
        detect_fork()
        with self._lock:
            if self._closed or self._reader.read():
                return None
            sequence: int = self._reader.sequence
            # Test these afterwards: another thread or a signal handler may have read or closed.
            if not self._has_pending() and not self._closed:
                self._passed = max(self._passed, (sequence, END))
            return sequence

    def _has_pending(self) -> bool:
        """Whether the reader has passed changes that it has not delivered."""
        return length_hint(iter(self._events)) > 0

    def close(self) -> None:
        """Close the stream and wake any waiting thread. Closing it again has no effect."""
        self._closed = True
        self._reader.stop()


def removal_filter(filter: Mapping[str, Any]) -> dict[str, Any]:
    """Return the part of a filter that applies to removals."""
    return {ID: filter[ID]} if ID in filter else {}


def _id_filter(filter: Mapping[str, Any]) -> MakeEvent:
    """Return an event factory for a filter on "_id", which encoded bodies do not contain.

    The factory returns None for a change that does not match. A removal is matched only by its id.
    """
    for_document = Filter(filter)
    for_removal = Filter(removal_filter(filter))

    def make(
        kind: ChangeKind, id: str, document: Document | None, *position: int
    ) -> ChangeEvent | None:
        if document is None:
            matches = for_removal.matches({ID: id})
        else:
            matches = for_document.matches({**document.fields, ID: id})
        return ChangeEvent(kind, id, document, *position) if matches else None

    return make


def _start_position(since: Any) -> tuple[int | None, int | None]:
    """Return the start position: (sequence number, position in its batch or None for its end)."""
    if isinstance(since, ChangeEvent):
        return since.sequence, since.position
    if since is None:
        return None, None
    since = plain(since)
    if isinstance(since, bool) or not isinstance(since, int):
        raise QueryError(
            "since must be a resume token, a sequence number, a ChangeEvent or None, "
            f"got {type(since).__name__}"
        )
    if not 0 <= since <= SEQUENCE_MAX:
        raise QueryError(f"since must be a sequence number from 0 to 2**63 - 1, got {since}")
    return since, None
