"""The paths of the HTTP server."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from http import HTTPStatus
from time import perf_counter
from typing import Any

from aiohttp import web

from velocity.py.colonyos.server.bodies import Bodies
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.dispatch import Dispatcher
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.responses import (
    empty_response,
    preflight_response,
    refusal,
    response_of,
)
from velocity.py.colonyos.server.websocket import WebSockets
from velocity.py.monitoring.probes import failure_reason

_log = logging.getLogger("velocity.colonyos")

Route = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]


class _Client:
    def __init__(self, is_connected: Callable[[], bool]) -> None:
        self.is_connected = is_connected
        self.on_close: Callable[[], None] | None = None
        self.reply: asyncio.Future[Reply] = asyncio.Future()

    def send(self, reply: Reply) -> None:
        self.reply.set_result(reply)


class Routes:
    def __init__(self, context: Context, metrics: ServerMetrics) -> None:
        self._context, self._metrics, self._settings = context, metrics, context.settings
        self._bodies = Bodies(context.settings)
        self._probe: asyncio.Future[str | None] | None = None
        self._routes: dict[str, dict[str, Route]] = {
            "/api": {"POST": self._api},
            "/pubsub": {"GET": WebSockets(context).handle},
            "/health": {"GET": self._health, "HEAD": self._health},
        }
        metrics.add_gauge(
            "body_bytes", "Bytes that large requests hold in memory.", lambda: self._bodies.total
        )

    def handle(self, request: web.BaseRequest) -> Awaitable[web.StreamResponse]:
        route = self._routes.get(request.path, {}).get(request.method, self._other)
        return route(request)

    async def _api(self, request: web.BaseRequest) -> web.StreamResponse:
        began = perf_counter()
        connection: Any = request.protocol
        try:
            body = await self._bodies.read(request)
        except RequestError as error:
            reply = failure(error)
        else:
            try:
                reply = await self._answer(body, connection.is_connected)
            finally:
                self._bodies.release(len(body))
        type, seconds = reply.request_type or "unknown", perf_counter() - began
        self._metrics.record(type, reply.status, seconds)
        if self._settings.verbose:
            _log.info("%s %s %d %.1f ms", request.remote, type, reply.status, seconds * 1000)
        return response_of(reply)

    async def _answer(self, body: bytes, is_connected: Callable[[], bool]) -> Reply:
        client = _Client(is_connected)
        Dispatcher(self._context).submit(body, client)
        try:
            return await asyncio.shield(client.reply)
        finally:
            if client.on_close is not None:
                client.on_close()

    async def _health(self, request: web.BaseRequest) -> web.StreamResponse:
        """Concurrent requests share one probe, which does not queue behind the workers."""
        if self._probe is None or self._probe.done():
            admin = self._context.adapter.db._backend.admin
            self._probe = asyncio.ensure_future(asyncio.to_thread(failure_reason, admin, True))
        if reason := await asyncio.shield(self._probe):
            return refusal(HTTPStatus.SERVICE_UNAVAILABLE, reason)
        return empty_response()

    async def _other(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "OPTIONS":
            return preflight_response()
        if methods := self._routes.get(request.path):
            text = f"the method for {request.path} must be {' or '.join(methods)}"
            response = refusal(HTTPStatus.METHOD_NOT_ALLOWED, text)
            response.headers["Allow"] = ", ".join(methods)
        else:
            text = f"the path must be one of {', '.join(self._routes)}"
            response = refusal(HTTPStatus.NOT_FOUND, text)
        if self._settings.verbose:
            line = f"{request.method} {request.path!a:.80} {response.status}"
            _log.info("%s %s", request.remote, line)
        return response
