"""RemoteWatch: the changes of a served collection.

The watch has a dedicated connection, and the server keeps it open for as long as that lasts. After
a reconnect, the watch resumes where the server's last reply ended, even if that had no changes.

A watch of a shared directory also pins its position there, so that the history it has yet to read
survives a failover.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from copy import copy
from operator import length_hint
from typing import TYPE_CHECKING, Any

from velocity._core.engine import HistoryPin
from velocity._core.errors import VelocityError, database_closed
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS
from velocity.py.api.reads.watch import Watch
from velocity.py.client.pool import DedicatedConnection
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.change_summary import ChangeSummary
from velocity.py.runtime.sequence_base import sequence_base
from velocity.py.runtime.threads import released_on_fork

if TYPE_CHECKING:
    from velocity.py.client.remote import RemoteBackend


class RemoteReader:
    """The interface of the core's ChangeReader, over a dedicated connection.

    An interrupt loses no event (api/reads/watch.py): the fields of a reply are stored with no call
    in between, and events are taken from a list iterator.
    """

    def __init__(
        self, backend: RemoteBackend, collection: Collection, filter: Any, since: Any
    ) -> None:
        self._connection = DedicatedConnection()
        self._backend, self._collection = backend, collection
        self._filter, self._since = filter, since
        self._ready: Iterator[ChangeEvent] = iter([])
        self._lock: Any = released_on_fork(threading.RLock())  # held during a request
        self._stopped = False
        self.sequence = 0  # the feed has been read up to here
        # If set, it may receive summaries in place of the changes before an event.
        self.on_summary: Callable[[ChangeSummary], None] | None = None
        directory = backend.pool.directory
        self._base = sequence_base(directory)  # a pin has the engine's numbers
        self._pin = None if directory is None else HistoryPin(directory)
        try:
            self._fetch(0.0)
        except BaseException:
            self.stop()
            raise
        first = next(copy(self._ready), None)
        self.start = self.sequence if first is None else first.sequence - 1  # precedes all events

    def __iter__(self) -> Iterator[ChangeEvent]:
        return self._ready

    def read(self) -> bool:
        """Make changes available for iteration without waiting. Return False if there are none."""
        return length_hint(self._ready) > 0 or self._fetch(0.0)

    def wait(self, sequence: int, seconds: float) -> bool:
        """Block until changes may follow `sequence`, or until `stop`. Return False on timeout."""
        end = time.monotonic() + seconds
        while not length_hint(self._ready) and not self._stopped and self.sequence <= sequence:
            left = end - time.monotonic()
            if left <= 0:
                return False
            self._fetch(left)
        return True

    def _fetch(self, seconds: float) -> bool:
        try:
            if not self._lock.acquire(timeout=seconds):
                return False  # another thread is fetching, and its events are shared
            if self._stopped or length_hint(self._ready):
                return not self._stopped
            if self._backend.closed:
                raise database_closed()
            since = self._since
            events, sequence, position, *summaries = self._backend.send(
                METHODS["watch"],
                self._collection,
                (self._filter, since, seconds),
                {"summarize": True} if self.on_summary else {},
                self._connection,
            )
            if self.on_summary:
                for each in summaries:
                    self.on_summary(ChangeSummary(*each))
            ready = iter(events)
            if self._since is since:  # otherwise a signal handler has read further
                self._ready, self.sequence, self._since = ready, sequence, position
                if self._pin is not None:
                    self._pin.move(max(0, self.sequence - self._base))
            return bool(events)
        except VelocityError:
            if self._stopped:  # by another thread, such as during a reconnect
                return False
            raise
        finally:
            if self._lock._is_owned():  # a flag could be left unset by an interrupt
                self._lock.release()

    def stop(self) -> None:
        """Stop reading and discard the pending events."""
        self._stopped = True
        self._ready = iter([])
        self._connection.close()
        if self._pin is not None:
            self._pin.close()


class RemoteWatch(Watch):
    """A watch whose changes come from a server."""

    _slice = 1.0  # seconds; each costs the server two requests

    def __init__(
        self,
        backend: RemoteBackend,
        collection: Collection,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> None:
        reader = RemoteReader(backend, collection, filter, since)
        self._begin(reader, reader.start if since is None else since)

    def _wait_after(self, sequence: int, seconds: float) -> None:
        self._reader.wait(sequence, seconds)  # blocks on a socket, where a greenlet yields
