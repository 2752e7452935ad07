"""Takes an executor past the processes that need more resources than it has.

The index `queue` orders candidates without regard to resources, so a query reads all those that are
too large. If there are many, a backlog names the first that fit. It only narrows the filter: the
database still decides each claim.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import groupby
from operator import attrgetter
from time import monotonic
from typing import Any, NamedTuple

from velocity._core.engine import QueryBase, before_commit_wait
from velocity.py.colonyos.processes.backlog import Backlog
from velocity.py.colonyos.processes.candidates import (
    QUEUE_ORDER,
    SIZES_MAX,
    UNLIMITED,
    candidates,
    fits,
)
from velocity.py.colonyos.processes.claims import Claim
from velocity.py.colonyos.processes.demands import Entry, keys_of_executor
from velocity.py.colonyos.storage.sequence import is_node
from velocity.py.colonyos.storage.store import Data

PASSED_MAX = 128  # processes that a query may read in vain
BATCHES = (4, 16, 64, 256, 1024, 4096)  # candidates per attempt; concurrent claims may take them
UNUSED_MAX = 900.0  # seconds for which an unused backlog is kept


class Search:
    """An executor's search for its first candidate. Raises SchemaError."""

    def __init__(
        self, data: Data, colony: str, type: str, name: str, location: str, sizes: tuple[int, ...]
    ) -> None:
        self.filter = candidates(colony, type, (None, name), location, *sizes)
        # A client's change stream may lag behind its queries, so it cannot replace them.
        self.may_narrow = sizes not in (UNLIMITED, SIZES_MAX) and (
            isinstance(data.db._handle("processes"), QueryBase) or is_node(data.db)
        )
        if self.may_narrow:
            self._processes, self._backlogs = data.processes, data.backlogs
            self._queue, self._sizes = (colony, type), sizes
            self._any_size = candidates(colony, type, (None, name), location, *UNLIMITED)
            self._keys = keys_of_executor(name, location.casefold())

    def filters(self) -> Iterator[dict[str, Any]]:
        """Yield filters to try in turn. The first match in queue order is the first candidate."""
        if not self.may_narrow:
            yield self.filter
            return
        # On a node, this read also brings the change stream up to date.
        head = self._processes.find_one(self._any_size, QUEUE_ORDER)
        if head is None:
            return
        backlog = self._backlogs.get(self._queue)
        if backlog is None and not fits(head, self._sizes) and self._is_blocked():
            backlog = self._open_backlog()
        if backlog is None:
            yield self.filter
        else:
            yield from self._narrowed(backlog)

    def _is_blocked(self) -> bool:
        front = self._processes.find(self._any_size, QUEUE_ORDER, PASSED_MAX).documents
        return len(front) == PASSED_MAX and not any(fits(each, self._sizes) for each in front)

    def _open_backlog(self) -> Backlog:
        before_commit_wait()
        new = Backlog(self._processes, *self._queue)
        backlog: Backlog = self._backlogs.setdefault(self._queue, new)
        if backlog is not new:
            new.close()
        return backlog

    def _narrowed(self, backlog: Backlog) -> Iterator[dict[str, Any]]:
        tried: list[Entry] = []
        for count in BATCHES:
            entries = backlog.first(self._keys, self._sizes, count)
            if entries is None:
                if self._backlogs.get(self._queue) is backlog:
                    self._backlogs.pop(self._queue, None)
                break
            if entries in ([], tried):  # a claim reaches the backlog only when it is durable
                return
            # Members of graphs are claimed in another way, so a filter must not mix the two kinds.
            for _, alike in groupby(entries, attrgetter("is_in_graph")):
                yield {**self.filter, "_id": {"$in": [each.id for each in alike]}}
            tried = entries
        yield self.filter


class SearchingClaim(NamedTuple):
    """A claim that uses the filters of a search."""

    search: Search
    prepared: Claim  # for the search's whole filter
    claim_of: Callable[[dict[str, Any]], Claim]

    def take(self, values: tuple[Any, ...]) -> Any:
        for filter in self.search.filters():
            claim = self.prepared if filter is self.search.filter else self.claim_of(filter)
            if (taken := claim.take(values)) is not None:
                return taken
        return None


def close_unused_backlogs(data: Data) -> None:
    """Free their memory, and the history that their change streams retain."""
    for queue, backlog in data.backlogs.copy().items():
        if monotonic() - backlog.used_at >= UNUSED_MAX:
            data.backlogs.pop(queue, None)
            backlog.close()
