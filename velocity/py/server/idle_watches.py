"""IdleWatches: one thread for each engine waits for the changes of all watches of a server.

It polls a request only after a write to its collection, and at its deadline. That last poll moves
the client's position past the writes to other collections.
"""

import contextlib
import heapq
import itertools
import time

from velocity._core.engine import Request
from velocity._core.errors import VelocityError
from velocity._core.waiting import Wait
from velocity.py.api.writes.attempts import ATTEMPTS_MAX
from velocity.py.embedded.write_feed import WriteFeed
from velocity.py.rpc.dispatch import reply_of
from velocity.py.rpc.watches import WatchRequest
from velocity.py.runtime.threads import BackgroundThread, native_lock

TICK = 0.025  # seconds until the thread notices the deadline of a new request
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


class IdleWatches:
    """Answers the requests of watches that have found no changes. Thread-safe."""

    def __init__(self) -> None:
        self._feeds: dict[WriteFeed, _FeedWatches] = {}

    def add(self, watch: WatchRequest, request: Request) -> None:
        """Answer a request once its watch has changes, or at its deadline."""
        feed = watch.watch.collection._backend.write_feed()
        watches = self._feeds.get(feed) or self._feeds.setdefault(feed, _FeedWatches(feed))
        watches.add(watch, request)

    def close(self) -> list[BackgroundThread]:
        """Let the threads exit once all requests are answered. Return those that are running."""
        return [thread for each in self._feeds.copy().values() for thread in each.close()]


class _FeedWatches:
    """The waiting requests of one engine."""

    def __init__(self, feed: WriteFeed) -> None:
        self._feed = feed
        self._lock = native_lock()  # guards the next four
        self._arrived: list[tuple[WatchRequest, Request]] = []
        self._sequence = 0  # the thread wakes for the changes after it
        self._thread: BackgroundThread | None = None
        self._closed = False
        self._wakeup = Wait()
        # Only the thread uses the rest.
        self._groups: dict[int, dict[WatchRequest, Request]] = {}  # by the collection's number
        self._deadlines: list[tuple[float, int, WatchRequest]] = []  # a heap
        self._order = itertools.count()

    def add(self, watch: WatchRequest, request: Request) -> None:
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
        with self._lock:
            self._closed = True
            self._wakeup.end()
            return [] if self._thread is None else [self._thread]

    def _run(self) -> None:
        while self._groups or self._wait_for_request():
            try:
                self._poll_due()
                if self._groups:
                    seconds = min(max(self._deadlines[0][0] - time.monotonic(), 0.0), TICK)
                    self._feed.wait(self._sequence, seconds)
            except VelocityError:  # the database is closed, which the polls report
                self._take_arrived(self._sequence)
                self._poll_groups(list(self._groups))

    def _poll_due(self) -> None:
        written = self._feed.written_after(self._sequence)
        self._take_arrived(written.sequence)
        self._poll_groups(list(self._groups) if self._closed else written.numbers)
        while self._deadlines and self._deadlines[0][0] <= time.monotonic():
            self._poll(heapq.heappop(self._deadlines)[2])

    def _wait_for_request(self) -> bool:
        """Return False if the thread must exit."""
        self._deadlines.clear()
        woken = True
        while True:
            with self._lock:
                if self._arrived:
                    return True
                self._sequence = 0  # a resync may lower the sequence numbers of a replica
                if self._closed or not woken:
                    self._thread = None
                    return False
            woken = self._wakeup.wait(LINGER)

    def _take_arrived(self, sequence: int) -> None:
        with self._lock:
            arrived, self._arrived, self._sequence = self._arrived, [], sequence
        for watch, request in arrived:
            self._groups.setdefault(watch.watch.collection._number, {})[watch] = request
            heapq.heappush(self._deadlines, (watch.deadline, next(self._order), watch))

    def _poll_groups(self, numbers: list[int]) -> None:
        for number in numbers:
            for watch in list(self._groups.get(number, ())):
                self._poll(watch)

    def _poll(self, watch: WatchRequest) -> None:
        """Answer a request if it is due and has not been answered."""
        number = watch.watch.collection._number
        group = self._groups.get(number, {})
        if watch in group and _answer(watch, group[watch]):
            del group[watch]
            if not group:
                del self._groups[number]
