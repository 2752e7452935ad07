"""Dry runs: operations that are validated but not applied."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from typing import Any, Protocol

from velocity._core.engine import CollectionBase, Engine
from velocity.py.api.registry import EMPTY_DEFINITION, load


class _Abort(Exception):
    """Aborts the batch of a dry run."""


class AppliesBatches(Protocol):
    """An Engine or a Backend."""

    def apply(self, ops: Iterable[Any], /) -> list[int]: ...


def validate_ops(engine: AppliesBatches, *ops: tuple[Any, ...]) -> None:
    """Have the core encode operations, which raises SchemaError for any that cannot be stored.

    The batch is then aborted, so nothing is applied.
    """

    def batch() -> Iterator[tuple[Any, ...]]:
        yield from ops
        raise _Abort

    try:
        engine.apply(batch())
    except _Abort:
        pass


def validate_documents(name: str, documents: Mapping[str, Any]) -> None:
    """Raise the error that a batch of these documents, by id, would raise in a new collection.

    They are stored in a temporary engine, so the batch also takes the memory of the real one.
    """
    metadata = load(EMPTY_DEFINITION)()
    with closing(Engine()) as scratch:
        scratch.create_collection(name, 0, metadata)
        collection = CollectionBase(scratch, name)
        puts = (("put", collection, id, fields, None, None) for id, fields in documents.items())
        scratch.apply(puts)
