"""The local writes to eventual collections that have yet to be replicated.

The change feed identifies the documents that were written on this node, and only the last write of
each is sent. If the feed's history is lost, a full scan finds the writes that are newer than this
node's last replicated watermark. Only the *active* collections are read: those that were written
since they were last found to have nothing to send.
"""

import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from itertools import islice
from operator import length_hint
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import (
    ChangeReader,
    coalesce_changes,
    pack_writes,
    wait_for_watched_write,
    written_collections,
)
from velocity._core.errors import ConflictError, HistoryLostError
from velocity.py.cluster.state.clocks import clock_of
from velocity.py.cluster.state.last_write_wins import WATERMARK, Merger, Write, WriteRow, write_row
from velocity.py.cluster.state.rewrite_outbox import RewriteOutbox
from velocity.py.wire.values import EncodedValue, encode_value

BATCH_BYTES = 1 << 20  # limit on the documents in one payload, unless a single one is larger
BATCH_COUNT = 2000
# Payloads' worth of changes that are read at once, so that later writes supersede earlier ones.
READ_AHEAD = 10
IDLE_INTERVAL = 1.0  # seconds after which a node without writes sends only a watermark

Payload = tuple[int, list[Any]]  # watermark and groups; once decoded, as for Merger.merge
Unsent = Document | Write  # a Document represents the local write that produced it

_DELETED_HERE = {"clock": {"$exists": False}}  # matches the tombstones of local deletes


class _Budget:
    """Limits the count and size of the writes that are sent or read together."""

    def __init__(self, times: int = 1) -> None:
        self.bytes, self.count = times * BATCH_BYTES, times * BATCH_COUNT
        self.complete = True  # every write before the watermark is included

    @property
    def remains(self) -> bool:
        return self.bytes > 0 and self.count > 0

    def spend(self, count: int, size: int) -> None:
        self.count -= count
        self.bytes -= size


def _read(reader: ChangeReader, watermark: int, budget: _Budget) -> dict[str, Document]:
    """Read the last change of each ID, until the watermark is passed or the budget is spent.

    A document that has expired since is sent with its expiry. The reader's buffer is always
    drained, because its sequence counts buffered changes as read.
    """
    found: dict[str, Document] = {}
    while reader.read():
        count, size, stamp = coalesce_changes(reader, found)
        budget.spend(count, size)
        if not budget.remains or stamp > watermark:
            break
    return found


