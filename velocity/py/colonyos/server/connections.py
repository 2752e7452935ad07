"""Accepts connections, and bounds their number and the time that they wait for their clients.

A connection is busy while the server works on its request. At any other time, it waits for the
client to complete a handshake, send a request or read a response, and has a deadline. At the limit,
a new connection replaces the one that has waited longest, so silent clients cannot lock out others.
"""

import asyncio
import resource
from collections.abc import Coroutine
from contextlib import suppress
from time import monotonic
from typing import Any

from velocity._core.loggers import child_logger
from velocity._core.plurals import counted
from velocity.py.colonyos.server.bodies import Bodies
from velocity.py.colonyos.server.http_connection import Connection, Handler
from velocity.py.colonyos.server.listener import BoundSocket
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.platform.sockets import inherit_options

_log = child_logger("colonyos")

BACKLOG = 4096  # clients that the kernel holds until they are accepted
ACCEPTS_MAX = 64  # per iteration of the event loop
RESERVED_FILES = 512  # of the limit on open files, for the database
WARNING_INTERVAL = 60.0  # seconds between equal warnings
PLAIN_HTTP = (
    "a client sent plain HTTP, but this port requires HTTPS. Set COLONIES_TLS=true for the "
    "colonies command, and COLONIES_SERVER_TLS=true for pycolonies"
)


class Connections:
    """The open connections of a listener."""

    def __init__(self, listener: BoundSocket, settings: ServerSettings, handler: Handler) -> None:
        self.is_stopping = False
        self._listener, self.settings, self.handle = listener, settings, handler
        self._loop = asyncio.get_running_loop()
        self.bodies = Bodies(settings)
        self._limit = min(settings.connections_max, _available_files())
        self._open: set[Connection] = set()
        self._deadlines: dict[Connection, float] = {}  # of those that wait, longest first
        self._tasks: set[asyncio.Task[None]] = set()
        self._none_open = asyncio.Event()
        self._warned_at: dict[str, float] = {}

    def __len__(self) -> int:
        return len(self._open)

    def start(self) -> None:
        self._listener.start(BACKLOG)
        self._sweep()

    def stop_accepting(self) -> None:
        """Close the listener, and the connections that have no request in flight."""
        self.is_stopping = True
        self._loop.remove_reader(self._listener)
        self._listener.close()
        for connection in list(self._deadlines):
            if not connection.is_receiving_body:
                connection.finish(self.settings.shutdown_timeout)

    async def close(self) -> None:
        """Wait for the requests in flight, then disconnect the clients that remain."""
        self._none_open.clear()
        if self._open:
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._none_open.wait(), self.settings.shutdown_timeout)
        self._sweeper.cancel()
        for connection in list(self._open):
            self._drop(connection)
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def wait_for_client(self, connection: Connection, seconds: float) -> None:
        """Set the connection's deadline."""
        self._deadlines.pop(connection, None)
        if connection in self._open:
            self._deadlines[connection] = monotonic() + seconds

    def set_busy(self, connection: Connection) -> None:
        self._deadlines.pop(connection, None)

    def remove(self, connection: Connection) -> None:
        self._deadlines.pop(connection, None)
        self._open.discard(connection)
        if not self._open:
            self._none_open.set()

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that ends with its connection at the latest."""
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _accept(self) -> None:
        """uvloop's own server accepts one client per iteration, too few when the loop is busy."""
        for _ in range(ACCEPTS_MAX):
            try:
                client, address = self._listener.accept()
            except BlockingIOError, ConnectionError:
                return
            except OSError as error:
                self._loop.remove_reader(self._listener)  # until the next sweep
                self._warn(f"cannot accept a connection: {error.strerror}")
                return
            if self._make_room():
                inherit_options(client, self._listener)
                self._admit(Connection(self, client, address[0]))
            else:
                client.close()

    def _make_room(self) -> bool:
        if len(self._open) >= self._limit:
            self._warn(f"the limit of {counted(self._limit, 'connections')} is reached")
            if not self._deadlines:
                return False
            self._drop(next(iter(self._deadlines)))
        return True

    def _admit(self, connection: Connection) -> None:
        self._open.add(connection)
        self.wait_for_client(connection, self.settings.request_timeout)
        self.spawn(self._connect(connection))

    async def _connect(self, connection: Connection) -> None:
        tls: dict[str, Any] = {}
        if self._listener.tls:  # the shutdown includes sending the last response
            tls = {"ssl": self._listener.tls(), "ssl_shutdown_timeout": self.settings.idle_timeout}
        try:
            await self._loop.connect_accepted_socket(lambda: connection, connection.socket, **tls)
        except OSError as error:  # the TLS handshake has failed
            if getattr(error, "reason", None) == "HTTP_REQUEST":
                self._warn(PLAIN_HTTP)
            self.remove(connection)

    def _sweep(self) -> None:
        now = monotonic()
        for connection in [each for each, deadline in self._deadlines.items() if deadline < now]:
            self._drop(connection)
        if not self.is_stopping:
            self._loop.add_reader(self._listener, self._accept)
        period = min(self.settings.request_timeout, self.settings.idle_timeout) / 10
        self._sweeper = self._loop.call_later(period, self._sweep)

    def _drop(self, connection: Connection) -> None:
        self.remove(connection)
        connection.disconnect()

    def _warn(self, text: str) -> None:
        if monotonic() >= self._warned_at.get(text, -WARNING_INTERVAL) + WARNING_INTERVAL:
            self._warned_at[text] = monotonic()
            _log.warning("ColonyOS API: %s", text)


def _available_files() -> float:
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return float("inf") if soft == resource.RLIM_INFINITY else max(soft - RESERVED_FILES, soft // 2)
