"""Watching a collection: its changes one by one, in the order in which they were made.

A watch holds a place in the log, not what is still to come. Any number of threads may use it: one
at a time reads, and each event is given to the first that takes it. A thread that waits names the
sequence up to which it found nothing, so it cannot miss what another thread reads meanwhile.

An interrupt (an exception from a signal handler) loses no event. It can come after any call, so an
event is taken by the step of a `for` loop, and returned without a call in between.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from types import TracebackType
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import ChangeReader, CollectionBase, detect_fork
from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity._core.foreign import plain
from velocity.py.language.id_field import ID, names_id
from velocity.py.records.change_event import ChangeEvent, ChangeKind
from velocity.py.runtime.shutdown import check_main_thread
from velocity.py.runtime.threads import native_lock, wait_cooperatively

SLICE = 0.25  # seconds: a wait looks at signals this often
SEQUENCE_MAX = 2**63 - 1


class Watch(Iterator[ChangeEvent]):
    """The changes of a collection, for a `for` loop that waits for the next; see Collection.watch.

    Close it, or use it in a `with` block.
    """

    _ends_with_main_thread = True  # when that fails; else the process would wait for ever

    def __init__(
        self,
        collection: CollectionBase,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> None:
        make: Callable[..., ChangeEvent | None] = ChangeEvent
        if isinstance(filter, Mapping) and names_id(filter):
            make, filter = _chosen(filter), None
        self._begin(ChangeReader(collection, *_place(since), filter, make))

    def _begin(self, reader: Any) -> None:
        self._reader = reader
        self._events: Iterator[ChangeEvent] = self._reader  # that were read
        self._lock = native_lock()  # held by who reads, not while waiting
        self._closed = False

    def __enter__(self) -> Watch:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> ChangeEvent:
        while not self._closed:
            for event in self._events:
                return event
            self._wait(None)
        raise StopIteration

    @property
    def closed(self) -> bool:
        return self._closed

    def next(self, timeout: float | None = None) -> ChangeEvent | None:
        """The next change, waiting for it at most `timeout` seconds; None: no more for now, or
        the watch is closed. Raises HistoryLostError when it fell too far behind."""
        deadline = None if timeout is None else time.monotonic() + timeout
        while not self._closed:
            for event in self._events:
                return event
            if not self._wait(deadline):
                return None
        return None

    def _wait(self, deadline: float | None) -> bool:
        """Read, and wait for a while if there is nothing new. Returns False at the deadline."""
        sequence = self._read_on()
        if sequence is not None:
            if self._ends_with_main_thread:
                check_main_thread()
            left = SLICE if deadline is None else deadline - time.monotonic()
            if left <= 0:
                return False
            self._wait_after(sequence, min(left, SLICE))
        return True

    def _wait_after(self, sequence: int, seconds: float) -> None:
        wait_cooperatively(partial(self._reader.wait, sequence), seconds)

    def _read_on(self) -> int | None:
        """Read events without waiting. Returns None if there may be some to take. Else it returns
        the sequence up to which there is nothing."""
        detect_fork()
        with self._lock:
            if self._closed or self._reader.read():
                return None
            sequence: int = self._reader.sequence
            return sequence

    def close(self) -> None:
        """End the watch, also while another thread waits in it. Idempotent."""
        self._closed = True
        self._reader.stop()


def _chosen(filter: Mapping[str, Any]) -> Callable[..., ChangeEvent | None]:
    """ChangeEvent, but None for what a filter leaves out that speaks of "_id", which the encoded
    documents do not hold. Of a document that is gone only the id is known."""
    whole, gone = Filter(filter), Filter({ID: filter[ID]} if ID in filter else {})

    def make(
        kind: ChangeKind, id: str, document: Document | None, *place: int
    ) -> ChangeEvent | None:
        if document is None:
            fits = gone.matches({ID: id})
        else:
            fits = whole.matches({**document.fields, ID: id})
        return ChangeEvent(kind, id, document, *place) if fits else None

    return make


def _place(since: Any) -> tuple[int | None, int | None]:
    """What to read after: (sequence, position in its batch or None for all of it)."""
    if isinstance(since, ChangeEvent):
        return since.sequence, since.position
    if since is None:
        return None, None
    since = plain(since)
    if isinstance(since, bool) or not isinstance(since, int):
        raise QueryError(
            f"since: wants a sequence, a ChangeEvent or None, not {type(since).__name__}"
        )
    if not 0 <= since <= SEQUENCE_MAX:
        raise QueryError(f"since: {since} is no sequence")
    return since, None
