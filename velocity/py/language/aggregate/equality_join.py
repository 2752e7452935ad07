"""The equality join of $lookup: index lookups for a few documents, a hash join for many."""

from collections.abc import Collection, Iterable, Iterator
from math import inf
from typing import Any, Protocol

from velocity._core.limits import LongList, checked, held, release, size_of
from velocity.py.language.aggregate.registry import Database
from velocity.py.language.expressions.values import MISSING, Fields, leaves
from velocity.py.language.id_field import ID
from velocity.py.language.operators.paths import list_position
from velocity.py.values.ordering import order_key
from velocity.py.values.sorting import in_order

INDEX_LOOKUP_COST = 20  # one index lookup costs as much as scanning this many documents
KEY_BYTES = 180  # of a key in a hash table, in addition to its length
BATCH_BYTES = 1 << 20  # of the join values at which a batch ends


Key = bytes
_Values = dict[Key, Any] | None  # a row's keys, each with the value to look up; None matches all


class Keys(Protocol):
    """The condition of a join: a row matches the foreign documents with which it shares a key."""

    path: str  # the foreign path at which values are looked up

    def local(self, row: Any) -> _Values: ...

    def foreign(self, document: Fields) -> Collection[Key]: ...

    def can_look_up(self, value: Any) -> bool:
        """Whether a filter for this value at `path` finds all documents with its key."""


class FieldKeys:
    """The join keys of `localField` and `foreignField`. A row is a document."""

    def __init__(self, local: list[str], foreign: list[str]) -> None:
        self._local, self._foreign = local, foreign
        self.path = ".".join(foreign)

    def local(self, row: Fields) -> _Values:
        return _local_values(row, self._local)

    def foreign(self, document: Fields) -> Collection[Key]:
        return foreign_keys(document, self._foreign)

    def can_look_up(self, value: Any) -> bool:
        return not isinstance(value, dict)  # $in could take an object for operators


class EqualityJoin:
    """Finds the foreign documents that match local rows, in the order of their ids.

    Uses index lookups until they have cost as much as a full scan, then builds a hash table. If the
    documents exceed the memory of the workspace, it continues with the index. Where that cannot be
    used, it builds a table of their ids instead.

    If the database has a `join_batch`, each lookup costs a round trip. Then one lookup serves many
    rows, and the index is used throughout.

    The result of a lookup for a single row is not checked against the keys.
    """

    def __init__(self, database: Database, name: str, keys: Keys, looks_up: bool = True) -> None:
        self._database, self._name, self._keys = database, name, keys
        self._budget: float = 0  # for lookups, in documents of a scan
        if looks_up and database.is_indexed(name, keys.path):
            self._budget = inf if database.join_batch > 1 else database.size(name)
        self._is_indexed = self._budget > 0
        self._is_too_large = False
        self._all: _HashTable | _IdTable | None = None

    def joined[R](self, rows: Iterable[R]) -> Iterator[tuple[R, Iterable[Fields]]]:
        """Pair each row with its matches, which can be read once."""
        for batch in self._batches(rows):
            found = None if self._all else self._looked_up([values for _, values in batch])
            if found is not None and len(batch) == 1:
                yield batch[0][0], found
                continue
            table = self._all if found is None else _HashTable(self._keys).with_all(found)
            assert table is not None
            for row, values in batch:
                yield row, table.matches(values)

    def exact_matches(self, values: dict[Key, Any]) -> Iterable[Fields]:
        """Return the documents that have one of these keys."""
        found = None if self._all else self._looked_up([values])
        if found is not None:
            return (
                each for each in found if not values.keys().isdisjoint(self._keys.foreign(each))
            )
        assert self._all is not None
        return self._all.matches(values)

    def _batches[R](self, rows: Iterable[R]) -> Iterator[list[tuple[R, _Values]]]:
        batch: list[tuple[R, _Values]] = []
        size, rows_max = 0, self._database.join_batch
        for row in checked(rows):
            values = self._keys.local(row)
            batch.append((row, values))
            if len(batch) == rows_max or (size := size + sum(map(len, values or ()))) > BATCH_BYTES:
                yield batch
                batch, size = [], 0
        if batch:
            yield batch

    def _looked_up(self, wanted: list[_Values]) -> Iterable[Fields] | None:
        """Return the documents with any of the values, or None after building `_all`."""
        found = self._by_index(wanted)
        if found is None and not self._is_too_large:
            table, documents = _HashTable(self._keys), self._database.documents(self._name, [])
            if table.fill(documents, self._database.workspace.memory):
                self._all = table
                return None
            del table, documents
            self._is_too_large, self._budget = True, inf if self._is_indexed else 0
            found = self._by_index(wanted)
        if found is None:
            self._all = _IdTable(self._database, self._name, self._keys)
        return found

    def _by_index(self, wanted: list[_Values]) -> Iterable[Fields] | None:
        """Return the documents with any of the values, or None if the index should not be used."""
        if self._budget < INDEX_LOOKUP_COST or None in wanted:
            return None
        values = list(
            {key: value for each in wanted for key, value in (each or {}).items()}.values()
        )
        if not all(map(self._keys.can_look_up, values)):
            return None
        found = self._database.matching(self._name, {self._keys.path: {"$in": values}})
        if found is None:
            return None
        count, documents = found
        self._budget -= max(INDEX_LOOKUP_COST, count)
        return documents


class _HashTable:
    """Documents by their join keys."""

    def __init__(self, keys: Keys) -> None:
        self._keys = keys
        self._documents: list[Fields] = LongList()
        self._positions: dict[Key, list[int]] = {}

    def __del__(self) -> None:
        release(self._positions)

    def fill(self, documents: Iterable[Fields], memory: float) -> bool:
        """Add documents until the table exceeds `memory`. Return whether all of them fit."""
        positions, is_bounded = self._positions, memory != inf
        for document in checked(documents) if is_bounded else held(documents):
            keys = self._keys.foreign(document)
            for key in keys:
                positions.setdefault(key, []).append(len(self._documents))
                memory -= KEY_BYTES + len(key)
            if keys:
                self._documents.append(document)
                memory -= size_of(document) if is_bounded else 0
            if memory < 0:
                return False
        return True

    def with_all(self, documents: Iterable[Fields]) -> _HashTable:
        self.fill(documents, inf)
        return self

    def matches(self, keys: Iterable[Key] | None) -> list[Fields]:
        if keys is None:
            return self._documents
        positions = in_order({at for key in keys for at in self._positions.get(key, ())})
        return [self._documents[at] for at in positions]


class _IdTable:
    """Like _HashTable, but it keeps only ids, and reads the matches again."""

    def __init__(self, database: Database, name: str, keys: Keys) -> None:
        from velocity.py.language.aggregate.spill import SpilledIds

        self._database, self._name = database, name
        documents = checked(database.documents(name, []))
        pairs = ((key, each[ID]) for each in documents for key in keys.foreign(each))
        self._ids = SpilledIds(pairs, database.workspace.may_spill)

    def matches(self, keys: Collection[Key] | None) -> Iterable[Fields]:
        if keys is None:
            return self._database.documents(self._name, [])
        return self._database.with_ids(self._name, self._ids.with_any(keys))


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
