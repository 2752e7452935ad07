"""Change streams of quorum and strong collections, whose positions are the same on every node.

An engine's own sequence numbers count its batches, which differ between nodes. The sequence number
of a change is therefore that of its call in the Raft log (sequences.py). Every batch stores the
marker (replica.py), from which the call of each change follows. A change's position counts the
earlier changes of its call in its collection.

The writes of a call share their timestamp, so a document that it deletes and inserts again would
repeat its revisions. The states before such a delete are visible only here. Their events get
revisions that are derived from their positions, and that match no stored document.

In this module a *frame* is the engine's sequence number of a batch.
"""

import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from itertools import groupby, takewhile
from operator import itemgetter, length_hint
from typing import Any, NamedTuple
from weakref import WeakValueDictionary

from velocity._core.document import Document, _copied
from velocity._core.engine import ChangeReader, written_collections
from velocity._core.errors import HistoryLostError, QueryError, database_closed
from velocity.py.api.database import VelocityDB
from velocity.py.api.reads.watch import MakeEvent
from velocity.py.api.writes.attempts import Attempts
from velocity.py.cluster.raft.members import APPLIED
from velocity.py.cluster.state.sequences import (
    CALL_BITS,
    Marker,
    Numbering,
    last_applied,
    last_begun,
    sequence_of,
)
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.embedded.history_start import check_resumable
from velocity.py.embedded.metadata import read_metadata
from velocity.py.embedded.write_feed import Written
from velocity.py.records.change_event import ChangeEvent
from velocity.py.rpc.session import handle_of
from velocity.py.runtime.threads import no_op
from velocity.py.values.clock import unused_stamp

FIRST_INDEX = 2  # of the first entry that can have calls

WHOLE = sys.maxsize  # as a position: after all changes of a call
BEGINNING = sequence_of(FIRST_INDEX, 0), WHOLE  # the position before all changes
SEEK_PRECISION = 1024  # frames; reading that many costs less than another step of the search
WATCH_AGAIN = "Read the collection again, then start a new change stream"

ChangePosition = tuple[int, int]  # a sequence number, and a position in its call
Change = tuple[Any, ...]  # kind, id, document, version, frame and timestamp
Deletes = dict[tuple[str, int], int]  # the position of the last delete, by id and timestamp


class Tip(NamedTuple):
    """The end of a replica's history."""

    db: VelocityDB
    meta: EmbeddedCollection
    first: int  # the frame of the first marker that begins a valid history
    frame: int
    applied: int  # the sequence number that follows the last applied entry
    begun: int  # `last_begun` at `frame`; above `applied` only before an interrupted entry resumes
    numbering: Numbering


class History:
    """The history of a replica, across snapshots. It is also its WriteFeed.

    Args:
        reading: Replica.reading.
    """

    tip: Tip

    def __init__(self, reading: Callable[[Callable[[Any], bool]], bool]) -> None:
        self.reading = reading
        self._lock = threading.Lock()
        # By the number of each collection that has a reader. It is notified of changes.
        self._conditions: WeakValueDictionary[int, threading.Condition] = WeakValueDictionary()
        self._any_written = threading.Condition(self._lock)  # notified along with each of those
        self._last_writes: dict[int, int] = {}  # `applied` after each one's last write, in order
        self.closed = False
        self.check_serving: Callable[[], object] = no_op  # raises if changes must not be delivered

    def advance(self, tip: Tip) -> None:
        """Publish the end of the history, and wake the readers of the changed collections."""
        with self._lock:
            changed = self._changed_until(tip) if self._conditions else []
            self.tip = tip
            for number in changed:
                if (condition := self._conditions.get(number)) is not None:
                    self._last_writes.pop(number, None)
                    self._last_writes[number] = tip.applied
                    condition.notify_all()
                    self._any_written.notify_all()

    def _changed_until(self, tip: Tip) -> list[int]:
        if tip.db is self.tip.db:
            return written_collections(tip.meta._engine, self.tip.frame)[1]
        self._last_writes.clear()
        return list(self._conditions)

    def close(self) -> None:
        with self._lock:
            self.closed = True
            for condition in (self._any_written, *self._conditions.values()):
                condition.notify_all()

    def follow(self, number: int) -> threading.Condition:
        """Record the writes to a collection while the result exists. They notify it."""
        with self._lock:
            return self._conditions.setdefault(number, threading.Condition(self._lock))

    def is_written_after(self, number: int, sequence: int) -> bool:
        return self._last_writes.get(number, 0) > sequence

    def written_after(self, sequence: int) -> Written:
        with self._lock:
            return Written(self.tip.applied, self._numbers_after(sequence))

    def wait(self, sequence: int, seconds: float) -> None:
        with self._lock:
            if not self.closed and not self._numbers_after(sequence):
                self._any_written.wait(seconds)
        if self.closed:
            raise database_closed()

    def _numbers_after(self, sequence: int) -> list[int]:
        newest_first = reversed(self._last_writes)
        return list(takewhile(lambda each: self.is_written_after(each, sequence), newest_first))

    def markers(
        self, tip: Tip, frame: int, subject: EmbeddedCollection | None = None
    ) -> ChangeReader:
        """Return a reader that yields (frame, marker) for the batches after `frame`.

        It may omit those that do not change `subject`.
        """

        def make(kind: str, id: str, marker: Document | None, *numbers: int) -> Any:
            return (numbers[1], marker) if id == APPLIED else None

        is_marker = {"calls": {"$exists": True}}
        return ChangeReader(tip.meta, frame, filter=is_marker, make=make, subject=subject)

    def seek(self, tip: Tip, sequence: int) -> int:
        """Return a frame that precedes all changes from `sequence` on. Raises HistoryLostError."""
        if sequence > tip.begun:
            return tip.frame
        low, floor = self._oldest(tip)
        if sequence <= floor:
            raise self.lost(tip)
        high = tip.frame
        while high - low > SEEK_PRECISION:
            middle = (low + high) // 2
            if self._next_marker(tip, middle)[1] < sequence:
                low = middle
            else:
                high = middle
        return low

    def lost(self, tip: Tip) -> HistoryLostError:
        """Return the error for discarded changes. The engine's own has a frame as its floor."""
        floor = self._oldest(tip)[1]
        return HistoryLostError(
            "this node no longer has the requested changes, because of compaction or a "
            f"snapshot (the lowest valid value of since is {floor}). {WATCH_AGAIN}",
            floor,
        )

    def _oldest(self, tip: Tip) -> tuple[int, int]:
        """Return `_next_marker` for the start of the retained history."""
        frame, attempts = tip.first - 1, Attempts("watch", cause="compactions of the log")
        while attempts.begin():
            try:
                return self._next_marker(tip, frame)
            except HistoryLostError as error:
                if error.floor is not None and error.floor <= frame:
                    raise
                frame = error.floor or frame

    def _next_marker(self, tip: Tip, frame: int) -> tuple[int, int]:
        """Return the frame and `last_begun` of the first marker after `frame`."""
        markers = self.markers(tip, frame)
        if not markers.read():
            return tip.frame, tip.begun
        found, marker = next(markers)
        return found, last_begun(marker)


