"""The eventual collections in a Raft snapshot: the last write of every document, by ranges of ids.

The receiver merges each range into its own collections. It thus stores nothing twice, and keeps the
local writes that it has not sent. Merging is idempotent, and the applied index changes last, so an
interrupted installation is harmless.

Each range is read from its own engine snapshot, and is at least as new as the applied index.
"""

from collections.abc import Iterable, Iterator
from itertools import dropwhile, islice, takewhile
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity.py.api.collection import Collection
from velocity.py.cluster.raft.members import APPLIED, CLOCKS_PREFIX, EVENTUAL_META, MEMBERS, Members
from velocity.py.cluster.state.chunks import PREFIX as CHUNKS
from velocity.py.cluster.state.clocks import clock_of, is_delivered
from velocity.py.cluster.state.eventual import EventualDatabase, Layout
from velocity.py.cluster.state.last_write_wins import BATCH_SIZE, Merger, Write, write_row
from velocity.py.cluster.state.rewrites import MARKERS
from velocity.py.wire.values import encode_value

RANGE_BYTES = 1 << 20  # a range ends with the document that reaches this size


class Head(NamedTuple):
    """The first record."""

    applied: dict[str, Any]  # the document of `Merger.store`
    members: dict[str, Any]
    layout: Layout


class Range(NamedTuple):
    """The documents and tombstones of a collection whose ids are in (after, last]."""

    collection: str
    after: str
    last: str | None  # None: up to the end
    ids: list[str]  # of the documents
    writes: list[bytes]


class Internal(NamedTuple):
    """A document of the internal collection."""

    id: str
    fields: dict[str, Any]


Record = Head | Range | Internal


def records_of(db: EventualDatabase) -> Iterator[Record]:
    """Yield the records of a snapshot. The database may be changed meanwhile."""
    with db.snapshot() as state:
        own = state[EVENTUAL_META]
        applied, members = own[APPLIED].to_dict(), own[MEMBERS].to_dict()
        chunks = [Internal(each.id, each.to_dict()) for each in own.scan(prefix=CHUNKS)]
    layout = db.layout()
    yield Head(applied, members, layout)
    yield from chunks
    for name, (number, _) in layout.items():
        after: str | None = ""
        while after is not None and db.numbers.get(name) == number:  # else the log drops it
            with db.snapshot() as state:
                clock_records = state[f"{CLOCKS_PREFIX}{number}"]
                found = _read_range(state[name], clock_records, after, applied["node"])
            yield found
            after = found.last
    # The source's unsent rewrites may have superseded the receiver's unsent writes.
    for marker in db.own.scan(prefix=MARKERS):
        yield Internal(marker.id, marker.to_dict())


def _scan(collection: Collection, after: str, last: str | None = None) -> Iterator[Document]:
    documents = dropwhile(lambda each: each.id == after, collection.scan(start=after or None))
    return takewhile(lambda each: last is None or each.id <= last, documents)


def _read_range(collection: Collection, clock_records: Collection, after: str, node: str) -> Range:
    records = {each.id: each for each in islice(_scan(clock_records, after), BATCH_SIZE)}
    last = max(records) if len(records) == BATCH_SIZE else None
    ids, writes, size = [], [], 0
    for document in _scan(collection, after, last):
        clock = clock_of(document, records.pop(document.id, None), node)
        ids.append(document.id)
        writes.append(encode_value(write_row(document, *clock)))
        size += len(writes[-1])
        if size >= RANGE_BYTES or len(ids) == BATCH_SIZE:
            last = document.id
            break
    for id, tombstone in records.items():
        if last is None or id <= last:
            writes.append(encode_value([*Write(id, *clock_of(None, tombstone, node))]))
    return Range(collection.name, after, last, ids, writes)


class Installation:
    """Merges the records of another node's snapshot. No entry may be applied until `finish`."""

    _head: Head

    def __init__(self, merger: Merger) -> None:
        self._merger = merger

    def add(self, record: Record) -> None:
        merger = self._merger
        if isinstance(record, Head):
            self._head = record
            merger.arrange(record.layout)
        elif isinstance(record, Internal):
            merger.db.own.put(record.id, record.fields)
        else:
            if record.writes:
                merger.merge_encoded(record.collection, record.writes)
            self._drop_deleted(record)

    def _drop_deleted(self, theirs: Range) -> None:
        """Delete the documents that are missing from a range because they were deleted.

        A document beyond the snapshot's watermark for its origin is kept, because it has not
        reached that node yet. It was written here, or came with a snapshot from its origin.
        """
        merger, present = self._merger, set(theirs.ids)
        collection = merger.db.documents(theirs.collection)
        clock_records = merger.db.clock_records(theirs.collection)
        for document in _scan(collection, theirs.after, theirs.last):
            if document.id not in present:
                clock = clock_of(document, clock_records.get(document.id), merger.name)
                if is_delivered(clock, self._head.applied["sent"]):
                    merger.drop(collection, [document])

    def finish(self) -> None:
        """Continue from the snapshot's position in the log."""
        merger, applied = self._merger, self._head.applied
        for node, clock in applied["sent"].items():
            merger.watermarks[node] = max(clock, merger.watermarks.get(node, 0))
        merger.applied = applied["index"], applied["term"]
        merger.members = Members.from_dict(self._head.members)
        merger.horizon = max(merger.horizon, applied.get("horizon", 0))
        merger.store()


def install(merger: Merger, records: Iterable[Record]) -> None:
    """Merge a complete snapshot."""
    installation = Installation(merger)
    for record in records:
        installation.add(record)
    installation.finish()
