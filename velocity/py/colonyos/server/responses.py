"""HTTP responses. Pages of any origin may read them, because only a signature gives access."""

from __future__ import annotations

from http import HTTPStatus

from aiohttp import web

from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.protocol.errors import RequestError

_COMMON = {"Access-Control-Allow-Origin": "*", "Server": "velocity"}
_JSON = {**_COMMON, "Content-Type": "application/json"}
_PREFLIGHT = {
    **_COMMON,
    "Access-Control-Allow-Methods": "GET, HEAD, POST, OPTIONS",
    "Access-Control-Allow-Headers": "Origin, Content-Length, Content-Type",
    "Access-Control-Max-Age": "43200",
}


def response_of(reply: Reply) -> web.Response:
    return web.Response(status=reply.status, body=reply.body, headers=_JSON)


def refusal(status: HTTPStatus, message: str) -> web.Response:
    return response_of(failure(RequestError(status, message)))


def empty_response() -> web.Response:
    return web.Response(headers=_COMMON)


def preflight_response() -> web.Response:
    return web.Response(status=HTTPStatus.NO_CONTENT, headers=_PREFLIGHT)
