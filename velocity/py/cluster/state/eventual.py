"""The eventual collections of one node: an engine of their own, whose writes need no other node.

Which of two writes is newer is told by their clocks, the stamps of the engines that they were made
in. An engine's next stamp is above all clocks that it has met. So a document that was written here
needs nothing beside it. For one that came from elsewhere, and for one that is gone, a *note* lies
in a collection beside it. It says the clock and the node, and holds as long as nothing newer was
written here, which its own stamp tells.
"""

from __future__ import annotations

import functools
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import Engine, set_schema
from velocity._core.errors import ConsistencyError, NotFoundError, SchemaError
from velocity.py.api.database import VelocityDB
from velocity.py.api.transaction import Transaction
from velocity.py.cluster.raft.members import CLOCKS_PREFIX, EVENTUAL_META
from velocity.py.config.settings import Config
from velocity.py.embedded import indexes
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.metadata import Metadata, change_metadata, read_metadata, unpack
from velocity.py.records.enums import Consistency
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare, TransactResult
from velocity.py.schema.definition import Schema, schema_of

logger = logging.getLogger("velocity")

NUMBERS = "numbers"  # the document with those of the collections

Layout = dict[str, tuple[int, bytes]]  # by name: the number on all nodes, the metadata
Clock = tuple[int, str]  # a stamp, and the node that gave it
NEVER: Clock = (0, "")


def clock_of(document: Document | None, record: Document | None, name: str) -> Clock:
    """When a document was written or removed last. name: of this node."""
    if record is not None and (document is None or record._stamp > document._stamp):
        return record.get("clock", record._stamp), record["node"]
    return NEVER if document is None else (document._stamp, name)


class EventualConfig(Config):
    """Settings of an engine whose stamps other nodes compare with theirs."""

    def engine_settings(self) -> dict[str, Any]:
        return {**super().engine_settings(), "monotonic_stamps": True}


class TombstoneEngine(Engine):
    """Who deletes a document leaves a note in the same batch."""

    name: str  # of this node
    clock_records: dict[str, Collection]  # by the names of the collections that they are about
    numbers: dict[str, int]  # of those collections, the same on all nodes
    alone = False  # whether there is no other node
    shadow: Callable[[str], Collection]  # the handle by which the log changes a collection

    def apply(self, ops: Iterable[Any]) -> list[int]:
        """As Engine.apply, which takes one operation after the other: a batch may break off."""
        about, gone, count = {"node": self.name}, [], 0

        def noted() -> Iterator[Any]:
            nonlocal count
            for op in ops:
                count += 1
                # A collection without clock records was dropped.
                if op[0].startswith("delete") and op[1].name in self.clock_records:
                    gone.append(("put", self.clock_records[op[1].name], op[2], about, None, None))
                yield op
            yield from gone

        return super().apply(noted())[:count]

    def refuse_with_others(self, what: str, collection: str) -> None:
        if not self.alone:
            raise ConsistencyError(
                f"{what}: collection {collection!r} is eventual: other nodes write it at the same "
                "time, so no step can read and write it at once; use a quorum or strong one"
            )


class EventualCollection(Collection):
    """A collection that all nodes have, and each writes by itself."""

    __slots__ = ()
    _engine: TombstoneEngine

    @property
    def _common_number(self) -> int:
        return self._engine.numbers[self.name]

    def _check_output(self, name: str) -> None:
        if name not in self._engine.numbers:  # only the log creates collections on all nodes
            raise ConsistencyError(
                f"the output of eventual collection {self.name!r} must be an existing eventual "
                f"collection, got {name!r}"
            )

    def delete(self, id: str, *, consistency: Any = None) -> bool:
        return self._delete([id], consistency) > 0

    def delete_many(self, ids: Iterable[str], *, consistency: Any = None) -> int:
        if isinstance(ids, str) or not isinstance(ids, Iterable):
            return super().delete_many(ids)  # which says what is wrong with them
        return self._delete(ids, consistency)

    def _delete(self, ids: Iterable[str], consistency: Any) -> int:
        if consistency is not None:
            self._check_level(consistency, True)
        return sum(self._engine.apply(("delete", self, id, None, None, None) for id in ids))

    def __delitem__(self, id: str) -> None:
        if not self.delete(id):
            raise NotFoundError(f"collection {self.name!r} has no document {id!r}")

    # --- what all nodes have alike: the log changes it ---

    def create_index(
        self,
        fields: indexes.Fields,
        unique: bool = False,
        where: Mapping[str, Any] | None = None,
        name: str | None = None,
    ) -> str:
        """As Collection.create_index. The documents of this node are judged."""
        if unique:
            raise not_unique(self.name, str(fields))
        here, before = Collection(self._engine, self.name), {each.name for each in self.indexes}
        name = here.create_index(fields, False, where, name)
        try:
            return self._engine.shadow(self.name).create_index(fields, False, where, name)
        except BaseException:
            if name not in before:
                with suppress(NotFoundError):  # the log has brought another list of indexes
                    here.drop_index(name)
            raise

    def drop_index(self, name: str) -> None:
        self._engine.shadow(self.name).drop_index(name)

    def evolve(self, new_schema: Schema | Mapping[str, Any] | None) -> None:
        """As Collection.evolve. The documents of this node are judged, and get the defaults."""
        schema = refuse_unique(self.name, new_schema)
        here, before = Collection(self._engine, self.name), self.schema
        here.evolve(schema)
        try:
            self._engine.shadow(self.name).evolve(schema)
        except BaseException:
            here.evolve(before)
            raise


