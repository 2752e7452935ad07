"""The Raft state machine of a node, which holds all its replicated documents.

It has two parts. Quorum and strong collections are changed only by the log (replica.py). Eventual
collections are written locally, and the log delivers the writes of other nodes
(last_write_wins.py). Each part stores its own applied index. If one is behind after a crash,
entries are applied only to it until it has caught up.
"""

import os
import re
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from itertools import filterfalse, islice
from typing import Any

from velocity._core.engine import Engine
from velocity.py.api.methods import MERGE
from velocity.py.cluster.raft.entries import CallBatch, unpack
from velocity.py.cluster.raft.log import LogEntry
from velocity.py.cluster.raft.members import EVENTUAL_META, Members
from velocity.py.cluster.state.catalog_cursor import CatalogCursor, find_collection
from velocity.py.cluster.state.chunks import merge_arguments
from velocity.py.cluster.state.eventual import EventualConfig, EventualDatabase, Layout
from velocity.py.cluster.state.last_write_wins import BATCH_SIZE, Merger, write_row
from velocity.py.cluster.state.outbox import Payload
from velocity.py.cluster.state.replica import BY_ID, Replica, Reply, Supervisor, is_merge
from velocity.py.cluster.state.snapshot_source import SnapshotSource
from velocity.py.cluster.state.snapshot_stream import StreamSink
from velocity.py.cluster.state.snapshots import Snapshots, remove_leftovers
from velocity.py.records.enums import Consistency
from velocity.py.wire.values import encoded

_MERGE = MERGE.encode()
STORE_INTERVAL = 1000  # the merger's applied index is stored this often if there are no merges
QUICK_BYTES = 64 << 10  # limit on an entry that is applied within a tick

# Matches a write of one document by id. A call is its number of fields, followed by its method.
_BY_ID = re.compile(
    b".(?:%b)" % b"|".join(re.escape(encoded({"method": name})[1:]) for name in sorted(BY_ID)),
    re.DOTALL,
)


