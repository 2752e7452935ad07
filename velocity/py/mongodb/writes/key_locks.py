"""Locks on keys, so that commits which have searched for different ones do not conflict.

A key is the values of a filter's equalities, and its shape is their paths. A commit locks the keys
that it has searched for, and those of the documents that it writes, for each shape in use. It must
also conflict with every commit that locks the whole collection, which increments `locks` in the
catalog entry.

One unique index of the catalog, on (collection, slot, locks), provides both. The entry lists the
slots below SLOTS, so an increment writes an index entry for each. A commit with keys inserts and
deletes a document with the next value of `locks`, one of those slots, and more slots for its keys.
"""

import hashlib
import secrets
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice, product
from typing import Any

from pymongo.client_session import ClientSession

from velocity._core.errors import PermissionDeniedError, QueryError, SchemaError, UnavailableError
from velocity._core.limits import check
from velocity.py.api.writes.outcomes import preparing
from velocity.py.external.primitives import Change
from velocity.py.language.id_field import ID
from velocity.py.language.upsert import equalities
from velocity.py.mongodb.client.errors import AbortedError, RejectedError
from velocity.py.mongodb.definitions import ddl
from velocity.py.mongodb.definitions.catalog import CATALOG
from velocity.py.mongodb.layout import Stored, has_position
from velocity.py.mongodb.reads.searches import Ids, Searches
from velocity.py.mongodb.reads.source import Source
from velocity.py.values.ordering import order_key

SLOTS = 128  # commits that can hold keys of one collection at once
SHAPES_MAX = 16  # of a collection; a further one replaces the oldest
LOCKS_MAX = 20_000  # slots of one commit
SUSPENSION, POLL = 2.0, 0.05  # seconds

_INDEX = {
    "name": "key_locks",
    "key": {"keys.of": 1, "keys.slots": 1, "locks": 1},
    "unique": True,
    "partialFilterExpression": {"keys.of": {"$exists": True}},
}

Key = dict[str, bytes]  # the order key of each path's value, sorted by path


class _Thread(threading.local):
    """A thread keeps its slot until a conflict, so that threads settle on different ones."""

    def __init__(self) -> None:
        self.draw()

    def draw(self) -> None:
        self.slot = secrets.randbelow(SLOTS)


_thread = _Thread()


