"""The WebSockets of /pubsub. Each frame from a client opens a subscription.

A socket is closed when its last subscription has ended, and after an error frame. A client without
rights therefore holds one only until the deadline for its first request.
"""

from __future__ import annotations

import asyncio
from contextlib import aclosing, suppress
from http import HTTPStatus
from typing import Any, Literal

from aiohttp import WSMsgType, web

from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.dispatch import Dispatcher
from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.responses import refusal, response_of
from velocity.py.colonyos.server.waiting.waits import Wait

FRAME_MAX = 16 << 10  # bytes, from a client
SUBSCRIPTIONS_MAX = 100  # per socket
SMALL_FRAME = 64 << 10  # bytes; such frames are sent however much others have not read
CLOSE_TIMEOUT = 1.0  # seconds to wait for the client's close frame


class WebSockets:
    def __init__(self, context: Context) -> None:
        self.context = context
        self.unsent = 0  # bytes of the frames that wait for their clients

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        session = _Session(self, request.protocol)
        try:
            is_handshake = session.socket.can_prepare(request).ok
        except ValueError:  # a key that is not ASCII
            is_handshake = False
        if not is_handshake:
            return refusal(HTTPStatus.BAD_REQUEST, "/pubsub requires a WebSocket handshake")
        try:
            with self.context.new_sockets.open(self.context.settings.request_timeout) as wait:
                await session.socket.prepare(request)
                session.start(wait)
                has_request = await wait.until_woken()
            await session.finish(has_request)
        except RequestError as error:
            return response_of(failure(error))
        finally:
            await session.cancel_tasks()
        await session.close()
        return session.socket


class _Session:
    """One socket, with a task that reads it and a task for each subscription."""

    def __init__(self, owner: WebSockets, connection: Any) -> None:
        self.socket: web.WebSocketResponse[Literal[False]] = web.WebSocketResponse(
            timeout=CLOSE_TIMEOUT, compress=False, max_msg_size=FRAME_MAX, decode_text=False
        )
        self._owner, self._context, self._connection = owner, owner.context, connection
        self._tasks: set[asyncio.Task[None]] = set()
        self._subscriptions = 0
        self._sending = asyncio.Lock()
        self._finished = asyncio.Event()

    def start(self, first_frame: Wait) -> None:
        self._spawn(self._read(first_frame))

    async def finish(self, has_request: bool) -> None:
        if has_request:
            await self._finished.wait()
        elif not self._context.new_sockets.is_stopped:
            await self._refuse(HTTPStatus.REQUEST_TIMEOUT, "no subscription has arrived in time")

    async def cancel_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def close(self) -> None:
        try:
            await asyncio.wait_for(self.socket.close(), self._context.settings.request_timeout)
        except asyncio.TimeoutError:
            self._connection.disconnect()

    def _spawn(self, coroutine: Any) -> None:
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _read(self, first_frame: Wait) -> None:
        try:
            with suppress(ConnectionError):  # from answering a ping
                async for message in self.socket:
                    first_frame.wake()
                    if message.type not in (WSMsgType.TEXT, WSMsgType.BINARY):
                        return
                    if not await self._admit():
                        return
                    self._subscriptions += 1
                    self._spawn(self._serve(message.data))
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
            Dispatcher(self._context).subscribe(body, self._connection.is_connected)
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
        """Return False if this was the last frame. A client that does not read is disconnected."""
        size, settings = len(frame.body), self._context.settings
        if size > SMALL_FRAME and self._owner.unsent + size > settings.bodies_max:
            text = "too many bytes are waiting for subscribers. Subscribe again later"
            return await self._refuse(HTTPStatus.SERVICE_UNAVAILABLE, text)
        loop = asyncio.get_running_loop()
        self._owner.unsent += size
        try:
            async with self._sending:
                timer = loop.call_later(settings.request_timeout, self._connection.disconnect)
                try:
                    await self.socket.send_frame(frame.body, WSMsgType.TEXT)
                finally:
                    timer.cancel()
        except ConnectionError:
            return False
        finally:
            self._owner.unsent -= size
        return frame.status == HTTPStatus.OK
