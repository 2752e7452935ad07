"""Feeds: the threads that read change streams for the watches of a backend.

Watches that keep up share one feed, whatever their collections. A watch that resumes in the past or
falls behind gets a feed of its own, which merges with the shared one when it has caught up.
"""

import math
import threading
import time
from typing import NamedTuple
from weakref import WeakKeyDictionary

from velocity._core.engine import detect_fork
from velocity._core.errors import HistoryLostError, UnavailableError, collection_dropped_error
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.streams import clock
from velocity.py.mongodb.streams.changes import WAIT, Change, Demand, Stream
from velocity.py.mongodb.streams.selection import Selection
from velocity.py.mongodb.streams.sequences import TICKS_PER_SECOND, Place, before
from velocity.py.mongodb.streams.subscription import Subscription
from velocity.py.runtime.forks import reset_on_fork

LAG_MAX = 3 * TICKS_PER_SECOND  # of a feed that counts as current

# Times in seconds.
NUDGE_INTERVAL_MIN, NUDGE_INTERVAL_MAX = 1.5 * WAIT, 1.0
STREAM_MIN = WAIT  # a stream is read for this long before it is reopened for a subscription
SURPLUS_MAX = 0.25  # and for this long before it is reopened only to select less
LINGER = 5.0  # a feed ends when none of its watches was used for this long
RETRY_DELAY = 0.1
JOIN_TIMEOUT = 1.0


class Feeds:
    """Assigns subscriptions to feeds. `lock` guards the assignment."""

    def __init__(self) -> None:
        self.closed = False
        self._reset()
        reset_on_fork(self, Feeds._reset)

    def _reset(self) -> None:
        self.lock = threading.RLock()
        self.running: set[Feed] = set()
        self.assigned: WeakKeyDictionary[Subscription, Feed] = WeakKeyDictionary()

    def subscribe(self, subscription: Subscription, is_current: bool = False) -> None:
        """Make sure that a feed serves a subscription. `is_current` means that it starts now."""
        detect_fork()
        with self.lock:
            subscription.used = time.monotonic()
            if subscription in self.assigned or subscription.error or self.closed:
                return
            tick = subscription.place.next_tick
            feed = self.current_feed(math.inf if is_current else tick)
            self.assigned[subscription] = feed or Feed(
                self, subscription.connection, tick, is_current
            )

    def unsubscribe(self, subscription: Subscription) -> None:
        detect_fork()
        with self.lock:
            self.assigned.pop(subscription, None)

    def reselect(self, subscription: Subscription, selection: Selection) -> None:
        """Replace the selection for all changes that have not been queued or skipped yet."""
        detect_fork()
        with self.lock:
            subscription.demand = subscription.demand._replace(selection=selection)

    def current_feed(self, tick: float, other_than: Feed | None = None) -> Feed | None:
        """Return a feed that keeps up with the writes and has not passed a tick."""
        for feed in self.running:
            if feed is not other_than and feed.is_current and feed.tick <= tick:
                return feed
        return None

    def close(self) -> None:
        detect_fork()
        with self.lock:
            self.closed = True
            subscriptions, feeds = list(self.assigned), list(self.running)
            self.assigned.clear()
        for subscription in subscriptions:
            subscription.wake()
        deadline = time.monotonic() + JOIN_TIMEOUT
        for feed in feeds:
            feed.thread.join(max(deadline - time.monotonic(), 0))


class _Barrier(NamedTuple):
    """A place after all writes that were acknowledged before a time."""

    time: float
    place: Place


