"""Accepts connections, and bounds their number and the time that they wait for their clients.

A connection is busy while the server works on its request. At any other time, it waits for the
client to complete a handshake, send a request or read a response, and has a deadline. At the limit,
a new connection replaces the one that has waited longest, so silent clients cannot lock out others.
"""

from __future__ import annotations

import asyncio
import logging
import resource
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http import HTTPStatus
from time import monotonic
from typing import Any

from aiohttp import web
from aiohttp.http import HttpProcessingError

from velocity.py.colonyos.server.listener import Listener
from velocity.py.colonyos.server.protocol.envelope import failure
from velocity.py.colonyos.server.responses import refusal, response_of
from velocity.py.colonyos.server.settings import ServerSettings

_log = logging.getLogger("velocity.colonyos")

BACKLOG = 4096  # clients that the kernel holds until they are accepted
ACCEPTS_MAX = 64  # per iteration of the event loop
RESERVED_FILES = 512  # of the limit on open files, for the database
HEADERS_MAX = 64
READ_BUFFER = 1 << 16  # bytes
WARNING_INTERVAL = 60.0  # seconds between equal warnings
PLAIN_HTTP = (
    "a client sent plain HTTP, but this port requires HTTPS. Set COLONIES_TLS=true for the "
    "colonies command, and COLONIES_SERVER_TLS=true for pycolonies"
)

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


class Connection(web.RequestHandler):
    """The HTTP protocol of one client. It reports errors as ColonyOS does."""

    def __init__(self, owner: Connections, server: web.Server, client: socket.socket) -> None:
        super().__init__(
            server,
            loop=asyncio.get_running_loop(),
            access_log=None,  # type: ignore[arg-type]
            auto_decompress=False,
            max_headers=HEADERS_MAX,
            read_bufsize=READ_BUFFER,
            tcp_keepalive=False,  # inherited from the listener
        )
        self.owner, self.socket = owner, client
        self.has_request = False

    def is_connected(self) -> bool:
        return self.transport is not None and not self.transport.is_closing()

    def disconnect(self) -> None:
        """Close at once, also during the TLS handshake."""
        if self.transport is not None:
            self.transport.abort()
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)

    def finish(self) -> None:
        """Close once the last response is sent, without waiting for the client's end of TLS."""
        self.force_close()
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RD)

    def connection_lost(self, exc: BaseException | None) -> None:
        self.owner.remove(self)
        super().connection_lost(exc)

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        if isinstance(exc, ConnectionError):
            raise exc
        if isinstance(exc, Exception) and status != HTTPStatus.BAD_REQUEST:
            response = response_of(failure(exc))  # logs it
        else:
            response = refusal(HTTPStatus.BAD_REQUEST, "the request is not valid HTTP")
        if request.writer.output_size > 0:
            raise ConnectionAbortedError("a part of the response has been sent")
        response.force_close()
        return response

    def log_exception(self, *args: Any, **kw: Any) -> None:
        if not isinstance(kw.get("exc_info"), (HttpProcessingError, web.RequestPayloadError)):
            super().log_exception(*args, **kw)


class Connections:
    """The open connections of a listener."""

    def __init__(self, listener: Listener, settings: ServerSettings, handler: Handler) -> None:
        self.is_stopping = False
        self._listener, self._settings, self._handler = listener, settings, handler
        self._loop = asyncio.get_running_loop()
        self._server = web.Server(self._handle, handler_cancellation=True)
        self._limit = min(settings.connections_max, _available_files())
        self._open: set[Connection] = set()
        self._deadlines: dict[Connection, float] = {}  # of those that wait, longest first
        self._handshakes: set[asyncio.Task[None]] = set()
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
            if not connection.has_request:
                connection.finish()

    async def close(self) -> None:
        """Wait for the requests in flight, then disconnect the clients that remain."""
        self._none_open.clear()
        if self._open:
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._none_open.wait(), self._settings.shutdown_timeout)
        self._sweeper.cancel()
        for connection in list(self._open):
            self._drop(connection)
        await asyncio.gather(*self._handshakes)
        await self._server.shutdown(self._settings.shutdown_timeout)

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

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        connection: Any = request.protocol
        connection.has_request = True
        self.set_busy(connection)
        try:
            response = await self._handler(request)
        finally:
            connection.has_request = False
            self.wait_for_client(connection, self._settings.idle_timeout)
        if self.is_stopping:
            response.force_close()
        return response

    def _accept(self) -> None:
        for _ in range(ACCEPTS_MAX):
            try:
                client, _ = self._listener.accept()
            except (BlockingIOError, ConnectionError):
                return
            except OSError as error:
                self._loop.remove_reader(self._listener)  # until the next sweep
                self._warn(f"cannot accept a connection: {error.strerror}")
                return
            if self._make_room():
                self._admit(client)
            else:
                client.close()

    def _make_room(self) -> bool:
        if len(self._open) >= self._limit:
            self._warn(f"the limit of {self._limit:,} connections is reached")
            if not self._deadlines:
                return False
            self._drop(next(iter(self._deadlines)))
        return True

    def _admit(self, client: socket.socket) -> None:
        connection = Connection(self, self._server, client)
        self._open.add(connection)
        self.wait_for_client(connection, self._settings.request_timeout)
        handshake = self._loop.create_task(self._connect(connection))
        self._handshakes.add(handshake)
        handshake.add_done_callback(self._handshakes.discard)

    async def _connect(self, connection: Connection) -> None:
        tls = self._listener.tls() if self._listener.tls else None
        try:
            await self._loop.connect_accepted_socket(lambda: connection, connection.socket, ssl=tls)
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
        period = min(self._settings.request_timeout, self._settings.idle_timeout) / 10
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
