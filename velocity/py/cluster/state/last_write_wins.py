"""Last-write-wins merging of the eventual writes that arrive through the Raft log.

A merge call contains a node's writes and its watermark: every write that the node sends later has a
greater clock. Once the watermarks of all members have passed a clock record (such as a tombstone),
no older write can arrive, and the record is garbage collected. The horizon is the greatest clock
that the watermarks of all members have ever reached.
"""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import ChangeReader, LastWriteWinsBatch, coalesce_changes, set_fixed_time
from velocity._core.errors import (
    ConflictError,
    HistoryLostError,
    MemoryLimitError,
    SchemaError,
    StorageError,
)
from velocity._core.loggers import logger
from velocity.py.api.writes.attempts import Attempts
from velocity.py.cluster.raft.members import APPLIED, MEMBERS, Members
from velocity.py.cluster.state.chunks import ChunkStore
from velocity.py.cluster.state.clocks import Clock, clock_of, is_delivered, is_rewrite, origin_of
from velocity.py.cluster.state.eventual import EventualDatabase, Layout
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.wire.values import decode_value, encode_value

BATCH_SIZE = 256  # writes per engine batch
# The document that stores the feed positions sent so far. Its stamp is the node's next watermark.
WATERMARK = "mark"


class Write(NamedTuple):
    """One node's write of a document. `fields` is None for a deletion."""

    id: str
    clock: int
    node: str
    version: int = 0
    created: int = 0  # ns since 1970
    expiry: int = 0  # ns since 1970; 0 for never
    fields: dict[str, Any] | None = None

    @property
    def full_clock(self) -> Clock:
        return self.clock, self.node


WriteRow = Sequence[Any]  # a Write, or a list of its values


