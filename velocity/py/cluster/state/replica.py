"""The quorum and strong collections of a node: an engine that only the Raft log changes.

Its contents are identical on all nodes, including versions and timestamps. Every engine batch also
stores the *marker*: the applied index, and the number of completed calls of the next entry. After a
crash the node replays the log from there.

Most calls are one batch, whose marker counts them as completed. The others are idempotent, and
their markers are `running`, so a crash repeats them. Only entries remove expired documents, so the
state at an index does not depend on a node's clock.
"""

import threading
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any, NamedTuple, cast

from velocity._core.engine import (
    BatchApplier,
    Engine,
    Marker,
    check_memory,
    has_expired,
    next_collection_number,
    remove_expired,
    set_applying,
    set_engine_time,
    set_strict_legacy,
    skip_collection_numbers,
    use_portable_sizes,
)
from velocity._core.errors import (
    DatabaseClosedError,
    NotFoundError,
    UnavailableError,
)
from velocity._core.foreign import Default, plain
from velocity._core.usage import unchecked
from velocity._core.waiting import steady_clock
from velocity.py.api.backend import Backend
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import MERGE, METHODS, Access, method_names
from velocity.py.api.writes.attempts import Attempts
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.capabilities import ONE_VALUE_MODEL
from velocity.py.cluster.raft.entries import CallBatch, unpack
from velocity.py.cluster.raft.log import LogEntry
from velocity.py.cluster.raft.members import APPLIED, MEMBERS, REPLICA_META, Members
from velocity.py.cluster.state.checksum import Checksum
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.cluster.state.failures import is_local
from velocity.py.cluster.state.fences import count_fences, fenced_connections
from velocity.py.cluster.state.history import History, Tip
from velocity.py.cluster.state.migrations import MIGRATE
from velocity.py.cluster.state.operations import RECORDS, Operations
from velocity.py.cluster.state.queues import (
    QUEUE_CALLS,
    Queues,
    is_of_queue,
    sequences_of,
)
from velocity.py.cluster.state.replica_backend import (
    DISCARDED,
    ReplicaBackend,
    ReplicaConfig,
    remove_replaced,
    stage,
    stage_discarded,
    swap,
)
from velocity.py.cluster.state.sequences import (
    NUMBERING,
    Numbering,
    after_entry,
    last_applied,
    last_begun,
)
from velocity.py.cluster.state.steps import END_FILL, REMOVE_EXPIRED, EventualLookup
from velocity.py.embedded.backend import embedded_backend, engine_of
from velocity.py.embedded.collection import direct
from velocity.py.records.enums import Consistency
from velocity.py.rpc.deadline import bounded
from velocity.py.rpc.session import handle_of
from velocity.py.runtime.uninterrupted import uninterrupted
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import decoded

BY_ID = method_names(fast_path=True, by_id="one", access=Access.WRITE)
CATALOG_CHANGES = {method.wire for method in METHODS.values() if method.changes_catalog}
CATALOG_CHANGES |= {MIGRATE, END_FILL}
# The calls that a crash repeats.
REPEATED = {*CATALOG_CHANGES, METHODS["clear"].wire, METHODS["expire"].wire, REMOVE_EXPIRED}
STEP_BACK = 5_000_000_000  # ns; the clock follows an entry whose time is further behind it
SESSIONS_MAX = 1000  # the number of most recent sessions that are remembered


class Failure(NamedTuple):
    """The reply to a call that raised an error."""

    error: Exception


Reply = Any  # the result of a call, or a Failure
# Executes a call or skips it. It receives the call's position in its batch, and a function.
Supervisor = Callable[[int, Callable[[], Reply]], Reply]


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


