"""Writes that return a document. Each builds the instance first, so that it cannot raise after it
has written.

The write is conditional on the commit timestamp of the document that was read, as in
filtered_writes.py, and is retried after a conflict.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from velocity._core.document import Document
from velocity._core.errors import (
    ConflictError,
    DuplicateKeyError,
    QueryError,
    SchemaError,
    UniqueError,
)
from velocity._core.foreign import TimeToLive
from velocity._core.limits import check
from velocity.py.api import filtered_writes
from velocity.py.api.collection import Collection
from velocity.py.api.handles import ProxyCollection
from velocity.py.api.methods import METHODS, Call
from velocity.py.language.id_field import ID
from velocity.py.language.updates import Change, read_update
from velocity.py.language.upsert import equalities, new_document
from velocity.py.records.enums import Consistency

T = TypeVar("T")
Convert = Callable[[Document], T]

_LOCAL = {
    name: dataclasses.replace(METHODS[name], push_down=False)
    for name in ("find_one_and_update", "find_one_and_delete", "pop", "popitem", "update_where")
}


def run_as(name: str, collection: Collection, function: Callable[[Collection], T]) -> T:
    """Run a function in this process as a call of a method, with its checks and tracing."""
    result: T
    if isinstance(collection, ProxyCollection):
        call = Call(_LOCAL[name], collection._inner, (), {}, lambda of: run_as(name, of, function))
        result = collection._around(call)
    elif collection._intercepts:
        handle = getattr(collection, "_moved", None)  # set in a forked child
        handle = collection if handle is None else handle
        result = handle._backend.intercept(Call(_LOCAL[name], handle, (), {}, function))
    else:
        result = function(collection)
    return result


def take(
    collection: Collection, find: Callable[[], Document | None], convert: Convert[T]
) -> tuple[str, T] | None:
    """Delete the document that `find` returns, and return its id and its instance."""
    while (document := find()) is not None:
        check()
        instance = _checked(convert, document)
        if filtered_writes.delete_if_unchanged(collection, document):
            return document.id, instance
    return None


@dataclasses.dataclass(frozen=True)
class Upsert:
    """The insert that a write by filter makes if nothing matches.

    Attributes:
        seed: The filter from which to build the document.
        new_id: Generates the document's id.
        complete: Returns its fields with their defaults, or raises SchemaError.
    """

    seed: Mapping[str, Any]
    new_id: Callable[[], str]
    complete: Callable[[Document], dict[str, Any]]

    def document(self, change: Change) -> Document:
        """Return the document to insert."""
        seed = self.seed
        if change.new_id is None and ID not in equalities(seed):
            seed = {**seed, ID: self.new_id()}
        new = new_document(seed, change)
        return Document(new.id, self.complete(new))._as_version(1)

    def insert(
        self, collection: Collection, filter: Any, new: Document, ttl: TimeToLive | None = None
    ) -> bool:
        """Insert a document unless another one matches the filter. Never change that one."""
        try:
            if ID in equalities(self.seed):
                collection.insert(new.id, new.fields, ttl=ttl)
                return True
            update = {"$set": {ID: new.id}, "$setOnInsert": new.fields}  # fails on a match
            if collection.consistency is Consistency.EVENTUAL:  # which has no claims
                return bool(collection.update_where(filter, update, upsert=True))
            old = collection.find_one_and_update(filter, update, None, True, False, ttl=ttl)
            return old is None
        except QueryError as error:
            if "id cannot be changed" not in str(error):
                raise
        except (DuplicateKeyError, UniqueError):
            if collection.find_one(filter) is None:
                raise
        return False

    def update_where(self, collection: Collection, filter: Any, update: Any, **options: Any) -> int:
        """Update the matching documents, or else insert one."""
        while not (count := collection.update_where(filter, update, **options)):
            check()
            change = read_update(update, filter, options.get("array_filters"))
            if self.insert(collection, filter, self.document(change)):
                return 1
        return count


@dataclasses.dataclass(frozen=True)
class Claim:
    """The arguments of `find_one_and_update`, in their stored form."""

    filter: Mapping[str, Any]
    sort: Any
    update: Any
    array_filters: Any
    upsert: Upsert | None
    return_new: bool
    ttl: TimeToLive | None

    def run(self, collection: Collection, convert: Convert[T]) -> T | None:
        filter = collection._plain_filter(self.filter)
        update = filtered_writes.CompiledUpdate(collection, self.update, filter, self.array_filters)
        while True:
            check()
            if (old := collection.find_one(filter, self.sort)) is not None:
                kind, fields = update.write_of(old)
                whole = {**old.to_dict(), **fields} if kind == "update" else fields
                new = Document(old.id, whole)._as_version(old.version + 1)
                instance = _checked(convert, new if self.return_new else old)
                try:
                    collection._backend.apply(
                        [("rewrite", collection, old.id, whole, self.ttl, old._stamp)]
                    )
                except ConflictError:
                    continue
                return instance
            change = update.change()
            if self.upsert is None:
                return None
            new = self.upsert.document(change)
            inserted = _checked(convert, new) if self.return_new else None
            if self.upsert.insert(collection, filter, new, self.ttl):
                return inserted


def _checked(convert: Convert[T], document: Document) -> T:
    try:
        return convert(document)
    except SchemaError as error:
        error.args = (f"{error}\nNothing was changed. Fix or delete it through `untyped`",)
        raise
