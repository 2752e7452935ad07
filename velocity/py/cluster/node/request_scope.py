"""RequestScope: lets the calls that answer one request share one read barrier.

After a barrier, the replica has every write that was acknowledged before the request began. It
only moves forward, and a write returns once the replica has it. The request's later reads are
therefore linearizable without a barrier, and do not fail if the majority is lost after its write.
"""

import threading
from collections.abc import Callable
from copy import copy
from typing import Any

from velocity._core.errors import UnavailableError
from velocity._core.waiting import steady_clock
from velocity.py.wire.errors import OUTCOME_TEXT


class RequestScope:
    """Create it when the request arrives: its time in a queue counts towards the timeout."""

    __slots__ = ("arrived", "has_written", "synced")

    def __init__(self) -> None:
        self.arrived = steady_clock()
        self.synced: object = None  # the node that has completed a barrier
        self.has_written = False

    def run[T](self, function: Callable[..., T], *arguments: Any) -> T:
        """Call a function in this scope. It must not wait for the writes of others.

        The outcome of an UnavailableError describes the whole function, not only its last call.
        """
        current.scope = self
        try:
            return function(*arguments)
        except UnavailableError as error:
            if self.has_written and error.outcome == "not-applied":
                raise copy(error).amend(outcome="unknown", effect=OUTCOME_TEXT["unknown"]) from None
            raise
        finally:
            current.scope = None


class _Current(threading.local):
    scope: RequestScope | None = None


current = _Current()