def _put_session(meta: Any, session: int, state: _SessionState) -> tuple[Any, ...]:
    stored = {"floor": state.floor, "seen": sorted(state.seen), "clock": state.clock}
    return "put", meta, f"s{session:016x}", stored, None, None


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
        self.directory, self._on_applied = directory, applied
        if (default := settings.get("default")) is not None:
            settings = {**settings, "default": partial(_convert_for_read, default)}
        self._config = ReplicaConfig(directory, **settings)
        self._whole: Backend | None = None
        self._time: tuple[int, float] | None = None  # the cluster's, and the steady clock's then
        self._swapping = threading.Lock()  # held while a snapshot replaces the engine
        self._in_entry = threading.Lock()  # held while the batches of an entry are applied
        self._swaps = 0  # the number of those that have completed
        self.is_discarded = False  # it has no documents until a snapshot is installed
        self.find_eventual: EventualLookup = lambda name, number: None  # the machine sets it
        self.history = History(self.reading)
        remove_replaced(directory)
        self._open((start, members))

    def close(self) -> None:
        self.steps.discard_all()
        self.db.close()
        self.history.close()

    def belong_to(self, whole: Backend) -> None:
        """Set the database in which pipelines find the collections that the replica lacks."""
        self._whole = embedded_backend(self.db).whole = whole

    def _open(self, initial: tuple[int, Members] | None = None) -> None:
        """Open the directory. `initial` is the applied index and configuration of a new one."""
        db = self._open_engine()
        try:
            with _applying(db):
                # Entries name it by its number, which must be the same as in every earlier release.
                meta = direct(db._create_legacy(REPLICA_META, if_not_exists=True))
                if initial is not None and APPLIED not in meta:
                    first = {"index": initial[0], "term": 0, "clock": 1, "calls": 0}
                    with fixed_time(1):
                        meta.put_many([(MEMBERS, initial[1].to_dict()), (APPLIED, first)])
                reverted = _revert_metadata(db, meta[APPLIED].get("undo"))
            if reverted:  # opening builds the indexes and installs the schema
                db.close()
                db = self._open_engine()
            with _applying(db):
                self._load(db)
        except BaseException:
            db.close()
            raise

    def _open_engine(self) -> VelocityDB:
        return VelocityDB(backend=ReplicaBackend(self._config, self.history, self._whole))

    def _load(self, db: VelocityDB) -> None:
        self._meta = meta = direct(db[REPLICA_META])
        engine, at = engine_of(db), meta[APPLIED].to_dict()
        skip_collection_numbers(engine, at.get("next", 0))
        with fixed_time(at["clock"] + 1):
            if "next" not in at:  # 0.1.0 did not remove expired documents with each entry
                remove_expired(engine)
            if at.get("first") is None:
                at.update(next=next_collection_number(engine), first=engine.stats()["sequence"] + 1)
                meta.put(APPLIED, at)
        self._checksum = Checksum(engine)
        self._clock: int = at["clock"]  # the time of the last call
        self._calls_done: int = at["calls"]  # calls of the next entry that are already applied
        self._sessions = {
            int(each.id[1:], 16): _SessionState(each["floor"], set(each["seen"]), each["clock"])
            for each in meta.scan(prefix="s")
        }
        self._operations = Operations(db, meta, lambda *named: self.find_eventual(*named))
        self.steps = cast(ReplicaBackend, db._backend).steps = self._operations.steps
        self._marker = Marker(meta, APPLIED)
        self.queues = Queues(db, self._marker, at.get("progress"))
        methods = {name: getattr(ReplicaCollection, name) for name in BY_ID}
        self._fast_apply = BatchApplier(self._marker, methods, db._handles, _decode_call, _failed)
        self.db, self.engine, self._applying = db, engine, _applying(db)
        self._set_engine_time()
        self._sequence = last_applied(at)
        self._numbering = Numbering(**meta[NUMBERING].to_dict() if NUMBERING in meta else {})
        end = engine.stats()["sequence"], self._sequence, last_begun(at), self._numbering
        self.history.advance(Tip(db, meta, at["first"], *end))
        self.members: Members = Members.from_dict(meta[MEMBERS].fields)
        _follow_members(engine, self.members)
        self.applied: tuple[int, int] = at["index"], at["term"]
        self.is_discarded = DISCARDED in at

    def _state(self, calls: int = 0, **more: Any) -> dict[str, Any]:
        """Return the fields of the marker."""
        return {
            "index": self.applied[0],
            "term": self.applied[1],
            "clock": self._clock,
            "calls": calls,
            "sequence": self._sequence,
            "next": next_collection_number(self.engine),  # a backup lacks it
            "first": self.history.tip.first,
            **more,
        }

    def clear(self, names: Iterable[str]) -> None:
        """Remove the documents that predate the cluster. This must be the only node."""
        for name in names:
            with self._applying, fixed_time(self._clock + 1):
                self.db.collection(name).clear()

    def age(self, now: int) -> float:
        """Return the seconds from the last applied call to `now`, or 0 if there was no call."""
        return max(0, now - self._clock) / 1e9 if self._sessions else 0.0

    def checksum(self) -> int:
        """Return the checksum of the catalog and the documents. Call it on the applying thread."""
        return self._checksum.value()

    # --- applying entries ---

    @uninterrupted  # else a catalog change would move to a thread that may not change the replica
    def apply(
        self,
        index: int,
        term: int,
        batch: CallBatch | None,
        members: Members,
        supervisor: Supervisor | None = None,
    ) -> None:
        if batch is not None and self.skips(batch):
            batch = None
        self.steps.are_enabled = capabilities.BOUNDED_STEPS.is_in(members.version)
        with self._in_entry, self._applying:
            if batch is not None and capabilities.SEQUENCE_SPANS.is_in(members.version):
                self._enter_span(members.cluster, term, batch.time)
            replies = [] if batch is None else unchecked(self._execute, batch, supervisor)
            sessions, writes = (self._sessions, []) if batch is None else self._record_batch(batch)
            self._sequence = after_entry(self._sequence, index, batch, members.version)
            writes.append(
                ("put", self._meta, APPLIED, self._state(index=index, term=term), None, None)
            )
            if members != self.members:
                writes.append(("put", self._meta, MEMBERS, members.to_dict(), None, None))
                _follow_members(self.engine, members)
            with fixed_time(self._clock + 1):
                frame = self.engine.apply_sequenced(writes)
        end = frame, self._sequence, self._sequence, self._numbering
        self.history.advance(Tip(self.db, self._meta, self.history.tip.first, *end))
        self.members, self.applied, self._calls_done = members, (index, term), 0
        self.queues.progress = None
        if batch is not None:
            self._on_applied(batch, replies)
        self._sessions = sessions  # last: a proposer fails the calls of a batch that is a duplicate
        self.steps.discard_unused(self._clock)
        if self._operations.migrations.has_copies:
            with self._applying:
                self._operations.migrations.drop_abandoned()

    def _enter_span(self, cluster: int, term: int, time: int) -> None:
        """Begin a span of sequence numbers, if the next batch is the first of its term."""
        if (cluster, term) != self._numbering[:2]:
            self._numbering = self._numbering.with_span(cluster, term, time, self._sequence)
            self._sequence = self._numbering.start
            documents = [(NUMBERING, self._numbering._asdict()), (APPLIED, self._state())]
            with fixed_time(self._clock + 1):
                self._meta.put_many(documents)

    def skips(self, batch: CallBatch) -> bool:
        """Whether the batch of the next entry has no effect: it is late, fenced or a duplicate."""
        return not self._calls_done and (
            batch.time >= batch.deadline
            or batch.fences < self.count_fences(batch.session)
            or self.is_duplicate(batch.session, batch.number)
        )

    def count_fences(self, session: int) -> int:
        return count_fences(self._meta, session)

    def fenced_connections(self, session: int) -> list[int]:
        return fenced_connections(self._meta, session)

    def is_duplicate(self, session: int, number: int) -> bool:
        """Whether a batch was already applied.

        A node retries proposals whose outcome is unknown.
        """
        state = self._sessions.get(session)
        return state is not None and (number < state.floor or number in state.seen)

    def _record_batch(
        self, batch: CallBatch
    ) -> tuple[dict[int, _SessionState], list[tuple[Any, ...]]]:
        """Return the sessions once a batch is applied, and the writes that persist them."""
        state = self._sessions.get(batch.session) or _SessionState(0, set(), 0)
        floor = max(state.floor, batch.floor)  # a batch that was sent earlier may arrive later
        seen = {number for number in (*state.seen, batch.number) if number >= floor}
        state = _SessionState(floor, seen, self._clock)
        sessions = {**self._sessions, batch.session: state}
        writes = [_put_session(self._meta, batch.session, state)]
        if len(sessions) > SESSIONS_MAX:
            oldest = min(sessions, key=lambda each: (sessions[each].clock, each))
            del sessions[oldest]
            writes.append(("delete", self._meta, f"s{oldest:016x}", None, None, None))
        return sessions, writes

    def _execute(self, batch: CallBatch, supervisor: Supervisor | None) -> list[Reply]:
        """Execute the calls of a batch that are not applied yet."""
        replies: list[Reply] = [_lost_reply() for _ in range(self._calls_done)]
        is_behind = not replies and batch.time < self._clock - STEP_BACK
        if is_behind and capabilities.CLOCK_STEPS.is_in(batch.version):
            self._step_back(batch.time)
        self._clock = max(batch.time, self._clock)
        self.queues.follow_version(batch.version)
        use_portable_sizes(capabilities.PORTABLE_SIZES.is_in(batch.version))
        try:
            while len(replies) < len(batch.calls):
                if supervisor is None and not is_of_queue(batch.calls[len(replies)]):
                    self._fast_apply.run(batch.calls, state := self._state(len(replies)), replies)
                    self._clock = state["clock"]
                    if len(replies) == len(batch.calls):
                        break
                with fixed_time(self._clock + 1):
                    execute = partial(self._execute_call, batch, len(replies))
                    replies.append(supervisor(len(replies), execute) if supervisor else execute())
                self._clock += 1
                self.queues.progress = None  # also if the interrupted call was skipped
            self._finish(batch)
        finally:
            use_portable_sizes(False)
            self._marker.set(None)
        return replies

    def _finish(self, batch: CallBatch) -> None:
        """Unblock the jobs whose turn has come. Without steps, also remove all that has expired."""
        keyed = self.queues.have_keys(batch.version)
        with fixed_time(self._clock + 1):
            expires = not self.steps.are_enabled and has_expired(self.engine)
            if keyed or expires:
                self._marker.set(self._state(len(batch.calls), running=True))
                if expires:
                    remove_expired(self.engine)
                if keyed:
                    self.queues.unblock()
        self._clock += keyed  # the next call must not give those jobs the same timestamp

    def _step_back(self, time: int) -> None:
        """Return from a time that was ahead. Sessions from then must not outlast later ones."""
        with fixed_time(self._clock + 1):
            self._marker.set(self._state(running=True))
            self.steps.step_back()
            self._marker.set(None)
        self._clock = time
        self._sessions = {
            session: state._replace(clock=min(state.clock, time))
            for session, state in self._sessions.items()
        }
        writes = [_put_session(self._meta, *each) for each in self._sessions.items()]
        with fixed_time(time):
            self.engine.apply([*writes, ("put", self._meta, APPLIED, self._state(), None, None)])

    def _execute_call(self, batch: CallBatch, done: int) -> Reply:
        """Execute the call that follows `done` others."""
        call = _decode_call(batch.calls[done])
        if call["method"] == MERGE:
            return None
        if call["method"] in QUEUE_CALLS and capabilities.QUEUE_OPERATIONS.is_in(batch.version):
            return self._execute_queue_call(call, done)
        self._clock += (sequences := sequences_of(call, batch.calls[done], batch.version))
        self._set_marker(call, done, sequences > 0 or call["method"] in (RECORDS, MIGRATE))
        try:
            return self._operations.run(call, batch.version)
        except Exception as error:
            return _failed(error)

    def _execute_queue_call(self, call: dict[str, Any], done: int) -> Reply:
        marker, resumes = self._state(done, running=True), self.queues.progress is not None
        try:
            reply = self.queues.run(call, marker)
        except Exception as error:
            reply = _failed(error)
        self._clock = marker["clock"]
        return _lost_reply() if resumes else reply

    def _set_marker(self, call: dict[str, Any], done: int, has_own_stamps: bool) -> None:
        """Set the marker for the batches of the call that follows `done` others."""
        if call["method"] in CATALOG_CHANGES:
            # The manifest changes without a batch. No earlier call may be repeated after that.
            self._marker.set(None)
            self._meta.put(APPLIED, self._state(done, running=True, undo=self._metadata(call)))
        loads = {"loads": True} if has_own_stamps else {}
        if call["method"] in REPEATED:
            self._marker.set(self._state(done, running=True, **loads))
        else:
            self._marker.set(self._state(done + 1, clock=self._clock + 1, **loads))

    def _metadata(self, call: dict[str, Any]) -> list[Any] | None:
        """Return the name and the metadata of a call's collection, for `_revert_metadata`."""
        try:
            collection = direct(self.db.collection(call["collection"][0]))
        except ValueError, TypeError, LookupError:  # the call has none, or will fail
            return None
        return [collection.name, self.engine.metadata(collection)]

    # --- reads and snapshots ---

    @property
    def is_swapping(self) -> bool:
        """Whether a snapshot is replacing the engine, so that `reading` would wait."""
        return self.engine.closed and self._swapping.locked()

    def reading[T](self, function: Callable[[VelocityDB], T]) -> T:
        """Return `function(db)`. If a snapshot replaces the replica, wait and call it again.

        Raises UnavailableError if that takes longer than the timeout, or the replica is discarded.
        """
        try:
            return self.inspecting(function)
        finally:
            if self.is_discarded:  # perhaps since the caller's read barrier
                raise UnavailableError(
                    "this node is being rebuilt from a snapshot. Use another node", "not-applied"
                )

    def inspecting[T](self, function: Callable[[VelocityDB], T]) -> T:
        """Like `reading`, for a function that needs only the catalog or the engine."""
        attempts = None  # most calls need none
        while attempts is None or attempts.begin():
            swaps = self._swaps
            try:
                return function(self.db)
            except DatabaseClosedError:
                if not self._swapping.acquire(timeout=bounded(self._config.timeout)):
                    raise UnavailableError(
                        "this node is installing a snapshot. Retry the call", "not-applied"
                    ) from None
                self._swapping.release()
                if swaps == self._swaps:
                    raise
            attempts = attempts or Attempts("the read", cause="installations of snapshots")

    def between_entries[T](self, function: Callable[[], T]) -> T:
        """Return `function()`, which must be brief, while no entry is partly applied.

        Raises UnavailableError if the current entry takes longer than the timeout.
        """
        seconds = min(bounded(self._config.timeout), threading.TIMEOUT_MAX)
        if not self._in_entry.acquire(timeout=seconds):
            raise UnavailableError(
                "this node is still applying a long write. Retry the call", "not-applied"
            )
        try:
            return function()
        finally:
            self._in_entry.release()

    @property
    def max_memory(self) -> int | None:
        """The limit that `check_memory` enforces, if there is one."""
        return self._config.max_memory

    def check_memory(self, size: int, headroom: bool = False) -> None:
        """Raise MemoryLimitError if `size` more bytes would exceed max_memory."""
        self.reading(lambda db: check_memory(engine_of(db), size, headroom))

    def set_clock(self, now: int) -> None:
        """Evaluate expiry in reads at this time, in ns, advanced by the steady clock."""
        self._time = now, steady_clock()
        self._set_engine_time()

    def _set_engine_time(self) -> None:
        if self._time is not None:
            now, then = self._time
            set_engine_time(self.engine, now + int((steady_clock() - then) * 1e9))

    def last_entry_for(self, document: Any, entries: Sequence[LogEntry]) -> tuple[int, int] | None:
        """As StateMachine.last_entry_for. `document` is a collection name and an ID."""
        for entry in reversed(entries):
            if data := entry.data():
                calls = map(decoded, unpack(data).calls)
                if any(may_change(call, *document) for call in calls):
                    return entry.term, entry.log_index
        return None

    def quorum_read_key(self, name: str, number: int, id: Any) -> tuple[str, str] | None:
        """Return the key for a single-document quorum read, or None if that does not apply."""

        def key(db: VelocityDB) -> tuple[str, str] | None:
            try:
                collection = handle_of(db, name, number)
            except NotFoundError:  # perhaps not yet, which the stamps of a document do not show
                return None
            if not isinstance(id, str) or collection.consistency is not Consistency.QUORUM:
                return None
            # An invalid ID must raise here, not on every node. The check uses another collection,
            # so that the cache does not count an extra access to the document.
            self._meta.get(id)
            return name, id

        return self.reading(key)

    def stamp_of(self, document: Any) -> int | None:
        """Return a document's stamp, 0 if it is absent, or None while the engine is replaced."""
        (name, id), db = document, self.db
        try:
            found = db[name].get(id)
        except NotFoundError:
            return 0
        except DatabaseClosedError:
            return None
        return 0 if found is None else found._stamp

    def flush(self) -> None:
        self.inspecting(VelocityDB.flush)

    def has_expired(self) -> bool:
        return not self.is_swapping and has_expired(self.engine)

    def install(self, backup: str) -> None:
        """Replace the state with that of a backup, atomically with respect to crashes."""
        stage(backup, self.directory)
        self.install_staged()

    def discard(self) -> None:
        """Free the space of all documents. No entry can be applied until the next `install`."""
        if self.engine.stats()["documents"] > len(self._meta):
            stage_discarded(self.db, self.directory)
            self.is_discarded = True
            self.install_staged()

    def install_staged(self) -> None:
        """Like `install`, for a replacement that is already built (replica_backend.py)."""
        self._replace_engine(swap)
        remove_replaced(self.directory)

    def reopen(self) -> None:
        """Discard the state in memory, and load the stored one."""
        self._replace_engine(remove_replaced)

    def _replace_engine(self, prepare: Callable[[str], None]) -> None:
        """Close the engine, prepare its directory, and open that. Reads wait and then repeat."""
        with self._swapping:
            self.steps.discard_all()
            self.db.close()
            prepare(self.directory)
            self._open()
            self._swaps += 1


