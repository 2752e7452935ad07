"""The HTTP protocol of one client. It handles one request at a time, and responds in order."""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from contextlib import suppress
from time import monotonic
from typing import Any, Protocol

from velocity.py.colonyos.server.bodies import Bodies
from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.request_reader import HTTPRequest, RequestReader
from velocity.py.colonyos.server.responses import CLOSE, CONTINUE, JSON, KEEP_ALIVE, encode_response
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.platform.sockets import shut_down, tcp_has_ended

READ_BUFFER = 1 << 16  # bytes of unparsed input above which reading pauses
RATE_MIN = 10_000  # bytes per second of a body, on top of the request timeout
TLS_BUFFER_MAX = 1 << 20  # bytes that a connection may keep between requests

Handler = Callable[[HTTPRequest, "Connection"], None]


class Server(Protocol):
    """The state that connections share."""

    settings: ServerSettings
    bodies: Bodies
    is_stopping: bool
    handle: Handler

    def wait_for_client(self, connection: Connection, seconds: float) -> None: ...
    def set_busy(self, connection: Connection) -> None: ...
    def remove(self, connection: Connection) -> None: ...
    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]: ...


class Connection(asyncio.Protocol):
    """A handler calls `respond` once for its request, immediately or later, or raises an error."""

    transport: asyncio.Transport  # set after the TLS handshake

    def __init__(self, server: Server, client: socket.socket, host: str) -> None:
        self.socket, self.host = client, host
        self.on_close: Callable[[], object] | None = None  # called if that precedes the response
        self._server = server
        self._reader = RequestReader(server.bodies)
        self._request: HTTPRequest | None = None  # the one that is being handled
        self._body_began: float | None = None
        self._is_open = self._is_finished = self._has_hung_up = False
        self._is_scheduled = self._is_writing_paused = False

    @property
    def is_receiving_body(self) -> bool:
        return self._body_began is not None

    def is_connected(self) -> bool:
        """Any thread may call this. After it has returned False, no response is sent."""
        if not self._is_open or self.transport.is_closing() or tcp_has_ended(self.socket):
            self._has_hung_up = True
        return not self._has_hung_up

    def respond(self, reply: Reply, headers: bytes = JSON) -> None:
        request, server, reader = self._request, self._server, self._reader
        if request is None:  # the connection is lost
            return
        self._request = self.on_close = None
        server.bodies.release(len(request.body))
        if self._has_hung_up or self.transport.is_closing():
            self.disconnect()
            return
        if is_last := request.is_last or server.is_stopping or self._would_keep_memory(reply):
            headers += CLOSE
        elif b"connection" in request.headers:  # HTTP/1.0 requires the confirmation
            headers += KEEP_ALIVE
        self.transport.write(encode_response(reply, headers, request.method != b"HEAD"))
        if is_last:
            settings = server.settings
            self.finish(settings.request_timeout if request.error else settings.idle_timeout)
            return
        server.wait_for_client(self, server.settings.idle_timeout)
        if reader.ready or reader.unparsed or reader.body is not None:
            self._schedule()

    def run(self, handler: Coroutine[Any, Any, None]) -> None:
        """Handle the request in a task, which is cancelled if the connection closes."""
        task = self._server.spawn(handler)
        task.add_done_callback(self._check_handler)
        self.on_close = task.cancel

    def upgrade(self, protocol: asyncio.Protocol) -> None:
        """Pass all further input to another protocol, which must forward the end of it."""
        self._is_finished = True
        self.transport.set_protocol(protocol)
        self.transport.resume_reading()
        data, self._reader.unparsed = self._reader.unparsed, b""
        protocol.data_received(data)

    def finish(self, seconds: float) -> None:
        """End the output, and discard input until the client closes or the time has passed.

        Closing with unread input would reset the connection, and could destroy the last response.
        """
        self._is_finished = True
        self._server.wait_for_client(self, seconds)
        if self._is_open and not self.transport.is_closing():
            self.transport.resume_reading()
            if self.transport.can_write_eof():
                self.transport.write_eof()
            else:  # TLS discards input until the client's close_notify
                self.transport.close()
        if self._server.is_stopping:  # the input ends with the bytes that have arrived
            with suppress(OSError):
                self.socket.shutdown(socket.SHUT_RD)

    def disconnect(self) -> None:
        """Close at once, also during the TLS handshake."""
        self._is_finished = True
        if self._is_open:
            self.transport.abort()
        shut_down(self.socket.shutdown)
        self._abandon_request()

    def connection_made(self, transport: Any) -> None:
        self.transport, self._is_open = transport, True

    def connection_lost(self, exc: Exception | None) -> None:
        self._is_open, self._is_finished = False, True
        self._server.remove(self)
        self._reader.close()
        self._abandon_request()

    def eof_received(self) -> None:
        """The transport closes once its output is sent, which the client could delay forever."""
        self._is_finished = True
        if self._request is not None:
            self._server.wait_for_client(self, self._server.settings.request_timeout)
            self._abandon_request()

    def data_received(self, data: bytes) -> None:
        if self._is_finished:
            return
        self._reader.unparsed += data
        if len(self._reader.unparsed) > READ_BUFFER:
            self.transport.pause_reading()
            self._schedule()
        elif not self._is_scheduled:
            self._advance()

    def pause_writing(self) -> None:
        self._is_writing_paused = True

    def resume_writing(self) -> None:
        self._is_writing_paused = False
        self._schedule()

    def _would_keep_memory(self, reply: Reply) -> bool:
        """OpenSSL's output buffer grows to the largest response, and only closing frees it."""
        return len(reply.body) > TLS_BUFFER_MAX and bool(self.transport.get_extra_info("cipher"))

    def _schedule(self) -> None:
        """Continue in the next iteration of the event loop, after the other clients."""
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._continue)

    def _continue(self) -> None:
        self._is_scheduled = False
        if not self._is_finished and not self.transport.is_closing():
            self._advance()
            if len(self._reader.unparsed) <= READ_BUFFER:
                self.transport.resume_reading()

    def _advance(self) -> None:
        if self._request is not None or self._is_writing_paused:
            return
        if (request := self._reader.read()) is not None:
            self._request, self._body_began = request, None
            self._server.set_busy(self)
            try:
                self._server.handle(request, self)
            except Exception as error:
                self.respond(failure(error))
        elif self._reader.body is not None:
            self._wait_for_body(len(self._reader.body))

    def _wait_for_body(self, received: int) -> None:
        seconds = self._server.settings.request_timeout
        if self._body_began is None:
            self._body_began = monotonic()
            if self._reader.expects_continue():
                self.transport.write(CONTINUE)
        else:
            seconds += min(self._body_began + received / RATE_MIN - monotonic(), 0)
        self._server.wait_for_client(self, seconds)

    def _abandon_request(self) -> None:
        if self._request is not None:
            self._server.bodies.release(len(self._request.body))
            on_close, self._request, self.on_close = self.on_close, None, None
            if on_close is not None:
                on_close()

    def _check_handler(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and isinstance(error := task.exception(), Exception):
            reply = failure(error)  # logs an unexpected error
            if self._is_finished:
                self.disconnect()
            else:
                self.respond(reply)
