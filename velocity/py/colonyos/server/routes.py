"""The paths of the HTTP server."""

import asyncio
from collections.abc import Callable
from http import HTTPStatus
from time import perf_counter
from urllib.parse import unquote

from httptools import HttpParserInvalidURLError, parse_url

from velocity._core.loggers import child_logger
from velocity.py.colonyos.server.context import Context
from velocity.py.colonyos.server.dispatch import Dispatcher
from velocity.py.colonyos.server.http_connection import Connection, Handler
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.request_reader import HTTPRequest
from velocity.py.colonyos.server.responses import JSON, PREFLIGHT, refusal
from velocity.py.colonyos.server.websocket import WebSockets
from velocity.py.monitoring.probes import failure_reason

_log = child_logger("colonyos")


class Routes:
    def __init__(self, context: Context, metrics: ServerMetrics) -> None:
        self._context, self._metrics, self._settings = context, metrics, context.settings
        self._dispatcher = Dispatcher(context)
        self._probe: asyncio.Future[str | None] | None = None
        self._routes: dict[str, dict[bytes, Handler]] = {
            "/api": {b"POST": self._api},
            "/pubsub": {b"GET": WebSockets(context, self._dispatcher).handle},
            "/health": {b"GET": self._health, b"HEAD": self._health},
        }

    def handle(self, request: HTTPRequest, connection: Connection) -> None:
        path = "/api" if request.target == b"/api" else _path_of(request)
        route = self._routes.get(path, {}).get(request.method, self._other)
        if request.error is None or route == self._api:
            route(request, connection)
        else:
            connection.respond(failure(request.error))

    def _api(self, request: HTTPRequest, connection: Connection) -> None:
        client = _Client(connection, self._metrics, self._settings.verbose)
        if request.error is None:
            self._dispatcher.submit(request.body, client)
        else:
            client.send(failure(request.error))

    def _health(self, request: HTTPRequest, connection: Connection) -> None:
        connection.run(self._report_health(connection))

    async def _report_health(self, connection: Connection) -> None:
        """Concurrent requests share one probe, which does not queue behind the workers."""
        if self._probe is None or self._probe.done():
            admin = self._context.adapter.db._backend.admin
            self._probe = asyncio.ensure_future(asyncio.to_thread(failure_reason, admin, True))
        if reason := await asyncio.shield(self._probe):
            connection.respond(refusal(HTTPStatus.SERVICE_UNAVAILABLE, reason))
        else:
            connection.respond(Reply(HTTPStatus.OK, b""), headers=b"")

    def _other(self, request: HTTPRequest, connection: Connection) -> None:
        if request.method == b"OPTIONS":
            connection.respond(Reply(HTTPStatus.NO_CONTENT, b""), PREFLIGHT)
            return
        path, headers = _path_of(request), JSON
        if methods := self._routes.get(path):
            text = f"the method for {path} must be {b' or '.join(methods).decode()}"
            reply = refusal(HTTPStatus.METHOD_NOT_ALLOWED, text)
            headers += b"Allow: %b\r\n" % b", ".join(methods)
        else:
            text = f"the path must be one of {', '.join(self._routes)}"
            reply = refusal(HTTPStatus.NOT_FOUND, text)
        if self._settings.verbose:
            _log.info(
                "%s %s %.80a %d", connection.host, request.method.decode(), path, reply.status
            )
        connection.respond(reply, headers)


class _Client:
    """The sender of one request to /api. Only requests that are answered are recorded."""

    def __init__(self, connection: Connection, metrics: ServerMetrics, is_verbose: bool) -> None:
        self.on_close: Callable[[], None] | None = None
        self._connection, self._metrics, self._is_verbose = connection, metrics, is_verbose
        self._began, self._has_left = perf_counter(), False
        connection.on_close = self._leave

    def is_connected(self) -> bool:
        return self._connection.is_connected()

    def send(self, reply: Reply) -> None:
        if self._has_left:
            return
        type, seconds = reply.request_type or "unknown", perf_counter() - self._began
        self._metrics.record(type, reply.status, seconds)
        if self._is_verbose:
            _log.info("%s %s %d %.1f ms", self._connection.host, type, reply.status, seconds * 1000)
        self._connection.respond(reply)

    def _leave(self) -> None:
        self._has_left = True
        if self.on_close is not None:
            self.on_close()


def _path_of(request: HTTPRequest) -> str:
    try:
        return unquote(parse_url(request.target).path or b"/")
    except HttpParserInvalidURLError:
        return ""