def not_unique(collection: str, what: str) -> ConsistencyError:
    return ConsistencyError(
        f"collection {collection!r} is eventual: nodes write it at the same time, so {what!r} "
        "cannot be unique; use a quorum or strong one"
    )


def refuse_unique(collection: str, schema: Schema | Mapping[str, Any] | None) -> Schema | None:
    """The schema of an eventual collection. Raises ConsistencyError for unique fields."""
    if schema is None:
        return None
    schema = schema_of(schema)
    for field in schema:
        if field.unique:
            raise not_unique(collection, field.name)
    return schema


def _refused(method: Any) -> Any:
    """A method that reads and writes in one step, which only a node without others can do."""

    @functools.wraps(method)
    def call(self: EventualCollection, *args: Any, **kwargs: Any) -> Any:
        self._engine.refuse_with_others(method.__name__, self.name)
        return method(self, *args, **kwargs)

    return call


for _name in (
    "compare_and_swap",
    "find_one_and_delete",
    "find_one_and_update",
    "pop",
    "popitem",
    "_claim_nowait",
):
    setattr(EventualCollection, _name, _refused(getattr(Collection, _name)))


class EventualDatabase(VelocityDB):
    """The eventual collections of one node."""

    _engine: TombstoneEngine
    _collection_type = EventualCollection

    def __init__(self, config: Config, name: str) -> None:
        super().__init__(config)
        plain, self._engine = self._engine, TombstoneEngine(of=self._engine.root)
        plain.close()
        self._engine.default = config.default
        self.own = super().create_collection(EVENTUAL_META, if_not_exists=True)
        there = set(self._engine.list_collections())
        stored: Mapping[str, int] = self.own.get(NUMBERS) or {}
        numbers = {name: stored[name] for name in stored if name in there}
        clock_records = {name: self._open_clock_records(number) for name, number in numbers.items()}
        self._engine.name, self._engine.clock_records, self._engine.numbers = (
            name,
            clock_records,
            numbers,
        )

    def _open_clock_records(self, number: int) -> Collection:
        self._engine.create_collection(f"{CLOCKS_PREFIX}{number}", Consistency.LOCAL.level)
        return Collection(self._engine, f"{CLOCKS_PREFIX}{number}")

    def clock_records(self, name: str) -> Collection:
        """The notes about a collection."""
        return self._engine.clock_records[name]

    def know(self, **about: Any) -> None:
        """Tell the engine what it needs to know of the cluster: alone, shadow."""
        vars(self._engine).update(about)

    def transaction(self) -> Transaction:
        self._engine.refuse_with_others("transaction", next(iter(self._engine.numbers), ""))
        return super().transaction()

    def transact(
        self,
        compare: Iterable[Compare | Mapping[str, Any]] = (),
        then: Iterable[BatchOperation] = (),
        otherwise: Iterable[BatchOperation] = (),
    ) -> TransactResult:
        self._engine.refuse_with_others("transact", next(iter(self._engine.numbers), ""))
        return super().transact(compare, then, otherwise)

    # --- which collections there are ---

    @property
    def numbers(self) -> dict[str, int]:
        """Of the collections, by their names; the same on all nodes."""
        return dict(self._engine.numbers)

    def layout(self) -> Layout:
        """The collections as `arrange` takes them."""
        return {
            name: (number, self._engine.metadata(self.collection(name)))
            for name, number in self._engine.numbers.items()
        }

    def arrange(self, layout: Layout) -> None:
        """Have these collections, with their schemas and indexes, and no others."""
        numbers = self._engine.numbers
        before = dict(numbers)
        for name, number in before.items():
            if layout.get(name, (0, b""))[0] != number:
                self.drop_collection(name)
                self._engine.drop_collection(self._engine.clock_records.pop(name).name)
                del numbers[name]
        for name, (number, metadata) in layout.items():
            if name not in numbers:
                self._engine.drop_collection(name)  # of one that a crash has left
                self._engine.create_collection(name, Consistency.EVENTUAL.level, metadata)
                self._engine.clock_records[name] = self._open_clock_records(number)
                numbers[name] = number
            self._describe(self.collection(name), unpack(metadata))
        if numbers != before:
            self.own.put(NUMBERS, numbers)

    def _describe(self, collection: Collection, wanted: Metadata) -> None:
        """Have a schema and indexes, whatever documents are there."""
        there = read_metadata(collection)
        if there.get("schema") != wanted.get("schema"):
            schema = stored_schema(wanted)
            change_metadata(collection, lambda m: _replace(m, "schema", wanted.get("schema")))
            set_schema(collection, None if schema is None else schema._compiled())
        defined = {index["name"]: index for index in wanted.get("indexes", ())}
        for index in there.get("indexes", ()):
            if defined.get(index["name"]) != index:
                indexes.drop(collection, index["name"])
        for index in defined.values():
            fields = [path if order > 0 else f"-{path}" for path, order in index["fields"]]
            try:
                indexes.create(collection, fields, False, index["where"], index["name"])
            except SchemaError as error:  # who created it had no such document
                logger.warning("this node goes without an index: %s", error)

    @contextmanager
    def reindexed(self, collection: Collection) -> Iterator[None]:
        """Have no indexes meanwhile, and afterwards those that take all documents."""
        wanted = read_metadata(collection)
        for index in wanted.get("indexes", ()):
            indexes.drop(collection, index["name"])
        yield
        self._describe(collection, wanted)


def _replace(metadata: Metadata, name: str, value: Any) -> None:
    metadata.pop(name, None)
    if value is not None:
        metadata[name] = value
