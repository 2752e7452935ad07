"""The equality join of $lookup: index lookups for a few documents, a hash join for many."""

from __future__ import annotations

from typing import Any

from velocity.py.language.aggregate.registry import Database
from velocity.py.language.expressions.values import MISSING, Fields, leaves
from velocity.py.language.operators.paths import list_position
from velocity.py.values.ordering import order_key

INDEX_LOOKUP_COST = 20  # one index lookup costs as much as scanning this many documents


class EqualityJoin:
    """Finds the foreign documents that match a local one.

    Uses index lookups until they have cost as much as a full scan, then builds a hash table.
    """

    def __init__(self, database: Database, name: str, local: list[str], foreign: list[str]) -> None:
        self._database = database
        self._name = name
        self._local = local
        self._foreign = foreign
        self._lookups_left = database.indexed(name, ".".join(foreign)) // INDEX_LOOKUP_COST
        self._found: list[Fields] | None = None
        self._positions: dict[bytes, list[int]] = {}

    def matches(self, document: Fields) -> list[Fields]:
        by_key = _local_values(document, self._local)
        plain = not any(isinstance(value, dict) for value in by_key.values())  # not operators
        if self._found is None and self._lookups_left > 0 and plain:
            self._lookups_left -= 1
            filter = {".".join(self._foreign): {"$in": list(by_key.values())}}
            return list(self._database.matching(self._name, filter))
        if self._found is None:
            self._found = self._read()
        positions = sorted({at for key in by_key for at in self._positions.get(key, ())})
        return [self._found[at] for at in positions]

    def _read(self) -> list[Fields]:
        found = list(self._database.documents(self._name, []))
        for at, document in enumerate(found):
            for key in foreign_keys(document, self._foreign):
                self._positions.setdefault(key, []).append(at)
        return found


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
