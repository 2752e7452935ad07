"""Applies `migrate_types` to a replica in steps, so that other entries are applied in between.

BEGIN creates the copy, STEP fills a part of it, SWAP fills the rest and swaps it in, and END or the
expiry of its lease discards it. Only the copy's existence is replicated state. A node that has lost
its progress, or finds that the collection has changed, compares the copy with it, and keeps the
documents that are current. So SWAP has the same result on every node, whatever the steps have done.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.engine import CollectionBase, remove_expired, track_checksum
from velocity._core.errors import ConflictError, StorageError
from velocity.py.cluster.raft.members import APPLIED
from velocity.py.cluster.state.sequences import last_begun
from velocity.py.embedded import indexes
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.embedded.copies import COPY_PREFIX
from velocity.py.embedded.migration import ATTEMPTS_MAX, Migration, slices
from velocity.py.values.clock import fixed_time

MIGRATE = "_migrate"
BEGIN, STEP, SWAP, END = "begin", "step", "swap", "end"
LEASE = 60  # seconds for which a copy outlives its last step
STEP_SLICES = 4
COMPARED_SLICES = 16  # that many count as one that is written


class _Progress(NamedTuple):
    change_count: int  # of the collection, at the start
    work: Iterator[None]  # what remains
    attempt: int


class Migrations:
    """The migrations of one open replica. A copy's lease is the document of its name in `meta`.

    Args:
        was_loaded: Whether a collection has lately received documents with stamps of their own.
    """

    def __init__(
        self,
        meta: EmbeddedCollection,
        find: Callable[[Any], EmbeddedCollection],
        was_loaded: Callable[[CollectionBase], bool],
    ) -> None:
        self._meta, self._engine, self._find = meta, meta._engine, find
        self._was_loaded = was_loaded
        self._progress: dict[str, _Progress] = {}
        self.has_copies = True  # until `drop_abandoned` finds none

    def run(self, stage: str, token: str, named: Any, types: Mapping[str, str]) -> bool:
        """Apply a call, which may be repeated. Return whether the next should be a STEP."""
        name = COPY_PREFIX + token
        if stage == END:
            self._meta.delete(name)
            return False
        collection = self._find(named)
        migration, sequence = Migration(collection, types), last_begun(self._meta[APPLIED])
        if not types:
            migration.swap(None, sequence)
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
            written = _refill(copy, collection, migration, not self._was_loaded(collection))
            work = (None for n, each in enumerate(written, 1) if each or not n % COMPARED_SLICES)
            progress = _Progress(collection.change_count, work, attempt)
        done = sum(1 for _ in islice(progress.work, STEP_SLICES if stage == STEP else None))
        if stage == SWAP:
            remove_expired(self._engine, copy)  # a node may have copied them in time, or not
            migration.swap(copy, sequence)
            return False
        self._progress[name] = progress
        return done == STEP_SLICES and progress.attempt < ATTEMPTS_MAX

    def _renew(self, name: str, migration: Migration) -> CollectionBase:
        """Extend the lease of a copy, and return the copy. Raises ConflictError."""
        copy = CollectionBase(self._engine, name) if name in self._meta else None
        if copy is None or not migration.has_definition_of(copy):
            raise ConflictError("the migration has expired, or the definition has changed")
        self._meta.put(name, {}, ttl=LEASE)
        return copy

    def drop_abandoned(self) -> None:
        """Drop the copies without a lease. Call it between entries.

        The checksums of the others are maintained from now on, so that a swap need not read them.
        """
        names = self._engine.list_collections(copies=True)
        self.has_copies = bool(names)
        with fixed_time(1), suppress(StorageError):  # only entries remove expired documents
            for name in names:
                if name in self._meta:
                    track_checksum(CollectionBase(self._engine, name))
                else:
                    self._progress.pop(name, None)
                    self._engine.drop_collection(name)


def _refill(
    copy: CollectionBase, collection: CollectionBase, migration: Migration, trusts_stamps: bool
) -> Iterator[bool]:
    """Like `Migration.fill`, but first delete outdated documents, which may hold unique keys."""
    for documents in slices(copy):
        originals = collection.get_many([each.id for each in documents])
        outdated = [
            each.id
            for each, original in zip(documents, originals, strict=True)
            if not (trusts_stamps and _is_copy_of(each, original))
        ]
        if outdated:
            copy.delete_many(outdated)
        yield bool(outdated)
    indexes.build(copy)  # early, since a build cannot be split into steps
    yield from migration.fill(copy)


def _is_copy_of(copy: Document, original: Document | None) -> bool:
    return original is not None and (copy.version, copy._times) == (
        original.version,
        original._times,
    )
