"""What a node has written to eventual collections, and other nodes still have to get.

The change feed says which documents were written here. Of each only the newest write is sent. Where
the feed does not go back far enough, a look at all documents finds those that are newer than what
was sent last.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import ChangeReader, Engine, keep_last, pack_writes
from velocity._core.errors import ConflictError, HistoryLostError
from velocity.py.cluster.state.eventual import clock_of
from velocity.py.cluster.state.last_write_wins import Merger, Row, Write, made
from velocity.py.wire.values import Spelled, spelled

MARK = "mark"  # the document whose stamp is what a node promises; it says what of the feed was sent
BYTES = 1 << 20  # of documents that are sent together, unless one is larger
COUNT = 2000
AHEAD = 10  # times as many documents are read of the feed at once: later writes replace earlier
QUIET = 1.0  # seconds after which a node without writes says that it has none

Parcel = tuple[int, list[Any]]  # as Merger.merge takes it, once it was encoded and decoded
Unsent = Document | Write  # a document stands for the write here that has made it

_DELETED_HERE = {"clock": {"$exists": False}}  # of notes


class _Room:
    """For what is sent or read together."""

    def __init__(self, times: int = 1) -> None:
        self.bytes, self.count = times * BYTES, times * COUNT
        self.whole = True  # it has all that was written before the promise

    @property
    def left(self) -> bool:
        return self.bytes > 0 and self.count > 0

    def take(self, count: int, size: int) -> None:
        self.count -= count
        self.bytes -= size


def _read(reader: ChangeReader, promise: int, room: _Room) -> dict[str, Document]:
    """The last of each id, up to the promise or until there is no room. One that has expired since
    is sent with its expiry. Nothing stays in the reader: its sequence counts that as read."""
    found: dict[str, Document] = {}
    while reader.read():
        count, size, stamp = keep_last(reader, found)
        room.take(count, size)
        if not room.left or stamp > promise:
            break
    return found


class Outbox:
    """One thread uses it."""

    def __init__(self, merger: Merger, clock: Callable[[], float] = time.monotonic) -> None:
        self._merger, self._db, self._clock = merger, merger.db, clock
        mark = self._db.own.get(MARK)
        self._places: dict[str, int] = dict(mark["places"]) if mark else {}
        self._readers: dict[int, list[ChangeReader]] = {}  # by the collections' numbers
        self._unsent: dict[int, list[Unsent]] = {}  # found, and still to be sent; the next is last
        self._before: int | None = None  # a sequence before all collections that have no readers
        self._quiet = clock()

    def pack(self) -> Parcel | None:
        """What is to be sent next; None: nothing."""
        numbers = self._follow_all()
        readers = [reader for both in self._readers.values() for reader in both]
        news = self.has_more() or any(reader.read() for reader in readers)
        self._forget_merged(min((reader.sequence for reader in readers), default=math.inf))
        asked = self._merger.asked and self._clock() > self._quiet + QUIET
        if not news and not asked:
            return None
        self._merger.asked = False
        self._db.own.put(MARK, {"places": self._places})
        promise = self._db.own[MARK]._stamp
        room = _Room()
        groups = [
            [name, number, self._next(name, number, promise, room)]
            for name, number in numbers.items()
        ]
        groups = [group for group in groups if group[2]]
        if not groups and not asked:  # what is new came from other nodes
            self._merger.asked = True
            self.sent()
            return None
        self._quiet = self._clock()
        self._db.flush()  # what a node has promised must outlast a power cut
        return promise if room.whole else 0, groups

    def wait(self, seconds: float) -> None:
        """Until something was written that `pack` has not seen, or for so long."""
        if self._before is not None:
            ChangeReader(self._db.own).wait(self._before, seconds)

    def has_more(self) -> bool:
        """Whether writes were found that had no room yet."""
        return any(self._unsent.get(number) for number in self._readers)

    def sent(self) -> None:
        """The log has what `pack` gave last."""
        before, self._places = self._places, {}
        for number, readers in self._readers.items():
            key = str(number)
            if not self._unsent.get(number):
                self._places[key] = min(reader.sequence for reader in readers)
            elif key in before:
                self._places[key] = before[key]

    def _forget_merged(self, passed: float) -> None:
        merged = self._merger.batches
        merged -= {sequence for sequence in merged.copy() if sequence <= passed}

    def _follow_all(self) -> dict[str, int]:
        """Have readers of the collections that there are. Returns their numbers."""
        now, numbers = ChangeReader(self._db.own).sequence, self._db.numbers
        for number in set(self._readers) - set(numbers.values()):
            del self._readers[number]
        for name, number in numbers.items():
            if number not in self._readers:
                self._open(name, number)
        self._before = now
        return numbers

    def _follow(self, name: str, place: int | None) -> list[ChangeReader]:
        merged = self._merger.batches
        notes = ChangeReader(self._db.notes(name), place, filter=_DELETED_HERE, passed=merged)
        return [ChangeReader(self._db.collection(name), place, passed=merged), notes]

    def _open(self, name: str, number: int) -> None:
        place = self._places.get(str(number), self._before)
        if place is not None:
            with suppress(HistoryLostError):
                self._readers[number] = self._follow(name, place)
                return
        self._readers[number] = self._follow(name, None)
        sent = self._merger.sent.get(self._merger.name, 0)
        self._unsent[number] = [
            write
            for write in self._merger.writes(name)
            if write.node == self._merger.name and write.clock > sent
        ]

    def _next(self, name: str, number: int, promise: int, room: _Room) -> list[Row] | Spelled:
        """The next writes of a collection, until nothing is left from before the promise, or there
        is no room."""
        if room.left and not self._unsent.get(number):
            ahead = _Room(AHEAD)
            self._unsent[number] = self._newest(name, number, promise, ahead)[::-1]
            room.whole &= ahead.left
        else:
            room.whole = False
        found, node = self._unsent.get(number, []), self._merger.name
        taken: list[Unsent] = []
        size = 0
        for write in islice(reversed(found), max(room.count, 0)):
            if size >= room.bytes:
                break
            size += len(spelled([*write])) if type(write) is Write else write.__sizeof__()
            taken.append(write)
        del found[len(found) - len(taken) :]
        room.take(len(taken), size)
        room.whole &= not found
        if taken and (packed := pack_writes(taken, node)):
            return Spelled(packed)
        return [made(it, it._stamp, node) if isinstance(it, Document) else [*it] for it in taken]

    def _newest(self, name: str, number: int, promise: int, room: _Room) -> list[Unsent]:
        """Of each document that the feed has next, the last write that was made here."""
        documents, notes = self._readers[number]
        written = _read(documents, promise, room)
        newest = self._own(name, written)
        deleted: list[Unsent] = []
        for id, note in _read(notes, promise, room).items():
            if id not in newest or newest[id]._stamp <= note._stamp:
                newest.pop(id, None)
                deleted.append(Write(id, note._stamp, note["node"]))
        return [*newest.values(), *deleted]

    def _own(self, name: str, found: dict[str, Document]) -> dict[str, Document]:
        """Those of the documents that were written here, and not replaced since."""
        collection, notes = self._db.collection(name), self._db.notes(name)
        node, sent = self._merger.name, self._merger.sent.get(self._merger.name, 0)
        own = {}
        for (id, document), note in zip(found.items(), notes.get_many(found)):
            stamp = document._stamp
            if stamp > sent and (note is None or clock_of(document, note, node) == (stamp, node)):
                if document.expires is not None:
                    self._note(collection, notes, document, 0 if note is None else note._stamp)
                own[id] = document
        return own

    def _note(self, collection: Any, notes: Any, document: Document, stamp: int) -> None:
        """Remember the clock of a document beyond its expiry, for older writes may still come."""
        about = {"clock": document._stamp, "node": self._merger.name}
        note = ("put", notes, document.id, about, None, stamp)
        for expected in (document._stamp, 0):  # it is there, or has expired
            check = "check", collection, document.id, None, None, expected
            try:
                Engine.apply(notes._engine, [check, note])
                return
            except ConflictError:
                continue
