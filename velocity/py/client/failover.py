"""Leaves a node that responds but cannot serve: one that is partitioned, removed, diverged or
failed.

The client's next call uses another address. The failed call is resent only if it reads or had no
effect, and only to a node that proves within the call's timeout that it reaches a majority.
Otherwise an outage of the whole cluster would take one timeout per node.
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from velocity._core.errors import DatabaseClosedError, UnavailableError, VelocityError
from velocity._core.interrupts import reraise_interrupt
from velocity.py.api.methods import METHODS
from velocity.py.client.connection import BROKEN, SILENCE_MAX, Connection
from velocity.py.client.identity import ForeignServerError
from velocity.py.wire.addresses import Address
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, Message
from velocity.py.wire.values import decoded, encoded

if TYPE_CHECKING:
    from velocity.py.client.pool import Pool

_NEEDS_MAJORITY = encoded({"method": METHODS["list_collections"].wire})


def _outage(reply: Message) -> str | None:
    """Return the request's outcome if the reply reports that the node cannot serve."""
    error = error_of(decoded(reply.payload)) if reply.kind == ERROR else None
    if isinstance(error, UnavailableError):
        return error.outcome
    return "unknown" if isinstance(error, DatabaseClosedError) else None


class Failover:
    """The failovers of one call, which must end by the deadline `end`."""

    def __init__(self, pool: Pool, reads: bool, end: float) -> None:
        self._pool, self._reads, self._end = pool, reads, end
        self._failed: set[str] = set()  # the addresses at which this call has failed

    def leaves(self, connection: Connection, reply: Message) -> bool:
        """Leave the node if its reply reports an outage. Return whether the call may be resent."""
        if not self._pool.can_leave(connection) or (outcome := _outage(reply)) is None:
            return False
        self._pool.leave(connection.text)
        self._failed.add(connection.text)
        return self._reads or outcome == "not-applied"

    def finds_node(self) -> bool:
        """Make the pool use another node that serves. Return False if none is found in time."""
        pool = self._pool
        if not pool.failover_lock.acquire(timeout=min(max(self._remaining(), 0), SILENCE_MAX)):
            return False
        try:
            address, since = pool.last_failover
            if address not in self._failed | pool.left and since > self._end - pool.timeout:
                return True  # found by a concurrent call
            candidates = [each for each in pool.addresses if each.text not in self._failed]
            while candidates and self._remaining() > 0:
                if connection := self._connect(candidates[0], self._remaining() / len(candidates)):
                    pool.use(connection)
                    return True
                pool.leave(candidates.pop(0).text)
            return False
        finally:
            pool.failover_lock.release()

    def _connect(self, address: Address, timeout: float) -> Connection | None:
        """Connect within `timeout`. Return None unless the node reaches a majority in time."""
        connection = None
        try:
            connection = self._pool.open_checked(address, max(timeout, 0.001))
            if _outage(connection.ask_within(self._remaining(), CALL, _NEEDS_MAJORITY)) is None:
                return connection
        except (*BROKEN, VelocityError, ForeignServerError) as error:
            reraise_interrupt(error)
        if connection is not None:
            connection.close()
        return None

    def _remaining(self) -> float:
        return self._end - time.monotonic()
