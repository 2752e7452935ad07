"""The quorum and strong collections of a node: an engine that only the Raft log changes.

Its contents are identical on all nodes, including versions and timestamps. Every engine batch also
stores the applied index, and after a crash the node replays the log from there.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from velocity._core.engine import BatchApplier, Marker, has_expired
from velocity._core.errors import (
    CorruptionError,
    DatabaseClosedError,
    MemoryLimitError,
    NotFoundError,
    QueryError,
    StorageError,
    VelocityError,
)
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import MERGE
from velocity.py.backends.direct import direct
from velocity.py.backends.embedded import EmbeddedBackend
from velocity.py.backup.restore import restore
from velocity.py.cluster.raft.consensus import DATA
from velocity.py.cluster.raft.entries import CallBatch, unpack
from velocity.py.cluster.raft.log import LogEntry
from velocity.py.cluster.raft.members import REPLICA_META, Members
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.cluster.state.operations import Operations
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.runtime.files import retry_interrupted, sync_directory
from velocity.py.server.dispatch import parse
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import decoded

APPLIED = "at"  # the document in REPLICA_META with the applied index
MEMBERS = "members"  # the document with the configuration as of that index
BY_ID = {"compare_and_swap", "delete", "insert", "put", "replace", "update"}
SESSIONS_MAX = 1000  # the number of most recent sessions that are remembered

# Errors that are local to this node. It must stop, because the other nodes have applied the entry.
FATAL = (CorruptionError, DatabaseClosedError, MemoryLimitError, StorageError, MemoryError)


class Failure(NamedTuple):
    """The reply to a call that raised an error."""

    error: Exception


Reply = Any  # the result of a call, or a Failure


def may_change(call: dict[str, Any], name: str, id: str) -> bool:
    """Whether `call` may change the document `id` in the collection `name`."""
    if call["method"] == MERGE:
        return False
    named = call.get("collection", [name])[0] == name
    return bool(named and (call["method"] not in BY_ID or call["args"][:1] in ([id], [])))


class _SessionState(NamedTuple):
    """Deduplication state of a session: the numbers of its applied batches from `floor` on."""

    floor: int
    seen: set[int]
    clock: int  # the time of its last batch


class ReplicaConfig(Config):
    """Settings of the replica engine. It need not sync writes, because the Raft log is durable."""

    def engine_settings(self) -> dict[str, Any]:
        return {**super().engine_settings(), "deterministic": True, "sync_writes": False}


def is_merge(call: bytes) -> bool:
    return call.find(MERGE.encode(), 0, 16) >= 0  # every call begins with its method


def _decode_call(call: bytes) -> Any:
    """Decode a call. The arguments of a merge, which can have thousands of writes, are skipped."""
    return {"method": MERGE} if is_merge(call) else decoded(call)


class Replica:
    """The part of the state machine (machine.py) that executes calls deterministically.

    Args:
        settings: Arguments for Config.
        members: The initial configuration, if the replica is new.
        start: The initial applied index, if the replica is new.
        applied: Called with each batch that took effect and the replies to its calls.
    """

    def __init__(
        self,
        directory: str,
        settings: dict[str, Any],
        members: Members,
        start: int,
        applied: Callable[[CallBatch, list[Reply]], None],
    ) -> None:
        self._directory, self._settings, self._on_applied = directory, settings, applied
        self.catalog_changed = False  # collections, schemas or indexes have changed
        self._open()
        if APPLIED not in self._meta:
            self._store((start, 0), members)
        self._load()

    def _open(self) -> None:
        if not os.path.exists(self._directory) and os.path.exists(f"{self._directory}.old"):
            # `install` was interrupted between its two renames.
            retry_interrupted(os.rename, f"{self._directory}.old", self._directory)
        with fixed_time(1):  # recovery may complete work that a crash interrupted
            backend = EmbeddedBackend(
                ReplicaConfig(self._directory, **self._settings), ReplicaCollection
            )
            self.db, self.engine = VelocityDB(backend=backend), backend.engine
            self._meta = direct(self.db.create_collection(REPLICA_META, if_not_exists=True))
        self._operations = Operations(self.db, self._meta)
        self._marker = Marker(self._meta, APPLIED)
        methods = {name: getattr(ReplicaCollection, name) for name in BY_ID}
        self._fast_apply = BatchApplier(
            self._marker, methods, self.db._handles, _decode_call, _failed
        )

    def close(self) -> None:
        self.db.close()

    def _load(self) -> None:
        at = self._meta[APPLIED].fields
        self.applied = at["index"], at["term"]
        self.members = Members.from_dict(self._meta[MEMBERS].fields)
        self._clock: int = at["clock"]  # the time of the last call
        self._calls_done: int = at["calls"]  # calls of the next entry that are already applied
        self._sessions = {
            int(each.id[1:], 16): _SessionState(each["floor"], set(each["seen"]), each["clock"])
            for each in self._meta.scan(prefix="s")
        }

    def _state(self, calls: int = 0) -> dict[str, Any]:
        index, term = self.applied
        return {"index": index, "term": term, "clock": self._clock, "calls": calls}

    def _store(self, applied: tuple[int, int], members: Members, clock: int = 1) -> None:
        self.applied, self.members, self._clock = applied, members, clock
        with fixed_time(clock):
            self._meta.put(MEMBERS, members.to_dict())
            self._meta.put(APPLIED, self._state())

    def clear(self, names: Iterable[str]) -> None:
        """Remove the documents that predate the cluster. This must be the only node."""
        for name in names:
            with fixed_time(self._clock):
                self.db.collection(name).clear()

    # --- applying entries ---

    def apply(self, index: int, term: int, batch: CallBatch | None, members: Members) -> None:
        is_new = batch is not None and (self._calls_done > 0 or not self.is_duplicate(*batch[:2]))
        replies = self._execute(batch) if batch is not None and is_new else []
        self.applied, self._calls_done = (index, term), 0
        writes: list[tuple[Any, ...]] = [("put", self._meta, APPLIED, self._state(), None, None)]
        if members != self.members:
            self.members = members
            writes.append(("put", self._meta, MEMBERS, members.to_dict(), None, None))
        if batch is not None and is_new:
            writes += self._record_batch(batch)
        with fixed_time(self._clock):
            self.engine.apply(writes)
        if batch is not None and is_new:
            self._on_applied(batch, replies)

    def is_duplicate(self, session: int, number: int) -> bool:
        """Whether a batch was already applied.

        A node retries proposals whose outcome is unknown.
        """
        state = self._sessions.get(session)
        return state is not None and (number < state.floor or number in state.seen)

    def _record_batch(self, batch: CallBatch) -> list[tuple[Any, ...]]:
        """Mark a batch as applied in its session, and return the writes that persist this."""
        state = self._sessions.get(batch.session) or _SessionState(0, set(), 0)
        seen = {number for number in (*state.seen, batch.number) if number >= batch.floor}
        self._sessions[batch.session] = _SessionState(batch.floor, seen, self._clock)
        stored = {"floor": batch.floor, "seen": sorted(seen), "clock": self._clock}
        writes: list[tuple[Any, ...]] = [
            ("put", self._meta, f"s{batch.session:016x}", stored, None, None)
        ]
        if len(self._sessions) > SESSIONS_MAX:
            oldest = min(self._sessions, key=lambda each: (self._sessions[each].clock, each))
            del self._sessions[oldest]
            writes.append(("delete", self._meta, f"s{oldest:016x}", None, None, None))
        return writes

    def _execute(self, batch: CallBatch) -> list[Reply]:
        """Execute the calls of a batch that are not applied yet."""
        replies: list[Reply] = [None] * self._calls_done
        self._clock = max(batch.time, self._clock)
        while True:
            state = self._state(len(replies))
            self._fast_apply.run(batch.calls, state, replies)
            self._clock = state["clock"]
            if len(replies) == len(batch.calls):
                return replies
            call = _decode_call(batch.calls[len(replies)])
            self._clock += 1
            self._marker.set(self._state(len(replies) + 1))
            try:
                with fixed_time(self._clock):
                    replies.append(self._execute_call(call, batch.version))
            finally:
                self._marker.set(None)

    def _execute_call(self, call: dict[str, Any], version: int) -> Reply:
        if call["method"] == MERGE:
            return None
        try:
            parsed = parse(call)
        except QueryError:  # a node with a newer release has accepted and applied the call
            raise CorruptionError(
                f"the Raft log has a call of {call['method']!r}, which only a newer release "
                "supports. Upgrade this node"
            ) from None
        self.catalog_changed = self.catalog_changed or parsed.method.changes_catalog
        try:
            return self._operations.run(parsed, version)
        except Exception as error:
            return _failed(error)

    # --- reads and snapshots ---

    def last_entry_for(self, document: Any, entries: Sequence[LogEntry]) -> tuple[int, int] | None:
        """As StateMachine.last_entry_for. `document` is a collection name and an ID."""
        for entry in reversed(entries):
            if entry.command[:1] == DATA:
                calls = map(decoded, unpack(entry.command[1:]).calls)
                if any(may_change(call, *document) for call in calls):
                    return entry.term, entry.log_index
        return None

    def quorum_read_key(self, name: str, id: Any) -> tuple[str, str] | None:
        """Return the key for a single-document quorum read, or None if that does not apply."""
        try:
            collection = self.db.collection(name)
        except NotFoundError:
            return None
        if not isinstance(id, str) or collection.consistency is not Consistency.QUORUM:
            return None
        # An invalid ID must raise here, not on every node. The check uses another collection, so
        # that the cache does not count an extra access to the document.
        self._meta.get(id)
        return name, id

    def stamp_of(self, document: Any) -> int:
        name, id = document
        found = self.db[name].get(id) if name in self.db else None
        return 0 if found is None else found._stamp

    def flush(self) -> None:
        self.db.flush()

    def has_expired(self) -> bool:
        return has_expired(self.engine)

    def install(self, backup: str) -> None:
        """Replace the state with that of a backup, atomically with respect to crashes."""
        staging = f"{self._directory}.new"
        shutil.rmtree(staging, ignore_errors=True)
        restore(backup, staging)
        self.close()
        old = f"{self._directory}.old"
        retry_interrupted(os.rename, self._directory, old)
        retry_interrupted(os.rename, staging, self._directory)
        sync_directory(os.path.dirname(self._directory))
        retry_interrupted(shutil.rmtree, old)
        self._open()
        self._load()


def _failed(error: Exception) -> Failure:
    """Return the reply for an error that occurs on every node. Raise any other error."""
    if isinstance(error, FATAL) or not isinstance(
        error, (VelocityError, ValueError, TypeError, LookupError)
    ):
        raise error
    return Failure(error.with_traceback(None))
