"""The eventual collections of one node: an engine of their own, whose writes need no other node.

The last write wins, by clocks that are the stamps of the engines in which the writes were made. An
engine's next stamp is above every clock that it has seen, so a document that was written here needs
no other record. One that came from another node, or was deleted, has a clock record in a companion
collection, with the clock and the node. That record is valid until a newer local write, which the
stamps of the two show.
"""

import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import records_of, set_schema
from velocity._core.errors import (
    ConsistencyError,
    MemoryLimitError,
    NotFoundError,
    SchemaError,
    StorageError,
    UnavailableError,
    collection_dropped_error,
)
from velocity._core.limits import LongList
from velocity._core.loggers import logger
from velocity._core.suggestions import similar
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import Call, Target
from velocity.py.api.writes.batched_writes import all_ids
from velocity.py.cluster.raft.members import CLOCKS_PREFIX, EVENTUAL_META
from velocity.py.cluster.state.catalog_cursor import find_collection
from velocity.py.cluster.state.rewrites import Rewriter, wait_until_sent
from velocity.py.cluster.state.sequences import per_node_base
from velocity.py.config.settings import Config
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.metadata import (
    SHARD,
    Metadata,
    change_metadata,
    mark_unsharded,
    read_metadata,
    unpack,
)
from velocity.py.language.id_field import ID
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexDefinition, signed_fields
from velocity.py.runtime.uninterrupted import uninterrupted
from velocity.py.schema.definition import Schema

NUMBERS = "numbers"  # the document with the numbers of the collections
REFILLS_MAX = 8  # passes of `evolve` after the first
REFILL_DELAY = 0.5  # seconds for other nodes to send the writes that have won over a pass

Layout = dict[str, tuple[int, bytes]]  # by name: the number on all nodes, the metadata


class EventualConfig(Config):
    """Settings of an engine whose stamps other nodes compare with theirs."""

    def _engine_settings(self) -> dict[str, Any]:
        return {**super()._engine_settings(), "monotonic_stamps": True, "soft_limit": True}


class EventualCollection(EmbeddedCollection):
    """A collection that all nodes have, and that each writes independently."""

    __slots__ = ()
    _backend: EventualBackend

    # Deletions and atomic calls must go through the backend, and the core's methods would not.
    _intercepts, _deletes_in_core = True, False
    delete = Collection.delete
    delete_many = Collection.delete_many
    __delitem__ = Collection.__delitem__
    compare_and_swap = Collection.compare_and_swap
    find_one_and_update = Collection.find_one_and_update
    find_one_and_delete = Collection.find_one_and_delete
    delete_where = Collection.delete_where

    @property
    def _wire_number(self) -> int:
        return self._backend.numbers[self.name]

    def _transaction_scope(self) -> str:
        self._backend.require_alone("transaction", self.name)
        return "eventual"

    def _backfill(self, id: str, filter: Mapping[str, Any], fields: Mapping[str, Any]) -> bool:
        def change(old: Document) -> Mapping[str, Any] | None:
            return {**old.to_dict(), **fields} if self.count({**filter, ID: id}) else None

        return self._backend.rewriter(self).rewrite([id], change)

    def _check_output(self, name: str) -> None:
        if name not in self._backend.numbers:  # only the log creates collections on all nodes
            raise ConsistencyError(
                f"$out and $merge from eventual collection {self.name!r} must write to an "
                f"existing eventual collection, got {name!r}",
                suggestions=similar(name, list(self._backend.numbers)),
            )


