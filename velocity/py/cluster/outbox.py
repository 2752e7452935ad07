"""What a node has written to eventual collections, and other nodes still have to get.

The change feed says which documents were written here. Of each only the newest write is sent. Where
the feed does not go back far enough, a look at all documents finds those that are newer than what
was sent last.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import ChangeReader, Engine
from velocity._core.errors import ConflictError, HistoryLostError
from velocity.py.cluster.eventual import clock_of
from velocity.py.cluster.merging import Merger, Write, made

MARK = "mark"  # the document whose stamp is what a node promises; it says what of the feed was sent
BYTES = 1 << 20  # of documents that are sent together, unless one is larger
COUNT = 2000
AHEAD = 10  # times as many documents are read of the feed at once: later writes replace earlier
QUIET = 1.0  # seconds after which a node without writes says that it has none

Parcel = tuple[int, list[Any]]  # as Merger.merge takes it
Sized = tuple[Write, int]  # with its bytes


class _Room:
    """For what is sent or read together."""

    def __init__(self, times: int = 1) -> None:
        self.bytes, self.count = times * BYTES, times * COUNT
        self.whole = True  # it has all that was written before the promise

    @property
    def left(self) -> bool:
        return self.bytes > 0 and self.count > 0

    def take(self, size: int) -> None:
        self.bytes -= size
        self.count -= 1


def _read(
    reader: ChangeReader, promise: int, room: _Room, counts: Callable[[Document], bool]
) -> dict[str, Document]:
    """The last of each id that counts, up to the promise or until there is no room. One that has
    expired since is sent with its expiry."""
    found: dict[str, Document] = {}
    later = False
    while not later and room.left and reader.read():
        for _, id, document, _, _, _ in reader:
            if document is None:
                continue
            later = later or document._stamp > promise
            if counts(document):
                if id in found:
                    room.bytes -= document.__sizeof__() - found[id].__sizeof__()
                else:
                    room.take(document.__sizeof__())
                found[id] = document
    return found


class Outbox:
    """One thread uses it."""

    def __init__(self, merger: Merger, clock: Callable[[], float] = time.monotonic) -> None:
        self._merger, self._db, self._clock = merger, merger.db, clock
        mark = self._db.own.get(MARK)
        self._places: dict[str, int] = dict(mark["places"]) if mark else {}
        self._readers: dict[int, list[ChangeReader]] = {}  # by the collections' numbers
        self._unsent: dict[int, list[Sized]] = {}  # found, and still to be sent; the next is last
        self._quiet = clock()

    def pack(self) -> Parcel | None:
        """What is to be sent next; None: nothing."""
        numbers = self._db.numbers
        for number in set(self._readers) - set(numbers.values()):
            del self._readers[number]
        for name, number in numbers.items():
            if number not in self._readers:
                self._open(name, number)
        readers = [reader for both in self._readers.values() for reader in both]
        news = self.has_more() or any(reader.read() for reader in readers)
        asked = self._merger.asked and self._clock() > self._quiet + QUIET
        if not news and not asked:
            return None
        self._merger.asked = False
        self._db.own.put(MARK, {"places": self._places})
        promise = self._db.own[MARK]._stamp
        room = _Room()
        groups = [
            [name, number, list(map(list, self._next(name, number, promise, room)))]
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

    def _open(self, name: str, number: int) -> None:
        place = self._places.get(str(number))
        followed = self._db.collection(name), self._db.notes(name)
        if place is not None:
            try:
                self._readers[number] = [ChangeReader(each, place) for each in followed]
                return
            except HistoryLostError:
                pass
        self._readers[number] = [ChangeReader(each) for each in followed]
        sent = self._merger.sent.get(self._merger.name, 0)
        self._unsent[number] = [
            (write, sys.getsizeof(write.fields))
            for write in self._merger.writes(name)
            if write.node == self._merger.name and write.clock > sent
        ]

    def _next(self, name: str, number: int, promise: int, room: _Room) -> list[Write]:
        """The next writes of a collection, until nothing is left from before the promise, or there
        is no room."""
        if room.left and not self._unsent.get(number):
            ahead = _Room(AHEAD)
            self._unsent[number] = self._newest(name, number, promise, ahead)[::-1]
            room.whole &= ahead.left
        else:
            room.whole = False
        found, taken = self._unsent.get(number, []), []
        while found and room.left:
            write, size = found.pop()
            room.take(size)
            taken.append(write)
        room.whole &= not found
        return taken

    def _newest(self, name: str, number: int, promise: int, room: _Room) -> list[Sized]:
        """Of each document that the feed has next, the last write that was made here."""
        documents, notes = self._readers[number]
        written = _read(documents, promise, room, lambda document: True)
        newest = {w.id: (w, written[w.id].__sizeof__()) for w in self._own(name, written)}
        for id, note in _read(notes, promise, room, lambda note: "clock" not in note).items():
            if id not in newest or newest[id][0].clock <= note._stamp:
                newest[id] = Write(id, note._stamp, note["node"]), sys.getsizeof(note)
        return list(newest.values())

    def _own(self, name: str, found: dict[str, Document]) -> Iterator[Write]:
        """Those of the documents that were written here, and not replaced since."""
        collection, notes = self._db.collection(name), self._db.notes(name)
        node, sent = self._merger.name, self._merger.sent.get(self._merger.name, 0)
        for document, note in zip(found.values(), notes.get_many(found)):
            clock = clock_of(document, note, node)
            if clock == (document._stamp, node) and clock[0] > sent:
                if document.expires is not None:
                    self._note(collection, notes, document, 0 if note is None else note._stamp)
                yield made(document, clock)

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
