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
from velocity.py.client.connection import BROKEN, Connection
from velocity.py.client.identity import ForeignServerError
from velocity.py.wire.addresses import Address
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, RESULT, Message
from velocity.py.wire.values import decoded, encoded

if TYPE_CHECKING:
    from velocity.py.client.pool import DedicatedConnection, Pool

LEADER_CHECK = 1.0  # seconds between two checks whether the node of a watch has a leader

_NEEDS_MAJORITY = encoded({"method": METHODS["list_collections"].wire})
_LEADER = encoded({"method": METHODS["cluster"].wire, "args": ["leader"]})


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
        if not pool.failover_lock.acquire(timeout=min(max(self._end - time.monotonic(), 0), 3600)):
            return False
        try:
            address, since = pool.last_failover
            if address not in self._failed | pool.left and since > self._end - pool.timeout:
                return True  # found by a concurrent call
            return _switch(pool, self._failed, self._end)
        finally:
            pool.failover_lock.release()


def _switch(pool: Pool, excluded: set[str], end: float) -> bool:
    """Make the pool use the first other node that serves. Return False if there is none."""
    candidates = [each for each in pool.addresses if each.text not in excluded]
    for remaining, address in zip(range(len(candidates), 0, -1), candidates):
        if (seconds := end - time.monotonic()) <= 0:
            break
        if connection := _serving_connection(pool, address, seconds / remaining, end):
            pool.use(connection)
            return True
        pool.leave(address.text)
    return False


def _serving_connection(
    pool: Pool, address: Address, timeout: float, end: float
) -> Connection | None:
    """Connect within `timeout`. Return None unless the node reaches a majority by `end`."""
    connection = None
    try:
        connection = pool.open_checked(address, timeout)
        if _outage(connection.ask_within(end - time.monotonic(), CALL, _NEEDS_MAJORITY)) is None:
            return connection
    except (*BROKEN, VelocityError, ForeignServerError) as error:
        reraise_interrupt(error)
    if connection is not None:
        connection.close()
    return None


class LeaderCheck:
    """Moves a watch off a node that has lost its leader, where it would wait without an error."""

    def __init__(self) -> None:
        self._next = time.monotonic() + LEADER_CHECK
        self._leaderless = False  # at the previous check

    def run(self, pool: Pool, dedicated: DedicatedConnection) -> None:
        """Close the watch's connection if its node had no leader twice, and another node serves."""
        if time.monotonic() < self._next or (connection := dedicated.take()) is None:
            return
        previous, self._leaderless = self._leaderless, False
        if pool.can_leave(connection):
            self._leaderless = _lacks_leader(connection, pool.timeout)
        end = time.monotonic() + min(pool.timeout, LEADER_CHECK)
        if previous and self._leaderless and _switch(pool, {connection.text}, end):
            pool.leave(connection.text)
            connection.close()
            self._leaderless = False
        if connection.open:
            dedicated.keep(connection)
        self._next = time.monotonic() + LEADER_CHECK


def _lacks_leader(connection: Connection, timeout: float) -> bool:
    try:
        reply = connection.ask_within(max(timeout, LEADER_CHECK), CALL, _LEADER)
    except BROKEN as error:  # the watch reconnects
        reraise_interrupt(error)
        return False
    if reply.kind == RESULT:
        return decoded(reply.payload)["value"] is None
    return _outage(reply) is not None
