"""Stage: a private in-memory engine that evaluates one call on copies of stored records.

This is how a StorageBackend gets the embedded engine's results and errors without implementing
them. A stage serves one call at a time, and keeps no collection afterwards.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Any

from velocity._core.engine import (
    CollectionBase,
    Engine,
    QueryExecutor,
    Sorter,
    create_indexes,
    detect_fork,
    set_schema,
)
from velocity._core.foreign import Default
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.indexes import stored_indexes
from velocity.py.embedded.metadata import unpack
from velocity.py.external.primitives import Record
from velocity.py.language.arguments import Sort
from velocity.py.runtime.forks import reset_on_fork

IDLE_MAX = 8  # stages in a pool
USES_MAX = 256  # of a pooled stage, since an engine keeps a little of each dropped collection
MEMORY_MAX = 8 << 20  # bytes; a stage that has grown larger is closed


class Stage:
    """A temporary in-memory engine. Use it in a `with` block.

    If it is `deterministic`, writes require `fixed_time` and get that time as their stamp, and
    nothing expires in the background.
    """

    def __init__(self, default: Default | None = None, deterministic: bool = False) -> None:
        self.engine = Engine(deterministic=deterministic)
        self.engine.default = default

    def __enter__(self) -> Stage:
        return self

    def __exit__(self, *_: object) -> None:
        self.engine.close()

    def without_rules(self, name: str, definition: bytes) -> CollectionBase:
        """Like `collection`, for one that only accepts the same types of values."""
        self.engine.drop_collection(name)
        self.engine.create_collection(name, 0, definition)
        return CollectionBase(self.engine, name)

    def collection(
        self, name: str, definition: bytes = b"", records: Iterable[Record] = ()
    ) -> CollectionBase:
        """Create a collection with a schema, indexes and records, replacing any of that name.

        The records are not checked against the schema. Their stamps become the current time.
        """
        collection = self.without_rules(name, definition)
        if definition:
            set_schema(collection, _compiled_schema(definition))
            create_indexes(collection, stored_indexes(collection))
        merges: Iterable[Any] = (
            ("merge", collection, id, fields, (version, created, expires), None)
            for id, fields, version, created, _, expires in records
        )
        self.engine.apply(merges)
        return collection


class StagePool:
    """Deterministic stages for reuse, because opening and closing one waits for its thread."""

    def __init__(self, default: Default | None) -> None:
        self._default = default
        self._idle: list[tuple[Stage, int]] = []  # with the number of uses
        reset_on_fork(self, StagePool.clear)

    @contextmanager
    def stage(self) -> Iterator[Stage]:
        detect_fork()
        try:
            stage, uses = self._idle.pop()
        except IndexError:
            stage, uses = Stage(self._default, deterministic=True), 0
        try:
            yield stage
        finally:
            engine = stage.engine
            small = engine.stats()["memory_usage"] <= MEMORY_MAX
            if small and uses < USES_MAX and len(self._idle) < IDLE_MAX:
                for name in engine.list_collections():
                    engine.drop_collection(name)
                self._idle.append((stage, uses + 1))
            else:
                engine.close()

    def clear(self) -> None:
        """Release the idle stages. An engine closes with its last reference."""
        self._idle.clear()


@lru_cache(maxsize=64)
def check_sort(order: Sort) -> None:
    """Raise QueryError if the order exceeds the embedded engine's limits."""
    with Stage() as stage:
        Sorter(QueryExecutor(stage.engine, stage.collection("sorted").name), order, 0)


@lru_cache(maxsize=64)
def _compiled_schema(definition: bytes) -> Any:
    schema = stored_schema(unpack(definition))
    return None if schema is None else schema._compiled()
