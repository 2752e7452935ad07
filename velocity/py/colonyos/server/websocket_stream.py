"""A WebSocket on an HTTP connection. The sans-I/O layer of `websockets` does the framing."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from http import HTTPStatus
from math import ceil

from websockets.datastructures import Headers
from websockets.exceptions import InvalidHandshake
from websockets.frames import DATA_OPCODES, CloseCode, Frame, Opcode
from websockets.http11 import Request
from websockets.protocol import State
from websockets.server import ServerProtocol

from velocity.py.colonyos.server.http_connection import Connection
from velocity.py.colonyos.server.protocol.errors import bad_request
from velocity.py.colonyos.server.request_reader import HTTPRequest
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.platform.sockets import set_send_timeout

SLICE = 2048  # bytes that are parsed per iteration of the event loop
CLOSE_TIMEOUT = 1.0  # seconds to wait for the client's close frame
PING_INTERVAL = 20.0  # seconds; proxies commonly close a connection after 30 or 60 idle seconds
HANDSHAKE_HEADERS = (b"connection", b"upgrade", b"sec-websocket-key")
VERSIONS = (b"7", b"8", b"13")  # they have the same frames, but websockets accepts only the last


def handshake_response(request: HTTPRequest) -> bytes:
    """Raises RequestError if the request is not a valid handshake."""
    with suppress(InvalidHandshake, UnicodeDecodeError):
        headers = Headers({"Sec-WebSocket-Version": "13"})
        for name in HANDSHAKE_HEADERS:
            headers[name.decode()] = request.headers.get(name, b"").strip().decode("ascii")
        response = ServerProtocol().accept(Request("/pubsub", headers))
        version = request.headers.get(b"sec-websocket-version", b"").strip()
        if response.status_code == HTTPStatus.SWITCHING_PROTOCOLS and version in VERSIONS:
            return response.serialize()
    raise bad_request("/pubsub requires a WebSocket handshake")


class WebSocketStream(asyncio.Protocol):
    """A client that does not read its frames within the request timeout is disconnected."""

    def __init__(self, connection: Connection, message_max: int, settings: ServerSettings) -> None:
        self._connection, self._transport = connection, connection.transport
        self._settings = settings
        self._frames = ServerProtocol(state=State.OPEN, max_size=message_max)
        self._input = asyncio.StreamReader()
        self._input.set_transport(self._transport)
        self._writable = asyncio.Event()
        self._writable.set()
        self._awaits_pong = False

    def open(self, response: bytes) -> None:
        # TCP keepalive does not detect a vanished client while a ping is unacknowledged.
        set_send_timeout(self._connection.socket, ceil(self._settings.idle_timeout))
        self._connection.upgrade(self)
        self._transport.write(response)

    async def messages(self) -> AsyncIterator[bytes]:
        """Yield messages and answer pings, until a close frame or a protocol error."""
        message = b""
        while self._frames.close_rcvd is None and self._frames.parser_exc is None:
            self._frames.receive_data(await self._input.read(SLICE))
            await self._flush()
            for frame in self._frames.events_received():
                assert isinstance(frame, Frame)  # the handshake is over
                if frame.opcode is Opcode.PONG:
                    self._awaits_pong = False
                elif frame.opcode in DATA_OPCODES:
                    message += frame.data
                    if frame.fin:
                        yield message
                        message = b""
            await asyncio.sleep(0)

    async def send(self, text: bytes) -> bool:
        """Return False if the socket is closing."""
        if self._frames.state is not State.OPEN:
            return False
        self._frames.send_text(text)
        await self._flush()
        return True

    async def keep_alive(self) -> None:
        """Ping the client until the socket closes, so that no proxy considers it idle.

        A busy client may answer late or never. It then gets pongs, which require no answer:
        answering a backlog of pings on a closed socket would fail before it read its last frames.
        """
        await asyncio.sleep(PING_INTERVAL)
        while self._frames.state is State.OPEN:
            if self._awaits_pong:
                self._frames.send_pong(b"")
            else:
                self._frames.send_ping(b"")
            self._awaits_pong = True
            await self._flush()
            await asyncio.sleep(PING_INTERVAL)

    async def close(self) -> None:
        """Exchange close frames, then end the connection. No other task may use the socket."""
        if self._frames.state is State.OPEN:
            self._frames.send_close(CloseCode.NORMAL_CLOSURE)
            await self._flush()
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._skip_messages(), CLOSE_TIMEOUT)
        if not self._transport.is_closing():
            self._transport.set_protocol(self._connection)
        self._connection.finish(self._settings.request_timeout)

    def data_received(self, data: bytes) -> None:
        self._input.feed_data(data)

    def eof_received(self) -> None:
        self._connection.eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        self._connection.connection_lost(exc)

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    async def _skip_messages(self) -> None:
        async for _ in self.messages():
            pass

    async def _flush(self) -> None:
        if not self._transport.is_closing():
            self._transport.write(b"".join(self._frames.data_to_send()))
        if not self._writable.is_set():
            loop = asyncio.get_running_loop()
            timer = loop.call_later(self._settings.request_timeout, self._connection.disconnect)
            try:
                await self._writable.wait()
            finally:
                timer.cancel()
