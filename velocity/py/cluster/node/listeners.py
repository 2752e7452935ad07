"""The change streams of a node, and its callers that wait for a job or a lock.

They wait for any entry to be applied, so the leader must not withhold its commit index from them
(raft/fanout.py).
"""

from __future__ import annotations

import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from velocity.py.api.reads.watch import Watch


class Listeners:
    """Thread-safe, except that only the driver calls `exist`."""

    def __init__(self) -> None:
        self._watches: set[weakref.ref[Watch]] = set()  # some may be closed
        self._waits: set[object] = set()

    def add_watch(self, watch: Watch) -> None:
        """Count a change stream until it is closed."""
        self._watches.add(weakref.ref(watch, self._watches.discard))

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Count the caller during the block."""
        wait = object()
        try:
            self._waits.add(wait)
            yield
        finally:
            self._waits.discard(wait)

    def exist(self) -> bool:
        """Whether there are any. The time that this takes does not depend on their number."""
        while self._watches:
            try:
                reference = self._watches.pop()
            except KeyError:  # the last one has just been collected
                break
            if (watch := reference()) is not None and not watch.closed:
                self._watches.add(reference)
                return True
        return bool(self._waits)
