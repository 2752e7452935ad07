"""The equality join of $lookup: index lookups for a few documents, a hash join for many."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any

from velocity.py.language.aggregate.registry import Database
from velocity.py.language.expressions.values import MISSING, Fields, leaves
from velocity.py.language.operators.paths import list_position
from velocity.py.values.ordering import order_key

INDEX_LOOKUP_COST = 20  # one index lookup costs as much as scanning this many documents
BATCH_BYTES = 1 << 20  # of the join values at which a batch ends

Joined = Iterator[tuple[Fields, Iterable[Fields]]]  # each local document with its matches
_Row = tuple[Fields, dict[bytes, Any]]  # a local document with its join values


class EqualityJoin:
    """Finds the foreign documents that match local ones.

    Uses index lookups until they have cost as much as a full scan, then builds a hash table. If the
    database has a `join_batch`, its collections may not fit in memory, and each lookup costs a
    round trip. Then one lookup serves many documents, and the index is used throughout.
    """

    def __init__(self, database: Database, name: str, local: list[str], foreign: list[str]) -> None:
        self._database = database
        self._name = name
        self._local = local
        self._foreign = foreign
        self._lookups_left: float = 0
        if database.is_indexed(name, ".".join(foreign)):
            is_batched = database.join_batch > 1
            self._lookups_left = inf if is_batched else database.size(name) // INDEX_LOOKUP_COST
        self._all: _HashTable | None = None

    def joined(self, documents: Iterable[Fields]) -> Joined:
        for rows in self._batches(documents):
            table = self._all
            if table is None:
                values = {key: value for _, by_key in rows for key, value in by_key.items()}
                found = self._looked_up(list(values.values()))
                if found is None:
                    found = self._database.documents(self._name, [])
                    table = self._all = _HashTable(found, self._foreign)
                elif len(rows) > 1:
                    table = _HashTable(found, self._foreign)
                else:
                    yield rows[0][0], list(found)
                    continue
            for document, by_key in rows:
                yield document, table.matches(by_key)

    def _batches(self, documents: Iterable[Fields]) -> Iterator[list[_Row]]:
        rows: list[_Row] = []
        size, rows_max = 0, self._database.join_batch
        for document in documents:
            by_key = _local_values(document, self._local)
            rows.append((document, by_key))
            if len(rows) == rows_max or (size := size + sum(map(len, by_key))) > BATCH_BYTES:
                yield rows
                rows, size = [], 0
        if rows:
            yield rows

    def _looked_up(self, values: list[Any]) -> Iterable[Fields] | None:
        """Return the documents with any of the values, or None if the index should not be used."""
        if self._lookups_left <= 0 or any(isinstance(value, dict) for value in values):
            return None  # $in could take an object for operators
        self._lookups_left -= 1
        return self._database.matching(self._name, {".".join(self._foreign): {"$in": values}})


class _HashTable:
    """Documents by the values at a path."""

    def __init__(self, documents: Iterable[Fields], parts: list[str]) -> None:
        self._documents = list(documents)
        self._positions: dict[bytes, list[int]] = {}
        for at, document in enumerate(self._documents):
            for key in foreign_keys(document, parts):
                self._positions.setdefault(key, []).append(at)

    def matches(self, keys: Iterable[bytes]) -> list[Fields]:
        positions = sorted({at for key in keys for at in self._positions.get(key, ())})
        return [self._documents[at] for at in positions]


def _local_values(document: Fields, parts: list[str]) -> dict[bytes, Any]:
    """Return the join values of a local document by order key.

    A list contributes its elements. A document without a value joins on null.
    """
    found: dict[bytes, Any] = {}
    for leaf in leaves(document, parts):
        if leaf is not MISSING:
            for value in leaf if isinstance(leaf, list) else [leaf]:
                found.setdefault(order_key(value), value)
    return found or {order_key(None): None}


def foreign_keys(document: Fields, parts: list[str], missing: bool = True) -> set[bytes]:
    """Return the keys that an equality filter matches at a path: a list's elements and the list.

    With `missing`, a missing value counts as null.
    """
    keys: set[bytes] = set()
    by_position: set[int] = set()  # ids of lists selected by position, which are not expanded
    if list_position(parts[-1]) is not None:
        lists = (each for each in leaves(document, parts[:-1]) if isinstance(each, list))
        by_position = {id(item) for items in lists for item in items}
    for leaf in leaves(document, parts):
        if isinstance(leaf, list) and id(leaf) not in by_position:
            keys.update(map(order_key, leaf))
        if missing or leaf is not MISSING:
            keys.add(order_key(None if leaf is MISSING else leaf))
    return keys
