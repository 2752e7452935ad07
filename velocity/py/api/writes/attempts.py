"""Attempts: the loop of a call that reads, and then writes on the condition that nothing changed.

The first attempts are optimistic. The later ones hold the write lock of the collections, so they
succeed unless the backend has no such lock, or its lock does not exclude every writer. For those
cases they back off, and their number is limited. Without collections, it bounds any other loop that
repeats after a concurrent change.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Literal

from velocity._core.engine import LockHolder
from velocity._core.errors import NOTHING_CHANGED, ConflictError
from velocity._core.limits import check

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

OPTIMISTIC_MAX = 3  # attempts without the lock
ATTEMPTS_MAX = 100
BACKOFF_MIN, BACKOFF_MAX = 0.0005, 0.1  # seconds


def backoff(waits: int) -> float:
    """Return the seconds to wait after this many earlier waits: random, with a doubling limit."""
    limit = min(BACKOFF_MIN * (1 << min(waits, 32)), BACKOFF_MAX)
    return limit * os.urandom(1)[0] / 255  # differs between forked workers, whatever the seed


class Attempts(LockHolder):
    """The attempts of one call.

        with Attempts("pop", [collection]) as attempts:
            while attempts.begin():
                ...  # return, or continue after a conflict

    Code of the application must not run in the loop, because it could wait for another writer.

    Args:
        call: The name of the call, for the error.
        collections: The handles to lock, all of one backend, or a function that returns them.
            Without any, the `with` block is unnecessary.
        most: The maximum number of attempts.
        lease: The seconds after which other writers may ignore the lock. None means no limit.
        cause: The events that make an attempt fail, for the error.

    Attributes:
        locked: Whether the current attempt holds the lock.
    """

    __slots__ = ("_call", "_cause", "_collections", "_count", "_lease", "_most")

    _unlocked_max = OPTIMISTIC_MAX

    def __init__(
        self,
        call: str,
        collections: Sequence[Collection] | Callable[[], Sequence[Collection]] = (),
        most: int = ATTEMPTS_MAX,
        lease: float | None = None,
        cause: str = "concurrent writes",
    ) -> None:
        self._call, self._collections, self._most = call, collections, most
        self._lease, self._cause, self._count = lease, cause, 0

    def begin(self) -> Literal[True]:
        """Prepare the next attempt. Raises ConflictError after the last."""
        failed, self._count = self._count, self._count + 1
        if not failed:
            return True
        check()
        if failed == self._most:
            raise ConflictError(
                f"{self._call} failed: all {failed} attempts conflicted with {self._cause}",
                effect=NOTHING_CHANGED,
                remedy="Retry the call",
            )
        if failed == self._unlocked_max:
            self.escalate()
        elif failed > OPTIMISTIC_MAX:
            time.sleep(backoff(failed - OPTIMISTIC_MAX - 1))
        return True

    def note_conflict(self, id: str) -> None:
        """Record the document whose change has failed an attempt. A subclass may escalate."""

    def escalate(self) -> None:
        """Take the lock now, if there is one, and hold it until the `with` block ends."""
        if self.locked:
            return
        given = self._collections
        if not (collections := given() if callable(given) else given):
            return
        lock = collections[0]._backend.lock_collections(collections, self._lease)
        if lock is not None:
            self._hold(lock)
