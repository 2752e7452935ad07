"""Applies work that grows with the data as a series of bounded entries, the steps.

One node proposes the steps (writes/steps.py), and every node applies each, so none falls behind,
and other entries are applied in between. A step that changes documents lists them. Any other step
only prepares a later entry (preparations.py).
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from typing import Any, NamedTuple

from velocity._core.engine import (
    CollectionBase,
    Engine,
    SchemaChange,
    fill_listed,
    list_expired,
    remove_expired,
    remove_listed,
)
from velocity._core.waiting import steady_clock
from velocity.py.cluster.state.failures import is_local
from velocity.py.cluster.state.preparations import Preparation
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.metadata import pack
from velocity.py.records.enums import Consistency
from velocity.py.schema.definition import Schema
from velocity.py.values.clock import applied_time

PREPARE_INDEX, PREPARE_SCHEMA, ABANDON = "_prepare_index", "_prepare_schema", "_abandon"
FILL, END_FILL, REMOVE_EXPIRED = "_fill", "_end_fill", "_remove_expired"
LEASE = 15_000_000_000  # ns for which a preparation outlives its last step
FILL_LEASE = 5.0  # seconds without a step, after which the leader continues a fill

# Returns this node's documents of an eventual collection, given its name and number.
EventualLookup = Callable[[str, int], CollectionBase | None]


class Stage(IntEnum):
    BEGUN = 1  # more steps remain, after the first
    MORE = 2
    DONE = 3
    WAITING = 4  # for the check of another schema


class Progress(NamedTuple):
    """The reply to a step of a preparation. It differs between nodes."""

    stage: Stage
    error: Exception | None = None  # the one that the call would raise


class Steps:
    """The steps on one open replica.

    All methods but `list_expired` and `has_check` belong to the applying thread.

    Attributes:
        are_enabled: Whether the cluster's protocol version has steps.
        fills_due_at: The steady time from which a fill may be abandoned, or None if there is none.
    """

    def __init__(
        self,
        engine: Engine,
        find: Callable[[Any], EmbeddedCollection],
        find_eventual: EventualLookup,
    ) -> None:
        self._engine, self._find, self._find_eventual = engine, find, find_eventual
        self._preparations: dict[bytes, Preparation] = {}  # by the arguments of their steps
        self._expiry_lock = threading.Lock()  # a listing hides the entries that it examines
        self.are_enabled = False
        self.fills_due_at: float | None = steady_clock() + FILL_LEASE
        self.operations: dict[str, Callable[..., Any]] = {
            PREPARE_INDEX: self._prepare_index,
            PREPARE_SCHEMA: self._prepare_schema,
            ABANDON: self._abandon,
            FILL: self._fill,
            END_FILL: self._end_fill,
            REMOVE_EXPIRED: self._remove_expired,
        }

    # --- preparations ---

    def _prepare_index(self, named: Any, index: Mapping[str, Any]) -> Progress:
        def begin(preparation: Preparation) -> None:
            preparation.add_index(indexes.definition_of({**index}))

        return self._step(self._find(named), _key(named, index), begin)

    def _prepare_schema(self, named: Any, schema: Schema | None) -> Progress:
        collection, key = self._find(named), _key(named, schema)
        if evolve.has_schema(collection, schema):
            return Progress(Stage.DONE)
        needs_check = collection.consistency is not Consistency.EVENTUAL
        if needs_check and any(it.change for each, it in self._preparations.items() if each != key):
            return Progress(Stage.WAITING)

        def begin(preparation: Preparation) -> None:
            changes = evolve.index_changes(collection, schema)
            for each in changes.added + changes.interim + changes.changed:
                preparation.add_index(indexes.definition_of(each), each in changes.changed)
            if needs_check:
                preparation.add_check(schema)

        return self._step(collection, key, begin)

    def _step(
        self, collection: EmbeddedCollection, key: bytes, begin: Callable[[Preparation], None]
    ) -> Progress:
        """Advance a preparation. Identical calls share one, and a repeated call continues it."""
        documents: CollectionBase | None = collection
        if collection.consistency is Consistency.EVENTUAL:
            documents = self._find_eventual(collection.name, collection._number)
        if documents is None:
            return Progress(Stage.DONE)
        if key in self._preparations and self._preparations[key].is_spent:
            self._discard(key)
        is_first = key not in self._preparations
        preparation = self._preparations.setdefault(key, Preparation(documents))
        preparation.used_at = applied_time()
        try:
            if is_first:
                begin(preparation)
            if not preparation.step():
                return Progress(Stage.DONE)
        except Exception as error:
            self._discard(key)
            if is_local(error):
                raise
            return Progress(Stage.DONE, error.with_traceback(None))
        return Progress(Stage.BEGUN if is_first else Stage.MORE)

    def _abandon(self, named: Any, definition: Any) -> None:
        """Discard a preparation that has failed on its caller's node, which was further ahead."""
        if (key := _key(named, definition)) in self._preparations:
            self._discard(key)

    def has_check(self) -> bool:
        """Whether the check of a schema is in progress, for which that of another would wait."""
        return any(each.change for each in list(self._preparations.values()))

    def _discard(self, key: bytes) -> None:
        self._preparations.pop(key).close()

    def discard_unused(self, now: int) -> None:
        """Discard the preparations that are spent or abandoned. Call it between entries."""
        for key, each in list(self._preparations.items()):
            if each.is_spent or abs(now - each.used_at) > LEASE:  # the clock may step back
                self._discard(key)

    def discard_all(self) -> None:
        for key in list(self._preparations):
            self._discard(key)

    # --- schemas ---

    def install_schema(self, collection: EmbeddedCollection, schema: Schema | None) -> None:
        """Apply `evolve`, but leave the documents to the steps of its fill."""
        self.fills_due_at = steady_clock() + FILL_LEASE
        if evolve.has_schema(collection, schema):
            evolve.store_schema(collection, schema)
            return
        change = self._take_change(collection, schema) or evolve.begin_change(collection, schema)
        try:
            evolve.replace_schema(collection, schema, change)
        finally:
            change.end()

    def _take_change(
        self, collection: EmbeddedCollection, schema: Schema | None
    ) -> SchemaChange | None:
        """Return the prepared check of this schema. End any other that may be in its way."""
        for each in self._preparations.values():
            is_own = each.collection._number == collection._number
            if each.change is None or not (is_own or each.collection._stale):
                continue
            if not each.collection._stale and _key(each.schema) == _key(schema):
                return each.take_change()
            each.close()
        return None

    def _fill(self, named: Any, ids: Sequence[str]) -> None:
        self.fills_due_at = steady_clock() + FILL_LEASE
        fill_listed(self._find(named), ids)

    def _end_fill(self, named: Any, schema: Schema) -> None:
        collection = self._find(named)
        if evolve.has_schema(collection, schema):  # else the fill of a later schema is pending
            evolve.end_fill(collection)

    # --- expiry ---

    def list_expired(self) -> tuple[bytes, bool]:
        """Return the argument for a step of expiry, and whether further steps may be due."""
        with self._expiry_lock:
            return list_expired(self._engine)

    def step_back(self) -> None:
        """Call it before the replica's clock is set back, so that no expired document returns."""
        if self.are_enabled:
            with self._expiry_lock:
                remove_expired(self._engine)

    def _remove_expired(self, listed: bytes) -> None:
        remove_listed(self._engine, listed)


def _key(*values: Any) -> bytes:
    return pack({"key": [it.to_dict() if isinstance(it, Schema) else it for it in values]})