class EventualBackend(EmbeddedBackend):
    """The part of the router for eventual collections. Each deletion leaves a tombstone, and
    schemas and indexes are changed through the Raft log."""

    alone = False  # whether there is no other node
    shadow: Callable[[str], Collection]  # the empty replicated collection that has the definition
    # These take a shadow, and make all nodes build the indexes in steps (writes/steps.py).
    prepare_index: Callable[[Collection, IndexDefinition], None]
    prepare_schema: Callable[[Collection, Schema | None], None]
    catch_up: Callable[[], object]  # waits until this node has applied all committed entries
    admit: Callable[[Sequence[Document]], None]  # raises StorageError if a load does not fit
    own: EmbeddedCollection  # the internal collection

    def __init__(self, config: Config, node: str) -> None:
        super().__init__(config, EventualCollection)
        self.admin.sequence_base = per_node_base(self.engine)
        self._node = node
        self._tombstone = {"node": node}
        self.numbers: dict[str, int] = {}  # of the collections, the same on all nodes
        self.clock_records: dict[str, EmbeddedCollection] = {}  # by the name of the collection

    def require_alone(self, what: str, collection: str) -> None:
        if not self.alone:
            raise ConsistencyError(
                f"{what} requires atomicity, which eventual collection {collection!r} cannot "
                "provide because other nodes write to it concurrently. Use a quorum or strong "
                "collection"
            )

    def intercept(self, call: Call) -> Any:
        if call.method.atomic:
            on_collection = call.method.target is Target.COLLECTION
            name = call.handle.name if on_collection else next(iter(self.numbers), "")
            self.require_alone(call.method.name, name)
        return call.run()

    def apply(self, ops: Iterable[Op]) -> list[int]:
        """Takes the operations one at a time, as the engine does, since an error names the last."""
        tombstones: list[Op] = LongList()

        def with_tombstones() -> Iterator[Op]:
            for op in ops:
                if op[0].startswith("delete"):
                    records = self.clock_records.get(op[1].name)
                    if records is not None:  # else the collection is internal, or was dropped
                        tombstones.append(("put", records, op[2], self._tombstone, None, None))
                yield op
            yield from tombstones

        results = super().apply(with_tombstones())
        return results[: len(results) - len(tombstones)]

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        """The modification time is not kept: it is the clock of the write, and each node has its
        own."""
        self.admit(documents)
        now = time.time_ns()
        ops: list[Any] = [
            ("delete", collection, id, None, None, None)
            if 0 < expires <= now
            else ("merge", collection, id, fields, (version, created, expires), None)
            for id, fields, version, created, _, expires in records_of(documents)
        ]
        self.apply(ops)

    def create_index(self, collection: Collection, index: IndexDefinition) -> None:
        """The index is built here first, so that this node's documents are validated."""
        fields = signed_fields(index.fields)
        if index.unique:
            raise not_unique(collection.name, ", ".join(fields))
        existed = any(each.name == index.name for each in self.indexes(collection))
        shadow = self.shadow(collection.name)
        self.prepare_index(shadow, index)
        super().create_index(collection, index)
        try:
            shadow.create_index(fields, False, index.where, index.name)
        except BaseException:
            if not existed:
                with suppress(NotFoundError):  # the log has brought another list of indexes
                    super().drop_index(collection, index.name)
            raise

    def drop_index(self, collection: Collection, name: str) -> None:
        self.shadow(collection.name).drop_index(name)

    def mark_unsharded(self, collection: Collection) -> None:
        shadow = self.shadow(collection.name)
        shadow._backend.mark_unsharded(shadow)

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        raise ConsistencyError(
            f"cannot migrate eventual collection {collection.name!r}, because nodes may hold "
            "writes that they have not sent yet",
            remedy="Read its documents, and write them with the new types to a new collection",
        )

    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        """Validate this node's documents, replicate the schema, and fill in its defaults."""
        reject_unique(collection.name, schema)
        self.catch_up()
        self.prepare_schema(self.shadow(collection.name), schema)
        has_changed = self._evolve(direct(collection), schema)
        wait_until_sent(self.own, self._config.timeout)  # the next evolve may be on another node
        if has_changed and not self.alone:
            self._refill(direct(collection))

    @uninterrupted
    def _evolve(self, collection: EmbeddedCollection, schema: Schema | None) -> bool:
        """Return whether any document has changed."""
        before = read_metadata(collection)
        evolve.replace_schema(collection, schema)
        try:
            self.shadow(collection.name).evolve(schema)
        except BaseException:
            evolve.replace_schema(collection, stored_schema(before))
            change_metadata(collection, lambda m: _replace(m, "filling", before.get("filling")))
            raise
        with evolve.filling():
            return schema is not None and self._fill(collection)

    def _refill(self, collection: EmbeddedCollection) -> None:
        """Fill the writes of other nodes that have won over a pass, until a pass finds none."""
        for _ in range(REFILLS_MAX):
            time.sleep(REFILL_DELAY)
            try:
                self.catch_up()
            except UnavailableError:  # the schema is in effect, and no more writes can arrive
                return
            with evolve.filling():
                if not self.rewriter(collection).fill(all_ids(collection)):
                    return
            wait_until_sent(self.own, self._config.timeout)

    def resume_fills(self) -> None:
        """Complete each `evolve` that a crash or an error has interrupted."""
        for name in list(self.numbers):
            # After an error, it stays pending for `evolve` or the next start.
            with suppress(MemoryLimitError, NotFoundError, SchemaError, StorageError):
                collection = self.local_collection(name)
                if read_metadata(collection).get("filling"):
                    self._fill(collection)

    def _fill(self, collection: EmbeddedCollection) -> bool:
        has_changed = self.rewriter(collection).fill(all_ids(collection))
        evolve.end_fill(collection)
        return has_changed

    def rewriter(self, collection: EmbeddedCollection) -> Rewriter:
        """Return the only means by which maintenance may change a collection's documents."""
        name = collection.name
        records, number = self.clock_records.get(name), self.numbers.get(name)
        if records is None or number is None:
            raise collection_dropped_error(name)
        return Rewriter(collection, records, number, self.own, self._node)


