"""What becomes of eventual writes when the log brings them: the newest one of a document stays.

An entry says: this node has made these writes, and what it makes from now on is newer than that
clock value. When all members have said so of a later value than a note has, nothing that is still
to come can be older, and the note goes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import Merge, hold_clock
from velocity._core.errors import ConflictError, SchemaError
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.chunks import Pieces
from velocity.py.cluster.state.eventual import EventualDatabase, clock_of
from velocity.py.embedded.collection import Collection
from velocity.py.wire.values import spelled, unspelled

AT = "at"  # the document that says up to where the log is merged
MEMBERS = "members"  # the document with the cluster's members as of there
TOGETHER = 256  # writes in a batch


class Write(NamedTuple):
    """What a node has made of a document. fields: None when it is gone."""

    id: str
    clock: int
    node: str
    version: int = 0
    created: int = 0  # ns since 1970
    expiry: int = 0  # the same; 0: never
    fields: dict[str, Any] | None = None


Row = Sequence[Any]  # a Write, or its values


class Merger:
    """Merges what the log brings into the eventual collections."""

    def __init__(self, db: EventualDatabase, name: str) -> None:
        """name: of this node."""
        self.db, self.name = db, name
        self.pieces = Pieces(db.own)
        at = db.own.get(AT)
        # By node: all that it has still to send is newer.
        self.sent: dict[str, int] = dict(at["sent"]) if at else {}
        # As of the newest entry that is merged: index and term, and who belonged to the cluster.
        self.applied: tuple[int, int] = (at["index"], at["term"]) if at else (0, 0)
        known = db.own.get(MEMBERS)
        self.members = Members.of(known.fields) if known else Members()
        # Others wait for this node to say that it has sent all.
        self.asked = any(len(db.notes(name)) for name in db.numbers)
        self._forgotten = 0  # no note is older
        self.batches: set[int] = set()  # sequences of its own, until the outbox has passed them

    def merge(self, node: str, upto: int, groups: Sequence[Any]) -> None:
        """Take the writes that a node has sent. groups: of each collection its name, number and
        writes."""
        numbers = self.db.numbers
        for name, number, writes in groups:
            if numbers.get(name) == number:  # else it was dropped
                for start in range(0, len(writes), TOGETHER):
                    self._take(name, writes[start : start + TOGETHER])
        self.sent[node] = max(upto, self.sent.get(node, 0))
        self.asked = self.asked or bool(groups)

    def store(self) -> None:
        """Store up to where the log is merged. Stamps are from then on above all that it said."""
        index, term = self.applied
        about = {"index": index, "term": term, "sent": self.sent, "node": self.name}
        documents = [(AT, about), (MEMBERS, self.members.plain())]
        with self.above(max(self.sent.values(), default=0)):
            self.db.own.put_many(documents)

    @contextmanager
    def above(self, clock: int) -> Iterator[None]:
        """What this thread writes meanwhile has a later stamp than that."""
        if clock >= time.time_ns():
            hold_clock(clock + 1)
        try:
            yield
        finally:
            hold_clock(0)

    def take(self, name: str, writes: Sequence[Row]) -> None:
        """Store those that are newer than what is here."""
        self._take(name, [spelled([*write]) for write in writes])

    def _take(self, name: str, writes: list[bytes]) -> None:
        collection, notes = self.db.collection(name), self.db.notes(name)
        self.asked = True
        while True:
            try:
                merge = Merge(collection, notes, writes, self._wins, unspelled)
                with self.above(merge.newest):
                    self.batches.add(merge.apply())
                return
            except ConflictError:  # somebody here has written one of them meanwhile
                if len(writes) > 1:
                    middle = len(writes) // 2
                    self._take(name, writes[:middle])
                    writes = writes[middle:]
            except SchemaError:  # an index does not take what another node has stored
                if not collection.indexes:
                    raise
                with self.db.reindexed(collection):
                    self._take(name, writes)
                return

    def _wins(
        self, clock: int, node: str, document: Document | None, note: Document | None
    ) -> bool:
        return (clock, node) > clock_of(document, note, self.name)

    def forget(self, members: Sequence[str]) -> None:
        """Remove the notes that nothing to come can ask for."""
        limit = min((self.sent.get(name, 0) for name in members), default=0)
        if limit <= self._forgotten:  # notes that were made since are newer
            return
        for name in self.db.numbers:
            notes = self.db.notes(name)
            old = (note for note in notes.scan() if note._stamp < limit)
            while chunk := list(islice(old, TOGETHER)):
                self._drop(notes, chunk)
        self._forgotten = limit

    def _drop(self, collection: Collection, documents: Sequence[Document]) -> None:
        """Remove those that are still as they were, without a note."""
        ops = [("delete", collection, each.id, None, None, each._stamp) for each in documents]
        try:
            self.batches.add(collection._engine.apply_sequenced(ops))
        except ConflictError:
            if len(documents) > 1:
                for each in documents:
                    self._drop(collection, [each])

    def adopt(self, source: Merger) -> None:
        """Have the state of another node, and what this one has made and not sent."""
        self.db.arrange(source.db.layout())
        for name in self.db.numbers:
            there = source.db.collection(name)
            writes = source.writes(name)
            while chunk := list(islice(writes, TOGETHER)):
                self.take(name, chunk)
            self._drop_sent(name, there, source.sent)
        for node, clock in source.sent.items():
            self.sent[node] = max(clock, self.sent.get(node, 0))
        self.applied, self.members = source.applied, source.members
        self.pieces.adopt(source.db.own)
        self.store()

    def writes(self, name: str) -> Iterator[Write]:
        """All that this node knows of a collection's documents."""
        collection, notes = self.db.collection(name), self.db.notes(name)
        documents, about = collection.scan(), notes.scan()
        while chunk := list(islice(documents, TOGETHER)):
            for document, note in zip(chunk, notes.get_many(each.id for each in chunk)):
                yield Write(*made(document, *clock_of(document, note, self.name)))
        while chunk := list(islice(about, TOGETHER)):
            found = collection.get_many(each.id for each in chunk)
            for gone in (each for each, document in zip(chunk, found) if document is None):
                clock, node = clock_of(None, gone, self.name)
                yield Write(gone.id, clock, node)

    def _drop_sent(self, name: str, there: Collection, sent: Mapping[str, int]) -> None:
        """Remove what the other node lacks, for it was deleted, but not what has not come there
        yet: this node has made it, or had it from the snapshot of who did."""
        collection, notes = self.db.collection(name), self.db.notes(name)
        documents = collection.scan()
        while chunk := list(islice(documents, TOGETHER)):
            ids = [each.id for each in chunk]
            old = []
            for document, note, its in zip(chunk, notes.get_many(ids), there.get_many(ids)):
                clock, node = clock_of(document, note, self.name)
                if its is None and clock <= sent.get(node, 0):
                    old.append(document)
            self._drop(collection, old)


def made(document: Document, clock: int, node: str) -> Row:
    """The write that has made a document."""
    created, _, expiry = document._times
    return [document.id, clock, node, document.version, created, expiry, document.to_dict()]
