"""The WebSockets of /pubsub. Each frame from a client opens a subscription.

A socket is closed when its last subscription has ended, and after an error frame. A client without
rights therefore holds one only until the deadline for its first request.
"""

import asyncio
from contextlib import aclosing
from http import HTTPStatus
from typing import Any

from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.dispatch import Dispatcher
from velocity.py.colonyos.server.http_connection import Connection
from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.request_reader import HTTPRequest
from velocity.py.colonyos.server.waiting.waits import Wait
from velocity.py.colonyos.server.websocket_stream import WebSocketStream, handshake_response

FRAME_MAX = 16 << 10  # bytes, from a client
SUBSCRIPTIONS_MAX = 100  # per socket
SMALL_FRAME = 64 << 10  # bytes; such frames are sent however much others have not read


class WebSockets:
    def __init__(self, context: Context, dispatcher: Dispatcher) -> None:
        self.context, self.dispatcher = context, dispatcher
        self.unsent = 0  # bytes of the frames that wait for their clients

    def handle(self, request: HTTPRequest, connection: Connection) -> None:
        """Raises RequestError if the request is not a valid handshake."""
        connection.run(self._serve(connection, handshake_response(request)))

    async def _serve(self, connection: Connection, response: bytes) -> None:
        session = _Session(self, connection)
        try:
            with self.context.new_sockets.open(self.context.settings.request_timeout) as wait:
                session.socket.open(response)
                session.start(wait)
                has_request = await wait.until_woken()
            await session.finish(has_request)
        finally:
            await session.cancel_tasks()
        await session.socket.close()


class _Session:
    """One socket, with tasks that read it and ping it, and a task for each subscription."""

    def __init__(self, owner: WebSockets, connection: Connection) -> None:
        self.socket = WebSocketStream(connection, FRAME_MAX, owner.context.settings)
        self._owner, self._context, self._connection = owner, owner.context, connection
        self._tasks: set[asyncio.Task[None]] = set()
        self._subscriptions = 0
        self._sending = asyncio.Lock()
        self._finished = asyncio.Event()

    def start(self, first_frame: Wait) -> None:
        self._spawn(self._read(first_frame))
        self._spawn(self.socket.keep_alive())

    async def finish(self, has_request: bool) -> None:
        if has_request:
            await self._finished.wait()
        elif not self._context.new_sockets.is_stopped:
            await self._refuse(HTTPStatus.REQUEST_TIMEOUT, "no subscription has arrived in time")

    async def cancel_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _spawn(self, coroutine: Any) -> None:
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _read(self, first_frame: Wait) -> None:
        try:
            async for message in self.socket.messages():
                first_frame.wake()
                if not await self._admit():
                    return
                self._subscriptions += 1
                self._spawn(self._serve(message))
        finally:
            first_frame.wake()
            self._finished.set()

    async def _admit(self) -> bool:
        if self._subscriptions >= SUBSCRIPTIONS_MAX:
            text = f"too many subscriptions: the limit is {SUBSCRIPTIONS_MAX} per connection"
            return await self._refuse(HTTPStatus.TOO_MANY_REQUESTS, text)
        return True

    async def _serve(self, body: bytes) -> None:
        async with aclosing(
            self._owner.dispatcher.subscribe(body, self._connection.is_connected)
        ) as frames:
            async for frame in frames:
                if not await self._send(frame):
                    self._finished.set()
                    return
        self._subscriptions -= 1
        if not self._subscriptions:
            self._finished.set()

    async def _refuse(self, status: HTTPStatus, message: str) -> bool:
        return await self._send(failure(RequestError(status, message)))

    async def _send(self, frame: Reply) -> bool:
        """Return False if this was the last frame."""
        size, settings = len(frame.body), self._context.settings
        if size > SMALL_FRAME and self._owner.unsent + size > settings.bodies_max:
            text = "too many bytes are waiting for subscribers. Subscribe again later"
            return await self._refuse(HTTPStatus.SERVICE_UNAVAILABLE, text)
        self._owner.unsent += size
        try:
            async with self._sending:
                return await self.socket.send(frame.body) and frame.status == HTTPStatus.OK
        finally:
            self._owner.unsent -= size