class KeyLocks:
    """The locks of one commit in one collection.

    Attributes:
        suffice: Whether they can take the place of the lock on the whole collection.
    """

    def __init__(self, source: Source, change: Change, searches: Searches) -> None:
        self._source, self._change = source, change
        self._entries = source.connection.collection(CATALOG)
        self._live = {"_id": change.number, "name": source.definition.name, "state": "live"}
        self._keys = [{} if isinstance(each, Ids) else _key_of(each.filter) for each in searches]
        self._shapes = [list(shape) for shape in {tuple(key) for key in self._keys}]
        self.suffice = bool(change.puts) and 0 < len(self._shapes) <= SHAPES_MAX and all(self._keys)

    def prepare(self) -> None:
        """Register new shapes, before the transaction. That locks the collection for a moment."""
        if not self.suffice:
            return
        known = self._after_suspension().get("shapes", [])
        # The server refuses to build an index if, for example, its disk is nearly full.
        with suppress(PermissionDeniedError, RejectedError), preparing():
            if not known:
                ddl.build_indexes(self._source.connection, CATALOG, [_INDEX])
            for shape in self._shapes:
                if shape not in known:
                    self._register(shape)

    def _after_suspension(self) -> Stored:
        """Return the entry's `keys`. The wait is limited, even if the suspension is renewed."""
        deadline = time.monotonic() + SUSPENSION
        while True:
            keys: Stored = self._entry(None).get("keys", {})
            age = abs(time.time() - keys.get("suspended", 0))
            if age > SUSPENSION or time.monotonic() > deadline:
                return keys
            check()
            time.sleep(POLL)

    def _register(self, shape: list[str]) -> None:
        is_new = {"keys.shapes": {"$ne": shape}}
        self.suspend(is_new)
        fields = {"of": self._change.number, "slots": list(range(SLOTS)), "suspended": 0}
        update = {
            "$set": {f"keys.{name}": value for name, value in fields.items()},
            "$push": {"keys.shapes": {"$each": [shape], "$slice": -SHAPES_MAX}},
            "$inc": {"locks": 1},
        }
        # If this fails, the commit locks the whole collection, and a later one tries again.
        with suppress(UnavailableError), self._source.call(SUSPENSION):
            self._entries.update_one(self._live | is_new, update)

    def suspend(self, condition: Stored) -> None:
        """Make new commits with keys wait, if the entry meets a condition.

        As they overlap, they would otherwise starve one that must lock the whole collection.
        """
        now = time.time()
        recent = {"$gt": now - SUSPENSION / 2, "$lt": now + SUSPENSION / 2}
        query = self._live | condition | {"keys.suspended": {"$exists": True, "$not": recent}}
        with self._source.call():
            self._entries.update_one(query, {"$set": {"keys.suspended": now}})

    def resume(self, session: ClientSession) -> None:
        """End a suspension, in a transaction that has locked the whole collection."""
        query = self._live | {"keys.suspended": {"$gt": 0}}
        self._entries.update_one(query, {"$set": {"keys.suspended": 0}}, session=session)

    def acquire(self, session: ClientSession) -> bool:
        """Lock the keys. Return False if the transaction must lock the whole collection instead."""
        if not self.suffice:
            return False
        entry = self._entry(session)
        shapes = entry.get("keys", {}).get("shapes", [])
        slots = list(islice(self._slots(shapes), LOCKS_MAX))
        self.suffice = len(slots) < LOCKS_MAX and all(each in shapes for each in self._shapes)
        if not self.suffice:
            return False
        lock = {"keys": {"of": self._change.number, "slots": slots}, "locks": entry["locks"] + 1}
        try:
            with self._source._replace(session=session).call():
                id = self._entries.insert_one(lock, session=session).inserted_id
                self._entries.delete_one({"_id": id}, session=session)
        except AbortedError:
            _thread.draw()
            raise
        return True

    def _entry(self, session: ClientSession | None) -> Stored:
        fields = ["locks", "keys.shapes", "keys.suspended"]
        with self._source._replace(session=session).call():
            return self._entries.find_one(self._live, fields, session=session) or {}

    def _slots(self, shapes: Sequence[list[str]]) -> Iterator[int]:
        """With several shapes, documents of different keys may share a key of another shape. So a
        key then has many slots, of which a search locks all, and a write only one."""
        own, width = _thread.slot, SLOTS if len(shapes) > 1 else 1
        yield own
        for first in set(map(_first_slot, self._keys)):
            yield from range(first, first + width)
        for record, shape in product([*self._change.puts, *self._change.replaced], shapes):
            fields = {**record.fields, ID: record.id}
            for values in product(*(set(_values(fields, path.split("."))) for path in shape)):
                yield _first_slot(dict(zip(shape, values))) + own % width


def _key_of(filter: Mapping[str, Any]) -> Key:
    """Return a key that every match of a filter has. It may be empty."""
    with suppress(QueryError, SchemaError):
        return {
            path: order_key(value)
            for path, value in sorted(equalities(filter).items())
            if value is not None and not isinstance(value, (list, tuple))
            if not has_position(path)
        }
    return {}


def _values(value: Any, parts: list[str]) -> Iterator[bytes]:
    """Yield the order key of each value at a path, looking into all lists."""
    if isinstance(value, list):
        for each in value:
            yield from _values(each, parts)
    elif not parts:
        yield order_key(value)
    elif isinstance(value, dict) and parts[0] in value:
        yield from _values(value[parts[0]], parts[1:])


def _first_slot(key: Key) -> int:
    digest = hashlib.sha256(b"".join(path.encode() + value for path, value in key.items()))
    return (1 + int.from_bytes(digest.digest()[:6], "big")) * SLOTS
