"""Takes the actions of the retry policy (retry.py), for threads and tasks alike."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from velocity._core.errors import UnavailableError, VelocityError, database_closed
from velocity._core.limits import is_cancelled, remaining
from velocity.py.api.methods import METHODS
from velocity.py.client.connection import BROKEN, SILENCE_MAX, Connection, RequestFailed
from velocity.py.client.identity import ForeignServerError
from velocity.py.client.retry import Action, Failure, RetryPolicy
from velocity.py.client.socket_errors import reraise_unless_broken
from velocity.py.wire.addresses import Address
from velocity.py.wire.errors import unavailable
from velocity.py.wire.frames import CALL
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.client.pool import Pool

ATTEMPT_MIN = 0.001  # seconds
ROUND_PAUSE = 0.1  # seconds until the nodes that had no leader are tried again
_NEEDS_MAJORITY = encoded({"method": METHODS["list_collections"].wire})


class Recovery(RetryPolicy):
    """The recovery of one call. It is created at the first failure, so success costs nothing."""

    def __init__(self, pool: Pool, reads: bool, start: float | None = None) -> None:
        super().__init__(reads, pool.timeout, len(pool.addresses), start)
        self._pool = pool
        self._failed: set[str] = set()  # the nodes that could not serve this call
        self._awaits_leader = False  # another node has failed only for lack of one

    def recover(self, failed: RequestFailed) -> Recovery:
        """Return once the request may be resent, or raise the call's error."""
        if step := self.blocking_step(failed):
            step()
        return self

    def blocking_step(self, failed: RequestFailed) -> Callable[[], None] | None:
        """Like `recover`, but return the part that may block, if any, instead of running it."""
        connection = failed.connection
        action = self.decide(failed.failure, time.monotonic(), bool(connection.had_no_effect))
        if action is Action.RESEND:
            return None
        if action is Action.CHECK_MARK:
            return partial(self._check_mark, failed)
        if action is Action.FAIL_OVER:
            return partial(self._fail_over, failed)
        if action is Action.RAISE:
            raise failed.error() from None
        problem = "timed out because every connection was lost before a reply arrived"
        raise unavailable(
            f"{connection.text}: {problem}", "not-applied", remedy="Check the server's log output"
        ) from None

    def _check_mark(self, failed: RequestFailed) -> None:
        """A mark describes the latest request. No write is pipelined on a connection with one."""
        connection = failed.connection
        if not (connection.had_no_effect and connection.had_no_effect(connection.state.request)):
            raise failed.error() from None
        self.recover(RequestFailed(connection, Failure.NOT_EXECUTED))

    def _fail_over(self, failed: RequestFailed) -> None:
        if _is_early(failed):
            self._awaits_leader = True
        else:
            self._failed.add(failed.connection.text)
        lock = self._pool.failover_lock
        if lock.acquire(timeout=min(max(self._remaining(), 0), SILENCE_MAX)):
            try:
                if self._await_node():
                    return
            finally:
                lock.release()
        raise failed.error() from None

    def _await_node(self) -> bool:
        """Repeat `_find_node` until the timeout if a node has left the waiting to this client."""
        while not self._find_node():
            if not self._awaits_leader or self._remaining() <= ROUND_PAUSE or is_cancelled():
                return False
            time.sleep(ROUND_PAUSE)
            if self._pool.closed:
                raise database_closed()
        return True

    def _find_node(self) -> bool:
        """Make the pool use another node that serves. Return False if none is found in time."""
        pool = self._pool
        address, since = pool.last_failover
        assert self.failover_end is not None
        if address not in self._failed | pool.left and since > self.failover_end - pool.timeout:
            return True  # found by a concurrent call
        candidates = [each for each in pool.addresses if each.text not in self._failed]
        while candidates and self._remaining() > 0:
            if connection := self._connect(candidates[0], self._remaining() / len(candidates)):
                pool.use(connection)
                return True
            pool.leave(candidates.pop(0).text)
        return False

    def _connect(self, address: Address, timeout: float) -> Connection | None:
        """Connect within `timeout`. Return None unless the node reaches a majority in time."""
        try:
            connection = self._pool.open_checked(address, max(timeout, ATTEMPT_MIN))
            reply = connection.request_within(self._remaining(), CALL, _NEEDS_MAJORITY)
            self._pool.check_outage(connection, reply)
            return connection
        except RequestFailed as failed:
            failed.connection.close()
            self._awaits_leader |= _is_early(failed)
        except (*BROKEN, VelocityError, ForeignServerError) as error:
            reraise_unless_broken(error)
        return None

    def _remaining(self) -> float:
        assert self.failover_end is not None
        own = remaining() or math.inf  # of the call's timeout; 1 ns once that has passed
        return min(self.failover_end - time.monotonic(), own - ATTEMPT_MIN)


def _is_early(failed: RequestFailed) -> bool:
    return isinstance(failed.cause, UnavailableError) and failed.cause._is_early
