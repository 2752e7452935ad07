"""Reads the bodies of requests, and bounds their size, their total size and their slowness."""

from __future__ import annotations

from http import HTTPStatus
from time import monotonic
from typing import Any

from aiohttp import HttpVersion11, web
from aiohttp.http import HttpProcessingError

from velocity.py.colonyos.server.protocol.errors import RequestError, bad_request
from velocity.py.colonyos.server.settings import ServerSettings

SMALL = 1 << 16  # bytes of each body that do not count, so large ones cannot lock out small ones
RATE_MIN = 10_000  # bytes per second, on top of the request timeout


class Bodies:
    """The bodies in memory. They count as they arrive, so a declared length reserves nothing."""

    def __init__(self, settings: ServerSettings) -> None:
        self.total = 0  # bytes
        self._settings = settings

    async def read(self, request: web.BaseRequest) -> bytes:
        """Return the body, which counts until `release`. Raises RequestError."""
        if request.headers.get("Content-Encoding", "identity") != "identity":
            raise RequestError(
                HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "the request must not be compressed"
            )
        content = request.content
        try:
            if content.is_eof() and content.total_bytes <= SMALL:
                return content.read_nowait()
            return await self._receive(request)
        except (HttpProcessingError, web.RequestPayloadError):
            raise bad_request("the body is not valid HTTP") from None

    def release(self, size: int) -> None:
        self.total -= max(size - SMALL, 0)

    async def _receive(self, request: web.BaseRequest) -> bytes:
        connection: Any = request.protocol
        self._check_size(request.content_length or 0)
        expectation = request.headers.get("Expect", "").lower()
        if expectation == "100-continue" and request.version >= HttpVersion11:
            await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
            request.writer.output_size = 0  # the response has not begun
        body, deadline = bytearray(), monotonic() + self._settings.request_timeout
        try:
            while not request.content.at_eof():
                left = deadline + len(body) / RATE_MIN - monotonic()
                connection.owner.wait_for_client(
                    connection, min(left, self._settings.request_timeout)
                )
                self._append(body, await request.content.readany())
        except BaseException:
            self.release(len(body))
            body.clear()  # the traceback refers to it
            raise
        connection.owner.set_busy(connection)
        return bytes(body)

    def _append(self, body: bytearray, part: bytes) -> None:
        self._check_size(len(body) + len(part))
        added = max(len(body) + len(part), SMALL) - max(len(body), SMALL)
        if self.total + added > self._settings.bodies_max:
            raise RequestError(
                HTTPStatus.SERVICE_UNAVAILABLE, "too many large requests. Try again later"
            )
        self.total += added
        body += part

    def _check_size(self, size: int) -> None:
        if size > (limit := self._settings.request_max):
            raise RequestError(
                HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request must be at most {limit:,} bytes"
            )