class _Thread(threading.local):
    applies = False


_thread = _Thread()


def _convert_for_read(default: Default, value: Any) -> Any:
    """The program's `default` converts filters. It never runs while the log is applied."""
    return plain(value) if _thread.applies else default(value)


class _applying:
    """Allows this thread to change a replica within a `with` block. Reusable."""

    def __init__(self, db: VelocityDB) -> None:
        self._engine = engine_of(db)

    def __enter__(self) -> None:
        set_applying(self._engine, True)
        _thread.applies = True

    def __exit__(self, *_: object) -> None:
        _thread.applies = False
        set_applying(self._engine, False)


def _revert_metadata(db: VelocityDB, undo: list[Any] | None) -> bool:
    """Revert the schema and indexes to the start of an interrupted call that has changed no
    document. Return whether they had changed.
    """
    if undo is None:
        return False
    engine, collection = engine_of(db), direct(db[undo[0]])
    changed: bool = engine.metadata(collection) != undo[1]
    if changed:
        engine.set_metadata(collection, undo[1])
    return changed


def _lost_reply() -> Failure:
    """Return the reply to a call that a snapshot contains, in whole or in part."""
    return Failure(UnavailableError("a snapshot has replaced the result of this call", "unknown"))


def _failed(error: Exception) -> Failure:
    """Return the reply for an error that occurs on every node. Raise any other error."""
    if is_local(error):
        raise error
    return Failure(error.with_traceback(None))


def _follow_members(engine: Engine, members: Members) -> None:
    """Keep native values out of legacy queues while a member may run 0.4.0."""
    set_strict_legacy(engine, not ONE_VALUE_MODEL.is_in(members.version))