def not_unique(collection: str, what: str) -> ConsistencyError:
    return ConsistencyError(
        f"{what!r} cannot be unique in eventual collection {collection!r}, because nodes write to "
        "it concurrently. Use a quorum or strong collection"
    )


def reject_reserved(name: object) -> None:
    """Raise SchemaError if an eventual collection of this name would replace an internal one."""
    text = name if isinstance(name, str) else ""
    if text == EVENTUAL_META or re.fullmatch(rf"{re.escape(CLOCKS_PREFIX)}\d+", text):
        raise SchemaError(f"the collection name {name!r} is reserved. Choose another name")


def reject_unique(collection: str, schema: Schema | None) -> None:
    """Raise ConsistencyError if the schema of an eventual collection has a unique field."""
    for field in schema or ():
        if field.unique:
            raise not_unique(collection, field.name)


class EventualDatabase(VelocityDB):
    """The eventual collections, and the methods with which the state machine maintains them."""

    def __init__(self, config: Config, name: str) -> None:
        self.backend = EventualBackend(config, name)
        super().__init__(backend=self.backend)
        self.engine = self.backend.engine
        self.own = direct(self.create_collection(EVENTUAL_META, if_not_exists=True))
        self.backend.own = self.own
        stored: Mapping[str, int] = self.own.get(NUMBERS) or {}
        for collection, number in stored.items():
            if self._has(collection):
                self._register(collection, number)

    def _has(self, name: str) -> bool:
        return find_collection(self.engine, name) is not None

    def _register(self, name: str, number: int) -> None:
        records = f"{CLOCKS_PREFIX}{number}"
        self.engine.create_collection(records, Consistency.LOCAL._level)
        self.backend.clock_records[name] = self.documents(records)
        self.backend.numbers[name] = number

    def documents(self, name: str) -> EmbeddedCollection:
        """The handle of a collection, for calls of the core."""
        return direct(self[name])

    def documents_of(self, name: str, number: int) -> EmbeddedCollection | None:
        """Like `documents`, unless the collection of that number does not exist here."""
        return self.documents(name) if self.backend.numbers.get(name) == number else None

    def clock_records(self, name: str) -> EmbeddedCollection:
        """The companion collection with a collection's clock records."""
        if (records := self.backend.clock_records.get(name)) is None:
            raise collection_dropped_error(name)  # concurrently with the sender
        return records

    @property
    def numbers(self) -> dict[str, int]:
        """The numbers of the collections by name, the same on all nodes. Only `arrange` changes
        them, so other threads must iterate over a copy."""
        return self.backend.numbers

    def layout(self) -> Layout:
        """The collections as `arrange` takes them."""
        return {
            name: (number, self.engine.metadata(self.documents(name)))
            for name, number in self.backend.numbers.copy().items()
        }

    def arrange(self, layout: Layout, names: Iterable[str] | None = None) -> list[str]:
        """Create, drop and redefine collections until they match the layout. It covers all of
        them, or only those in `names`.

        Returns the names of the existing collections that have a new schema.
        """
        evolved = []
        numbers = self.backend.numbers
        covered = {*(numbers if names is None else names), *layout}
        before = {name: numbers[name] for name in sorted(covered) if name in numbers}
        for name, number in before.items():
            if layout.get(name, (0, b""))[0] != number:
                self.drop_collection(name)
                self.drop_collection(self.backend.clock_records.pop(name).name)
                del numbers[name]
        for name, (number, metadata) in layout.items():
            if name not in numbers:
                if not self._has(f"{CLOCKS_PREFIX}{number}"):  # else only its number was not stored
                    self.engine.drop_collection(name)  # a crash may have left one
                self.engine.create_collection(name, Consistency.EVENTUAL._level, metadata)
                self._register(name, number)
            collection, wanted = self.documents(name), unpack(metadata)
            if wanted.get("schema") not in (None, read_metadata(collection).get("schema")):
                evolved.append(name)
            self._define(collection, wanted)
        if before != {name: number for name, (number, _) in layout.items()}:
            self.own.put(NUMBERS, numbers)
        return evolved

    def store_numbers(self) -> None:
        """Record the collections that an interrupted `arrange` has created or dropped."""
        for name in list(self.numbers):
            if not self._has(name):
                del self.backend.numbers[name]
                self.backend.clock_records.pop(name, None)
        self.own.put(NUMBERS, self.numbers)

    def _define(self, collection: EmbeddedCollection, wanted: Metadata) -> None:
        """Set the schema and the indexes, even if documents violate them."""
        there = read_metadata(collection)
        if SHARD in wanted and SHARD not in there:
            mark_unsharded(collection)
        if there.get("schema") != wanted.get("schema"):
            schema = stored_schema(wanted)
            change_metadata(collection, lambda m: _replace(m, "schema", wanted.get("schema")))
            set_schema(collection, None if schema is None else schema._compiled())
        defined = {index["name"]: index for index in wanted.get("indexes", ())}
        for index in there.get("indexes", ()):
            if defined.get(index["name"]) != index:
                indexes.drop(collection, index["name"])
        for index in defined.values():
            try:
                indexes.create(collection, indexes.definition_of(index)._replace(unique=False))
            except SchemaError as error:  # the node that created it had no such document
                logger.warning(
                    "cannot build index %r of eventual collection %r on this node, so queries "
                    "here run without it: %s",
                    index["name"],
                    collection.name,
                    error,
                )

    @contextmanager
    def reindexed(self, collection: EmbeddedCollection) -> Iterator[None]:
        """Drop the indexes for the block, then rebuild those that accept all documents."""
        wanted = read_metadata(collection)
        for index in wanted.get("indexes", ()):
            indexes.drop(collection, index["name"])
        yield
        self._define(collection, wanted)


def _replace(metadata: Metadata, name: str, value: Any) -> None:
    metadata.pop(name, None)
    if value is not None:
        metadata[name] = value
