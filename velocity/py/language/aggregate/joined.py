"""The equality join of $lookup: index lookups for a few documents, a hash join for many."""

from __future__ import annotations

from typing import Any

from velocity.py.language.aggregate.registry import Database
from velocity.py.language.expressions.values import MISSING, Fields, leaves
from velocity.py.language.operators.paths import list_position
from velocity.py.values.ordering import order_key

INDEX_SHARE = 20  # one index lookup costs as much as scanning this many documents


class Joined:
    """Finds the foreign documents that match a local one.

    Uses index lookups until they have cost as much as a full scan, then builds a hash table.
    """

    def __init__(self, database: Database, name: str, local: list[str], foreign: list[str]) -> None:
        self._database = database
        self._name = name
        self._local = local
        self._foreign = foreign
        self._left = database.indexed(name, ".".join(foreign)) // INDEX_SHARE  # remaining
        self._found: list[Fields] | None = None
        self._positions: dict[bytes, list[int]] = {}

    def matches(self, document: Fields) -> list[Fields]:
        wanted = _wanted(document, self._local)
        plain = not any(isinstance(value, dict) for value in wanted.values())  # not operators
        if self._found is None and self._left > 0 and plain:
            self._left -= 1
            filter = {".".join(self._foreign): {"$in": list(wanted.values())}}
            return list(self._database.matching(self._name, filter))
        if self._found is None:
            self._found = self._read()
        positions = sorted({at for key in wanted for at in self._positions.get(key, ())})
        return [self._found[at] for at in positions]

    def _read(self) -> list[Fields]:
        found = list(self._database.documents(self._name, []))
        for at, document in enumerate(found):
            for key in offered(document, self._foreign):
                self._positions.setdefault(key, []).append(at)
        return found


def _wanted(document: Fields, parts: list[str]) -> dict[bytes, Any]:
    """Return the join values of a local document by order key.

    A list contributes its elements. A document without a value joins on null.
    """
    found: dict[bytes, Any] = {}
    for leaf in leaves(document, parts):
        if leaf is not MISSING:
            for value in leaf if isinstance(leaf, list) else [leaf]:
                found.setdefault(order_key(value), value)
    return found or {order_key(None): None}


def offered(document: Fields, parts: list[str], missing: bool = True) -> set[bytes]:
    """Return the keys that an equality filter matches at a path: a list's elements and the list.

    With `missing`, a missing value counts as null.
    """
    keys: set[bytes] = set()
    whole: set[int] = set()  # ids of lists selected by position, which are not expanded
    if list_position(parts[-1]) is not None:
        holders = (each for each in leaves(document, parts[:-1]) if isinstance(each, list))
        whole = {id(item) for holder in holders for item in holder}
    for leaf in leaves(document, parts):
        if isinstance(leaf, list) and id(leaf) not in whole:
            keys.update(map(order_key, leaf))
        if missing or leaf is not MISSING:
            keys.add(order_key(None if leaf is MISSING else leaf))
    return keys
