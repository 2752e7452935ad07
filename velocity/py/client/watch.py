"""RemoteWatch: the changes of a served collection.

The server keeps the watch open for as long as the connection lasts, which belongs to the watch
alone. After another one has taken its place, the watch goes on behind the last change it had.
A watch of a shared directory also pins its position there, so that the history it has yet to read
survives a failover.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Mapping
from operator import length_hint
from typing import TYPE_CHECKING, Any

from velocity._core.engine import HistoryPin
from velocity._core.errors import DatabaseClosedError
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS
from velocity.py.client.pool import DedicatedConnection
from velocity.py.embedded.watch import Watch
from velocity.py.records.change_event import ChangeEvent
from velocity.py.runtime.threads import released_on_fork

if TYPE_CHECKING:
    from velocity.py.client.remote import RemoteBackend


class RemoteReader:
    """As ChangeReader of the core, over a connection of its own.

    An interrupt loses no event (watch.py): what an answer says is taken over without a call in
    between. Events are taken from the iterator of a list.
    """

    def __init__(
        self, backend: RemoteBackend, collection: Collection, filter: Any, since: Any
    ) -> None:
        self._line = DedicatedConnection()
        self._backend, self._collection = backend, collection
        self._filter, self._since = filter, since
        self._ready: Iterator[ChangeEvent] = iter([])
        self._lock: Any = released_on_fork(threading.RLock())  # held by who asks
        self._stopped = False
        self.sequence = 0  # everything up to it was read
        directory = backend.pool.directory
        self._pin = None if directory is None else HistoryPin(directory)
        try:
            self._ask(0.0)
        except BaseException:
            self.stop()
            raise

    def __iter__(self) -> Iterator[ChangeEvent]:
        return self._ready

    def read(self) -> bool:
        """Have changes to iterate over, without waiting; False: there is nothing new."""
        return length_hint(self._ready) > 0 or self._ask(0.0)

    def wait(self, sequence: int, seconds: float) -> bool:
        """Until something may follow `sequence`, or it was stopped; False: the time is over."""
        end = time.monotonic() + seconds
        while not length_hint(self._ready) and not self._stopped and self.sequence <= sequence:
            left = end - time.monotonic()
            if left <= 0:
                return False
            self._ask(left)
        return True

    def _ask(self, seconds: float) -> bool:
        try:
            if not self._lock.acquire(blocking=seconds > 0):
                return False  # another thread asks, and what comes is for all
            if self._stopped or length_hint(self._ready):
                return not self._stopped
            if self._backend.closed:
                raise DatabaseClosedError("the database is closed: open it again")
            since = self._since
            events, sequence, place = self._backend.send(
                METHODS["watch"], self._collection, (self._filter, since, seconds), {}, self._line
            )
            ready = iter(events)
            if self._since is since:  # else a signal handler has read on meanwhile
                self._ready, self.sequence, self._since = ready, sequence, place
                if self._pin is not None:
                    self._pin.move(self.sequence)
            return bool(events)
        finally:
            if self._lock._is_owned():  # an interrupt may come before anything is noted of that
                self._lock.release()

    def stop(self) -> None:
        """End it, and let go of what was read."""
        self._stopped = True
        self._ready = iter([])
        self._line.close()
        if self._pin is not None:
            self._pin.close()


class RemoteWatch(Watch):
    """A watch whose changes come from a server."""

    def __init__(
        self,
        backend: RemoteBackend,
        collection: Collection,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> None:
        self._begin(RemoteReader(backend, collection, filter, since))

    def _wait_after(self, sequence: int, seconds: float) -> None:
        self._reader.wait(sequence, seconds)  # on a socket, where a greenlet yields
