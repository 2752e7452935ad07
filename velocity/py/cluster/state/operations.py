"""Executes the calls of the Raft log on a node's replica.

They are the calls of the closed list (closed.py), and the operations that exist only in the log.
Entries of protocol version 1 may have any call.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from itertools import chain, islice
from operator import attrgetter
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import (
    ConflictError,
    CorruptionError,
    QueryError,
    VelocityError,
)
from velocity.py.api.backend import Op
from velocity.py.api.database import VelocityDB
from velocity.py.api.writes.filtered_writes import CompiledUpdate
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.state.claims import ahead_of, choose
from velocity.py.cluster.state.closed import is_deterministic
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.cluster.state.effects import decode_ops
from velocity.py.cluster.state.failures import is_local
from velocity.py.cluster.state.fences import FENCE, add_fence
from velocity.py.cluster.state.filtered_writes import write_matches
from velocity.py.cluster.state.migrations import MIGRATE, Migrations
from velocity.py.cluster.state.steps import EventualLookup, Steps
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.language.arguments import Sort
from velocity.py.rpc.dispatch import execute, parse
from velocity.py.rpc.session import Session, handle_of
from velocity.py.values.clock import applied_time
from velocity.py.wire.values import decoded

CLAIM, EFFECTS, PART, PAUSE, RECORDS = "_claim", "_effects", "_part", "_pause", "_records"
UNKNOWN_CALL = "unsupported_method"  # the code of the error for a call that this release lacks
WRITE_MATCHES = "_write_matches"
PART_TTL = 3600  # seconds until the parts of an abandoned write expire
LOADED = "loaded/"  # and a collection's number: a document whose stamp is that of its last RECORDS

Named = list[Any]  # the name and the number of a collection
# A collection, a deterministic filter, a sort, and a key. With a sort, only matches before
# that key count.
Search = tuple[Named, Mapping[str, Any], Sort, bytes]
# A collection, a deterministic filter or the two bounds of a scan, and a number of documents.
# Or a collection, None, and its checksum.
Count = tuple[Named, Mapping[str, Any] | list[Any] | None, int]


class Pause(NamedTuple):
    """The reply to PAUSE: nodes hold back the writes to `collections` (None: all) for `seconds`,
    or resume if that is 0."""

    holder: str
    seconds: float
    collections: list[str] | None = None


class Effects(list[int]):
    """The reply to EFFECTS: the result of each operation. A reply never leaves its node.

    Attributes:
        written: The document as a single operation has stored it.
    """

    written: Document | None = None


class Operations:
    """The operations on one open replica. `meta` is its internal collection."""

    def __init__(
        self, db: VelocityDB, meta: EmbeddedCollection, find_eventual: EventualLookup
    ) -> None:
        self._db, self._meta = db, meta
        self.steps = Steps(meta._engine, self._collection, find_eventual)
        self.migrations = Migrations(
            meta, self._collection, lambda collection: f"{LOADED}{collection._number}" in meta
        )
        self._log_only: dict[str, Callable[..., Any]] = {
            CLAIM: self._claim,
            EFFECTS: self._effects,
            FENCE: partial(add_fence, meta),
            MIGRATE: self.migrations.run,
            PART: self._part,
            PAUSE: Pause,
            RECORDS: self._records,
            WRITE_MATCHES: self._write_matches,
            **self.steps.operations,
        }

    def run(self, call: dict[str, Any], version: int) -> Any:
        """Return the result of a decoded call from an entry of this protocol version."""
        is_closed = capabilities.CLOSED_OPERATIONS.is_in(version)
        if is_closed and call["method"] in self._log_only:
            return self._log_only[call["method"]](*call["args"])
        try:
            parsed = parse(call)
        except QueryError:  # a node with a newer release has accepted and applied the call
            raise CorruptionError(
                f"the Raft log has a call of {call['method']!r}, which only a newer release "
                "supports. Upgrade this node",
                code=UNKNOWN_CALL,
            ) from None
        if is_closed and not is_deterministic(parsed.method.name, parsed.args, parsed.kwargs):
            # It was queued just before the cluster's protocol version changed.
            raise ConflictError(f"{parsed.method.name} must be evaluated before it is proposed")
        if self.steps.are_enabled and parsed.method.name == "expire":
            return None  # it only fills an entry
        return execute(self._db, parsed, Session())

    def _collection(self, named: Named) -> ReplicaCollection:
        collection = handle_of(self._db, *named)
        assert isinstance(collection, ReplicaCollection)
        return collection

    def _claim(
        self,
        named: Named,
        filter: Mapping[str, Any],
        order: Sort,
        candidates: list[str],
        return_new: bool,
        ttl: Any,
        update: Mapping[str, Any] | None,
    ) -> Document | None:
        """Update the first match, or delete it if `update` is None."""
        collection = self._collection(named)
        document = choose(collection, filter, order, candidates)
        if document is None:
            return None
        if update is None:
            collection.delete(document.id)
            return document
        written = CompiledUpdate(collection, update, filter, None).apply(document, ttl)
        return written if return_new else document

    def _write_matches(
        self,
        named: Named,
        filter: Mapping[str, Any],
        update: Mapping[str, Any] | None,
        most: int | None = None,
    ) -> int | None:
        """Update all matches, or delete them if `update` is None.

        If there are more than `most`, which the nodes have space for, return None instead.
        """
        collection = self._collection(named)
        if most is not None and len(collection) > most and collection.count(filter) > most:
            return None
        return write_matches(collection, filter, update)

    def _part(self, id: str, data: bytes) -> None:
        """Store a part of the writes of a later EFFECTS or RECORDS."""
        self._meta.put(id, {"bytes": data}, ttl=PART_TTL)

    def _effects(
        self, since: int, searches: list[Search], parts: list[str], rest: bytes, *counts: Count
    ) -> Effects:
        """Apply the conditions and writes of an evaluated call as one batch.

        They are encoded in the stored `parts`, followed by `rest`. No document that one of
        `searches` matches may have been written after `since`, and all `counts` must hold.
        """
        with self._assembled(parts, rest) as (data, cleanup):
            for search in searches:
                self._check_search(search, since)
            for count in counts:
                self._check_count(count)
            ops = self._decoded(data)
            first = list(islice(ops, 1))
            reply = Effects(self._db._backend.apply(chain(cleanup, first, ops))[len(cleanup) :])
        if len(reply) == 1:
            _, collection, id, fields, *_ = first[0]
            reply.written = None if id is None or fields is None else collection.get(id)
        return reply

    def _records(self, named: Named, parts: list[str], rest: bytes) -> None:
        """Store documents with their versions and times. They are split as for EFFECTS."""
        with self._assembled(parts, rest) as (data, cleanup):
            collection = self._collection(named)
            loaded: Op = "put", self._meta, f"{LOADED}{collection._number}", {}, PART_TTL, None
            collection._engine.load(collection, decoded(data)["documents"], [*cleanup, loaded])

    @contextmanager
    def _assembled(self, parts: list[str], rest: bytes) -> Iterator[tuple[bytes, list[Op]]]:
        """Yield the joined parts, and the writes that delete them. A rejection applies those."""
        cleanup: list[Op] = [("delete", self._meta, id, None, None, None) for id in parts]
        try:
            stored = [each["bytes"] for each in self._meta.get_many(parts) if each is not None]
            if len(stored) < len(parts):
                raise ConflictError("the first parts of the write have expired")
            yield b"".join([*stored, rest]), cleanup
        except VelocityError as error:
            if not is_local(error):  # the marker of this batch counts the call as completed
                self._db._backend.apply(cleanup)
            raise

    def _check_search(self, search: Search, since: int) -> None:
        named, filter, order, key = search
        collection = self._collection(named)
        if order:
            found = ahead_of(collection, filter, order, key)
        else:
            found = collection.any_matches(filter, (), None)
        # Loaded documents keep their stamps, so any load counts as a new match.
        if (loaded := self._meta.get(f"{LOADED}{collection._number}")) is not None:
            found = [*found, loaded]
        now = applied_time()  # before `since` if the cluster's clock has stepped back
        if now < since or any(since < each <= now for each in map(attrgetter("_stamp"), found)):
            raise ConflictError(f"collection {collection.name!r} was modified concurrently")

    def _check_count(self, count: Count) -> None:
        named, what, expected = count
        collection = self._collection(named)
        found: int | None
        if what is None:
            found = collection.checksum()
        elif isinstance(what, list):
            found = sum(1 for _ in self._db._backend.scan(collection, what[0], what[1], ids=True))
        else:
            found = collection.count(what)
        if found != expected:
            raise ConflictError(f"collection {collection.name!r} was modified concurrently")

    def _decoded(self, data: bytes) -> Iterator[Op]:
        return decode_ops(data, self._collection)