def _deletes_in(changes: Iterable[Change]) -> Deletes:
    """A frame with several calls has one change of each, so their positions are irrelevant."""
    return {
        (id, stamp): position
        for position, (_, id, document, _, _, stamp) in enumerate(changes)
        if document is None
    }


def _superseded(document: Document, position: ChangePosition) -> Document:
    copy = _copied(document.id, document.to_dict(), document.version, document._times)
    return copy._as_revision(unused_stamp(repr(position).encode()))


class _Feed:
    """The changes of a collection in one open replica, and the markers of their batches."""

    def __init__(
        self, history: History, tip: Tip, collection: EmbeddedCollection, filter: Any, sequence: int
    ) -> None:
        self.db, self._collection = tip.db, collection
        self._filter = None if filter is None else collection._filter(filter)
        try:
            frame = history.seek(tip, sequence)
            self._changes = ChangeReader(collection, frame, stamped=True)
            self._marker_reader = history.markers(tip, frame, collection)
        except HistoryLostError:  # a compaction may end at any time
            raise history.lost(tip) from None
        self._markers: dict[int, Marker] = {}  # by frame
        self._deletes: dict[int, Deletes] = {}  # by frame
        self.pending: list[Change] = []  # changes that are read but not yet numbered
        self.last: ChangePosition = 0, 0  # of the change before those

    def fill(self) -> None:
        """Read more changes if none is pending. None is pending afterwards at the log's end."""
        if not self.pending and self._changes.read():
            self.pending.extend(self._changes)
        frames, read = {change[4] for change in self.pending}, self._changes.sequence
        self._deletes = {
            frame: self._deletes[frame]
            if frame in self._deletes
            else _deletes_in(changes if frame <= read else self._read_ahead(frame))
            for frame, changes in groupby(self.pending, itemgetter(4))
        }
        needed = max(frames | {read})
        while max(self._markers, default=0) < needed and self._marker_reader.read():
            self._markers.update(self._marker_reader)
            self._markers = {
                frame: marker
                for frame, marker in self._markers.items()
                if frame >= read or frame in frames
            }

    def _read_ahead(self, frame: int) -> Iterator[Change]:
        """Yield all changes of a frame that is too large to be pending at once."""
        reader = ChangeReader(self._collection, frame - 1, stamped=True)
        while reader.sequence < frame and reader.read():
            yield from takewhile(lambda change: change[4] == frame, reader)

    def is_deleted_later(self, id: str, frame: int, stamp: int, position: ChangePosition) -> bool:
        """Whether the call of a pending change deletes its document after it."""
        return self._deletes[frame].get((id, stamp), 0) > position[1]

    def sequence_of(self, frame: int, stamp: int) -> int:
        """Return a change's sequence number. The replica's clock advances by 1 ns per call."""
        marker = self._markers.get(frame)
        if marker is None:
            raise HistoryLostError(
                f"collection {self._collection.name!r} was changed outside the Raft log on this "
                f"node. {WATCH_AGAIN}"
            )
        if "loads" in marker or "progress" in marker:  # one call, which has stamps of its own
            return last_begun(marker)
        return int(last_applied(marker) + marker["calls"] + stamp - marker["clock"])

    def selects(self, document: Document | None) -> bool:
        if document is None or self._filter is None:
            return True
        return self._collection._matches(document, self._filter)

    def stop(self) -> None:
        self._changes.stop()
        self._marker_reader.stop()


