"""Cache: Django's cache on a collection.

An entry has the fields `value`, which is an integer or a pickle, and `written`, the time by which a
sweep orders the entries. The database expires them.
"""

import contextlib
import hashlib
import pickle
import time
from collections.abc import Iterable, Mapping
from typing import Any

from asgiref.sync import sync_to_async
from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache

import velocity
from velocity.py.api.queue.outages import with_resends
from velocity.py.api.writes.filtered_writes import APPLICATION_LEASE
from velocity.py.integrations.databases import database
from velocity.py.integrations.django.storage import check_options, checked_url
from velocity.py.integrations.levels import strong_collection
from velocity.py.language.arguments import any_ties

DEFAULT_COLLECTION = "django_cache"
OPTIONS = "COLLECTION", "CULL_FREQUENCY", "MAX_ENTRIES"
INTEGER_LIMIT = 2**62  # the sum of two smaller integers fits in a document
KEY_MAX = 250  # characters. Longer keys are stored by their hash.
TTL_MIN, TTL_MAX = 0.001, 100 * 365 * 86_400  # seconds
SWEEP_STEP = 500  # entries that a sweep reads and removes at a time
SWEEP_RACES = 16  # attempts at each step, whose entries a concurrent sweep may remove first
# If these prevent the index, the cache still works, but a sweep reads all entries.
NO_INDEX = velocity.MemoryLimitError, velocity.PermissionDeniedError, velocity.ReadOnlyError

# Django creates a Cache for each thread, and under ASGI for each request.
_collections: dict[tuple[str, str], tuple[velocity.VelocityDB, velocity.Collection]] = {}


