"""Reads and writes of many documents by id, on the primitives of a Backend."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import nullcontext
from itertools import islice
from typing import TYPE_CHECKING, Any

from velocity._core.arguments import each
from velocity._core.document import Document
from velocity._core.engine import as_pair
from velocity._core.errors import SchemaError
from velocity._core.foreign import Fields, TimeToLive, showing_id
from velocity._core.limits import checked
from velocity.py.api.backend import Op, OpKind
from velocity.py.api.writes.outcomes import finishing
from velocity.py.language.id_field import ID
from velocity.py.values.ids import new_id

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

DELETE_CHUNK = 256  # documents per batch of clear
PUT_CHUNK = 1000  # rows per batch of put_arrow


def id_and_fields(id: Any, fields: Fields | None) -> tuple[str, Fields | None]:
    """Unpack a write's arguments, which may be one Document. The backend validates the id."""
    return (id.id, id.fields) if fields is None and isinstance(id, Document) else (id, fields)


def id_list(ids: Iterable[str], verb: str) -> list[str]:
    return list(checked(each(ids, verb, "ids")))


def apply_to(collection: Collection, ops: Iterable[Op]) -> list[int]:
    """Apply a batch of one collection. Raises NotFoundError after a drop, even if it is empty."""
    results = collection._backend.apply(ops)
    if not results:
        collection._backend.read(collection, [])
    return results


def write_all(
    collection: Collection, kind: OpKind, pairs: Iterable[Any], ttl: TimeToLive | None
) -> int:
    """Implement insert_many and put_many. An error about an item includes its position."""
    items = each(pairs, kind, "pairs")
    position: int | None = None  # of the item that is being checked

    def ops() -> Iterator[Op]:
        nonlocal position
        for position, pair in enumerate(checked(items)):  # noqa: B007
            yield kind, collection, *as_pair(pair), ttl, None
            position = None

    try:
        return len(apply_to(collection, ops()))
    except SchemaError as error:
        if position is not None:
            error.amend(position=position, position_noun="item")
        raise


def with_id(fields: Fields) -> tuple[str, Fields]:
    """Return the id and the fields that `add` inserts."""
    given = fields if type(fields) is dict else showing_id(fields)
    if isinstance(given, (dict, Mapping)) and ID in given:
        others = dict(given)
        return others.pop(ID), others
    return new_id(), fields


def with_ids(documents: Iterable[Fields]) -> list[tuple[str, Fields]]:
    """Return the pairs that `add_many` inserts."""
    if isinstance(documents, Mapping):
        raise SchemaError(
            "add_many requires an iterable of documents, got a mapping. Use add() for one "
            "document, or insert_many() for documents with ids"
        )
    return list(map(with_id, checked(each(documents, "add", "documents"))))


def delete_all(collection: Collection, ids: list[str], chunk: int = DELETE_CHUNK) -> None:
    for at in range(0, len(ids), chunk):
        with finishing("Some documents were deleted") if at else nullcontext():
            collection.delete_many(ids[at : at + chunk])


def put_in_chunks(collection: Collection, documents: Iterator[Document]) -> None:
    begun = False
    while chunk := [(each.id, each) for each in islice(documents, PUT_CHUNK)]:
        with finishing("Some rows were stored") if begun else nullcontext():
            collection.put_many(chunk)
        begun = True
