"""IdleWatches: one thread waits for the changes of all watches of a server.

After a write it polls only the watches of collections whose change count has risen. The others are
polled by a *sweep*, which keeps them within the retained history, and finds a write that became
durable after it was counted. Sweeps take a bounded share of the time.
"""

from __future__ import annotations

import contextlib
import heapq
import itertools
import time

from velocity._core.engine import Request
from velocity._core.errors import VelocityError
from velocity._core.waiting import Wait
from velocity.py.api.attempts import ATTEMPTS_MAX
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.rpc.dispatch import reply_of
from velocity.py.rpc.watches import WatchRequest
from velocity.py.runtime.threads import BackgroundThread, native_lock

TICK = 0.025  # seconds until the thread notices the deadline of a new request
SWEEP_PAUSE = 10  # the pause after a sweep, as a multiple of its duration
LINGER = 5.0  # seconds without a request before the thread exits


def _answer(watch: WatchRequest, request: Request, wait: bool = False) -> bool:
    """Send the reply if there are changes or the deadline has passed. Return whether it did."""
    try:
        changes = watch.wait() if wait else watch.poll()
        if changes is None:
            return False
        reply = reply_of(changes)
    except Exception as error:
        reply = reply_of(error, failed=True)
    request.answer(*reply)
    return True


class _Group:
    """The waiting requests of one collection."""

    def __init__(self, collection: EmbeddedCollection, change_count: int) -> None:
        self.collection = collection
        self.change_count = change_count  # no request was last polled at a lower count
        self.requests: dict[WatchRequest, Request] = {}


class IdleWatches:
    """Answers the requests of watches that have found no changes. All are of one engine."""

    def __init__(self) -> None:
        self._lock = native_lock()  # guards the next four
        self._arrived: list[tuple[WatchRequest, Request]] = []
        self._sequence = 0  # the thread wakes for the changes after it
        self._thread: BackgroundThread | None = None
        self._closed = False
        self._wakeup = Wait()
        # Only the thread uses the rest.
        self._groups: dict[int, _Group] = {}  # by the collection's number
        self._deadlines: list[tuple[float, int, WatchRequest]] = []  # a heap
        self._order = itertools.count()
        self._swept, self._next_sweep = 0, 0.0  # a sequence number, and a time

    def add(self, watch: WatchRequest, request: Request) -> None:
        """Answer a request once its watch has changes, or at its deadline."""
        with contextlib.suppress(RuntimeError):  # at a thread limit, or during exit
            for _ in range(ATTEMPTS_MAX):
                if self._enqueue(watch, request) or _answer(watch, request):
                    return
        _answer(watch, request, wait=True)

    def _enqueue(self, watch: WatchRequest, request: Request) -> bool:
        """Return False if the watch must be polled first: the thread has seen later changes."""
        with self._lock:
            if watch.sequence < self._sequence:
                return False
            if self._thread is None:
                self._thread = BackgroundThread("velocity-watches", self._run)
            self._arrived.append((watch, request))
        self._wakeup.end()
        return True

    def close(self) -> list[BackgroundThread]:
        """Let the thread exit once all requests are answered. Return it, if it is running."""
        with self._lock:
            self._closed = True
            self._wakeup.end()
            return [] if self._thread is None else [self._thread]

    def _run(self) -> None:
        while self._groups or self._wait_for_request():
            sequence = self._advance()
            self._take_arrived(sequence)
            self._poll_changed(sequence)
            while self._deadlines and self._deadlines[0][0] <= time.monotonic():
                self._poll(heapq.heappop(self._deadlines)[2])
            if (watch := self._any_request()) is not None:
                seconds = min(max(self._deadlines[0][0] - time.monotonic(), 0.0), TICK)
                with contextlib.suppress(VelocityError):  # the next poll raises it
                    watch.watch._reader.wait(sequence, seconds)

    def _wait_for_request(self) -> bool:
        """Return False if the thread must exit."""
        self._deadlines.clear()
        woken = True
        while True:
            with self._lock:
                if self._arrived:
                    return True
                if self._closed or not woken:
                    self._thread = None
                    return False
            woken = self._wakeup.wait(LINGER)

    def _any_request(self) -> WatchRequest | None:
        for group in self._groups.values():
            return next(iter(group.requests))
        return None

    def _advance(self) -> int:
        """Poll one watch, and return the sequence number that the engine is known to have."""
        if (watch := self._any_request()) is not None:
            self._poll(watch)
            return max(watch.sequence, self._sequence)
        with self._lock:
            return self._arrived[0][0].sequence

    def _take_arrived(self, sequence: int) -> None:
        with self._lock:
            arrived, self._arrived, self._sequence = self._arrived, [], sequence
        for watch, request in arrived:
            collection, count = watch.watch.collection, watch.change_count
            group = self._groups.setdefault(collection._number, _Group(collection, count))
            group.requests[watch] = request
            group.change_count = min(group.change_count, count)
            self._swept = min(self._swept, watch.sequence)
            heapq.heappush(self._deadlines, (watch.deadline, next(self._order), watch))

    def _poll_changed(self, sequence: int) -> None:
        start = time.monotonic()
        sweeps = sequence > self._swept and start >= self._next_sweep
        for group in list(self._groups.values()):
            count = group.collection.change_count
            if sweeps or count != group.change_count:
                group.change_count = count
                for watch in list(group.requests):
                    self._poll(watch)
        if sweeps:
            end = time.monotonic()
            self._swept, self._next_sweep = sequence, end + SWEEP_PAUSE * (end - start)

    def _poll(self, watch: WatchRequest) -> None:
        """Answer a request if it is due and has not been answered."""
        number = watch.watch.collection._number
        group = self._groups.get(number)
        if group is not None and watch in group.requests and _answer(watch, group.requests[watch]):
            del group.requests[watch]
            if not group.requests:
                del self._groups[number]
