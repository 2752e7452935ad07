"""Evaluates a write once, on this node, and proposes its effects.

The call runs the standard implementation on a backend that reads the local replica and proposes
each batch to the Raft log. If a condition of the batch fails, that implementation tries again.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError, NotFoundError, SchemaError, UnavailableError
from velocity._core.limits import LongList, Meter
from velocity.py.api.backend import SEARCH_CONDITIONS, Admin, Capabilities, Op
from velocity.py.api.collection import Collection, Filter, Objects
from velocity.py.api.database import VelocityDB
from velocity.py.api.handles import CollectionHandle
from velocity.py.api.methods import Call, Method
from velocity.py.api.writes import filtered_writes
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.cluster.node import sizes
from velocity.py.cluster.node.admission import admitted
from velocity.py.cluster.node.calls import CALL_MAX
from velocity.py.cluster.raft.members import APPLIED, REPLICA_META
from velocity.py.cluster.state.claims import key_of
from velocity.py.cluster.state.closed import deterministic_part
from velocity.py.cluster.state.operations import WRITE_MATCHES, Count, Effects, Search
from velocity.py.cluster.writes.claims import Claims
from velocity.py.cluster.writes.contention import Attempts
from velocity.py.cluster.writes.long_searches import (
    WRITES_MAX,
    LongSearchError,
    LongSearches,
    is_long_search,
)
from velocity.py.cluster.writes.proposer import Proposer, named, parts_size
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.collection import direct
from velocity.py.embedded.filtered_writes import find_unless_none, hold_matches, hold_updates
from velocity.py.language.arguments import sort_of
from velocity.py.language.id_field import ID
from velocity.py.platform.cgroup import memory_limit
from velocity.py.rpc.backend import RpcBackend, first_match
from velocity.py.rpc.deadline import extended
from velocity.py.rpc.dispatch import WireCall, execute
from velocity.py.rpc.session import Session, handle_of
from velocity.py.wire.collection_numbers import is_native_number
from velocity.py.wire.frames import MESSAGE_MAX
from velocity.py.wire.values import call_encoder, encoded

APPLY_TIME = 50e-6  # seconds beyond `timeout` that a call waits for each document that it writes
SPARE_PART, SPARE_MIN = 16, 8  # a write by filter may find so many more matches than it has counted


class EffectsBackend(RpcBackend):
    """The backend of one call.

    Attributes:
        guards_searches: Whether a batch requires that the searches before it have no new matches.
        validates_reads: Whether a batch without operations is proposed too.
        written: The document that the last batch has stored, if that had one operation.
    """

    capabilities = Capabilities()
    admin = Admin()
    validates_reads = False

    def __init__(self, proposer: Proposer, claims: Claims, attempts: Attempts) -> None:
        super().__init__()
        self.proposer, self.claims, self._attempts = proposer, claims, attempts
        self.default = proposer.config.default
        self.guards_searches = False
        self.written: Document | None = None
        self._since: int | None = None  # the replica's time when the current attempt began
        self._forget_searches()
        self._applied = False
        self._long_searches = LongSearches(proposer)

    @property
    def config(self) -> Config:
        return self.proposer.config

    @property
    def closed(self) -> bool:
        return False

    def close(self) -> None:
        self._attempts.close()

    def intercept(self, call: Call) -> Any:
        return call.run()

    def collection(self, name: str) -> Collection:
        self._begin_attempt()
        return self.handle(name, self.proposer.node.replica.reading(lambda db: db[name]._number))

    def handle(self, name: str, number: int) -> Collection:
        """Return the handle of a collection, which may be newer than this node's replica."""
        node = self.proposer.node
        try:
            level = node.replica.reading(lambda db: handle_of(db, name, number)._level)
        except NotFoundError:
            node.read_barrier(self.proposer.timeout)
            level = node.replica.reading(lambda db: handle_of(db, name, number)._level)
        return EffectsCollection(self, name, number, level, is_native_number(number))

    def _begin_attempt(self) -> None:
        if self._since is None:
            self._attempts.begin()
            self.proposer.node.before_read(self.proposer.timeout)
            replica = self.proposer.node.replica
            self._since = replica.reading(lambda db: db[REPLICA_META][APPLIED]["clock"])
            self._forget_searches()
            self._long_searches.begin_attempt()

    def _forget_searches(self) -> None:
        self._searches: list[Search] = []
        self._counts: list[Count] = []

    def _read[T](self, collection: Collection | None, function: Callable[[VelocityDB], T]) -> T:
        read = partial(self.proposer.node.replica.reading, function)
        return read() if collection is None else self._long_searches.read(collection, read)

    def _require_unchanged(self, checksum: Count) -> None:
        """Replace the conditions on a collection by one on its checksum."""
        self._searches = [each for each in self._searches if each[0] != checksum[0]]
        self._counts = [each for each in self._counts if each[0] != checksum[0]] + [checksum]

    def send(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any = None,
    ) -> Any:
        """Read from the local replica."""
        self._begin_attempt()
        target = None if collection is None else (collection.name, collection._number)
        call = WireCall(method, target, [*args], {})
        try:
            return self._read(collection, lambda db: execute(db, call, Session()))
        except UnavailableError:
            if self._applied:  # the call is only reading its result
                raise self.proposer.node.unavailable("unknown") from None
            raise

    def change_count(self, collection: Collection) -> int:
        """The counter differs between nodes, so the searches that it protects are guarded."""
        self.guards_searches = True
        return 0

    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        if self.guards_searches and not sort and not skip:  # an empty batch would carry no guard
            self._begin_attempt()
            found = self._read(
                collection,
                lambda db: find_unless_none(
                    direct(handle_of(db, *named(collection))), filter, limit
                ),
            )
        else:
            found = super().find(collection, filter, sort, skip, limit)
        if found and (order := sort_of(sort)):  # a claim, which needs the best match
            key = key_of(found[0], order)
            self._searches.append((named(collection), deterministic_part(filter), order, key))
        elif self.guards_searches and len(found) != limit:  # otherwise a new match changes nothing
            self._searches.append((named(collection), deterministic_part(filter), (), b""))
        return found

    def apply(self, ops: Iterable[Op]) -> list[int]:
        given = LongList(self._storable(op) for op in ops)
        kept = LongList(op for op in given if op[0] not in SEARCH_CONDITIONS)
        try:
            if (kept or self.validates_reads) and not self._applied:
                writes = sum(op[0] != "check" for op in kept)
                for checksum in self._long_searches.checksums(self._searches, self._counts, writes):
                    self._require_unchanged(checksum)
            with extended(len(kept) * APPLY_TIME):
                reply = self._propose(kept) if kept or self.validates_reads else []
        except ConflictError:
            self._since = None
            raise
        self._applied = self._applied or bool(kept)
        self.written = reply.written if isinstance(reply, Effects) else None
        versions = iter(reply)
        return [0 if op[0] in SEARCH_CONDITIONS else next(versions) for op in given]

    def write_everywhere(
        self, collection: Collection, filter: Mapping[str, Any], update: Any
    ) -> int | None:
        """Have every node write the matches, so that nothing can conflict. Requires: the arguments
        are deterministic. Returns None if the call must be evaluated here after all."""
        count = self.count(collection, filter)
        hold_matches(count)
        if 0 < count <= WRITES_MAX and is_long_search(self.proposer, collection, filter):
            return None
        head = {"method": WRITE_MATCHES, "collections": [collection.name]}
        args, most = (named(collection), filter, update), count + count // SPARE_PART + SPARE_MIN
        try:
            message = call_encoder(head, None, CALL_MAX)((*args, most), {})
        except SchemaError:  # too large for one entry
            return None
        growth = count * len(encoded({"update": update}))
        if not 0 < growth <= MESSAGE_MAX:  # it needs no entry, or could exhaust every node's memory
            return None
        node, adds = self.proposer.node, update is not None
        stored = sizes.of_matches(node, collection.name, filter, count, keeps=adds)
        spare = (stored + growth) // SPARE_PART
        extra = stored + spare - growth  # the Raft log has the update only once
        with admitted(node, growth, extra, adds), extended(count * APPLY_TIME):
            reply = self.proposer.propose(message, [collection.name], self._attempts.holder)
        written: int | None = reply
        return written

    def hold_rewritten(self, collection: Collection, write: filtered_writes.FilteredWrite) -> None:
        """Apply the call's memory limit now, since no node may refuse an entry of the Raft log.
        That costs a read of each match, so it is skipped with the large default outside containers.
        """
        update = write.update
        if update is None or not (Meter().active and (self.config.query_memory or memory_limit())):
            return

        def search(db: Any) -> None:
            local = direct(handle_of(db, *named(collection)))
            compiled = filtered_writes.CompiledUpdate(local, *update.given)
            hold_updates(local, write.filter, compiled, write.limit)

        self._begin_attempt()
        self.proposer.node.replica.reading(search)

    def _storable(self, op: Op) -> Op:
        """Return an operation with its values converted, or raise the error for an invalid one."""
        if self.proposer.validator.accepts_op(op):
            return op
        kind, collection, id, fields, ttl, expected = op
        fields = collection._converted(fields.fields if isinstance(fields, Document) else fields)
        self.proposer.node.replica.reading(
            lambda db: validate_ops(
                engine_of(db), (kind, handle_of(db, *named(collection)), id, fields, ttl, expected)
            )
        )
        return kind, collection, id, fields, ttl, expected

    def _propose(self, ops: list[Op]) -> list[int]:
        node, data = self.proposer.node, self.proposer.encode_ops(ops)
        stored = sizes.of_writes(node, ((op[0], op[1].name, op[2], op[3]) for op in ops))
        adds = any(op[3] is not None for op in ops)
        since, written = self._since or 0, {op[1].name for op in ops}
        with admitted(node, len(data), stored + parts_size(data), adds):
            return self.proposer.propose_effects(
                data, since, self._searches, self._counts, written, self._attempts.holder
            )

    def count(self, collection: Collection, filter: Mapping[str, Any]) -> int:
        """Return the number of matches."""
        count: int = self.call("count", collection, filter)
        return count