class DocumentStateMachine:
    def __init__(
        self,
        data_dir: str,
        settings: dict[str, Any],
        name: str,
        members: Members,
        start: int,
        applied: Callable[[CallBatch, list[Reply]], None],
    ) -> None:
        """Open the state of the node `name`. The other arguments are those of Replica."""
        self._on_applied, self.name = applied, name
        directory = os.path.join(data_dir, "eventual")
        # Incremented whenever the log may have changed the set of eventual collections.
        self._catalog_version = 0
        # The last merge call from this node: catalog version, call, arguments without writes.
        self._last_sent: tuple[int, bytes, list[Any]] = 0, b"", []
        self._unpacked: tuple[bytes | None, CallBatch | None] = None, None  # by `is_quick`
        remove_leftovers(data_dir)
        self.replica = Replica(
            os.path.join(data_dir, "replicated"), settings, members, start, self._on_batch_applied
        )
        try:
            self.eventual = EventualDatabase(EventualConfig(directory, **settings), name)
        except BaseException:
            self.replica.close()
            raise
        self.merger = Merger(self.eventual, name)
        self.snapshots = Snapshots(data_dir, self.replica, self.eventual)
        self._arranged = CatalogCursor(self.replica.engine)  # at the last `arrange`
        self.replica.find_eventual = self.eventual.documents_of
        self._follow_catalog()
        if not self.merger.applied[0]:
            self._import_existing()
        self.eventual.backend.alone = len(self.members.all) == 1

    def _import_existing(self) -> None:
        """Move eventual documents that predate the cluster from the replica to their own engine.

        Nodes that join later receive them in a snapshot.
        """
        clock = 0
        for name in self.eventual.numbers:
            collection = self.replica.db.collection(name)
            documents = collection.scan()
            while chunk := list(islice(documents, BATCH_SIZE)):
                clock = max(clock, *(each._stamp for each in chunk))
                self.merger.merge_rows(
                    name, [write_row(each, each._stamp, self.name) for each in chunk]
                )
        self.merger.watermarks[self.name] = clock
        self._advance(self.replica.applied, self.replica.members)
        self.eventual.flush()
        self.replica.clear(self.eventual.numbers)

    def close(self) -> None:
        with closing(self.eventual), closing(self.replica):
            self.snapshots.close()
            if not self.eventual.closed:
                self.merger.store()

    @property
    def engines(self) -> tuple[Engine, Engine]:
        """The engines of the replicated collections."""
        return self.replica.engine, self.eventual.engine

    def pack_local_writes(self, pack: Callable[[], Payload | None]) -> bytes | None:
        """Return the next local eventual writes as a merge call, or None if there are none.

        This node already has them, so it skips them when the call is applied, unless the catalog
        has changed in between.
        """
        catalog_version, payload = self._catalog_version, pack()
        if payload is None:
            return None
        watermark, groups = payload
        call = encoded({"method": MERGE, "args": [self.name, watermark, groups]})
        emptied: list[Any] = [[name, number, []] for name, number, _ in groups]
        self._last_sent = catalog_version, call, [self.name, watermark, emptied]
        return call

    def _arguments(self, call: bytes) -> list[Any]:
        catalog_version, sent_call, arguments = self._last_sent
        return (
            arguments
            if (catalog_version, sent_call) == (self._catalog_version, call)
            else merge_arguments(call)
        )

    # --- the StateMachine interface ---

    @property
    def applied(self) -> tuple[int, int]:
        return min(self.replica.applied, self.merger.applied)

    @property
    def members(self) -> Members:
        ahead = self.replica.applied > self.merger.applied
        return self.merger.members if ahead else self.replica.members

    def apply(
        self,
        index: int,
        term: int,
        data: bytes | None,
        members: Members,
        supervisor: Supervisor | None = None,
    ) -> None:
        known, batch = self._unpacked
        if data is not known:
            batch = None if data is None else unpack(data)
        if index > self.merger.applied[0]:
            same = self.merger.applied == self.replica.applied
            # A cheap filter; few entries have merges.
            has_merges = data is not None and data.find(_MERGE) >= 0
            calls: Sequence[bytes] = ()
            if batch is not None and has_merges and not (same and self.replica.skips(batch)):
                calls = batch.calls
            self._merge(index, term, calls, members, supervisor)
        if index > self.replica.applied[0]:
            self.replica.apply(index, term, batch, members, supervisor)
            self._follow_catalog()
            self.eventual.backend.alone = len(members.all) == 1

    def _merge(
        self,
        index: int,
        term: int,
        calls: Sequence[bytes],
        members: Members,
        supervisor: Supervisor | None,
    ) -> None:
        merges = [position for position, call in enumerate(calls) if is_merge(call)]
        for position in merges:
            if supervisor is None:
                self._merge_call(calls[position], members)
            else:
                supervisor(position, partial(self._merge_call, calls[position], members))
        # A snapshot has the older position of the two parts, which must have the same members.
        changed = bool(merges) or members != self.merger.members
        self._advance((index, term), members, changed or index % STORE_INTERVAL == 0)

    def _merge_call(self, call: bytes, members: Members) -> None:
        """Apply a merge call: a watermark and groups, or one chunk of such a call (chunks.py)."""
        node, *arguments = self._arguments(call)
        if node not in members.all:
            return  # late writes of a removed node could resurrect deleted documents
        if len(arguments) == 2:
            self.merger.merge(node, *arguments)
        elif complete := self.merger.chunks.add(node, *arguments):
            self.merger.merge(*complete)
            self.merger.chunks.drop(node)

    def _advance(self, applied: tuple[int, int], members: Members, store: bool = True) -> None:
        self.merger.applied, self.merger.members = applied, members
        if store:
            self.merger.store()

    def _on_batch_applied(self, batch: CallBatch, replies: list[Reply]) -> None:
        """Propagate the catalog changes of a batch that the replica has executed, then reply."""
        self._follow_catalog()
        self._on_applied(batch, replies)

    def _follow_catalog(self) -> None:
        """Make the eventual collections match the replica's catalog, unless they are ahead."""
        if not self._arranged.is_current and self.merger.applied[0] <= self.replica.applied[0]:
            with self._arranged.advancing(self.eventual.numbers) as names:
                self.merger.arrange(self._layout(names), names)
            self._catalog_version += 1

    def _layout(self, names: list[str]) -> Layout:
        """Return those of `names` that should be eventual collections.

        The replica has an empty placeholder for each, so that all nodes agree on their names,
        schemas and indexes.
        """
        engine, level = self.replica.engine, Consistency.EVENTUAL._level
        found = (find_collection(engine, name) for name in names)
        return {
            each.name: (each._number, engine.metadata(each))
            for each in found
            if each is not None and each._level == level and each.name != EVENTUAL_META
        }

    def last_entry_for(self, document: Any, entries: Sequence[LogEntry]) -> tuple[int, int] | None:
        return self.replica.last_entry_for(document, entries)

    def checksum(self) -> int:
        """Return the checksum of the quorum and strong collections as of `replica.applied`."""
        return self.replica.checksum()

    def is_quick(self, data: bytes | None) -> bool:
        if data is None:
            return True
        if len(data) > QUICK_BYTES:
            return False
        self._unpacked = data, (batch := unpack(data))
        return self.replica.queues.is_quick(
            data, batch.version, filterfalse(_BY_ID.match, batch.calls)
        )

    def checksum_at(self, index: int) -> int | None:
        # After a crash or a snapshot, the replica may be ahead, or in the middle of an entry.
        tip = self.replica.history.tip
        exact = self.replica.applied[0] == index and tip.begun == tip.applied
        return self.checksum() if exact and not self.is_discarded else None

    def set_clock(self, now_ns: int) -> None:
        """Set the cluster's time, at which reads of the replica evaluate expiry."""
        self.replica.set_clock(now_ns)

    def stamp_of(self, document: Any) -> int | None:
        return self.replica.stamp_of(document)

    def flush(self) -> None:
        self.merger.store()
        self.eventual.flush()
        self.replica.flush()

    def snapshot(self) -> SnapshotSource:
        return self.snapshots.source()

    def reload(self) -> None:
        """Continue from the stored state, after an engine has rejected a batch for lack of space.

        The engines are intact, but the state in memory may be ahead of them. Handles and change
        streams stay valid.
        """
        self.replica.reopen()
        self.eventual.store_numbers()
        self.merger = Merger(self.eventual, self.name)
        self._arranged = CatalogCursor(self.replica.engine)
        self._follow_catalog()

    @property
    def is_discarded(self) -> bool:
        return self.replica.is_discarded

    def snapshot_sink(self) -> StreamSink:
        return self.snapshots.sink(self.merger)

    def install_snapshot(self, sink: StreamSink) -> None:
        sink.install()
        self.eventual.backend.alone = len(self.members.all) == 1

    def close_sink(self, sink: StreamSink) -> None:
        self.snapshots.close_sink(sink)
        self._catalog_version += 1  # the sink may have arranged the eventual collections
        self._arranged = CatalogCursor(self.replica.engine)