class Merger:
    """Merges writes from the log into the eventual collections of the node `name`."""

    def __init__(self, db: EventualDatabase, name: str) -> None:
        self.db, self.name = db, name
        self.chunks = ChunkStore(db.own)
        applied = db.own.get(APPLIED)
        # By node: every write that it has yet to send has a greater clock.
        self.watermarks: dict[str, int] = dict(applied["sent"]) if applied else {}
        # The index, term and configuration of the last merged entry.
        self.applied: tuple[int, int] = (applied["index"], applied["term"]) if applied else (0, 0)
        known = db.own.get(MEMBERS)
        self.members = Members.from_dict(known.fields) if known else Members()
        self.horizon: int = applied.get("horizon", 0) if applied else 0
        self._advance_horizon()
        # Whether the other nodes need a new watermark from this one to collect garbage.
        self.watermark_needed = any(len(db.clock_records(name)) for name in db.numbers)
        self._collected_to = 0  # no clock record is older than this
        # The sequences of the merger's own batches, which the outbox skips and then prunes.
        self.merged_sequences: set[int] = set()

    def merge(self, node: str, watermark: int, groups: Sequence[Any]) -> None:
        """Merge the writes that `node` has sent.

        Each group is (collection name, number, writes).
        """
        numbers = self.db.numbers
        for name, number, writes in groups:
            if numbers.get(name) == number:  # otherwise the collection was dropped
                if not watermark:  # as in every call with rewrites
                    writes = self._without_revivals(name, writes)
                for start in range(0, len(writes), BATCH_SIZE):
                    self.merge_encoded(name, writes[start : start + BATCH_SIZE])
        self.watermarks[node] = max(watermark, self.watermarks.get(node, 0))
        self.watermark_needed = self.watermark_needed or bool(groups)

    def _without_revivals(self, name: str, writes: list[bytes]) -> list[bytes]:
        """Omit the rewrites of documents that this node has received and no longer has.

        Their tombstones may be gone, and an unsent write that has expired leaves none.
        """
        if not writes or not is_rewrite(Write(*decode_value(writes[0])).full_clock):
            return writes  # a group has only rewrites, or none
        collection, clock_records = self.db.documents(name), self.db.clock_records(name)

        def revives(write: Write) -> bool:
            if write.id in collection:
                return False
            base = write.clock, origin_of(write.full_clock)
            known = clock_of(None, clock_records.get(write.id), self.name)
            return known >= base or is_delivered(base, self.watermarks)

        return [each for each in writes if not revives(Write(*decode_value(each)))]

    def arrange(self, layout: Layout, names: Iterable[str] | None = None) -> None:
        """As EventualDatabase.arrange, and apply new schemas to the unsent writes."""
        for name in self.db.arrange(layout, names):
            rewriter = self.db.backend.rewriter(self.db.documents(name))
            for id in self._unsent_ids(name):
                # After an error, it is sent as it is.
                with suppress(ConflictError, MemoryLimitError, SchemaError, StorageError):
                    rewriter.fill([id])

    def _unsent_ids(self, name: str) -> list[str]:
        """Return the documents that were written here, and that other nodes may lack."""
        sent, clock_records = self.watermarks.get(self.name, 0), self.db.clock_records(name)
        recent = (each for each in self._recently_written(name) if each._stamp > sent)
        return [
            each.id
            for each in recent
            if origin_of(clock_of(each, clock_records.get(each.id), self.name)) == self.name
        ]

    def _recently_written(self, name: str) -> Iterator[Document]:
        """Return the documents written since the outbox's stored position, or else all."""
        collection = self.db.documents(name)
        mark: Mapping[str, Any] = self.db.own.get(WATERMARK, {})
        position = mark.get("places", {}).get(str(self.db.numbers[name]), mark.get("rest"))
        if position is not None:
            written: dict[str, Document] = {}
            with suppress(HistoryLostError):
                reader, end = ChangeReader(collection, position), ChangeReader(collection).sequence
                while reader.sequence < end and reader.read():
                    coalesce_changes(reader, written)
                return (each for each in collection.get_many(list(written)) if each is not None)
        return collection.scan()

    def _advance_horizon(self) -> None:
        reached = min((self.watermarks.get(name, 0) for name in self.members.all), default=0)
        self.horizon = max(self.horizon, reached)  # a new member has no watermark yet

    def store(self) -> None:
        """Store the applied index and the watermarks. All later stamps exceed the watermarks."""
        self._advance_horizon()
        index, term = self.applied
        state = {
            "index": index,
            "term": term,
            "sent": self.watermarks,
            "horizon": self.horizon,
            "node": self.name,
        }
        documents = [(APPLIED, state), (MEMBERS, self.members.to_dict())]
        with self.stamps_after(max(self.watermarks.values(), default=0)):
            self.db.own.put_many(documents)

    @contextmanager
    def stamps_after(self, clock: int) -> Iterator[None]:
        """Give this thread's writes within the block stamps greater than `clock`."""
        if clock >= time.time_ns():
            set_fixed_time(clock + 1)
        try:
            yield
        finally:
            set_fixed_time(0)

    def merge_rows(self, name: str, writes: Sequence[WriteRow]) -> None:
        """Apply those of `writes` that are newer than the local documents."""
        self.merge_encoded(name, [encode_value([*write]) for write in writes])

    def merge_encoded(self, name: str, writes: list[bytes]) -> None:
        """Like `merge_rows`, for encoded writes."""
        collection, clock_records = self.db.documents(name), self.db.clock_records(name)
        self.watermark_needed = True
        with Attempts("the merge of writes", [collection, clock_records]) as attempts:
            while attempts.begin():
                try:
                    merge = LastWriteWinsBatch(
                        collection, clock_records, writes, self._wins, decode_value
                    )
                    with self.stamps_after(merge.newest):
                        self.merged_sequences.add(merge.apply())
                    return
                except ConflictError:  # a concurrent local write changed one of the documents
                    if len(writes) > 1:
                        middle = len(writes) // 2
                        self.merge_encoded(name, writes[:middle])
                        writes = writes[middle:]
                except SchemaError as error:
                    self._merge_rejected(name, writes, error)
                    return

    def _merge_rejected(self, name: str, writes: list[bytes], error: SchemaError) -> None:
        """Merge writes of which this node rejects one that another node has accepted."""
        collection = self.db.documents(name)
        if collection.indexes:
            with self.db.reindexed(collection):
                self.merge_encoded(name, writes)
        elif len(writes) > 1:
            for write in writes:
                self.merge_encoded(name, [write])
        else:  # an older release has accepted it by its stored size (write/size_limit.h)
            logger.error(
                "node %s has skipped a write of another node: %s. Write a smaller document",
                self.name,
                error,
            )

    def _wins(
        self, clock: int, node: str, document: Document | None, record: Document | None
    ) -> bool:
        return (clock, node) > clock_of(document, record, self.name)

    def collect_garbage(self, members: Sequence[str]) -> None:
        """Remove the clock records that are older than the watermarks of all members."""
        limit = min((self.watermarks.get(name, 0) for name in members), default=0)
        if limit <= self._collected_to:  # records created since the last collection are newer
            return
        for clock_records in filter(len, self.db.backend.clock_records.copy().values()):
            old = (record for record in clock_records.scan() if record._stamp < limit)
            while batch := list(islice(old, BATCH_SIZE)):
                self.drop(clock_records, batch)
        self._collected_to = limit

    def drop(self, collection: EmbeddedCollection, documents: Sequence[Document]) -> None:
        """Delete the documents that are unchanged, without writing tombstones."""
        ops = [("delete", collection, each.id, None, None, each._stamp) for each in documents]
        try:
            self.merged_sequences.add(collection._engine.apply_sequenced(ops))
        except ConflictError:
            if len(documents) > 1:
                for each in documents:
                    self.drop(collection, [each])

    def writes(self, name: str) -> Iterator[Write]:
        """Yield the last write of every document and tombstone in a collection."""
        collection, clock_records = self.db.documents(name), self.db.clock_records(name)
        documents, records = collection.scan(), clock_records.scan()
        while batch := list(islice(documents, BATCH_SIZE)):
            ids = [each.id for each in batch]
            clocks, current = clock_records.get_many(ids), collection.get_many(ids)
            for document, record, now in zip(batch, clocks, current):
                # A document that was deleted meanwhile must not get the clock of its tombstone.
                if now is not None or record is None:
                    yield Write(*write_row(document, *clock_of(document, record, self.name)))
        while batch := list(islice(records, BATCH_SIZE)):
            found = collection.get_many(each.id for each in batch)
            for tombstone in (each for each, document in zip(batch, found) if document is None):
                clock, node = clock_of(None, tombstone, self.name)
                yield Write(tombstone.id, clock, node)


def write_row(document: Document, clock: int, node: str) -> WriteRow:
    """Return the write that produced `document`."""
    created, _, expiry = document._times
    return [document.id, clock, node, document.version, created, expiry, document.to_dict()]
