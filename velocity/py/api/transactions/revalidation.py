"""Commits a transaction although a collection that it searched has changed.

The transaction is serializable if each of its results is correct at the commit. So each search runs
again, without a lock. Those runs see different states, but are right about every document that did
not change during them. The others are read by id, and correct the runs. The commit then requires
the change count up to which that has been done.

After a conflict only the newest changes are read, finally under the write lock. A search runs under
that lock only if it is short, or if its earlier runs could not be corrected. Only the embedded
engine knows the ids of changes. On other backends each attempt runs all searches, and commits on
the condition from `Collection._observed`.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping, Sequence, Set
from functools import cached_property
from itertools import islice
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.document import Document
from velocity._core.engine import (
    CollectionBase,
    DocumentTable,
    QueryBase,
    before_commit_wait,
    changed_since,
    track_changes,
)
from velocity._core.errors import ConflictError, QueryError
from velocity._core.limits import checked, held
from velocity._core.usage import unchecked
from velocity.py.api.backend import SEARCH_CONDITIONS, Op
from velocity.py.api.transactions.lookup import Lookup, new_table
from velocity.py.api.transactions.overlay import AFTER_IDS, Hidden, Page, StoredMatches, matcher
from velocity.py.api.transactions.searches import DIGESTED_AT_ONCE, Digest
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX, Attempts
from velocity.py.language.id_field import ID, names_id
from velocity.py.values.sorting import in_order

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

ATTEMPTS_MAX = 10  # fewer than usual, because the caller can repeat the transaction
FEW_CHANGES = 64  # a pass over more is followed by another, as long as their number halves
FEW_SEARCHES = 8  # these test each change, and more share indexes of the changes
LOCK_LEASE = 10.0  # seconds for which a transaction can stop the writers of what it only reads
SHORT_COUNT = 0.002  # CPU seconds of a count that may run under the write lock

Changes = DocumentTable  # the present state of each id that has changed


def revalidate(ops: Sequence[Op]) -> list[int]:
    """Like `Backend.apply`, for operations that begin with those of `Searches.described`."""
    before_commit_wait()
    searched = [_Searched(op) for op in ops if op[0] in SEARCH_CONDITIONS]
    rest = [op for op in ops if op[0] not in SEARCH_CONDITIONS]
    collections = [each.collection for each in searched]
    _check_documents(rest)
    with Attempts("the commit", collections, ATTEMPTS_MAX, LOCK_LEASE) as attempts:
        while attempts.begin():
            hold = [unchecked(each.catch_up) for each in searched]  # all, so none falls behind
            if all(hold):
                conditions = [each.condition(attempts.locked) for each in searched]
                try:
                    return collections[0]._backend.apply([*conditions, *rest])
                except ConflictError as error:
                    if error.code == "lease_lost":
                        raise
                    _check_documents(rest)


def _conflict(collection: Collection, part: str) -> ConflictError:
    return ConflictError(
        f"{part} collection {collection.name!r} was modified concurrently",
        remedy="Retry the transaction",
    )


def _check_documents(ops: Sequence[Op]) -> None:
    """Raise ConflictError if a document does not have the timestamp that an operation expects."""
    groups: dict[int, list[Op]] = {}
    for op in ops:
        if op[5] is not None:
            groups.setdefault(id(op[1]), []).append(op)
    for group in groups.values():
        collection = group[0][1]._tentative()
        documents = collection._backend.read(collection, [op[2] or "" for op in group])
        for (kind, _, name, _, _, expected), document in zip(group, documents):
            absent = expected if kind.endswith("_if_present") else 0
            if expected != (absent if document is None else document._stamp):
                raise _conflict(collection, f"document {name!r} of")


class _Searched:
    """The searches in one collection, and the point up to which their runs are correct."""

    def __init__(self, op: Op) -> None:
        self._kind, self.collection, _, fields, _, _ = op
        assert isinstance(fields, Mapping)
        positions = {id: at for at, id in enumerate(fields["written"])}
        self._searches = [
            _KINDS[kind](Hidden(positions, written), *recorded)
            for kind, written, *recorded in fields["searches"]
        ]
        if not _pages_agree([each for each in self._searches if isinstance(each, _Find)]):
            raise self._conflict()
        self._outdated = self._searches  # these must run again
        self._point: Any = None

    def catch_up(self) -> bool:
        """Return whether all results hold now. Raises ConflictError if one is known not to."""
        before = math.inf
        while True:
            try:
                if (changes := self._run()) is None:
                    self._outdated = self._searches
                    return not self._outdated
                verdicts = [each.holds(changes) for each in checked(self._searches)]
            except QueryError as error:  # an expression fails on a document that has changed
                raise self._conflict() from error
            if False in verdicts:
                raise self._conflict()
            self._outdated = [each for each, holds in zip(self._searches, verdicts) if not holds]
            if self._outdated or not FEW_CHANGES < len(changes) <= before / 2:
                return not self._outdated
            before = len(changes)

    def _run(self) -> Changes | None:
        """Run the searches that need it. Return the changes that they may have missed, or None if
        those are unknown."""
        collection, are_many = self.collection, len(self._searches) > FEW_SEARCHES
        if not isinstance(collection, CollectionBase):
            observed, self._point = collection._observed()
            source = _Source(observed, are_many)
            for search in checked(self._searches):
                search.run(source)
            counts = collection._backend.capabilities.change_count  # else the commit notices
            return None if counts and collection.change_count != self._point else new_table()
        if self._point is None:
            self._point = track_changes(collection)
        source = _Source(collection, are_many)
        for search in checked(self._outdated):
            search.run(source)
        ids, self._point = changed_since(collection, self._point)
        if ids is None:
            return None
        return new_table(zip(ids, collection._backend.read(collection, ids)))

    def condition(self, is_locked: bool) -> Op:
        """The lock does not stop expiry and eviction, which are then ordered after the commit."""
        kind = "unwritten" if is_locked else self._kind
        return kind, self.collection, None, None, None, self._point

    def _conflict(self) -> ConflictError:
        return _conflict(self.collection, "a query's result in")


class _Source:
    """A collection, for one pass over its searches in their original order."""

    def __init__(self, collection: Collection, has_many_searches: bool) -> None:
        self.collection, self.stored = collection, StoredMatches()
        self._has_many_searches = has_many_searches

    def lookup(self, filter: Mapping[str, Any]) -> Lookup:
        """Prepare a filter for the changed documents."""
        return Lookup(filter, _Test(self.collection, filter), self._has_many_searches)


class _Test:
    """Tests changed documents. Most searches never need to, so it compiles the filter on demand."""

    def __init__(self, collection: Collection, filter: Mapping[str, Any]) -> None:
        self._collection, self._filter = collection, filter

    @cached_property
    def _compiled(self) -> Callable[[Document], bool]:
        collection, filter = self._collection, self._filter
        if isinstance(collection, QueryBase) and not names_id(filter):
            test, compiled = collection._matches, collection._filter(filter)  # without decoding
            return lambda document: test(document, compiled)
        return matcher(filter)

    def __call__(self, document: Document) -> bool:
        return self._compiled(document)


def _changed(ids: Set[str], changes: Changes) -> list[str]:
    """Return those of the ids that have changed, by iterating over the smaller set."""
    if len(ids) < len(changes):
        return [id for id in ids if id in changes]
    return [id for id in changes if id in ids]


class _Search(Protocol):
    def run(self, source: _Source) -> None:
        """Run the search on the stored documents."""

    def holds(self, changes: Changes) -> bool | None:
        """Correct the last run. Return whether the recorded result holds, or None to run again."""


class _Count:
    """A correction requires the ids of the matches. A short count rather runs again, unless
    that fails even under the write lock, which does not stop expiry and eviction."""

    def __init__(self, _: Hidden, filter: Mapping[str, Any], total: int) -> None:
        self._filter, self._total = filter, total
        self._is_long = False
        self._found = self._runs = 0
        self._ids: set[str] | None = None

    def run(self, source: _Source) -> None:
        collection = source.collection
        self._runs += 1
        if self._is_long and isinstance(collection, CollectionBase):
            self._lookup: Lookup = source.lookup(self._filter)
            found = collection._stream("count", self._filter, names=frozenset())
            self._ids = set(held(each.id for each in found))
        else:
            began = time.thread_time()
            self._found = collection.count(self._filter)
            self._is_long = time.thread_time() - began >= SHORT_COUNT

    def holds(self, changes: Changes) -> bool | None:
        if self._ids is None:
            if changes and self._runs > OPTIMISTIC_MAX + 1:
                self._is_long = True
                return None if self._found == self._total else False
            return None if changes else self._found == self._total
        self._ids.difference_update(_changed(self._ids, changes))
        self._ids.update(each.id for each in self._lookup.find(changes))
        return len(self._ids) == self._total


class _Find:
    """A page holds if its documents are unchanged, and its positions still have their sort keys.

    Without a sort all keys are equal, so a new match need not be a conflict.
    """

    def __init__(
        self,
        hidden: Hidden,
        filter: Mapping[str, Any],
        order: Any,
        offset: int,
        limit: int | None,
        entries: list[Any],
        own_keys: list[bytes],
        has_more: bool | None,
    ) -> None:
        self._hidden, self._filter = hidden, filter
        self._page = Page(order, limit, offset)
        self._entries, self._own_keys, self._has_more = entries, own_keys, has_more
        stored = [each for each in entries if type(each) is not bytes]
        # `dict` would hold the GIL throughout.
        self._stamps: dict[str, int] = {each[0]: each[1] for each in stored}
        self._has_repeats = len(self._stamps) < len(stored)  # a document has moved within an index

    @property
    def query(self) -> str:
        """Equal for the pages of one result."""
        page = self._page
        return repr((self._filter, page.order, page.limit, self._hidden.count, self._own_keys))

    def positions(self) -> list[tuple[int, str]]:
        """The stored documents of the page, unless it is the entire result."""
        if self._page.limit is None and not self._page.start:
            return []
        entries = enumerate(self._entries, self._page.start)
        return [(at, each[0]) for at, each in entries if type(each) is not bytes]

    def run(self, source: _Source) -> None:
        collection, filter, key = source.collection, self._filter, self._page.key
        self._lookup = source.lookup(filter)
        self._horizon: bytes | None = None  # changed matches after this sort key were left out

        def find(sort: Any, limit: int | None) -> Any:
            return collection.find(filter, sort=sort, limit=limit)

        found, self._is_complete = source.stored.first(find, filter, self._page, self._hidden)
        self._walked = {each.id: key(each) for each in checked(found)}  # unchanged since the run
        others = [id for id in self._stamps if id not in self._walked]  # ties, if they are intact
        read = collection.find({ID: {"$in": others}}).documents if others else []
        self._read = {each.id: key(each) for each in read}
        stamps = {each.id: each._stamp for each in (*found, *read)}
        unchanged = (stamps.get(id) == stamp for id, stamp in self._stamps.items())
        self._is_intact = not self._has_repeats and all(unchanged)
        self._verdict = self._is_intact and self._compare()

    def holds(self, changes: Changes) -> bool | None:
        if not changes:
            return self._verdict
        page, changed = self._page, changes.keys()
        if not self._is_intact or not changed.isdisjoint(self._stamps.keys()):
            return False
        old = (changed & self._walked.keys()) | (changed & self._read.keys())
        if not old and not self._lookup.may_match(changes):
            return self._verdict
        new = self._lookup.find(changes, page.order, page.needed, self._hidden)
        if len(new) == page.needed:
            last = page.key(new[-1])
            self._horizon = last if self._horizon is None else min(self._horizon, last)
        for id in old:
            self._walked.pop(id, None)
            self._read.pop(id, None)
        self._read.update((each.id, page.key(each)) for each in new)
        if old or new:
            self._verdict = self._compare()
        return self._verdict

    def _compare(self) -> bool | None:
        page, known = self._page, self._walked | self._read
        keys = in_order([*known.values(), *self._own_keys])
        horizons = [] if self._horizon is None else [self._horizon]
        if not self._is_complete:  # every match before an unchanged document of the run is known
            if page.end and not self._walked:
                return None
            horizons.append(max(self._walked.values(), default=b""))
        if horizons and page.end is not None:
            if len(keys) < page.end + (self._has_more is not None):
                return None
            if page.end and min(horizons) < keys[page.end - 1]:
                return None
        recorded = [each if type(each) is bytes else known[each[0]] for each in self._entries]
        has_more = page.has_more(len(keys))
        return keys[page.start : page.end] == recorded and self._has_more in (None, has_more)


def _pages_agree(finds: list[_Find]) -> bool:
    """Whether the pages of each query have the same order of ties. A write between two pages can
    repeat one document and skip another, although each page holds by itself."""
    ids: dict[tuple[str, int], str] = {}
    positions: dict[tuple[str, str], int] = {}
    for find in finds if len(finds) > 1 else ():
        query = find.query
        for at, id in find.positions():
            if ids.setdefault((query, at), id) != id or positions.setdefault((query, id), at) != at:
                return False
    return True


class _Scan:
    """The range that a scan has passed must have the same documents."""

    def __init__(
        self,
        hidden: Hidden,
        low: bytes,
        high: bytes | None,
        reverse: bool,
        digest: bytes,
    ) -> None:
        self._hidden, self._low, self._high = hidden, low, high
        self._reverse, self._digest = reverse, digest

    def run(self, source: _Source) -> None:
        collection, digest = source.collection, Digest()
        self._ids: set[str] = set()
        scan = collection._backend.scan(collection, self._low, self._high, self._reverse)
        stored = (each for each in checked(scan) if each.id not in self._hidden)
        while documents := list(islice(stored, DIGESTED_AT_ONCE)):
            digest.add(documents)
            self._ids.update(each.id for each in documents)
        self._is_intact = digest.value == self._digest

    def holds(self, changes: Changes) -> bool:
        if not self._is_intact or _changed(self._ids, changes):
            return False
        low, high = self._low, AFTER_IDS if self._high is None else self._high
        while (id := changes.sorted_ids().first(low, high)) is not None:
            if id.decode() not in self._hidden:
                return False
            low = id + b"\0"
        return True


_KINDS: dict[str, Callable[..., _Search]] = {"count": _Count, "find": _Find, "scan": _Scan}
