"""The connections that a client's event loops have taken from its pool.

Reads by id share one *pipelined* connection, and so do writes by id if the server allows it. Every
other call has a connection to itself: it may be slow, closing the connection cancels it, and a
request mark describes only the latest request of its connection.
"""

from __future__ import annotations

import asyncio
import contextlib
import weakref

from velocity._core.engine import detect_fork
from velocity.py.client.connection import Connection
from velocity.py.client.loop_connection import LoopConnection
from velocity.py.client.pool import Pool
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.runner import THREADS_MAX
from velocity.py.runtime.threads import in_greenlet


def _pipelines_writes(connection: Connection) -> bool:
    """Whether the server runs a connection's writes concurrently, and keeps no request marks.

    Only the core's server reports `mailboxes`. Under TLS, part of a failed write may have arrived.
    """
    about = connection.about
    return (
        "mailboxes" in about
        and "final_notice" in about
        and "turn" not in about
        and not connection.encrypted
    )


class LoopPool:
    """The connections of one event loop. It takes idle ones from the pool, and never connects."""

    def __init__(self, loop: asyncio.AbstractEventLoop, pool: Pool) -> None:
        self.turns = asyncio.Semaphore(THREADS_MAX)  # held during a call that is not pipelined
        self._loop, self._pool = loop, pool
        self._lines: list[LoopConnection] = []
        self._pipeline: LoopConnection | None = None
        self._pipelines_writes = False

    def pipeline(self, reads: bool) -> LoopConnection | None:
        """Return the pipelined connection, or None if there is none for such a request."""
        line = self._pipeline
        if line is None or not self._is_usable(line, reads or not self._pipelines_writes):
            self._pipeline = line = self.idle(reads)
            if line is None:
                return None
            line.pipelined, self._pipelines_writes = True, _pipelines_writes(line.connection)
        return line if reads or self._pipelines_writes else None

    def idle(self, reads: bool) -> LoopConnection | None:
        """Return a connection without requests, or None. Raises DatabaseClosedError."""
        for line in self._lines:
            if not (line.in_flight or line.pipelined) and self._is_usable(line, reads):
                return line
        connection = self._pool.take_idle()
        if connection is None:
            return None
        line = LoopConnection(self._loop, connection)
        self._lines = [*(each for each in self._lines if each.connection.open), line]
        return line

    def _is_usable(self, line: LoopConnection, reads: bool) -> bool:
        """Retire the connection if it must not be used. A write first checks whether the server
        has closed it since the loop last polled it, which would make the outcome unknown.
        """
        pool, connection = self._pool, line.connection
        if (
            line.stopping
            or pool.closed
            or connection.text in pool.left
            or not (reads or line.in_flight or not connection.has_ended())
        ):
            line.drain()
            return False
        return True

    def drain(self) -> None:
        """Close each connection once its requests are answered. Any thread may call this."""
        loop = self._loop
        for line in self._lines:
            if loop.is_closed():
                line.close()
            elif not (loop.is_running() or line.in_flight):
                line.shut_down()
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(line.drain)


def _drain_all(pools: dict[asyncio.AbstractEventLoop, LoopPool | None]) -> None:
    detect_fork()  # a child must not shut down its parent's connections
    for pool in list(pools.values()):
        if pool is not None:
            pool.drain()


class LoopPools:
    """The LoopPool of each event loop that uses one client."""

    def __init__(self) -> None:
        self._pools: dict[asyncio.AbstractEventLoop, LoopPool | None] = {}
        self.close = weakref.finalize(self, _drain_all, self._pools)  # the loops keep them alive
        self.close.atexit = False
        reset_on_fork(self, LoopPools._drop_inherited)

    def _drop_inherited(self) -> None:
        """An inherited loop shares its selector with the parent, so its calls use threads."""
        for pool in self._pools.values():
            for line in () if pool is None else pool._lines:
                line.stopping = True
        self._pools.update(dict.fromkeys(self._pools))

    def current(self, pool: Pool) -> LoopPool | None:
        """Return the connections of the running loop, or None if its calls must use threads."""
        detect_fork()
        if pool.closed:
            return None
        loop = asyncio.get_running_loop()
        if (known := self._pools.get(loop)) is not None:
            return known
        if loop not in self._pools:
            for closed in [each for each in list(self._pools) if each.is_closed()]:
                if (unused := self._pools.pop(closed, None)) is not None:
                    unused.drain()
            self._pools[loop] = None if in_greenlet() else LoopPool(loop, pool)
        return self._pools[loop]
