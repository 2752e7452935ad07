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
from velocity.py.cluster.state.chunks import ChunkStore
from velocity.py.cluster.state.eventual import EventualDatabase, clock_of
from velocity.py.embedded.collection import Collection
from velocity.py.wire.values import spelled, unspelled

APPLIED = "at"  # the document that says up to where the log is merged
MEMBERS = "members"  # the document with the cluster's members as of there
BATCH_SIZE = 256  # writes in a batch


class Write(NamedTuple):
    """What a node has made of a document. fields: None when it is gone."""

    id: str
    clock: int
    node: str
    version: int = 0
    created: int = 0  # ns since 1970
    expiry: int = 0  # the same; 0: never
    fields: dict[str, Any] | None = None


WriteRow = Sequence[Any]  # a Write, or its values


class Merger:
    """Merges what the log brings into the eventual collections."""

    def __init__(self, db: EventualDatabase, name: str) -> None:
        """name: of this node."""
        self.db, self.name = db, name
        self.chunks = ChunkStore(db.own)
        applied = db.own.get(APPLIED)
        # By node: all that it has still to send is newer.
        self.watermarks: dict[str, int] = dict(applied["sent"]) if applied else {}
        # As of the newest entry that is merged: index and term, and who belonged to the cluster.
        self.applied: tuple[int, int] = (applied["index"], applied["term"]) if applied else (0, 0)
        known = db.own.get(MEMBERS)
        self.members = Members.from_dict(known.fields) if known else Members()
        # Others wait for this node to say that it has sent all.
        self.watermark_needed = any(len(db.clock_records(name)) for name in db.numbers)
        self._collected_to = 0  # no note is older
        self.merged_sequences: set[int] = (
            set()
        )  # sequences of its own, until the outbox has passed them

    def merge(self, node: str, watermark: int, groups: Sequence[Any]) -> None:
        """Take the writes that a node has sent. groups: of each collection its name, number and
        writes."""
        numbers = self.db.numbers
        for name, number, writes in groups:
            if numbers.get(name) == number:  # else it was dropped
                for start in range(0, len(writes), BATCH_SIZE):
                    self._merge_encoded(name, writes[start : start + BATCH_SIZE])
        self.watermarks[node] = max(watermark, self.watermarks.get(node, 0))
        self.watermark_needed = self.watermark_needed or bool(groups)

    def store(self) -> None:
        """Store up to where the log is merged. Stamps are from then on above all that it said."""
        index, term = self.applied
        state = {"index": index, "term": term, "sent": self.watermarks, "node": self.name}
        documents = [(APPLIED, state), (MEMBERS, self.members.to_dict())]
        with self.stamps_after(max(self.watermarks.values(), default=0)):
            self.db.own.put_many(documents)

    @contextmanager
    def stamps_after(self, clock: int) -> Iterator[None]:
        """What this thread writes meanwhile has a later stamp than that."""
        if clock >= time.time_ns():
            hold_clock(clock + 1)
        try:
            yield
        finally:
            hold_clock(0)

    def merge_rows(self, name: str, writes: Sequence[WriteRow]) -> None:
        """Store those that are newer than what is here."""
        self._merge_encoded(name, [spelled([*write]) for write in writes])

    def _merge_encoded(self, name: str, writes: list[bytes]) -> None:
        collection, clock_records = self.db.collection(name), self.db.clock_records(name)
        self.watermark_needed = True
        while True:
            try:
                merge = Merge(collection, clock_records, writes, self._wins, unspelled)
                with self.stamps_after(merge.newest):
                    self.merged_sequences.add(merge.apply())
                return
            except ConflictError:  # somebody here has written one of them meanwhile
                if len(writes) > 1:
                    middle = len(writes) // 2
                    self._merge_encoded(name, writes[:middle])
                    writes = writes[middle:]
            except SchemaError:  # an index does not take what another node has stored
                if not collection.indexes:
                    raise
                with self.db.reindexed(collection):
                    self._merge_encoded(name, writes)
                return

    def _wins(
        self, clock: int, node: str, document: Document | None, record: Document | None
    ) -> bool:
        return (clock, node) > clock_of(document, record, self.name)

    def collect_garbage(self, members: Sequence[str]) -> None:
        """Remove the notes that nothing to come can ask for."""
        limit = min((self.watermarks.get(name, 0) for name in members), default=0)
        if limit <= self._collected_to:  # notes that were made since are newer
            return
        for name in self.db.numbers:
            clock_records = self.db.clock_records(name)
            old = (record for record in clock_records.scan() if record._stamp < limit)
            while batch := list(islice(old, BATCH_SIZE)):
                self._drop(clock_records, batch)
        self._collected_to = limit

    def _drop(self, collection: Collection, documents: Sequence[Document]) -> None:
        """Remove those that are still as they were, without a note."""
        ops = [("delete", collection, each.id, None, None, each._stamp) for each in documents]
        try:
            self.merged_sequences.add(collection._engine.apply_sequenced(ops))
        except ConflictError:
            if len(documents) > 1:
                for each in documents:
                    self._drop(collection, [each])

    def install(self, source: Merger) -> None:
        """Have the state of another node, and what this one has made and not sent."""
        self.db.arrange(source.db.layout())
        for name in self.db.numbers:
            theirs = source.db.collection(name)
            writes = source.writes(name)
            while batch := list(islice(writes, BATCH_SIZE)):
                self.merge_rows(name, batch)
            self._drop_deleted(name, theirs, source.watermarks)
        for node, clock in source.watermarks.items():
            self.watermarks[node] = max(clock, self.watermarks.get(node, 0))
        self.applied, self.members = source.applied, source.members
        self.chunks.copy_from(source.db.own)
        self.store()

    def writes(self, name: str) -> Iterator[Write]:
        """All that this node knows of a collection's documents."""
        collection, clock_records = self.db.collection(name), self.db.clock_records(name)
        documents, records = collection.scan(), clock_records.scan()
        while batch := list(islice(documents, BATCH_SIZE)):
            for document, record in zip(batch, clock_records.get_many(each.id for each in batch)):
                yield Write(*write_row(document, *clock_of(document, record, self.name)))
        while batch := list(islice(records, BATCH_SIZE)):
            found = collection.get_many(each.id for each in batch)
            for tombstone in (each for each, document in zip(batch, found) if document is None):
                clock, node = clock_of(None, tombstone, self.name)
                yield Write(tombstone.id, clock, node)

    def _drop_deleted(self, name: str, theirs: Collection, watermarks: Mapping[str, int]) -> None:
        """Remove what the other node lacks, for it was deleted, but not what has not come there
        yet: this node has made it, or had it from the snapshot of who did."""
        collection, clock_records = self.db.collection(name), self.db.clock_records(name)
        documents = collection.scan()
        while batch := list(islice(documents, BATCH_SIZE)):
            ids = [each.id for each in batch]
            old = []
            for document, record, their_document in zip(
                batch, clock_records.get_many(ids), theirs.get_many(ids)
            ):
                clock, node = clock_of(document, record, self.name)
                if their_document is None and clock <= watermarks.get(node, 0):
                    old.append(document)
            self._drop(collection, old)


def write_row(document: Document, clock: int, node: str) -> WriteRow:
    """The write that has made a document."""
    created, _, expiry = document._times
    return [document.id, clock, node, document.version, created, expiry, document.to_dict()]