class Outbox:
    """Collects local writes into payloads. Not thread-safe."""

    def __init__(self, merger: Merger, clock: Callable[[], float] = time.monotonic) -> None:
        self._merger, self._db, self._clock = merger, merger.db, clock
        mark: Mapping[str, Any] = self._db.own.get(WATERMARK, {})
        # The positions from which a restart reads: by number, or None if it must scan.
        self._positions: dict[str, int | None] = dict(mark.get("places", {}))
        self._rest: int | None = mark.get("rest")  # that of the collections that are not listed
        self._numbers: dict[str, int] = {}  # of the collections with readers, by name
        self._readers: dict[int, list[ChangeReader]] = {}  # by collection number
        self._sources: dict[int, str] = {}  # by the engine's number for each reader's collection
        self._active: dict[int, str] = {}  # their names, by number
        self._listed = 0  # the sequence up to which writes have made their collections active
        self._unsent: dict[int, list[Unsent]] = {}  # read but not yet sent, in reverse order
        # A sequence from before the creation of every collection that has no readers yet.
        self._start: ChangeReader | None = None  # at the end of the log when `pack` last began
        self._last_sent = clock()
        self._rewrites = RewriteOutbox(merger)

    def pack(self) -> Payload | None:
        """Return the next payload, or None if there is nothing to send."""
        self._follow_all()
        self._activate_written()
        readers = [reader for number in self._active for reader in self._readers[number]]
        has_writes = self.has_more() or any(reader.read() for reader in readers)
        self._prune_merged(min([self._listed, *(reader.sequence for reader in readers)]))
        watermark_due = (
            self._merger.watermark_needed and self._clock() > self._last_sent + IDLE_INTERVAL
        )
        if not has_writes:
            self._active.clear()
            if not watermark_due:
                return None
        self._merger.watermark_needed = False
        self._store_positions()
        watermark = self._db.own[WATERMARK]._stamp
        self._activate_written()  # the payload must have all writes before the watermark
        budget = _Budget()
        groups = [
            [name, number, self._next(name, number, watermark, budget)]
            for number, name in self._active.items()
        ]
        groups = [group for group in groups if group[2]]
        if self._rewrites.has_more():  # checked last: one may have superseded a write just read
            groups += self._rewrites.pack(BATCH_COUNT, BATCH_BYTES)
            budget.complete = False
            self._merger.watermark_needed = True
        if not groups and not watermark_due:  # all new changes came from other nodes
            self._merger.watermark_needed = True
            self.mark_sent()
            return None
        self._last_sent = self._clock()
        self._db.flush()  # a published watermark must survive a power failure
        return watermark if budget.complete else 0, groups

    def wait(self, seconds: float) -> None:
        """Wait up to `seconds` for a write that `pack` has not seen."""
        if self._start is not None:
            wait_for_watched_write(self._db.engine, self._start.sequence, seconds)

    def has_more(self) -> bool:
        """Whether some writes did not fit in the last payload."""
        has_writes = any(self._unsent.get(number) for number in self._active)
        return has_writes or self._rewrites.has_more()

    def mark_sent(self) -> None:
        """Record that the last payload from `pack` has been applied."""
        assert self._start is not None
        self._rewrites.mark_sent()
        positions: dict[str, int | None] = {}
        for number in list(self._active):
            key, readers = str(number), self._readers[number]
            if self._unsent.get(number) or any(map(length_hint, readers)):
                positions[key] = self._positions.get(key, self._rest)
            elif (position := min(reader.sequence for reader in readers)) < self._listed:
                positions[key] = position
            else:
                del self._active[number]
        would_scan = self._rest is None or None in self._positions.values()
        self._positions, self._rest = positions, self._start.sequence
        if would_scan:  # a scan after a restart misses expired writes
            self._store_positions()

    def _store_positions(self) -> None:
        self._db.own.put(WATERMARK, {"places": self._positions, "rest": self._rest})

    def _prune_merged(self, passed: int) -> None:
        merged = self._merger.merged_sequences
        merged -= {sequence for sequence in merged.copy() if sequence <= passed}

    def _activate_written(self) -> None:
        self._listed, written = written_collections(self._db.engine, self._listed)
        for name in filter(None, map(self._sources.get, written)):
            self._active[self._numbers[name]] = name

    def _follow_all(self) -> None:
        """Keep feed readers for exactly the current collections."""
        now = ChangeReader(self._db.own)
        if self._db.numbers != self._numbers:
            numbers = self._db.numbers.copy()
            for name, number in self._numbers.items() - numbers.items():
                self._close(name, number)
            for name in sorted(numbers.keys() - self._numbers.keys()):
                self._open(name, numbers[name])
        self._start = now

    def _follow(self, name: str, position: int | None) -> list[ChangeReader]:
        merged = self._merger.merged_sequences
        documents, clock_records = self._db.documents(name), self._db.clock_records(name)
        deletes = ChangeReader(clock_records, position, filter=_DELETED_HERE, skipped=merged)
        self._sources[documents._number] = self._sources[clock_records._number] = name
        return [ChangeReader(documents, position, skipped=merged), deletes]

    def _open(self, name: str, number: int) -> None:
        self._numbers[name], self._active[number] = number, name
        # Start before the collection's creation, because a scan would race with its first writes.
        position = self._rest if self._start is None else self._start.sequence
        if (position := self._positions.get(str(number), position)) is not None:
            with suppress(HistoryLostError):
                self._readers[number] = self._follow(name, position)
                return
        self._readers[number] = self._follow(name, None)
        self._positions[str(number)] = None
        sent = self._merger.watermarks.get(self._merger.name, 0)
        self._unsent[number] = [
            write
            for write in self._merger.writes(name)
            if write.node == self._merger.name and write.clock > sent
        ]

    def _close(self, name: str, number: int) -> None:
        del self._numbers[name], self._readers[number]
        self._active.pop(number, None)
        self._unsent.pop(number, None)
        self._sources = {source: each for source, each in self._sources.items() if each != name}

    def _next(
        self, name: str, number: int, watermark: int, budget: _Budget
    ) -> list[WriteRow] | EncodedValue:
        """Take a collection's next writes, until the watermark is reached or the budget is
        spent."""
        if budget.remains and not self._unsent.get(number):
            ahead = _Budget(READ_AHEAD)
            self._unsent[number] = self._newest(name, number, watermark, ahead)[::-1]
            budget.complete &= ahead.remains
        else:
            budget.complete = False
        found, node = self._unsent.get(number, []), self._merger.name
        taken: list[Unsent] = []
        size = 0
        for write in islice(reversed(found), max(budget.count, 0)):
            if size >= budget.bytes:
                break
            size += len(encode_value([*write])) if type(write) is Write else write.__sizeof__()
            taken.append(write)
        del found[len(found) - len(taken) :]
        budget.spend(len(taken), size)
        budget.complete &= not found
        if taken and (packed := pack_writes(taken, node)):
            return EncodedValue(packed)
        return [
            write_row(it, it._stamp, node) if isinstance(it, Document) else [*it] for it in taken
        ]

    def _newest(self, name: str, number: int, watermark: int, budget: _Budget) -> list[Unsent]:
        """Return the last local write of each document in the next part of the feed."""
        documents, clock_records = self._readers[number]
        written = _read(documents, watermark, budget)
        newest = self._local_writes(name, written)
        deleted: list[Unsent] = []
        for id, record in _read(clock_records, watermark, budget).items():
            if id not in newest or newest[id]._stamp <= record._stamp:
                newest.pop(id, None)
                deleted.append(Write(id, record._stamp, record["node"]))
        return [*newest.values(), *deleted]

    def _local_writes(self, name: str, found: dict[str, Document]) -> dict[str, Document]:
        """Return the documents in `found` that were written locally and not superseded since."""
        collection, clock_records = self._db.documents(name), self._db.clock_records(name)
        node, sent = self._merger.name, self._merger.watermarks.get(self._merger.name, 0)
        local = {}
        for (id, document), record in zip(found.items(), clock_records.get_many(list(found))):
            stamp = document._stamp
            if stamp > sent and (
                record is None or clock_of(document, record, node) == (stamp, node)
            ):
                if document.expires is not None:
                    self._record_clock(
                        collection, clock_records, document, 0 if record is None else record._stamp
                    )
                local[id] = document
        return local

    def _record_clock(
        self, collection: Any, clock_records: Any, document: Document, stamp: int
    ) -> None:
        """Store a document's clock so that it outlives its expiry: older writes may still
        arrive."""
        fields = {"clock": document._stamp, "node": self._merger.name}
        record = ("put", clock_records, document.id, fields, None, stamp)
        for expected in (document._stamp, 0):  # unchanged, or already expired
            check = "check", collection, document.id, None, None, expected
            try:
                clock_records._engine.apply([check, record])
                return
            except ConflictError:
                continue
