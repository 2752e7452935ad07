"""Operations that are judged and not applied."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any

from velocity._core.engine import CollectionBase, Engine


class _Judged(Exception):
    """Ends a batch that is only to be judged."""


def refuse_unstorable(engine: Engine, *ops: tuple[Any, ...]) -> None:
    """Have the core encode operations, which raises SchemaError for what may not be stored.

    The batch breaks off after them, so that nothing is applied.
    """

    def batch() -> Iterator[tuple[Any, ...]]:
        yield from ops
        raise _Judged

    try:
        engine.apply(batch())
    except _Judged:
        pass


def refuse_unstorable_documents(name: str, documents: Mapping[str, Any]) -> None:
    """The same for documents by id, of a collection that does not exist yet."""
    with closing(Engine()) as scratch:
        scratch.create_collection(name, 0)
        collection = CollectionBase(scratch, name)
        puts = (("put", collection, id, fields, None, None) for id, fields in documents.items())
        refuse_unstorable(scratch, *puts)
