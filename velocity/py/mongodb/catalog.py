"""Catalog: the definitions of all collections, in an unsharded MongoDB collection.

An entry's `state` goes from "creating" through "live" and "dropping" to "dropped", and only a live
entry has a `name`. Each step is recorded before the server's collections change, so `sweep` can
finish the work of a client that died.
"""

from __future__ import annotations

import re
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from pymongo.client_session import ClientSession

from velocity._core.errors import CorruptionError, NotFoundError, UnavailableError
from velocity.py.mongodb import ddl
from velocity.py.mongodb.connection import Connection, StoredCollection
from velocity.py.mongodb.definition import Definition, identity
from velocity.py.mongodb.errors import DUPLICATE_KEY, RejectedError
from velocity.py.mongodb.layout import Stored

CATALOG = "velocity.catalog"
FORMAT = 1

# Times in seconds.
NAME_LEASE = 0.1  # a name is resolved from the cache for this long, so a drop waits for this long
CACHE_MAX = 3600.0  # a definition that no call has confirmed for this long is read again
ABANDONED = 24 * 3600.0  # `sweep` removes tombstones and unfinished collections of this age
PATIENCE = 10.0  # after this time, other clients finish a change of a definition
POLL = 0.02


def dropped(name: str) -> NotFoundError:
    return NotFoundError(f"collection {name!r} was dropped")


class Catalog:
    """Reads and changes the catalog, and caches the newest known definition of each collection."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._cache: dict[int, Definition] = {}
        self._confirmed: dict[int, float] = {}  # when a collection was last known to exist
        self._is_indexed = self._may_alter = False

    @property
    def _entries(self) -> StoredCollection:
        return self._connection.collection(CATALOG)

    # --- reading ---

    def all(self) -> list[Definition]:
        return self._read({"state": "live"})

    def named(self, name: str) -> Definition | None:
        return next(iter(self._read({"name": name})), None)

    def current(self, number: int) -> Definition:
        """Read the definition of a collection that was seen before. Raises NotFoundError."""
        for definition in self._read({"_id": number, "state": "live"}):
            return definition
        self._confirmed[number] = 0.0
        raise dropped(self._cache[number].name)

    def cached(self, number: int) -> Definition:
        """Like `current`, but the result may be outdated, in which case writes are rejected."""
        return self._cache[number] if self._age(number) < CACHE_MAX else self.current(number)

    def is_leased(self, number: int) -> bool:
        """Whether it is certain that no drop of the collection has returned."""
        return self._age(number) < NAME_LEASE

    @contextmanager
    def using(self, definition: Definition) -> Iterator[None]:
        """Enclose calls on a collection's documents, which fail if it was dropped."""
        asked = time.time()
        try:
            yield
        except RejectedError as error:
            if error.code != DUPLICATE_KEY:
                self.current(definition.number)
            raise
        self._confirmed[definition.number] = asked

    def _age(self, number: int) -> float:
        return abs(time.time() - self._confirmed[number])  # unlike time.monotonic, counts suspends

    def _read(self, query: Stored) -> list[Definition]:
        asked = time.time()
        with self._connection.call():
            entries = list(self._entries.find(query))
        return [self._remember(_definition_of(entry), asked) for entry in entries]

    def _remember(self, definition: Definition, asked: float) -> Definition:
        known = self._cache.get(definition.number)
        self._confirmed[definition.number] = asked
        if known == definition:
            return known  # with its cached properties
        if known is None or known.generation <= definition.generation:
            self._cache[definition.number] = definition
        return definition

    # --- creating and dropping ---

    def create(self, name: str, level: int, metadata: bytes, sharded: bool) -> bool:
        """Create a collection. Return False if the name is taken."""
        if self.named(name) is not None:
            return False
        self._index_names()
        number = secrets.randbits(62) + 1
        stored_name = f"velocity.{re.sub('[^A-Za-z0-9_-]', '_', name[:40])}.{number:x}"
        sharded = sharded and self._connection.is_sharded
        empty = Definition(name, number, stored_name, level, sharded, b"", 0, 0.0, {})
        definition = replace(_successor(empty, metadata), applying=0.0)
        with self._connection.call(writes=True):
            self._entries.insert_one(
                {"_id": number, "format": FORMAT, "stored_name": stored_name, **_state("creating")}
            )
        ddl.create_documents(self._connection, definition)
        ddl.create_indexes(self._connection, stored_name, definition.indexes)
        if definition.key_tokens:
            ddl.create_keys(self._connection, definition)
        fields = {"name": name, "level": level, "sharded": sharded, **_state("live")}
        try:
            if self._set(number, {"state": "creating"}, fields | _changing(definition)):
                return True
        except RejectedError as error:
            if error.code != DUPLICATE_KEY:
                raise
            self._remove(number, stored_name)
            return False
        raise UnavailableError(f"creating collection {name!r} took too long", "not-applied")

    def drop(self, number: int) -> bool:
        """Drop a collection. Return False if it was dropped before."""
        with self._connection.call(writes=True):
            change = {"$set": _state("dropping"), "$unset": {"name": "", "metadata": ""}}
            entry = self._entries.find_one_and_update({"_id": number, "state": "live"}, change)
        if entry is None:
            return False
        self._bury(number, entry["stored_name"])
        time.sleep(NAME_LEASE)
        self._confirmed[number] = 0.0
        return True

    def sweep(self) -> None:
        """Finish interrupted drops, and remove what no client can refer to any longer."""
        old = {"state": {"$ne": "live"}, "since": {"$lt": time.time() - ABANDONED}}
        interrupted = {"state": "dropping", "since": {"$lt": time.time() - ddl.TIMEOUT_MIN}}
        with self._connection.call():
            entries = list(self._entries.find({"$or": [old, interrupted]}))
        for entry in entries:
            number, stored_name = entry["_id"], entry["stored_name"]
            if entry["state"] == "dropping":
                self._bury(number, stored_name)
            elif self._set(number, {"state": entry["state"]}, {"state": "dropped"}):
                self._remove(number, stored_name)

    def _index_names(self) -> None:
        if not self._is_indexed:
            index = {"name": "name", "key": {"name": 1}, "unique": True, "sparse": True}
            command = {"createIndexes": CATALOG, "indexes": [index]}
            self._connection.command(command, ddl.TIMEOUT_MIN)
            self._is_indexed = True

    def _bury(self, number: int, stored_name: str) -> None:
        ddl.replace_with_tombstone(self._connection, stored_name, CATALOG)
        self._set(number, {}, _state("dropped"))

    def _remove(self, number: int, stored_name: str) -> None:
        ddl.drop(self._connection, stored_name)
        with self._connection.call(writes=True):
            self._entries.delete_one({"_id": number})

    # --- changing a definition ---

    def redefine(self, old: Definition, metadata: bytes) -> bool:
        """Replace a collection's metadata. Return False if `old` is outdated.

        On return, no write that ignores the new metadata can commit.
        """
        if old.applying:
            self.settle(old)
        new = _successor(old, metadata)
        with self.using(old):
            if not self._may_alter:  # find out before the catalog changes
                ddl.check_alterable(self._connection, old)
                self._may_alter = True
            if new.key_tokens and not old.key_tokens:
                ddl.create_keys(self._connection, new)
        same = {"state": "live", "generation": old.generation, "metadata": old.metadata}
        if not self._set(old.number, same, _changing(new)):
            return False
        self._apply(new)
        if obsolete := sorted(set(old.key_tokens.values()) - set(new.key_tokens.values())):
            ddl.delete_keys(self._connection, old.stored_name, obsolete)
        return True

    def settle(self, definition: Definition) -> None:
        """Wait until the server enforces a definition, or make it do so if its author is gone."""
        generation = definition.generation
        while definition.applying and definition.generation == generation:
            if abs(time.time() - definition.applying) > PATIENCE:
                self._apply(definition)
                return
            time.sleep(POLL)
            definition = self.current(definition.number)

    def _apply(self, definition: Definition) -> None:
        """A delayed command can undo a later one, so repeat it until the generation is current."""
        while True:
            with self.using(definition):
                ddl.enforce(self._connection, definition)
            same = {"state": "live", "generation": definition.generation}
            asked = time.time()
            if self._set(definition.number, same, {"applying": 0.0}):
                self._remember(replace(definition, applying=0.0), asked)
                return
            definition = self.current(definition.number)

    def _set(self, number: int, condition: Stored, fields: Stored) -> bool:
        with self._connection.call(writes=True):
            result = self._entries.update_one({"_id": number, **condition}, {"$set": fields})
        return bool(result.matched_count)

    # --- within a MongoDB transaction ---

    def lock(self, numbers: list[int], session: ClientSession) -> bool:
        """Conflict with the transactions that lock any of these collections.

        Return False if one was dropped.
        """
        live = {"_id": {"$in": numbers}, "state": "live"}
        result = self._entries.update_many(live, {"$inc": {"locks": 1}}, session=session)
        return result.matched_count == len(numbers)

    def annotate(self, old: Definition, metadata: bytes, session: ClientSession) -> bool:
        """Store metadata that does not concern other writers. Return False if `old` is outdated."""
        same = {"_id": old.number, "state": "live", "metadata": old.metadata}
        result = self._entries.update_one(same, {"$set": {"metadata": metadata}}, session=session)
        return bool(result.matched_count)


