"""Watches: the change streams of one backend.

A watch only takes changes from its subscription and filters them. All reading is done by feeds, so
a waiting watch holds no connection, and an interrupt cannot disturb the driver.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from operator import length_hint
from typing import Any, NamedTuple

from velocity._core.errors import (
    HistoryLostError,
    VelocityError,
    database_closed,
)
from velocity._core.filter import Filter
from velocity.py.api.reads.watch import SLICE, MakeEvent, Watch, removal_filter
from velocity.py.embedded.history_start import check_resumable
from velocity.py.language.id_field import ID
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.streams.changes import WATCH_AGAIN
from velocity.py.mongodb.streams.clock import SharedClock
from velocity.py.mongodb.streams.feeds import Feeds
from velocity.py.mongodb.streams.selection import Selection
from velocity.py.mongodb.streams.sequences import END, Place
from velocity.py.mongodb.streams.subscription import Subscription
from velocity.py.records.change_event import ChangeEvent


class Watches:
    def __init__(self) -> None:
        self._feeds = Feeds()
        self._clocks: dict[int, SharedClock] = defaultdict(SharedClock)  # by collection

    def open(
        self, source: Source, filter: Mapping[str, Any] | None, since: int | ChangeEvent | None
    ) -> Watch:
        clock = self._clocks[source.definition.number]
        return MongoWatch(_Watched(self._feeds, clock, source, filter), since)

    def close(self) -> None:
        self._feeds.close()


class MongoWatch(Watch):
    """A watch whose changes come from MongoDB."""

    def __init__(self, watched: _Watched, since: int | ChangeEvent | None) -> None:
        super().__init__(watched, watched.filter, since)

    def _narrow(self, filters: Sequence[Mapping[str, Any]] = (), ids: Sequence[str] = ()) -> None:
        by_id = {ID: {"$in": list(ids)}}
        documents = {"$or": [*filters, by_id]} if filters else by_id
        self._reader.reselect(Selection(documents, by_id))

    def _notify(self, callback: Callable[[], None]) -> bool:
        self._reader.notify(callback)
        return True

    def _wait_after(self, sequence: int, seconds: float) -> None:
        self._reader.wait(sequence, seconds)  # blocks on a lock, where a greenlet yields

    def _catch_up(self) -> bool:
        requested = time.monotonic()
        while True:
            is_complete = self._reader.wait_for_writes(requested)
            if self._poll() is None:
                return True
            if is_complete:
                return False


class _Watched(NamedTuple):
    """A collection with the interface Watchable, and the whole filter of its watch."""

    feeds: Feeds
    clock: SharedClock
    source: Source
    filter: Mapping[str, Any] | None

    def _change_reader(
        self, since: int | None, position: int | None, filter: Any, make: MakeEvent
    ) -> MongoReader:
        source = self.source
        compiled = None if filter is None else Filter(filter)
        whole = self.filter or {}
        selection = Selection(whole, removal_filter(whole))
        now = self.clock.current_sequence(source)  # a later drop is in the stream
        if since is not None and since > now:
            raise HistoryLostError(
                f"since={since} is beyond the end of the log (sequence {now}): it came from "
                f"another database. {WATCH_AGAIN}"
            )
        if since:
            check_resumable(source.definition.name, source.definition.unpacked, since, lambda: now)
        start = Place(now if since is None else since, END if position is None else position)
        subscription = Subscription(source, selection, start)
        self.feeds.subscribe(subscription, is_current=since is None)
        reader = MongoReader(self.feeds, subscription, compiled, make)
        if since is not None:
            reader.check_history()
        return reader


class MongoReader:
    """The interface of the core's ChangeReader, over a subscription.

    An interrupt loses and repeats no event (api/reads/watch.py): an event and its place are stored
    with no call in between, and its change leaves the queue only afterwards.
    """

    def __init__(
        self, feeds: Feeds, subscription: Subscription, filter: Filter | None, make: MakeEvent
    ) -> None:
        self._feeds, self._subscription = feeds, subscription
        self._filter, self._make = filter, make
        self._ready: Iterator[ChangeEvent] = iter([])
        self._place = subscription.place  # of the last change that was taken from the queue
        self._reading = self._stopped = False

    def __iter__(self) -> Iterator[ChangeEvent]:
        return self._ready

    @property
    def sequence(self) -> int:
        """The sequence number up to which the feed has been read."""
        place = self._subscription.place
        if self._subscription.changes:
            place = self._place
        return max(place.sequence - (place.position != END), 0)

    def read(self) -> bool:
        """Make a change available for iteration without waiting. Return False if there is none."""
        if self._reading:  # in a signal handler
            return length_hint(self._ready) > 0
        self._check_open()
        try:
            self._reading = True
            self._subscription.used = time.monotonic()
            while not length_hint(self._ready):
                if not self._subscription.changes:
                    self._raise_error()
                    self._subscribe()
                    return False
                self._take()
            return True
        finally:
            self._reading = False

    def _take(self) -> None:
        change, _ = self._subscription.changes[0]
        if change.place > self._place:
            event = change.outcome
            if isinstance(event, VelocityError):
                raise copy(event)
            self._ready, self._place = iter(self._selected(event)), change.place
        self._subscription.changes.popleft()

    def _selected(self, event: ChangeEvent) -> list[ChangeEvent]:
        document = event.document
        if self._filter and document is not None and not self._filter.matches(document.fields):
            return []
        made = self._make(
            event.kind, event.id, document, event.version, event.sequence, event.position
        )
        return [] if made is None else [made]

    def wait(self, sequence: int, seconds: float) -> bool:
        """Block until there may be changes to read, or until `stop`. Return False on timeout."""
        self._subscribe()
        return self._subscription.wait(self._is_readable, seconds)

    def notify(self, callback: Callable[[], None]) -> None:
        self._subscription.on_wake = callback
        self._subscribe()
        if self._is_readable():
            callback()

    def reselect(self, selection: Selection) -> None:
        self._feeds.reselect(self._subscription, selection)

    def wait_for_writes(self, requested: float) -> bool:
        """Wait for one slice, or until there may be changes to read.

        Return whether all writes that were acknowledged before the time `requested` are queued.
        """
        subscription = self._subscription
        subscription.requested = max(subscription.requested, requested)
        self._subscribe()
        subscription.wait(lambda: subscription.caught_up >= requested or self._is_readable(), SLICE)
        return subscription.caught_up >= requested

    def check_history(self) -> None:
        """Wait for the feed's first result. Raises HistoryLostError if it cannot start."""
        requested = time.monotonic()
        while not self.wait_for_writes(requested) and not self._subscription.changes:
            self._check_open()
            self._raise_error()

    def stop(self) -> None:
        """End the current and all future waits, and stop receiving changes."""
        self._stopped = True
        self._ready = iter([])
        self._feeds.unsubscribe(self._subscription)
        self._subscription.wake()

    def _is_readable(self) -> bool:
        subscription = self._subscription
        has_result = length_hint(self._ready) or subscription.changes or subscription.error
        return bool(has_result or self._stopped or self._feeds.closed)

    def _subscribe(self) -> None:
        if not self._stopped and not self._subscription.changes:
            self._feeds.subscribe(self._subscription)

    def _check_open(self) -> None:
        if self._feeds.closed:
            raise database_closed()

    def _raise_error(self) -> None:
        """Raise the error that ended the subscription, once. The next read starts another feed."""
        if error := self._subscription.error:
            self._subscription.error = None
            raise copy(error) from error
