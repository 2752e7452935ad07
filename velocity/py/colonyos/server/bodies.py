"""Bounds the size of each request's body, and the total size of all bodies."""

from __future__ import annotations

from http import HTTPStatus

from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.settings import ServerSettings

SMALL = 1 << 16  # bytes of each body that do not count, so large ones cannot lock out small ones


class Bodies:
    """The bodies in memory. They count as they arrive, so a declared length reserves nothing."""

    def __init__(self, settings: ServerSettings) -> None:
        self.total = 0  # bytes
        self._settings = settings

    def check_size(self, size: int) -> None:
        if size > (limit := self._settings.request_max):
            raise RequestError(
                HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request must be at most {limit:,} bytes"
            )

    def grow(self, old_size: int, size: int) -> None:
        """Count a body at its new size, until `release`. Raises RequestError."""
        self.check_size(size)
        if size > SMALL:
            total = self.total + size - max(old_size, SMALL)
            if total > self._settings.bodies_max:
                raise RequestError(
                    HTTPStatus.SERVICE_UNAVAILABLE, "too many large requests. Try again later"
                )
            self.total = total

    def release(self, size: int) -> None:
        if size > SMALL:
            self.total -= size - SMALL