class ReplicaReader:
    """The interface of the core's ChangeReader, for a collection of a replica.

    It delivers the changes of an entry once all of it is applied. An interrupt loses no event
    (api/reads/watch.py): each step is stored with no call in between.
    """

    def __init__(
        self,
        history: History,
        collection: EmbeddedCollection,
        since: int | None,
        position: int | None,
        filter: Any,
        make: MakeEvent,
    ) -> None:
        self._history, self._filter, self._make = history, filter, make
        self._named = collection.name, collection._number
        self._ready: Iterator[ChangeEvent] = iter([])
        self._stopped = False
        self._changed = history.follow(collection._number)
        tip = history.tip
        self._done = _start(tip, since, position)  # the changes up to here are read
        if since and not collection._is_legacy:
            end = tip.applied + (1 << CALL_BITS)  # with the entry that is being applied
            check_resumable(collection.name, read_metadata(collection), since, lambda: end)
        self._feed = self._open(tip)

    def _open(self, tip: Tip) -> _Feed:
        if self._done != BEGINNING and tip.numbering.skips(self._done[0]):  # also after a resync
            raise _foreign(self._done[0])
        collection = direct(handle_of(tip.db, *self._named))
        return _Feed(self._history, tip, collection, self._filter, self.sequence + 1)

    @property
    def sequence(self) -> int:
        """The sequence number up to which the feed has been read."""
        sequence, position = self._done
        return sequence if position == WHOLE else sequence - 1

    def __iter__(self) -> Iterator[ChangeEvent]:
        return self._ready

    def read(self) -> bool:
        """Make changes available for iteration without waiting. Return False if there are none."""
        while not length_hint(self._ready):
            if self._stopped or not self._history.reading(self._read_more):
                return length_hint(self._ready) > 0
        return True

    def _read_more(self, _: VelocityDB) -> bool:
        """Turn the next changes into events. Return whether more may be available."""
        tip = self._history.tip
        if tip.db is not self._feed.db:
            self._feed = self._open(tip)
        feed = self._feed
        try:
            feed.fill()
        except HistoryLostError:
            raise self._history.lost(self._history.tip) from None
        self._history.check_serving()
        pending, last, used = feed.pending, feed.last, 0
        events: list[ChangeEvent] = []
        more = bool(pending)
        for kind, id, document, version, frame, stamp in pending:
            sequence = feed.sequence_of(frame, stamp)
            if sequence > tip.applied:
                more = False
                break
            position = sequence, last[1] + 1 if sequence == last[0] else 0
            try:
                if position > self._done and feed.selects(document):
                    if document is not None and feed.is_deleted_later(id, frame, stamp, position):
                        document = _superseded(document, position)
                    event = self._make(kind, id, document, version, *position)
                    events += [] if event is None else [event]
            except QueryError:
                if not events:
                    raise
                break  # the earlier events are delivered first
            last, used = position, used + 1
        done = max(self._done, last if more else (tip.applied, WHOLE))
        ready, rest = iter(events), pending[used:]
        if feed.pending is pending and not self._stopped:  # else a signal handler has read further
            self._ready, self._done, feed.pending, feed.last = ready, done, rest, last
        return more

    def wait(self, sequence: int, seconds: float) -> bool:
        """Block until changes may follow `sequence`, until `stop`, or for `seconds`.

        Return whether to read again. Writes to other collections do not end the wait.
        """
        history, number = self._history, self._named[1]
        history.check_serving()

        def is_over() -> bool:
            return history.is_written_after(number, sequence) or self._stopped or history.closed

        with self._changed:
            return self._changed.wait_for(is_over, seconds) or history.tip.applied > sequence

    def stop(self) -> None:
        """End the current and all future waits, and discard the pending changes."""
        self._stopped, self._ready = True, iter([])
        self._feed.stop()
        with self._changed:
            self._changed.notify_all()


def _start(tip: Tip, since: int | None, position: int | None) -> ChangePosition:
    """Return the position after which a stream begins. Requires a read barrier before it."""
    if since is None:
        return tip.applied, WHOLE
    if since == 0:
        return BEGINNING
    if since > tip.applied:
        raise _foreign(since)
    return since, WHOLE if position is None else position


def _foreign(since: int) -> HistoryLostError:
    return HistoryLostError(
        f"since={since} is not a sequence number of this cluster's log: it came from before a "
        "restore or recovery, from another database, from a local or eventual collection, or from "
        f"a 0.1.0 node. {WATCH_AGAIN}"
    )
