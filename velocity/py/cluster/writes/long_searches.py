"""Keeps long searches off the thread that applies the log, where they would delay every write.

Each node repeats the searches of a claim or of an evaluated call. If one is long, the call instead
requires that the whole collection is unchanged, which its checksum shows at once. Under concurrent
writes, it then succeeds during a pause of that collection (contention.py).
"""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from velocity._core.engine import Engine, collection_checksum
from velocity._core.errors import ConflictError
from velocity.py.api.collection import Collection
from velocity.py.cluster.state.operations import Count, Named, Search
from velocity.py.cluster.writes.proposer import Proposer, named
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.language.arguments import Sort
from velocity.py.rpc.session import handle_of

DOCUMENTS_MAX = 20_000  # that a short search examines
SECONDS_MAX = 0.02  # of CPU time for a short search, whatever its plan
SECONDS_UNPLANNED = 0.001  # a claim that is found faster is short, without a look at its plan
WRITES_MAX = 256  # a call with more is a bulk write, which may delay others
ATTEMPTS_MAX = 3  # with a checksum: a pause does not stop expiry, so it may never hold


class LongSearchError(Exception):
    """The claim must be evaluated on this node."""


class Reading(NamedTuple):
    """The reads of one collection in one attempt."""

    engine: Engine
    change_count: int  # before the first
    seconds: float  # of CPU time


def _in_replica[T](
    proposer: Proposer, collection: Named, function: Callable[[EmbeddedCollection], T]
) -> T:
    return proposer.node.replica.reading(lambda db: function(direct(handle_of(db, *collection))))


def _is_large(proposer: Proposer, collection: Named) -> bool:
    """Whether a collection may have long searches."""
    return _in_replica(proposer, collection, lambda local: local._size > DOCUMENTS_MAX)


def _examines_many(local: EmbeddedCollection, filter: Mapping[str, Any], order: Sort) -> bool:
    """Whether the plan for all matches, or for the first in an order, is long."""
    if not order and (entries := local._cached_entries(filter, None, None)) is not None:
        return not 0 <= entries <= DOCUMENTS_MAX
    plan = local._plan_of(filter, order or None, 1 if order else None)
    return not (order and plan.ordered) and (plan.kind == "scan" or plan.estimate > DOCUMENTS_MAX)


def is_long_search(
    proposer: Proposer, collection: Collection, filter: Mapping[str, Any], order: Sort = ()
) -> bool:
    """Whether the plan of a search is long. Cached columns can hide that on one node."""
    return _is_large(proposer, named(collection)) and _in_replica(
        proposer, named(collection), lambda local: _examines_many(local, filter, order)
    )


def is_long_claim(
    proposer: Proposer,
    collection: Collection,
    filter: Mapping[str, Any],
    order: Sort,
    seconds: float,
    is_exhaustive: bool,
) -> bool:
    """Judge a claim whose search took these seconds. Unless exhaustive, it has stopped early."""
    if seconds > SECONDS_MAX:
        return _is_large(proposer, named(collection))
    may_be_long = seconds > SECONDS_UNPLANNED and is_exhaustive
    return may_be_long and is_long_search(proposer, collection, filter, order)


class LongSearches:
    """Follows the reads of one evaluated call."""

    def __init__(self, proposer: Proposer) -> None:
        self._proposer = proposer
        self._readings: dict[int, Reading] = {}  # by the collection's number
        self._attempts = 0

    def begin_attempt(self) -> None:
        self._readings = {}
        self._attempts += 1

    def read[T](self, collection: Collection, function: Callable[[], T]) -> T:
        """Return `function()`, which reads a collection of the replica."""
        reading = self._readings.get(collection._number) or _in_replica(
            self._proposer, named(collection), lambda it: Reading(it._engine, it.change_count, 0)
        )
        began = time.thread_time()
        result = function()
        seconds = reading.seconds + time.thread_time() - began
        self._readings[collection._number] = reading._replace(seconds=seconds)
        return result

    def checksums(
        self, searches: Sequence[Search], counts: Sequence[Count], writes: int
    ) -> Iterable[Count]:
        """Yield a condition for each collection whose searches and counts it should replace.

        Raises ConflictError if such a collection has changed already.
        """
        if writes > WRITES_MAX or self._attempts > ATTEMPTS_MAX:
            return
        read = [each[0] for each in searches] + [each[0] for each in counts]
        for collection in {each[1]: each for each in read}.values():
            if not self._is_long(collection, searches, counts):
                continue
            if (checksum := self._checksum(collection)) is not None:
                yield collection, None, checksum

    def _is_long(
        self, collection: Named, searches: Sequence[Search], counts: Sequence[Count]
    ) -> bool:
        def has_long_plan(local: EmbeddedCollection) -> bool:
            searched = (each[1:3] for each in searches if each[0] == collection)
            counted = (each[1] for each in counts if each[0] == collection)
            filters = (each for each in counted if each and isinstance(each, Mapping))
            return any(_examines_many(local, *each) for each in searched) or any(
                local._plan_of(each, None).kind == "scan" for each in filters
            )

        if not _is_large(self._proposer, collection):
            return False
        is_slow = self._readings[collection[1]].seconds > SECONDS_MAX
        return is_slow or _in_replica(self._proposer, collection, has_long_plan)

    def _checksum(self, collection: Named) -> int | None:
        """Return that of the state which the attempt has read, or None if it is not known yet."""
        reading = self._readings[collection[1]]

        def unchanged(local: EmbeddedCollection) -> int | None:
            if local._engine is not reading.engine or local.change_count != reading.change_count:
                raise ConflictError(f"collection {local.name!r} was modified concurrently")
            return collection_checksum(local)

        between_entries = self._proposer.node.replica.between_entries
        return _in_replica(
            self._proposer, collection, lambda local: between_entries(lambda: unchanged(local))
        )
