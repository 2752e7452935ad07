"""The connections that a client's event loops have taken from its pool.

Reads by id share one pipelined connection, and so do writes by id if the server allows it. On a
node, both share a multiplexed one. Every other call has a connection to itself: it may be slow,
closing the connection cancels it, and a request mark describes only the latest request.
"""

import asyncio
import contextlib
import weakref

from velocity._core.engine import detect_fork
from velocity.py.client.connection import Connection
from velocity.py.client.loop_connection import LoopConnection
from velocity.py.client.pool import Pool
from velocity.py.client.retry import Sharing
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.runner import THREADS_MAX, Runner
from velocity.py.runtime.threads import in_greenlet


class LoopPool:
    """The connections of one event loop. It takes idle ones from the pool."""

    def __init__(self, loop: asyncio.AbstractEventLoop, pool: Pool) -> None:
        self.slots = asyncio.Semaphore(THREADS_MAX)  # held during a call that shares no connection
        self._loop, self._pool = loop, pool
        self._drivers: list[LoopConnection] = []
        self._pipeline: LoopConnection | None = None
        self._pipelines_writes = False
        self._multiplexed: LoopConnection | None = None
        self._connecting = asyncio.Lock()

    def pipeline(self, reads: bool) -> LoopConnection | None:
        """Return the pipelined connection, or None if there is none for such a request."""
        driver = self._pipeline
        if driver is None or not self._is_usable(driver, reads or not self._pipelines_writes):
            self._pipeline, driver = None, self.idle(reads)
            if driver is None or driver.connection.server_info.is_node:
                return None
            self._pipeline, driver.sharing = driver, Sharing.PIPELINED
            self._pipelines_writes = driver.connection.server_info.pipelines_writes
        return driver if reads or self._pipelines_writes else None

    def multiplexed(self, reads: bool) -> LoopConnection | None:
        """Return the multiplexed connection, or None."""
        driver = self._multiplexed
        return driver if driver is not None and self._is_usable(driver, reads) else None

    async def multiplex(self, runner: Runner, end: float) -> LoopConnection | None:
        """Open the multiplexed connection, as in Pool.take_multiplexed."""
        async with self._connecting:
            if self.multiplexed(False) is None:
                if connection := await runner.wait(self._pool.take_multiplexed, end):
                    self._multiplexed = self._add(connection, Sharing.MULTIPLEXED)
            return self.multiplexed(False)

    def idle(self, reads: bool) -> LoopConnection | None:
        """Return a connection without requests, or None. Raises DatabaseClosedError."""
        for driver in self._drivers:
            if not driver.in_flight and driver.sharing is Sharing.EXCLUSIVE:
                if self._is_usable(driver, reads):
                    return driver
        connection = self._pool.take_idle()
        return None if connection is None else self._add(connection, Sharing.EXCLUSIVE)

    def _add(self, connection: Connection, sharing: Sharing) -> LoopConnection:
        driver = LoopConnection(connection, sharing, self._loop)
        self._drivers = [*(each for each in self._drivers if each.connection.open), driver]
        return driver

    def _is_usable(self, driver: LoopConnection, reads: bool) -> bool:
        """Retire the connection if it must not be used. A write first checks whether the server
        has closed it since the loop last polled it, which would make the outcome unknown.
        """
        pool, connection = self._pool, driver.connection
        if (
            driver.stopping
            or pool.closed
            or connection.text in pool.left
            or not (reads or driver.busy or not connection.has_ended())
        ):
            driver.drain()
            return False
        return True

    def drain(self) -> None:
        """Close each connection once its requests are answered. Any thread may call this."""
        loop = self._loop
        for driver in self._drivers:
            if loop.is_closed():
                driver.close()
            elif not (loop.is_running() or driver.busy):
                driver.shut_down()
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(driver.drain)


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
            for driver in () if pool is None else pool._drivers:
                driver.stopping = True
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