def _successor(old: Definition, metadata: bytes) -> Definition:
    """A new unique index gets a new token, so that the keys of its predecessors are inert."""
    new = replace(old, metadata=metadata, generation=old.generation + 1, applying=time.time())
    identities = [identity(index) for index in new.indexes if index.unique]
    tokens = {each: old.key_tokens.get(each) or secrets.randbits(62) + 1 for each in identities}
    return replace(new, key_tokens=tokens)


def _state(state: str) -> Stored:
    return {"state": state, "since": time.time()}


def _changing(definition: Definition) -> Stored:
    names = "metadata", "generation", "applying", "key_tokens"
    return {name: getattr(definition, name) for name in names}


def _definition_of(entry: dict[str, Any]) -> Definition:
    if entry.get("format") != FORMAT:
        raise CorruptionError(
            f"cannot read collection {entry.get('name')!r:.80}: unknown format version "
            f"{entry.get('format')!r:.20}, written by a newer version of VelocityDB"
        )
    try:
        names = "stored_name", "level", "sharded", "metadata", "generation", "applying"
        fields = {name: entry[name] for name in names}
        tokens = {each: int(token) for each, token in entry["key_tokens"].items()}
        return Definition(entry["name"], int(entry["_id"]), **fields, key_tokens=tokens)
    except KeyError as error:
        raise CorruptionError(f"the catalog entry {entry['_id']!r} lacks {error}") from None