class EffectsCollection(CollectionHandle):
    """A collection of an EffectsBackend. Claims that every node can evaluate never conflict."""

    _backend: EffectsBackend
    _intercepts = False
    _stale = False
    _validates_searches = True
    _first_match = first_match

    def _count(self, filter: Mapping[str, Any]) -> int:
        return self._backend.count(self, filter)

    def _as_written(self, op: Op, version: int) -> Document:
        written = self._backend.written
        return super()._as_written(op, version) if written is None else written

    def _upsert_lock(self) -> AbstractContextManager[object]:
        return nullcontext()  # the guarded search orders the upserts of all nodes

    def _claim(
        self,
        filter: Filter,
        changes: Any,
        sort: Any,
        upsert: bool,
        return_new: bool,
        ttl: Any = None,
        array_filters: Objects | None = None,
    ) -> Document | None:
        filter, claims = self._plain_filter(filter), self._backend.claims
        if isinstance(changes, dict):
            changes = self._converted(changes)
        if changes is not None and claims.accepts(self, filter, changes, array_filters, ttl):
            with suppress(LongSearchError):
                document = claims.claim(self, filter, sort, changes, return_new, ttl)
                if document is not None:
                    return document
                if not upsert:  # an invalid update is reported even without a match
                    filtered_writes.CompiledUpdate(self, changes, filter, None).change()
                    return None
        return super()._claim(filter, changes, sort, upsert, return_new, ttl, array_filters)

    def _take(self, filter: Mapping[str, Any], sort: Any) -> Document | None:
        if self._backend.claims.accepts(self, filter):
            with suppress(LongSearchError):
                return self._backend.claims.claim(self, filter, sort, None)
        return super()._take(filter, sort)

    def _update_where(
        self,
        filter: Mapping[str, Any],
        update: filtered_writes.CompiledUpdate,
        limit: int | None,
        upsert: bool,
    ) -> int:
        changes, _, array_filters = update.given
        at_most_one = type(limit) is int and limit == 1
        at_most_one = at_most_one or (limit is None and isinstance(filter.get(ID), str))
        if at_most_one and self._backend.claims.accepts(self, filter, changes, array_filters):
            return int(self._claim(filter, changes, None, upsert, True) is not None)
        return super()._update_where(filter, update, limit, upsert)

    def _write_matches(self, write: filtered_writes.FilteredWrite) -> int:
        backend = self._backend
        update, _, array_filters = write.update.given if write.update else (None, None, None)
        backend.hold_rewritten(self, write)
        if (
            write.limit is None
            and (write.update is None or type(update) is dict)
            and backend.claims.accepts(self, write.filter, update, array_filters)
            and (count := backend.write_everywhere(self, write.filter, update)) is not None
        ):
            return count
        backend.guards_searches = True
        return super()._write_matches(write)
