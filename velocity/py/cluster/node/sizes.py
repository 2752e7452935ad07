"""Estimates the disk space that a write needs beyond the bytes of its entry.

A batch is atomic, so all of its records must fit before compaction can reclaim those that they
replace. An update stores its entire document again, and a delete stores a tombstone.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from contextlib import suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NotFoundError, QueryError, SchemaError
from velocity.py.api.backend import CONDITIONS
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.state.closed import operations_of
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.schema.definition import Schema
from velocity.py.wire.values import encoded

DOCUMENT_MAX = 16 << 20  # bytes
RECORD = 64  # bytes of a record or a tombstone besides its id and its fields
INDEX_ENTRY = 16  # likewise, besides its id and its key
FEW = 16  # documents, whose defaults and index entries are left to the reserve
LOOKUPS = 64  # documents that are read at once

Write = tuple[str, str, Any, Any]  # the kind of an `Op`, a collection's name, an id and fields


def of_call(
    node: Node, method: str, name: str | None, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> int:
    """Return the bytes for a call of the closed list. `name` is that of its collection, if any."""
    row = METHODS[method]
    if row.commits:
        return of_writes(node, [(op[0], op[1][0], op[2], op[3]) for op in args[0]])
    if row.takes_operations:
        operations = operations_of(args, kwargs)
        return of_writes(node, [(it.kind, it.collection, it.id, it.fields) for it in operations])
    first = args[0] if args else kwargs.get("id", next(iter(kwargs.values()), None))
    if name is None:
        return 0
    if row._merges:
        return RECORD + _of_rewrites(node, name, [getattr(first, "id", first)])
    if row.by_id == "many" and isinstance(first, Sized):
        return RECORD * len(first) if row.removes else of_documents(node, name, len(first))
    if method == "create_index":
        return _read(node, name, lambda it: 0 if args[3] in index_names(it) else _of_index(it))
    if method == "evolve" and isinstance(first, Schema):
        return _read(node, name, lambda it: _of_schema(it, first))
    return RECORD


def of_writes(node: Node, writes: Iterable[Write]) -> int:
    """Return the bytes for the operations of a batch."""
    size, stored = 0, Counter[str]()
    updated: dict[str, list[str]] = {}
    seen: dict[tuple[str, str], Any] = {}  # the fields of the last write of each document
    grown = Counter[tuple[str, str]]()  # by the earlier ones
    for kind, name, id, fields in writes:
        if kind in CONDITIONS or not isinstance(name, str):
            continue
        if fields is None or not isinstance(id, str):
            size += RECORD
            continue
        stored[name] += 1
        if kind.startswith(("update", "edit")):
            updated.setdefault(name, []).append(id)
            if (name, id) in seen:
                grown[name, id] += _size_of(seen[name, id])
                size += grown[name, id]
        seen[name, id] = fields
    size += sum(of_documents(node, name, count) for name, count in stored.items())
    return size + sum(_of_rewrites(node, name, ids) for name, ids in updated.items())


def of_documents(node: Node, name: str, count: int) -> int:
    """Return the bytes for storing documents whose ids and fields are in the entry."""

    def added(collection: EmbeddedCollection) -> int:
        return _size_of(_defaults(collection.schema)) + INDEX_ENTRY * len(collection.indexes)

    return count * (RECORD + (_read(node, name, added) if count > FEW else 0))


def of_matches(node: Node, name: str, filter: Mapping[str, Any], count: int, keeps: bool) -> int:
    """Return the bytes for a write by filter, which `keeps` the fields unless it deletes."""

    def measure(collection: EmbeddedCollection) -> int:
        if keeps:
            return sum(map(stored_size, collection._stream("update_where", filter, (), 0, None)))
        return sum(len(each.id) for step in collection._match_steps(filter) for each in step)

    is_covered = _is_covered(node, count) if keeps else count <= FEW
    return count * RECORD + (0 if is_covered else _read(node, name, measure))


def is_claimable(node: Node, size: int) -> bool:
    """Whether the reserve holds the copy of a job of this size, which its claim stores."""
    return not 0 < node.space.least_reserve < 2 * size


def index_names(collection: Collection) -> list[str]:
    return [each.name for each in collection.indexes]


def stored_size(document: Document) -> int:
    """Return the bytes of a document's id and fields."""
    return len(document.id) + document.__sizeof__() - Document.__basicsize__


def _of_rewrites(node: Node, name: str, ids: list[Any]) -> int:
    def measure(collection: EmbeddedCollection) -> int:
        size = 0
        for start in range(0, len(ids), LOOKUPS):
            found = collection.get_many(ids[start : start + LOOKUPS])
            size += sum(stored_size(each) for each in found if each is not None)
        return size

    return 0 if _is_covered(node, len(ids)) else _read(node, name, measure)


def _is_covered(node: Node, count: int) -> bool:
    """Whether so many documents of any size fit in a small part of the reserve."""
    return count * DOCUMENT_MAX <= node.space.least_reserve // 4


def _of_index(collection: EmbeddedCollection) -> int:
    """The keys are unknown, but each step of the build is admitted against the space left."""
    return len(collection) * INDEX_ENTRY


def _of_schema(collection: EmbeddedCollection, schema: Schema) -> int:
    """Documents are filled in small batches, so only their growth counts."""
    before = _defaults(collection.schema)
    added = {name: value for name, value in _defaults(schema).items() if name not in before}
    indexed = [each.name for each in schema if each.indexed or each.unique]
    known = {each.name for each in collection.schema or () if each.indexed or each.unique}
    indexes = sum(_of_index(collection) for name in indexed if name not in known)
    return indexes + len(collection) * _size_of(added)


def _defaults(schema: Schema | None) -> dict[str, Any]:
    return {each.name: each.default for each in schema or () if each.default is not None}


def _size_of(value: Any) -> int:
    return len(encoded({"": value})) if value else 0


def _read(node: Node, name: str, measure: Callable[[EmbeddedCollection], int]) -> int:
    """Measure a collection of the replica. If the call is invalid, applying it reports that."""
    with suppress(NotFoundError, QueryError, SchemaError, TypeError, ValueError):
        return node.replica.reading(lambda db: measure(direct(db[name])))
    return 0
