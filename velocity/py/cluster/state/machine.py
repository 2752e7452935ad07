"""All replicated documents of one node: the machine of its consensus (consensus.py).

Those of quorum and strong collections are changed by the log alone (replica.py). Eventual ones are
written by each node, and the log brings the writes of others (state/last_write_wins.py). Each part
stores how far it has the log. After a crash one may be behind: it goes on alone until both are
equal.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Sequence
from glob import escape as glob_escape
from glob import glob
from itertools import islice
from typing import Any

from velocity._core.engine import Engine
from velocity.py.backup.restore import restore
from velocity.py.cluster.raft.entries import Entry, unpack
from velocity.py.cluster.raft.log import Row
from velocity.py.cluster.raft.members import NODE, OWN, Members
from velocity.py.cluster.state.chunks import arguments_of
from velocity.py.cluster.state.eventual import EventualConfig, EventualDatabase, Layout
from velocity.py.cluster.state.last_write_wins import TOGETHER, Merger, made
from velocity.py.cluster.state.outbox import Parcel
from velocity.py.cluster.state.replica import AT, MERGE, Replica, Reply, is_merge
from velocity.py.cluster.state.snapshots import Inbox, Snapshot
from velocity.py.records.enums import Consistency
from velocity.py.runtime.files import retry_interrupted
from velocity.py.wire.values import encoded

_MERGE = MERGE.encode()
NOTED = 1000  # entries after which it is stored that they held no eventual writes


class State:
    def __init__(
        self,
        data_dir: str,
        settings: dict[str, Any],
        name: str,
        members: Members,
        start: int,
        applied: Callable[[Entry, list[Reply]], None],
    ) -> None:
        """As for Replica. name: of this node."""
        self._hears, self._settings, self.name = applied, settings, name
        self._directory = os.path.join(data_dir, "eventual")
        self._snapshot: Snapshot | None = None
        self._changes = 0  # how often the log has changed which eventual collections there are
        self._own: tuple[int, bytes, list[Any]] = 0, b"", []  # that count, a call, what it says
        self.release()
        self.replica = Replica(
            os.path.join(data_dir, "replicated"), settings, members, start, self._applied
        )
        try:
            self.eventual = self._open(self._directory, name)
        except BaseException:
            self.replica.close()
            raise
        self.merger = Merger(self.eventual, name)
        if self.merger.applied[0] <= self.replica.applied[0]:  # else a snapshot was not taken whole
            self.eventual.arrange(self._layout())
        if not self.merger.applied[0]:
            self._take_over()
        self.eventual.know(alone=len(self.members.all) == 1)

    def _open(self, directory: str, name: str) -> EventualDatabase:
        return EventualDatabase(EventualConfig(directory, **self._settings), name)

    def _take_over(self) -> None:
        """Eventual documents of a time before the cluster lie in the replica. All that join later
        get them with a snapshot."""
        clock = 0
        for name in self.eventual.numbers:
            there = self.replica.db.collection(name)
            documents = there.scan()
            while chunk := list(islice(documents, TOGETHER)):
                clock = max(clock, *(each._stamp for each in chunk))
                self.merger.take(name, [made(each, each._stamp, self.name) for each in chunk])
        self.merger.sent[self.name] = clock
        self._reach(self.replica.applied, self.replica.members)
        self.eventual.flush()
        self.replica.clear(self.eventual.numbers)

    def close(self) -> None:
        if not self.eventual.closed:
            self.merger.store()
        self.eventual.close()
        self.replica.close()

    @property
    def engines(self) -> tuple[Engine, Engine]:
        """Of all replicated collections."""
        return self.replica.db._engine, self.eventual._engine

    def own_call(self, pack: Callable[[], Parcel | None]) -> bytes | None:
        """What this node sends of its own writes, as a call of an entry. It has them, so it need
        not read them when the log brings the call, unless their collections were made anew."""
        changes, parcel = self._changes, pack()
        if parcel is None:
            return None
        promise, groups = parcel
        call = encoded({"method": MERGE, "args": [self.name, promise, groups]})
        emptied: list[Any] = [[name, number, []] for name, number, _ in groups]
        self._own = changes, call, [self.name, promise, emptied]
        return call

    def _arguments(self, call: bytes) -> list[Any]:
        changes, own, arguments = self._own
        return arguments if (changes, own) == (self._changes, call) else arguments_of(call)

    # --- what the consensus asks ---

    @property
    def applied(self) -> tuple[int, int]:
        return min(self.replica.applied, self.merger.applied)

    @property
    def members(self) -> Members:
        ahead = self.replica.applied > self.merger.applied
        return self.merger.members if ahead else self.replica.members

    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        entry = None if data is None else unpack(data)
        if index > self.merger.applied[0]:
            same = self.merger.applied == self.replica.applied
            again = same and entry is not None and self.replica.knows(entry.session, entry.number)
            has_merges = data is not None and data.find(_MERGE) >= 0  # few have, and it is quick
            calls = entry.calls if entry is not None and has_merges and not again else ()
            self._merge(index, term, calls, members)
        if index > self.replica.applied[0]:
            self.replica.apply(index, term, entry, members)
            self.eventual.know(alone=len(members.all) == 1)

    def _merge(self, index: int, term: int, calls: Sequence[bytes], members: Members) -> None:
        merges = [self._arguments(call) for call in calls if is_merge(call)]
        for node, *sent in merges:
            if node in members.all:  # what a removed node still sends could bring back the deleted
                self._take(node, sent)
        self._reach((index, term), members, bool(merges) or index % NOTED == 0)

    def _take(self, node: str, sent: list[Any]) -> None:
        """sent: a promise and groups, or a piece of such a call (state/chunks.py)."""
        if len(sent) == 2:
            self.merger.merge(node, *sent)
        elif whole := self.merger.pieces.take(node, *sent):
            self.merger.merge(*whole)
            self.merger.pieces.drop(node)

    def _reach(self, applied: tuple[int, int], members: Members, store: bool = True) -> None:
        self.merger.applied, self.merger.members = applied, members
        if store:
            self.merger.store()

    def _applied(self, entry: Entry, replies: list[Reply]) -> None:
        """The replica has executed an entry."""
        if self.replica.rearranged:
            self.replica.rearranged = False
            self.eventual.arrange(self._layout())
            self._changes += 1
        self._hears(entry, replies)

    def _layout(self) -> Layout:
        """The replica has an empty collection in place of each eventual one: so all nodes agree on
        which there are, with which schemas and indexes."""
        db = self.replica.db
        handles = [db.collection(name) for name in db.list_collections()]
        return {
            each.name: (each._number, db._engine.metadata(each))
            for each in handles
            if each.consistency is Consistency.EVENTUAL
        }

    def touched(self, document: Any, rows: Sequence[Row]) -> tuple[int, int] | None:
        return self.replica.touched(document, rows)

    def state_of(self, document: Any) -> int:
        return self.replica.state_of(document)

    def flush(self) -> None:
        self.merger.store()
        self.eventual.flush()
        self.replica.flush()

    def snapshot(self, first: int) -> Snapshot | None:
        """The state as backups, once a thread has made them; None: ask again."""
        made = self._snapshot
        if made is None or made.failed or (made.at is not None and made.at[0] < first):
            parts = [(self.replica.db, OWN, AT), (self.eventual, NODE, AT)]
            self._snapshot = Snapshot(parts, f"{self._directory}.snapshot")
            return None
        return made if made.at is not None else None

    def release(self) -> None:
        """Nobody needs the pieces of a snapshot any more."""
        made, self._snapshot = self._snapshot, None
        if made is not None and made.at is None and not made.failed:
            self._snapshot = made  # it is being made, for the next one
            return
        for path in glob(f"{glob_escape(self._directory)}.[sc]*"):
            retry_interrupted(os.unlink, path)

    def inbox(self) -> Inbox:
        return Inbox(f"{self._directory}.coming")

    def install(self, pieces: Inbox) -> None:
        """Take over what another node has, but for what this one has written and not sent."""
        ours, theirs = pieces.parts()
        fresh = f"{self._directory}.new"
        shutil.rmtree(fresh, ignore_errors=True)
        restore(theirs, fresh)
        source = self._open(fresh, "")
        try:
            self.merger.adopt(Merger(source, source.own[AT]["node"]))
        finally:
            source.close()
        shutil.rmtree(fresh)
        self._changes += 1
        self.replica.install(ours)
        self.eventual.flush()
        self.release()
