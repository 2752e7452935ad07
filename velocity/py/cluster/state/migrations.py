"""Applies `migrate_types` to a replica in steps, so that other entries are applied in between.

BEGIN creates the copy, STEP fills a part of it, SWAP fills the rest and swaps it in, and END or the
expiry of its lease discards it. Only the copy's existence is replicated state. A node that has lost
its progress, or finds that the collection has changed, empties the copy and starts again. So SWAP
has the same result on every node, whatever the steps have achieved.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.engine import CollectionBase, Scan
from velocity._core.errors import ConflictError, StorageError
from velocity.py.embedded import indexes
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.copies import COPY_PREFIX
from velocity.py.embedded.migration import ATTEMPTS_MAX, Migration
from velocity.py.values.clock import fixed_time

MIGRATE = "_migrate"
BEGIN, STEP, SWAP, END = "begin", "step", "swap", "end"
LEASE = 60  # seconds for which a copy outlives its last step
STEP_SLICES = 4
DELETES_MAX = 1024  # per slice


class _Progress(NamedTuple):
    change_count: int  # of the collection, at the start
    slices: Iterator[None]  # the remaining work
    attempt: int


class Migrations:
    """The migrations of one open replica. A copy's lease is the document of its name in `meta`."""

    def __init__(self, meta: EmbeddedCollection, find: Callable[[Any], EmbeddedCollection]) -> None:
        self._meta, self._engine, self._find = meta, meta._engine, find
        self._progress: dict[str, _Progress] = {}
        self.has_copies = True  # until `drop_abandoned` finds none

    def run(self, stage: str, token: str, named: Any, types: Mapping[str, str]) -> bool:
        """Apply a call, which may be repeated. Return whether the next should be a STEP."""
        name = COPY_PREFIX + token
        if stage == END:
            self._meta.delete(name)
            return False
        collection = self._find(named)
        migration = Migration(collection, types)
        if not types:
            migration.swap(None)
            return False
        if stage == BEGIN:
            self.has_copies = True
            migration.create_copy(name)
            self._meta.put(name, {}, ttl=LEASE)
            return True
        copy = self._renew(name, migration)
        progress = self._progress.pop(name, None)  # an error discards it
        if progress is None or migration.is_written_since(progress.change_count):
            attempt = 1 if progress is None else progress.attempt + 1
            progress = _Progress(collection.change_count, _refill(copy, migration), attempt)
        done = sum(1 for _ in islice(progress.slices, STEP_SLICES if stage == STEP else None))
        if stage == SWAP:
            migration.swap(copy)
            return False
        self._progress[name] = progress
        return done == STEP_SLICES and progress.attempt < ATTEMPTS_MAX

    def _renew(self, name: str, migration: Migration) -> CollectionBase:
        """Extend the lease of a copy, and return the copy. Raises ConflictError."""
        copy = CollectionBase(self._engine, name) if name in self._meta else None
        if copy is None or self._engine.metadata(copy) != migration.after:
            raise ConflictError("the migration has expired, or the definition has changed")
        self._meta.put(name, {}, ttl=LEASE)
        return copy

    def drop_abandoned(self) -> None:
        """Drop the copies without a lease. Call it between entries."""
        names = self._engine.list_collections(copies=True)
        self.has_copies = bool(names)
        with fixed_time(1), suppress(StorageError):  # only entries remove expired documents
            for name in names:
                if name not in self._meta:
                    self._progress.pop(name, None)
                    self._engine.drop_collection(name)


def _refill(copy: CollectionBase, migration: Migration) -> Iterator[None]:
    ids = Scan(copy, b"", None, ids=True)
    while batch := list(islice(ids, DELETES_MAX)):
        copy.delete_many(batch)
        yield
    indexes.build(copy)  # while it is empty, since a build cannot be split into steps
    yield from migration.fill(copy)