class Feed:
    """A thread that reads one stream, for as long as it has subscriptions in use.

    A subscription that needs other changes or earlier ones receives nothing until the
    stream is reopened. The stream makes progress in between, however often that is required.

    Attributes:
        tick: The changes of all earlier ticks have been published.
        is_current: Whether it keeps up with the writes.
    """

    def __init__(self, feeds: Feeds, connection: Connection, tick: int, is_current: bool) -> None:
        self.tick, self.is_current = tick, is_current
        self._feeds, self._connection = feeds, connection
        self._stream: Stream | None = None
        self._barrier: _Barrier | None = None
        self._opened = self._advanced = time.monotonic()
        self._first_tick = self._latest_tick = self._nudged_tick = 0
        # Not a BackgroundThread: under gevent, the driver's sockets belong to one native thread.
        self.thread = threading.Thread(target=self._run, name="velocity-feed", daemon=True)
        self.thread.start()
        feeds.running.add(self)

    def _members(self) -> list[Subscription]:
        return [each for each, feed in self._feeds.assigned.items() if feed is self]

    def _run(self) -> None:
        succeeded = time.monotonic()
        try:
            while True:
                try:
                    if not self._step():
                        return
                    succeeded = time.monotonic()
                except UnavailableError:
                    if time.monotonic() - succeeded >= self._connection.timeout:
                        raise
                    self._close_stream()
                    time.sleep(RETRY_DELAY)
        except Exception as error:
            self._end(error)
        finally:
            self._close_stream()

    def _end(self, error: Exception | None = None) -> None:
        """Release the subscriptions. Those without an error subscribe again when they are used."""
        with self._feeds.lock:
            self._feeds.running.discard(self)
            for member in self._members():
                del self._feeds.assigned[member]
                if not isinstance(error, HistoryLostError) or member.place.next_tick <= self.tick:
                    member.error = error
                member.wake()

    def _step(self) -> bool:
        """Read and publish at most one change. Return False if the feed has ended."""
        with self._feeds.lock:
            members = self._members()
            in_use = [each for each in members if time.monotonic() - each.used < LINGER]
            if not in_use:
                self._end()
                return False
            if all(each.is_full for each in in_use):
                self.is_current, members = False, []
            for member in [each for each in members if each.is_full]:
                del self._feeds.assigned[member]  # it subscribes again when its queue is empty
                members.remove(member)
        if not members:
            time.sleep(WAIT)
            return True
        stream, served = self._stream_for(members)
        self._prompt_shards(any(each.requested > each.caught_up for each in members))
        # A feed that is behind may have to scan much of the oplog for one change.
        change = stream.read(None if self.is_current else math.inf)
        self._latest_tick = stream.latest_tick
        renamed = {each for each in served if each.is_renamed()}
        with self._feeds.lock:
            for member in renamed:
                self._feeds.unsubscribe(member)
                member.error = collection_dropped_error(member.name)
                member.wake()
            self._advance(change, stream.tick)
            unchanged = (each for each, demand in served.items() if each.demand is demand)
            self._publish(change, [each for each in unchanged if each not in renamed])
            self._merge()
        if not stream.alive:
            self._close_stream()
        return True

    def _stream_for(self, members: list[Subscription]) -> tuple[Stream, dict[Subscription, Demand]]:
        """Return the stream to read, and the members that have missed none of its changes."""
        demands = {each: each.demand for each in members}
        if stream := self._stream:
            served = {m: its for m, its in demands.items() if stream.has_all_after(its, m.place)}
            serves_all, age = len(served) == len(members), time.monotonic() - self._opened
            age_min = SURPLUS_MAX if serves_all else STREAM_MIN
            must_continue = self.tick == self._first_tick or age < age_min or stream.has_unread
            if must_continue or (serves_all and stream.was_opened_for([*demands.values()])):
                return stream, served
            self._close_stream()
        self.tick = self._first_tick = min(each.place.next_tick for each in members)
        self._stream = Stream(self._connection, [*demands.values()], self.tick)
        self._opened = time.monotonic()
        return self._stream, demands

    def _prompt_shards(self, needs_barrier: bool) -> None:
        """Set a barrier, or nudge the shards if they may be holding back a change.

        A cluster time beyond that of the last nudge reveals a write. One that was concurrent with
        the nudge can go unnoticed, so a stream that stands still is also nudged periodically.
        """
        now = time.monotonic()
        if needs_barrier and self._barrier is None:
            self._barrier = _Barrier(now, Place(clock.current_sequence(self._connection)))
        elif self._connection.is_sharded:
            written = self._latest_tick > self._nudged_tick
            if now - self._advanced >= (NUDGE_INTERVAL_MIN if written else NUDGE_INTERVAL_MAX):
                self._nudged_tick = clock.nudge(self._connection, self._latest_tick)
                self._advanced = time.monotonic()

    def _advance(self, change: Change | None, tick: int) -> None:
        """Record the result of a read.

        A feed becomes current only where it finds no change. Otherwise the others would merge with
        that of a slow watch, and read each burst of writes again and again.
        """
        has_moved = tick > self.tick
        if change is not None or has_moved:
            self._advanced = time.monotonic()
        keeps_up = self.is_current or (change is None and has_moved)
        self.tick, self.is_current = tick, keeps_up and self._latest_tick - tick <= LAG_MAX

    def _publish(self, change: Change | None, served: list[Subscription]) -> None:
        passed, reached = before(self.tick), None
        if self._barrier is not None and passed >= self._barrier.place:
            reached, self._barrier = self._barrier, None
        for member in served:
            if change is not None:
                member.offer(change)
            member.place = max(member.place, passed)
            if reached is not None:
                earlier, member.caught_up = member.caught_up, max(member.caught_up, reached.time)
                if member.requested > earlier:
                    member.wake()

    def _merge(self) -> None:
        """Hand the subscriptions to another current feed that is not ahead of this one."""
        if self.is_current and (other := self._feeds.current_feed(self.tick, other_than=self)):
            self._feeds.assigned.update(dict.fromkeys(self._members(), other))
            self._end()

    def _close_stream(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()
