"""The equality join of $lookup: index lookups for a few documents, a hash join for many."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from math import inf
from operator import itemgetter
from typing import Any, Protocol, TypeVar

from velocity._core.limits import checked, held
from velocity.py.language.aggregate.registry import Database
from velocity.py.language.expressions.values import MISSING, Fields, leaves
from velocity.py.language.operators.paths import list_position
from velocity.py.values.native import has_native
from velocity.py.values.ordering import order_key

INDEX_LOOKUP_COST = 20  # one index lookup costs as much as scanning this many documents
BATCH_BYTES = 1 << 20  # of the join values at which a batch ends

R = TypeVar("R")  # a row: a local document, possibly with more data

Key = Hashable
_Values = dict[Key, Any] | None  # a row's keys, each with the value to look up; None matches all


class Keys(Protocol):
    """The condition of a join: a row matches the foreign documents with which it shares a key."""

    path: str  # the foreign path at which values are looked up

    def local(self, row: Any) -> _Values: ...

    def foreign(self, document: Fields) -> Iterable[Key]: ...

    def can_look_up(self, value: Any) -> bool:
        """Whether a filter for this value at `path` finds all documents with its key."""


class FieldKeys:
    """The join keys of `localField` and `foreignField`. A row is a document."""

    def __init__(self, local: list[str], foreign: list[str]) -> None:
        self._local, self._foreign = local, foreign
        self.path = ".".join(foreign)

    def local(self, row: Fields) -> _Values:
        return _local_values(row, self._local)

    def foreign(self, document: Fields) -> Iterable[Key]:
        return foreign_keys(document, self._foreign)

    def can_look_up(self, value: Any) -> bool:
        return not isinstance(value, dict)  # $in could take an object for operators


class EqualityJoin:
    """Finds the foreign documents that match local rows, in the order of their ids.

    Uses index lookups until they have cost as much as a full scan, then builds a hash table. If the
    database has a `join_batch`, its collections may not fit in memory, and each lookup costs a
    round trip. Then one lookup serves many rows, and the index is used throughout.

    The result of a lookup for a single row is not checked against the keys.
    """

    def __init__(self, database: Database, name: str, keys: Keys) -> None:
        self._database, self._name, self._keys = database, name, keys
        self._budget: float = 0  # for lookups, in documents of a scan
        if database.is_indexed(name, keys.path):
            self._budget = inf if database.join_batch > 1 else database.size(name)
        self._all: _HashTable | None = None

    def joined(self, rows: Iterable[R]) -> Iterator[tuple[R, list[Fields]]]:
        for batch in self._batches(rows):
            table = self._all
            if table is None:
                found = self._looked_up([values for _, values in batch])
                if found is None:
                    table = self._all = _HashTable(
                        self._database.documents(self._name, []), self._keys
                    )
                elif len(batch) > 1:
                    table = _HashTable(found, self._keys)
                else:
                    yield batch[0][0], found
                    continue
            for row, values in batch:
                yield row, table.matches(values)

    def _batches(self, rows: Iterable[R]) -> Iterator[list[tuple[R, _Values]]]:
        batch: list[tuple[R, _Values]] = []
        size, rows_max = 0, self._database.join_batch
        for row in checked(rows):
            values = self._keys.local(row)
            batch.append((row, values))
            if len(batch) == rows_max or (size := size + _size(values)) > BATCH_BYTES:
                yield batch
                batch, size = [], 0
        if batch:
            yield batch

    def _looked_up(self, wanted: list[_Values]) -> list[Fields] | None:
        """Return the documents with any of the values, or None if the index should not be used."""
        if self._budget < INDEX_LOOKUP_COST or None in wanted:
            return None
        values = list(
            {key: value for each in wanted for key, value in (each or {}).items()}.values()
        )
        if not all(map(self._keys.can_look_up, values)):
            return None
        if self._database.has_native and not are_operands(self._database, self._name, values):
            return None
        found = self._database.matching(self._name, {self._keys.path: {"$in": values}})
        documents = sorted(held(found), key=itemgetter("_id"))
        self._budget -= max(INDEX_LOOKUP_COST, len(documents))
        return documents


def are_operands(database: Database, name: str, values: list[Any]) -> bool:
    """Whether a filter of a collection accepts these local values as they are."""
    return database.native_types(name) or not has_native(values)


class _HashTable:
    """Documents by their join keys."""

    def __init__(self, documents: Iterable[Fields], keys: Keys) -> None:
        self._documents = list(held(documents))
        self._positions: dict[Key, list[int]] = {}
        for at, document in enumerate(checked(self._documents)):
            for key in keys.foreign(document):
                self._positions.setdefault(key, []).append(at)

    def matches(self, keys: Iterable[Key] | None) -> list[Fields]:
        if keys is None:
            return self._documents
        positions = sorted({at for key in keys for at in self._positions.get(key, ())})
        return [self._documents[at] for at in positions]


def _size(keys: Iterable[Any] | None) -> int:
    """Return the bytes of keys, each of which is a byte string or a tuple of them."""
    return sum(len(key) if type(key) is bytes else _size(key) for key in keys or ())


def _local_values(document: Fields, parts: list[str]) -> dict[Key, Any]:
    """Return the join values of a local document by order key.

    A list contributes its elements. A document without a value joins on null.
    """
    found: dict[Key, Any] = {}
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
