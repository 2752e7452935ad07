"""Writes by filter on an embedded collection: atomic, and complete beside other writers.

The search takes no lock, and keeps only ids and commit timestamps. It can miss a document that is
written while it runs, so the documents that have changed since it began are tested again. If there
are any, the last of those tests and the commit happen under the collection's write lock.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import (
    EditDeclinedError,
    add_stamps,
    changed_since,
    match_memory,
    prefetch_capacity,
    prefetch_ids,
    read_ids,
    track_changes,
    update_memory,
    write_computed,
    write_few,
    write_ids,
)
from velocity._core.errors import ConflictError, MemoryLimitError, QueryError, SchemaError
from velocity._core.limits import budget, checked_copy, hold
from velocity.py.api.backend import Op
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.batched_writes import all_ids, next_batch
from velocity.py.api.writes.filtered_writes import EDIT_FAILURES, CompiledUpdate, FilteredWrite
from velocity.py.language.arguments import any_ties

if TYPE_CHECKING:
    from velocity.py.embedded.collection import EmbeddedCollection

Filter = Mapping[str, Any]

OPTIMISTIC_MAX = 128  # matches; a larger batch is too expensive to build twice
COLLECT_AFTER = 64  # changes during a search; far fewer than the core remembers


class ChangesLostError(Exception):
    """The core no longer has the ids of all documents that have changed since a point."""


class Changes:
    """Follows the writes to a collection.

    Attributes:
        point: The change count up to which the ids have been taken.
    """

    def __init__(self, collection: EmbeddedCollection) -> None:
        self._collection, self.point = collection, track_changes(collection)

    def take(self, at_least: int = 0) -> list[str]:
        """Return the ids that have changed, unless there are fewer changes than `at_least`."""
        if at_least and self._collection.change_count - self.point < at_least:
            return []
        ids, self.point = changed_since(self._collection, self.point)
        if ids is None:
            raise ChangesLostError
        return ids


class Matches:
    """The documents that match a filter, or `limit` of them.

    Attributes:
        is_contended: Whether the collection has been written since the search began.
    """

    def __init__(
        self, collection: EmbeddedCollection, filter: Filter, limit: int | None, locked: bool
    ) -> None:
        self._collection, self._filter, self._limit = collection, filter, limit
        self._changes, self._locked = Changes(collection), locked
        self._stamps: dict[str, int] = {}
        self._steps: Iterator[bool] | None = _collect(self._stamps, collection, filter, limit)
        self.is_contended = False

    def __len__(self) -> int:
        return len(self._stamps) if self._limit is None else min(len(self._stamps), self._limit)

    @property
    def point(self) -> int:
        """The change count at which they are current."""
        return self._changes.point

    def stamps(self) -> dict[str, int]:
        """Return the commit timestamps by id."""
        if len(self) == len(self._stamps):
            return self._stamps
        return dict(islice(self._stamps.items(), len(self)))

    def refresh(self) -> None:
        """Find the matches, or bring them up to date. Raises ChangesLostError."""
        while True:
            changed: set[str] = set()
            while self._steps is not None and len(self) != self._limit:
                if next(self._steps, False):
                    changed.update(self._changed(COLLECT_AFTER))
                else:
                    self._steps = None
            changed.update(self._changed(0))
            if changed:
                self._test_again(changed)
            if self._steps is None or len(self) == self._limit:
                return

    def _changed(self, at_least: int) -> list[str]:
        try:
            return self._changes.take(at_least)
        except ChangesLostError:
            if not self._locked:
                raise
            return []  # documents have expired or were evicted, which the batch tolerates

    def _test_again(self, ids: set[str]) -> None:
        self.is_contended = True
        for id in ids:
            self._stamps.pop(id, None)
        for document in matching(self._collection, self._filter, ids):
            self._stamps[document.id] = document._stamp


@contextmanager
def _reporting_size() -> Iterator[None]:
    """Give the error of an exceeded memory budget the wording for a write."""
    try:
        yield
    except MemoryLimitError as error:
        if error.code == "query_memory_limit":
            error.amend(
                problem=f"the write exceeds the server's query_memory ({budget():,} bytes)",
                remedy="Write fewer at a time with batch_size, or increase query_memory",
            )
        raise


def _hold_matches(count: int) -> None:
    if count > 1:  # otherwise there is no smaller batch
        hold(count * match_memory())


def _collect(
    stamps: dict[str, int], collection: EmbeddedCollection, filter: Filter, limit: int | None
) -> Iterator[bool]:
    """Add matches to `stamps` as long as one batch may write them. Yields True after each step."""
    for step in collection._match_steps(filter, limit):
        add_stamps(stamps, step)
        _hold_matches(len(stamps) if limit is None else min(len(stamps), limit))
        yield True


def hold_matches(count: int) -> None:
    """Raise MemoryLimitError unless a batch may have so many matches."""
    with _reporting_size():
        _hold_matches(count)


def hold_updates(
    collection: EmbeddedCollection, filter: Filter, update: CompiledUpdate, limit: int | None
) -> None:
    """Raise MemoryLimitError if the batch of this update would, without writing anything."""
    shared, size = update.edit_program(), 0
    with _reporting_size():
        for number, document in enumerate(collection._stream("update_where", filter, (), 0, limit)):
            size += _update_memory(collection, document, update, shared)
            if number:
                hold(size)


def _update_memory(
    collection: EmbeddedCollection, document: Document, update: CompiledUpdate, program: Any
) -> int:
    if (program := program or update.edit_program(document)) is not None:
        with suppress(EditDeclinedError):
            return update_memory(collection, document, program)
    try:
        fields = update.change().apply(document.fields, document.id)
        return update_memory(collection, document, fields)
    except QueryError, SchemaError:  # the write reports it, if the document still matches
        return match_memory()


def matching(
    collection: EmbeddedCollection, filter: Filter, ids: Iterable[str]
) -> Iterator[Document]:
    """Yield those of these documents that match a filter."""
    compiled = collection._query_filter(filter)
    for _, document in _documents(collection, ids):
        if document is not None and collection._matches(document, compiled):
            yield document


def find_unless_none(
    collection: EmbeddedCollection, filter: Filter, limit: int | None
) -> list[Document]:
    """Run a query whose result is empty only if no document has matched throughout."""
    attempts = Attempts("the search")
    while attempts.begin():
        changes = Changes(collection)
        if found := collection._find_documents(filter, None, 0, limit):
            return found
        with suppress(ChangesLostError):
            return list(islice(matching(collection, filter, changes.take()), limit))


def first_match(
    collection: EmbeddedCollection, filter: Filter | None, sort: Any
) -> Document | None:
    """Collection._first_match. The result is None only if no document has matched throughout."""
    order = any_ties(sort)
    with collection._attempts("the search") as attempts:
        while attempts.begin():
            changes = Changes(collection)
            if (found := collection.find_one(filter, sort=order)) is not None or attempts.locked:
                return found
            try:
                ids = changes.take()
                break
            except ChangesLostError:
                attempts.escalate()
    if not ids:
        return None
    from velocity.py.api.transactions.overlay import Page

    missed = matching(collection, collection._plain_filter(filter), ids)
    return min(missed, key=Page(sort, None, 0).key, default=None)


def _documents(
    collection: EmbeddedCollection, ids: Iterable[str]
) -> Iterator[tuple[str, Document | None]]:
    wanted, at = checked_copy(ids), 0
    while at < len(wanted):
        some = read_ids(collection, wanted, at)
        yield from zip(wanted[at : at + len(some)], some)
        at += len(some)


def _commit_matches(
    collection: EmbeddedCollection,
    call: str,
    filter: Filter,
    limit: int | None,
    commit: Callable[[Matches], int | None],
    lease: float | None = None,
) -> int:
    """Return the result of `commit`, which is None after a conflict."""
    matches = None
    with collection._attempts(call, lease) as attempts:
        while attempts.begin():
            try:
                if matches is None:
                    matches = Matches(collection, filter, limit, attempts.locked)
                matches.refresh()
                if matches.is_contended or len(matches) > OPTIMISTIC_MAX:
                    attempts.escalate()
                    matches.refresh()
                if (result := commit(matches)) is not None:
                    return result
                if attempts.locked:  # the cause, such as an expiry time, may not be a change
                    matches = None
            except ChangesLostError:
                matches = None
            attempts.escalate()


def write_matches(collection: EmbeddedCollection, write: FilteredWrite) -> int:
    """Collection._write_matches."""
    update, _, array_filters = write.update.given if write.update else (None, None, None)
    in_core = collection._deletes_in_core
    if write.update:
        in_core = type(update) in (dict, list) and not write.update.is_validated
    given = collection, write.filter, update, array_filters
    if write.limit == 0:
        collection._find_documents(write.filter, None, 0, 0)  # validates the filter
        return 0
    if in_core and (count := write_few(*given, write.limit)) >= 0:
        return count

    def commit(matches: Matches, required: bool) -> int:
        if not matches:
            return 0
        if in_core:
            with suppress(*EDIT_FAILURES):
                return write_ids(*given, matches.stamps(), matches.point, required)
        ops = _computed(collection, write, matches, required)
        apply = partial(write_computed, collection) if write.update else collection._backend.apply
        results = apply(ops)
        return len(results) - results.count(0)

    def attempt(matches: Matches) -> int | None:
        return write.commit(len(matches), partial(commit, matches))

    with _reporting_size():
        arguments = write.name, write.filter, write.limit
        return _commit_matches(collection, *arguments, attempt, write.lease)


def _computed(
    collection: EmbeddedCollection, write: FilteredWrite, matches: Matches, required: bool
) -> Iterator[Op]:
    """Yield the batch of an update that Python computes."""
    stamps = matches.stamps()
    for id, document in _documents(collection, stamps):
        if document is not None and document._stamp == stamps[id]:
            yield write.operation(document, required)
        elif document is not None or required:
            raise ConflictError("a matching document was modified concurrently")
    yield "unwritten", collection, None, None, None, matches.point


def insert_unless_found(
    collection: EmbeddedCollection, filter: Filter, insert: Op, strict: bool
) -> bool:
    """Collection._insert_unless_found. It is always strict, because it cannot starve."""

    def commit(matches: Matches) -> int | None:
        if matches:
            return 0
        unwritten: Op = "unwritten", collection, None, None, None, matches.point
        try:
            collection._backend.apply([unwritten, insert])
        except ConflictError:
            return None
        return 1

    return bool(_commit_matches(collection, "the upsert", filter, 1, commit))


def candidate_ids(collection: EmbeddedCollection, filter: Filter) -> Iterator[str]:
    """Collection._candidate_ids."""
    changes = Changes(collection)
    try:
        for step in collection._match_steps(filter):
            yield from [each.id for each in step]
            yield from changes.take(COLLECT_AFTER)
        yield from changes.take()
    except ChangesLostError:
        yield from all_ids(collection)


def prefetched(collection: EmbeddedCollection, ids: Iterator[str]) -> Iterator[str]:
    """Collection._prefetched."""
    while some := next_batch(ids, prefetch_capacity(collection)):
        prefetch_ids(collection, some)
        yield from some