class Cache(BaseCache):  # type: ignore[misc]
    """A backend for the setting `CACHES`, whose `LOCATION` is the URL of a database.

    `add`, `incr`, `decr` and `touch` are atomic across processes. The `OPTIONS` are `MAX_ENTRIES`,
    `CULL_FREQUENCY` and `COLLECTION`. Django's documentation describes the methods.

    Raises:
        ImproperlyConfigured: `LOCATION` is not a URL, or an option is unknown.
    """

    def __init__(self, location: str, params: Mapping[str, Any]) -> None:
        super().__init__(params)
        options = params.get("OPTIONS", {})
        check_options("the cache's OPTIONS", options, OPTIONS)
        url = checked_url("the cache's LOCATION", location)
        self._address = url, options.get("COLLECTION", DEFAULT_COLLECTION)
        self._limit = _integer_option(params, "MAX_ENTRIES", 300)
        self._sweep_divisor = _integer_option(params, "CULL_FREQUENCY", 3) or 1

    @property
    def entries(self) -> velocity.Collection:
        """The collection that stores the entries."""
        if (opened := _collections.get(self._address)) is None or opened[0].closed:
            url, name = self._address
            db = database(url)
            entries = with_resends(strong_collection, db, name)
            with contextlib.suppress(*NO_INDEX):
                with_resends(entries.create_index, "written")
            opened = _collections[self._address] = db, entries
        return opened[1]

    def get(self, key: Any, default: Any = None, version: int | None = None) -> Any:
        """Return the value of a key, or `default`."""
        entry = self.entries.get(self._id(key, version))
        return default if entry is None else _decoded(entry["value"])

    def get_many(self, keys: Iterable[Any], version: int | None = None) -> dict[Any, Any]:
        """Return the values of those keys that exist."""
        keys = list(keys)
        found = self.entries.get_many([self._id(key, version) for key in keys])
        return {key: _decoded(each["value"]) for key, each in zip(keys, found) if each is not None}

    def has_key(self, key: Any, version: int | None = None) -> bool:
        """Return whether a key exists."""
        return self._id(key, version) in self.entries

    def set(
        self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> None:
        """Store a value."""
        id, fields, ttl = self._id(key, version), _fields(value), self._ttl(timeout)
        if ttl == 0:
            with_resends(self.entries.delete, id)
        elif with_resends(self.entries.put, id, fields, ttl=ttl) == 1:  # the version of a new entry
            self._sweep(id)

    def set_many(
        self, data: Mapping[Any, Any], timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> list[Any]:
        """Store several values atomically. Return the keys that failed, which are none."""
        entries = {self._id(key, version): _fields(value) for key, value in data.items()}
        if (ttl := self._ttl(timeout)) == 0:
            with_resends(self.entries.delete_many, list(entries))
        elif entries:
            with_resends(self.entries.put_many, entries.items(), ttl=ttl)
            self._sweep(next(reversed(entries)), len(entries))
        return []

    def add(
        self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> bool:
        """Store a value unless the key exists. Return whether it was stored."""
        id, fields, ttl = self._id(key, version), _fields(value), self._ttl(timeout)
        if ttl == 0:
            return id not in self.entries
        try:
            self.entries.insert(id, fields, ttl=ttl)
        except velocity.DuplicateKeyError:
            return False
        self._sweep(id)
        return True

    def touch(self, key: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        """Give a key a new timeout. Return whether it exists."""
        id, ttl, entries = self._id(key, version), self._ttl(timeout), self.entries
        if ttl == 0:
            return entries.delete(id)
        if ttl is not None:
            fields = {"written": time.time()}
            return (
                with_resends(entries.find_one_and_update, {"_id": id}, fields, ttl=ttl) is not None
            )
        with entries._attempts("touch") as attempts:  # only a replacement removes the expiry
            while attempts.begin() and (entry := entries.get(id)) is not None:
                same = {"value": entry["value"]}
                fields = {**same, "written": time.time()}
                if with_resends(entries.compare_and_swap, id, same, fields, replace=True):
                    return True
        return False

    def incr(self, key: Any, delta: Any = 1, version: int | None = None) -> Any:
        """Add to a value, and return the sum. The expiry does not change.

        Raises:
            ValueError: The key does not exist.
        """
        id, entries = self._id(key, version), self.entries
        if _is_small_integer(delta):
            counter = {"_id": id, "value": {"$gt": -INTEGER_LIMIT, "$lt": INTEGER_LIMIT}}
            update = {"$inc": {"value": delta}, "$set": {"written": time.time()}}
            if (entry := entries.find_one_and_update(counter, update)) is not None:
                return entry["value"]
        with entries._attempts("incr", APPLICATION_LEASE) as attempts:
            while attempts.begin() and (entry := entries.get(id)) is not None:
                total = _decoded(entry["value"]) + delta
                if entries.compare_and_swap(id, {"value": entry["value"]}, _fields(total)):
                    return total
        raise ValueError(f"Key '{key}' not found")

    async def aincr(self, key: Any, delta: Any = 1, version: int | None = None) -> Any:
        """Like `incr`. The inherited method is not atomic."""
        return await sync_to_async(self.incr)(key, delta, version)

    def delete(self, key: Any, version: int | None = None) -> bool:
        """Remove a key. Return whether it existed."""
        return with_resends(self.entries.delete, self._id(key, version))

    def delete_many(self, keys: Iterable[Any], version: int | None = None) -> None:
        """Remove several keys atomically."""
        with_resends(self.entries.delete_many, [self._id(key, version) for key in keys])

    def clear(self) -> None:
        """Remove all entries of the collection, whatever their prefix and version."""
        with_resends(self.entries.clear)

    def _id(self, key: Any, version: int | None) -> str:
        full: str = self.make_and_validate_key(key, version)
        if 0 < len(full) <= KEY_MAX and full.isprintable():
            return full
        return "\n" + hashlib.sha256(full.encode(errors="surrogatepass")).hexdigest()

    def _ttl(self, timeout: Any) -> float | None:
        """Return None for no expiry, and 0 for an entry that expires at once."""
        seconds = self.default_timeout if timeout is DEFAULT_TIMEOUT else timeout
        if seconds is None or seconds > TTL_MAX:
            return None
        return 0 if seconds <= 0 else max(float(seconds), TTL_MIN)

    def _sweep(self, newest: str, added: int = 1) -> None:
        """Remove the least recently written entries if there are too many.

        A call removes at most one step more than it has added, whatever the size of the cache.
        """
        entries, removed = self.entries, 0
        for _ in range(SWEEP_RACES * (added // SWEEP_STEP + 1)):
            if removed > added or (count := len(entries)) <= self._limit:
                return
            step = min(max(count - self._limit, count // self._sweep_divisor), SWEEP_STEP)
            oldest = entries.find(
                None, sort=any_ties("written"), limit=step + 1, fields=["written"]
            )
            if not (ids := [entry.id for entry in oldest if entry.id != newest][:step]):
                return
            removed += with_resends(entries.delete_many, ids)


def _integer_option(params: Mapping[str, Any], name: str, default: int) -> int:
    """Read an option by the rules of `BaseCache`, which keeps its value private."""
    try:
        return int(params.get(name.lower(), params.get("OPTIONS", {}).get(name, default)))
    except TypeError, ValueError:
        return default


def _is_small_integer(value: Any) -> bool:
    return type(value) is int and abs(value) < INTEGER_LIMIT


def _fields(value: Any) -> dict[str, Any]:
    stored = value if _is_small_integer(value) else pickle.dumps(value, pickle.HIGHEST_PROTOCOL)
    return {"value": stored, "written": time.time()}


def _decoded(stored: int | bytes) -> Any:
    return stored if isinstance(stored, int) else pickle.loads(stored)
