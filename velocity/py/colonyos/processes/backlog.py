"""Backlog: a copy of the demands at the front of the queue of one colony and executor type.

Each process is read once, when a search first has to pass it. Before every search, a change stream
adds all acknowledged writes, whichever thread, process or node has made them.
"""

import threading
from collections.abc import Sequence
from functools import lru_cache
from math import inf
from time import monotonic
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import WouldBlock, before_commit_wait
from velocity._core.errors import VelocityError
from velocity.py.colonyos.constants import WAITING
from velocity.py.colonyos.processes.candidates import (
    QUEUE_ORDER,
    SIZE_FIELDS,
    is_claimable,
    sizes_of,
)
from velocity.py.colonyos.processes.demands import DemandIndex, Entry, Key, keys_of_process
from velocity.py.colonyos.processes.held import not_held
from velocity.py.colonyos.storage.collections import CLAIMABLE
from velocity.py.colonyos.storage.holds import Hold
from velocity.py.colonyos.storage.store import Data
from velocity.py.language.arguments import any_ties
from velocity.py.runtime.threads import released_on_fork

PAGE = 2048  # processes that are read at once
LENGTH_MIN = 32  # a shorter backlog saves less than it costs
QUICK_CHANGES_MAX = 256  # more are not applied on an event loop
QUICK_LAG_MAX = 0.25  # seconds; likewise, because the stream reads the writes of the whole site
_FIELDS = [*QUEUE_ORDER, "processgraphid", "executornames", "locationname", *SIZE_FIELDS]


class Backlog:
    """Thread-safe. It omits the held processes that it finds in the queue."""

    def __init__(
        self, data: Data, colony_name: str, executor_type: str, holds: Sequence[Hold]
    ) -> None:
        self.used_at = monotonic()
        self._data, self._processes = data, data.processes
        self.holds, self._omitted = holds, 0
        self._queue = {"colonyname": colony_name, "executortype": executor_type}
        self._changes = data.processes.watch(self._queue)
        self._index = DemandIndex()
        self._horizon = -inf  # the index has every claimable process up to this prioritytime
        self._lock = released_on_fork(threading.Lock())

    def close(self) -> None:
        self._changes.close()

    def first(self, keys: frozenset[Key], limits: Sequence[int], count: int) -> list[Entry] | None:
        """Return the first matches in the whole queue, or None if the backlog has closed."""
        if monotonic() - self.used_at > QUICK_LAG_MAX or self._lock.locked():
            before_commit_wait()
        with self._lock:
            self.used_at = monotonic()
            try:
                self._apply_changes()
                if self._changes.closed:
                    return None
                found = self._index.first(keys, limits, count)
                while len(found) < count and self._horizon < inf:
                    self._read_page()
                    found = self._index.first(keys, limits, count)
            except WouldBlock:
                raise
            except BaseException:  # the index may be half updated
                self.close()
                raise
            if len(self._index) + self._omitted < LENGTH_MIN:
                self.close()
            return found

    def _apply_changes(self) -> None:
        """Closes the backlog if the stream has failed, or if rereading is cheaper."""
        for number in range(4 * (len(self._index) + self._omitted + PAGE)):
            if number == QUICK_CHANGES_MAX:
                before_commit_wait()
            try:
                event = self._changes.next(0)
            except VelocityError:
                break
            if event is None:
                return
            process = event.document
            if process and is_claimable(process) and process["prioritytime"] <= self._horizon:
                self._index.put(_entry(process))
            else:
                self._index.discard(event.id)
        self.close()

    def _read_page(self) -> None:
        """Uses the index `listing`, in which the `order` of a waiting process is its prioritytime.

        A page includes all ties with its last process.
        """
        before_commit_wait()
        order = {"$gt": self._horizon}
        waiting: dict[str, Any] = {**self._queue, "state": WAITING, "order": order}
        last = self._processes.find(
            waiting, sort=any_ties("order"), limit=1, offset=PAGE - 1
        ).documents
        horizon = last[0]["order"] if last else inf
        page = {**waiting, **CLAIMABLE, "order": {**order, "$lte": horizon}}
        found = self._processes.find(page, sort="order", fields=_FIELDS).documents
        free = not_held(self._data, found, self.holds)
        self._omitted += len(found) - len(free)
        for process in free:
            self._index.put(_entry(process))
        self._horizon = horizon


def _entry(process: Document) -> Entry:
    return Entry(
        process["prioritytime"],
        process["sequence"],
        process.id,
        bool(process["processgraphid"]),
        _shared(tuple(keys_of_process(process["executornames"], process["locationname"]))),
        _shared(sizes_of(process)),
    )


@lru_cache(256)
def _shared(values: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return an equal tuple that another entry already has, to save memory."""
    return values
