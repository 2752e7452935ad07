"""Bounds the size of each request's body, and the total size of all bodies."""

from http import HTTPStatus
from time import monotonic
from typing import Protocol

from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.settings import ServerSettings

SMALL = 1 << 16  # bytes of each body that do not count, so large ones cannot lock out small ones
SLOW_UPLOAD = 2.0  # seconds after which a newer upload can take an unfinished one's room


class Upload(Protocol):
    def refuse(self, error: RequestError) -> None:
        """End the upload and release its body."""


class Bodies:
    """The bodies in memory. They count as they arrive, so a declared length reserves nothing.

    The sender of an unfinished body is unknown, so anyone could keep the total full with slow ones.
    """

    def __init__(self, settings: ServerSettings) -> None:
        self.total = 0  # bytes
        self._settings = settings
        self._uploads: dict[Upload, float] = {}  # each with its start, oldest first

    def check_size(self, size: int) -> None:
        if size > (limit := self._settings.request_max):
            raise RequestError(
                HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request must be at most {limit:,} bytes"
            )

    def grow(self, upload: Upload, old_size: int, size: int) -> None:
        """Count a body at its new size, until `release`. Raises RequestError."""
        self.check_size(size)
        if size > SMALL:
            self._uploads.setdefault(upload, monotonic())
            added = size - max(old_size, SMALL)
            while self.total + added > self._settings.bodies_max:
                oldest, began = next(iter(self._uploads.items()))
                if oldest is upload or monotonic() - began < SLOW_UPLOAD:
                    raise _no_room()
                oldest.refuse(_no_room())
            self.total += added

    def end_upload(self, upload: Upload) -> None:
        self._uploads.pop(upload, None)

    def release(self, size: int) -> None:
        if size > SMALL:
            self.total -= size - SMALL


class BodyShares:
    """The complete bodies larger than SMALL. A colony may hold only as much as was left free."""

    def __init__(self, total: int) -> None:
        self._free = total
        self._held: dict[str | None, int] = {}

    def take(self, colony: str | None, size: int) -> None:
        """Raises RequestError."""
        held = self._held.get(colony, 0) + size - SMALL
        if held > self._free:
            raise _no_room()
        self._held[colony] = held
        self._free -= size - SMALL

    def release(self, colony: str | None, size: int) -> None:
        self._free += size - SMALL
        if left := self._held.pop(colony) - (size - SMALL):
            self._held[colony] = left


def _no_room() -> RequestError:
    return RequestError(HTTPStatus.SERVICE_UNAVAILABLE, "too many large requests. Try again later")
