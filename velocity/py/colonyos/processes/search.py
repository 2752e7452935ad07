"""Takes an executor past the processes that are held, or need more resources than it has.

The index `queue` orders candidates without regard to resources, so a query reads all those that are
too large. If there are many, a backlog names the first that fit. It only narrows the filter: the
database still decides each claim.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from itertools import groupby
from operator import attrgetter
from time import monotonic
from typing import Any, NamedTuple

from velocity._core.document import Document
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
from velocity.py.colonyos.processes.held import not_held
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.sequence import is_node
from velocity.py.colonyos.storage.store import Data

PASSED_MAX = 128  # processes that a query may read in vain
BATCHES = (4, 16, 64, 256, 1024, 4096)  # candidates per attempt; concurrent claims may take them
UNUSED_MAX = 900.0  # seconds for which an unused backlog is kept
UNUSED_WITH_HOLDS_MAX = 30.0  # such a backlog is useless once a hold has ended


class Search:
    """An executor's search for its first candidate. Raises SchemaError."""

    def __init__(
        self,
        data: Data,
        colony: str,
        type: str,
        name: str,
        location: str,
        sizes: tuple[int, ...],
        holds: Sequence[Hold] = (),
    ) -> None:
        self.filter = candidates(colony, type, (None, name), location, *sizes)
        # A client's change stream may lag behind its queries, so it cannot replace them.
        self.may_narrow = (bool(holds) or sizes not in (UNLIMITED, SIZES_MAX)) and (
            isinstance(data.db._handle("processes"), QueryBase) or is_node(data.db)
        )
        if self.may_narrow:
            self._processes, self._backlogs = data.processes, data.backlogs
            self._data, self._holds = data, tuple(holds)
            self._queue, self._sizes = (colony, type), sizes
            self._any_size = candidates(colony, type, (None, name), location, *UNLIMITED)
            self._keys = keys_of_executor(name, location.casefold())

    def filters(self) -> Iterator[dict[str, Any]]:
        """Yield filters to try in turn. The first match in queue order is the first candidate."""
        if not self.may_narrow:
            yield self.filter
            return
        # On a node, this read also brings the change stream up to date.
        head = self._processes.find_one(self._any_size, sort=QUEUE_ORDER)
        if head is None:
            return
        backlog = self._backlogs.get((self._queue, self._holds))
        # A new hold rarely applies to the first candidates of the backlog without holds.
        general = None if backlog else self._backlogs.get((self._queue, ()))
        if general and (yield from self._narrowed(general, BATCHES[:3])):
            return
        if backlog is None and not self._may_take_any([head]) and self._is_blocked():
            backlog = self._open_backlog()
        if not (backlog and (yield from self._narrowed(backlog, BATCHES))):
            yield self.filter

    def _is_blocked(self) -> bool:
        front = self._processes.find(self._any_size, sort=QUEUE_ORDER, limit=PASSED_MAX).documents
        return len(front) == PASSED_MAX and not self._may_take_any(front)

    def _may_take_any(self, processes: list[Document]) -> bool:
        return any(fits(each, self._sizes) for each in not_held(self._data, processes, self._holds))

    def _open_backlog(self) -> Backlog:
        before_commit_wait()
        close_unused_backlogs(self._data)
        new = Backlog(self._data, *self._queue, self._holds)
        backlog: Backlog = self._backlogs.setdefault((self._queue, self._holds), new)
        if backlog is not new:
            new.close()
        return backlog

    def _narrowed(
        self, backlog: Backlog, batches: Sequence[int]
    ) -> Generator[dict[str, Any], None, bool]:
        """Return True if the filters have covered all candidates."""
        key = self._queue, backlog.holds
        tried: list[Entry] = []
        for count in batches:
            entries = backlog.first(self._keys, self._sizes, count)
            if entries is None:
                if self._backlogs.get(key) is backlog:
                    self._backlogs.pop(key, None)
                break
            if entries in ([], tried):  # a claim reaches the backlog only when it is durable
                return True
            # Members of graphs are claimed in another way, so a filter must not mix the two kinds.
            for _, alike in groupby(entries, attrgetter("is_in_graph")):
                yield {**self.filter, "_id": {"$in": [each.id for each in alike]}}
            tried = entries
        return False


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
        unused_max = UNUSED_WITH_HOLDS_MAX if backlog.holds else UNUSED_MAX
        if monotonic() - backlog.used_at >= unused_max:
            data.backlogs.pop(queue, None)
            backlog.close()
