"""Stage: a private in-memory engine that evaluates one call on copies of stored records.

This is how a StorageBackend gets the embedded engine's results and errors without implementing
them. A stage lasts for one call, so it needs no lock, is not inherited by a fork, and cannot grow.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Any

from velocity._core.engine import CollectionBase, Engine, QueryExecutor, create_indexes, set_schema
from velocity._core.foreign import Default
from velocity.py.backends.storage.primitives import Record
from velocity.py.embedded.evolve import stored_schema
from velocity.py.embedded.indexes import stored_indexes
from velocity.py.embedded.metadata import unpack
from velocity.py.language.arguments import Sort


class Stage:
    """Use it in a `with` block.

    deterministic: writes require `fixed_time` and get that time as their stamp, and nothing expires
    in the background.
    """

    def __init__(self, default: Default | None = None, deterministic: bool = False) -> None:
        self.engine = Engine(deterministic=deterministic)
        self.engine.default = default

    def __enter__(self) -> Stage:
        return self

    def __exit__(self, *_: object) -> None:
        self.engine.close()

    def collection(
        self, name: str, definition: bytes = b"", records: Iterable[Record] = ()
    ) -> CollectionBase:
        """Create a collection with a schema, indexes and records, replacing any of that name.

        The records are not checked against the schema. Their stamps become the current time.
        """
        self.engine.drop_collection(name)
        self.engine.create_collection(name, 0, definition)
        collection = CollectionBase(self.engine, name)
        if definition:
            set_schema(collection, _compiled_schema(definition))
            create_indexes(collection, stored_indexes(collection))
        merges: Iterable[Any] = (
            ("merge", collection, id, fields, (version, created, expires), None)
            for id, fields, version, created, _, expires in records
        )
        self.engine.apply(merges)
        return collection


@lru_cache(maxsize=64)
def check_sort(order: Sort) -> None:
    """Raise QueryError if the order exceeds the embedded engine's limits."""
    with Stage() as stage:
        QueryExecutor(stage.engine, stage.collection("sorted").name)._sort_documents([], order)


@lru_cache(maxsize=64)
def _compiled_schema(definition: bytes) -> Any:
    schema = stored_schema(unpack(definition))
    return None if schema is None else schema._compiled()
