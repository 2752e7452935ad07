"""The limits of clients' queries, and how a disconnect or a shutdown stops them."""

import time
from collections.abc import Callable, Collection
from typing import Any

from velocity._core.errors import QueryTimeoutError, UnavailableError
from velocity._core.limits import Limits
from velocity.py.api.methods import Access
from velocity.py.api.writes.batched_writes import has_progress
from velocity.py.api.writes.outcomes import SETTLED
from velocity.py.config.settings import Config
from velocity.py.platform.cgroup import machine_memory, memory_limit
from velocity.py.rpc.dispatch import WireCall
from velocity.py.wire.handshake import shutting_down

MEMORY_MIN = 4 << 30  # of the default query_memory on a machine: four times the largest reply
SERVER_MEMORY = 128 << 20  # the part of a container's limit that queries cannot use
GRACE, POLL = 1.0, 0.005  # seconds that running queries get during a shutdown

_DEFAULT_REMEDY = (
    "This is the server's query_timeout. Add an index, narrow the query or pass a larger timeout"
)


def query_memory(config: Config, access: Access = Access.READ) -> int:
    """Return the bytes that one sort, group table or result may use."""
    default = max(MEMORY_MIN, machine_memory() // 2)
    if limit := memory_limit():
        available = max(limit - SERVER_MEMORY, limit // 2)
        # With its copies on the way to the client, a result takes about five times its size.
        default = min(default, available // (8 if access is Access.READ else 2))
    return config.query_memory or default


class RunningQueries:
    """The queries and bulk writes of one connection. Thread-safe."""

    def __init__(self, config: Config) -> None:
        self._timeout = config.query_timeout
        self._memory = {access: query_memory(config, access) for access in Access}
        self._running: set[Limits] = set()
        self._stopped = False

    def run(self, call: WireCall, execute: Callable[..., Any], *args: Any) -> Any:
        """Return execute(*args), within the limits of the call."""
        timeout, remedy = call.timeout, None
        if timeout is None and not call.method.untimed:
            timeout, remedy = self._timeout, _DEFAULT_REMEDY
        limits = Limits(timeout, memory=self._memory[call.method.access], remedy=remedy)
        self._running.add(limits)
        try:
            if self._stopped:
                limits.cancel()
            return limits.run(execute, *args)
        except QueryTimeoutError as error:
            if not limits.cancelled:
                raise
            if has_progress(error):
                problem = "the server stopped the call because it is shutting down"
                raise UnavailableError(
                    problem, "unknown", effect=error.effect, ticket=SETTLED
                ) from None
            raise shutting_down() from None  # a client that is still connected resends the call
        finally:
            self._running.discard(limits)

    def stop(self) -> None:
        """Cancel the running calls, and all later ones."""
        self._stopped = True
        for limits in self._running.copy():
            limits.cancel()

    @staticmethod
    def stop_all(connections: Collection[RunningQueries]) -> None:
        """Let short calls finish, and cancel the others."""
        end = time.monotonic() + GRACE
        while any(each._running for each in connections) and time.monotonic() < end:
            time.sleep(POLL)
        for each in connections:
            each.stop()
