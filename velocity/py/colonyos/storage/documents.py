"""Queries on string fields: ids, names and labels. Other values raise SchemaError."""

from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import DuplicateKeyError, NotFoundError, UniqueError
from velocity.py.api.collection import Collection
from velocity.py.colonyos.storage.store import Store, check_text, check_texts, document_by_id

Texts = Mapping[str, str]


def by_id(collection: Collection, id: str) -> Document | None:
    """Return the document, or None if it does not exist or the string is not a valid id."""
    check_text(id, "id")
    return document_by_id(collection, id)


def first_where(collection: Collection, wanted: Texts) -> Document | None:
    """Return a document with these field values, or None."""
    check_texts(**wanted)
    return collection.find_one(wanted)


def all_where(
    collection: Collection, wanted: Texts, sort: str | list[str], limit: int | None = None
) -> list[Document]:
    """Return up to `limit` documents with these field values, sorted."""
    check_texts(**wanted)
    return collection.find(wanted, sort=sort, limit=limit).documents


def count_where(collection: Collection, wanted: Texts) -> int:
    """Return the number of documents with these field values."""
    check_texts(**wanted)
    return collection.count(wanted)


def count_in_state(collection: Collection, state: int, **wanted: str) -> int:
    """Return the number of processes or graphs with this state and these field values."""
    check_texts(**wanted)
    return collection.count({"state": state, **wanted})


def remove_where(collection: Collection, wanted: Texts) -> None:
    """Atomically remove the documents with these field values."""
    check_texts(**wanted)
    collection.delete_where(wanted)


def insert_large_once(store: Store, name: str, id: str, fields: dict[str, Any], what: str) -> None:
    """Like insert_once, but in a transaction, which can exceed the size of a Raft log entry."""
    try:
        store._atomically(lambda step: step.insert(name, id, fields))
    except DuplicateKeyError, UniqueError:
        raise DuplicateKeyError(f"{what} already exists") from None


def update_by_id(collection: Collection, id: str, fields: Mapping[str, Any], what: str) -> None:
    """Merge fields into the document. Raises NotFoundError, even if the id is not valid."""
    check_text(id, "id")
    if not collection.update_where({"_id": id}, fields):
        raise NotFoundError(f"{what} {id!r} does not exist")
