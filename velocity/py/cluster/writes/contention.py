"""Lets an evaluated call finish although concurrent writes conflict with it.

The first attempt is optimistic. After a conflict, the calls of this node that write to the same
collections take turns. If other writes still conflict, the call pauses those collections on all
nodes for one attempt. Neither is needed for correctness, which the conditions of the writes ensure.
"""

import secrets
import threading
from weakref import WeakValueDictionary

from velocity._core.errors import UnavailableError
from velocity._core.limits import check as check_limits
from velocity._core.waiting import steady_clock
from velocity.py.cluster.writes.proposer import Proposer

SLOW_ATTEMPT = 0.1  # seconds; a longer attempt is not repeated without a pause
PAUSE_MARGIN = 0.5  # seconds that a pause lasts beyond twice the previous attempt
ATTEMPTS_MIN = 4  # even if they take longer than the timeout


def contended(method: str) -> UnavailableError:
    """Return the error for a call that has not overcome its conflicts in time.

    Raises QueryTimeoutError if it is the call's own timeout that has ended.
    """
    check_limits()
    return UnavailableError(
        f"{method} timed out: too many conflicts with concurrent writes. No document was changed. "
        "Retry the call",
        "not-applied",
    )


class Turns:
    """A lock for each set of collections that calls are writing to. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._turns: WeakValueDictionary[frozenset[str], threading.Lock] = WeakValueDictionary()

    def of(self, names: list[str]) -> threading.Lock:
        with self._lock:
            return self._turns.setdefault(frozenset(names), threading.Lock())


class Attempts:
    """The attempts of one call of `method`, which reads or writes the collections `names`."""

    def __init__(self, proposer: Proposer, method: str, names: list[str], turns: Turns) -> None:
        self._proposer, self._method = proposer, method
        self._names, self._turn = names, turns.of(names)
        self._has_turn = False
        self._count = 0
        self._began = steady_clock()  # of the current attempt
        self._deadline = self._began + proposer.timeout
        self.holder: str | None = None  # set once this call has requested a pause

    def begin(self) -> None:
        """Wait until the next attempt is likely to succeed. Raises UnavailableError."""
        now = steady_clock()
        if self._count >= ATTEMPTS_MIN and now > self._deadline:
            raise contended(self._method)
        duration = now - self._began
        hopeless = self._count > 0 and (self._has_turn or duration > SLOW_ATTEMPT)
        if not self._has_turn and (self._count or self._turn.locked()):
            self._has_turn = self._turn.acquire(timeout=self._proposer.timeout)
            if not self._has_turn:
                raise contended(self._method)
        if hopeless:
            self._pause(2 * duration + PAUSE_MARGIN)
        self._count, self._began = self._count + 1, steady_clock()

    def _pause(self, seconds: float) -> None:
        deadline = steady_clock() + self._proposer.timeout
        if self.holder is None:
            self.holder = secrets.token_hex(8)
            # The proposals that were on their way arrive before the second request.
            self._proposer.pause(self.holder, seconds, self._names)
        while not self._proposer.pause(self.holder, seconds, self._names):
            if steady_clock() > deadline:
                raise contended(self._method)

    def close(self) -> None:
        """Let the other calls continue."""
        try:
            if self.holder is not None:
                self._proposer.resume(self.holder)
        finally:
            if self._has_turn:
                self._turn.release()
