"""Backend.apply on the storage primitives.

An attempt reads the records that the batch touches, applies the batch to copies in a Stage, and
commits the difference on the condition that what it read is unchanged. After a conflict it is
repeated under the storage's write lock.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from contextlib import nullcontext
from itertools import count
from typing import TYPE_CHECKING, Any

from velocity._core.engine import CollectionBase, validated_fields
from velocity._core.errors import SchemaError, UnavailableError, UniqueError
from velocity.py.api.backend import SEARCH_CONDITIONS, Op
from velocity.py.api.collection import Collection
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.embedded.metadata import empty_definition
from velocity.py.external.pending import (
    awaited_defaults,
    definition_of,
    with_defaults,
    with_violations,
)
from velocity.py.external.primitives import CatalogEntry, Change, Record
from velocity.py.external.stage import Stage
from velocity.py.values.clock import commit_time, fixed_time

if TYPE_CHECKING:
    from velocity.py.external.backend import StorageBackend

ATTEMPTS_MIN = 10  # before the timeout may end a batch that keeps conflicting


def apply(
    backend: StorageBackend, ops: Iterable[Op], commit: Callable[[list[Change]], bool]
) -> tuple[list[int], list[Change]]:
    """Return the result of each operation, and what was committed."""
    backend.check_open()
    with backend._stages.stage() as stage:
        batch = _checked(backend, stage, ops)
        if not batch:
            return [], []
        backend._purge_if_due()
        deadline = time.monotonic() + backend.config.timeout
        for attempt in count():
            if attempt >= ATTEMPTS_MIN and time.monotonic() > deadline:
                break
            waits = attempt or any(op[1]._number == backend._migrating for op in batch)
            try:
                with backend._batch_lock(batch) if waits else nullcontext():
                    evaluated = _evaluate(backend, stage, batch)
                    if evaluated is not None and commit(evaluated[1]):
                        return evaluated
            finally:
                _invalidate_scans(backend, batch)
    raise UnavailableError(
        "the write timed out: too many conflicts with concurrent writes. Write fewer documents at "
        "once, or retry",
        "not-applied",
    )


def _invalidate_scans(backend: StorageBackend, batch: list[Op]) -> None:
    touched: dict[int, list[str]] = {}
    for _, collection, id, *_ in batch:
        if id is not None:
            touched.setdefault(collection._number, []).append(id)
    for number, ids in touched.items():
        backend.invalidate_scans(number, ids)


def evaluate_on(
    backend: StorageBackend, entry: CatalogEntry, stored: dict[str, Record], ops: Iterable[Op]
) -> tuple[list[int], list[Change]] | None:
    """Like one attempt of `apply` without its commit, on given records of one collection."""
    with backend._stages.stage() as stage:
        batch = _checked(backend, stage, ops)
        ids = list(dict.fromkeys(id for _, _, id, *_ in batch if id is not None))
        return _apply_in(stage, batch, {entry.number: _Part(entry, ids, stored)})


def _checked(backend: StorageBackend, stage: Stage, ops: Iterable[Op]) -> list[Op]:
    """Check each operation before the next is produced, and copy its fields."""
    batch: list[Op] = []
    staged: dict[str, CollectionBase] = {}
    for kind, collection, id, fields, ttl, expected in ops:
        name = collection.name
        if collection._backend is not backend:
            raise SchemaError(f"collection {name!r} belongs to another database")
        if name not in staged:
            staged[name] = stage.without_rules(name, _types_of(backend, collection))
        if fields is not None:
            fields = validated_fields(staged[name], id, fields, False)
        validate_ops(stage.engine, (kind, staged[name], id, fields, ttl, expected))
        batch.append((kind, collection, id, fields, ttl, expected))
    return batch


def _types_of(backend: StorageBackend, collection: Collection) -> bytes:
    """Return a definition that accepts the same types of values as a collection."""
    if not collection._is_legacy:
        return empty_definition()
    return backend._recent_entry(collection).metadata if backend.capabilities.native_types else b""


def _evaluate(
    backend: StorageBackend, stage: Stage, batch: list[Op]
) -> tuple[list[int], list[Change]] | None:
    """Read the records that a batch touches, and apply it to them."""
    touched: dict[int, tuple[Collection, dict[str, None]]] = {}
    for kind, collection, id, *_ in batch:
        first, ids = touched.setdefault(collection._number, (collection, {}))
        if (collection.name, collection._migrations) != (first.name, first._migrations):
            backend.entry_of(collection)  # handles from before and after a rename or a migration
        if id is not None and kind not in SEARCH_CONDITIONS:
            ids[id] = None
    parts = {}
    for number, (collection, ids) in touched.items():
        entry = backend.entry_of(collection)
        backend._pending_monitor.notice(backend, collection, entry)
        stored = backend._touched(number, list(ids), batch)
        parts[number] = _Part(entry, list(ids), stored | backend._holders(number, stored, batch))
    return _apply_in(stage, batch, parts)


def _apply_in(
    stage: Stage, batch: list[Op], parts: dict[int, _Part]
) -> tuple[list[int], list[Change]] | None:
    """Apply a batch in the stage. Raises what the embedded engine would.

    Return None if a unique value has moved between two records while they were read.
    """
    now = time.time_ns()
    try:
        with fixed_time(now - 1):
            for part in parts.values():
                part.load(stage, now)
    except UniqueError:
        return None
    with fixed_time(now):
        results = stage.engine.apply(parts[op[1]._number].staged_op(op) for op in batch)
        changes = [part.change() for part in parts.values()]
    for part, change in zip(parts.values(), changes):
        change.new_metadata = with_violations(part.entry, change.puts)
    return results, changes


class _Part:
    """One collection of an attempt. In the stage, the documents that were loaded have the stamp
    `now - 1`, and those that the batch has written `now`."""

    def __init__(self, entry: CatalogEntry, ids: list[str], stored: dict[str, Record]) -> None:
        self.entry, self._ids, self._stored = entry, ids, stored
        self._max_change_count: int | None = None
        self._defaults = awaited_defaults(entry)

    def load(self, stage: Stage, now: int) -> None:
        self._now = now
        self._live = {id: record for id, record in self._stored.items() if record.is_live(now)}
        definition = definition_of(self.entry)
        self._staged = stage.collection(self.entry.name, definition, self._live.values())

    def staged_op(self, op: Op) -> tuple[str, CollectionBase, str | None, Any, Any, int | None]:
        """Translate the expected stamp into one that holds in the stage only if it holds here."""
        kind, _, id, fields, ttl, expected = op
        if kind in SEARCH_CONDITIONS:
            self._max_change_count = self.entry.change_count
            holds = expected == self.entry.change_count
            kind, expected = "unchanged", self._staged.change_count + (not holds)
        elif expected:
            holds = id in self._live and self._live[id].stamp == expected
            expected = self._now - 1 if holds else self._now
        if self._defaults and id is not None and kind in ("rewrite", "rewrite_if_present"):
            fields = with_defaults(fields, self._live.get(id), self._defaults)
        return kind, self._staged, id, fields, ttl, expected

    def change(self) -> Change:
        """The difference between the stage and the storage."""
        entry = self.entry
        stamps = {id: self._stored[id].stamp if id in self._stored else 0 for id in self._ids}
        change = Change(
            entry.number, entry.metadata, self._max_change_count, stamps, name=entry.name
        )
        stamp = max(commit_time(self._now), max([entry.change_count, *stamps.values()]) + 1)
        for id, document in zip(self._ids, self._staged.get_many(self._ids)):
            if document is None:
                if id in self._live:
                    change.deletes.append(id)
            elif document._stamp == self._now:
                created, _, expires = document._times
                if created == self._now:
                    created = stamp
                elif created == self._now - 1 and id in self._live:
                    created = self._live[id].created  # from a clock that is ahead of this one
                fields = document.to_dict()
                change.puts.append(Record(id, fields, document.version, created, stamp, expires))
        written = (*change.deletes, *(record.id for record in change.puts))
        change.replaced = [self._stored[id] for id in written if id in self._stored]
        if written:
            change.stamp = stamp
        # The change count is at least the stamp of every record that has been deleted.
        if change.max_change_count is None and any(not stamps[each.id] for each in change.puts):
            change.max_change_count = stamp - 1
        return change
