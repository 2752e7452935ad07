"""Requests, responses, and the endpoints that require no token: static files and probes.

These endpoints reveal no data, so the reason that a probe reports is a fixed phrase.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from velocity.py.api.database import VelocityDB
from velocity.py.monitoring.probes import failure_reason
from velocity.py.server.permissions import Permissions
from velocity.py.tools.console.history import RANGES
from velocity.py.tools.console.redaction import redacted
from velocity.py.tools.console.sampler import Sampler
from velocity.py.tools.console.subject import Access, Subject
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import dump_json

JSON = "application/json; charset=utf-8"

_TYPES = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}
_FOLDER = Path(__file__).with_name("static")
_FILES = {f"/{file.name}": file for file in _FOLDER.iterdir() if file.suffix in _TYPES}

LIVE, READY = PROBES = "/livez", "/readyz"


class Response(NamedTuple):
    """An HTTP response."""

    status: int
    content_type: str
    body: bytes


def json_response(value: Any, status: int = 200) -> Response:
    """A path that is not valid Unicode is escaped."""
    return Response(status, JSON, (dump_json(value) + "\n").encode(errors="backslashreplace"))


def error_response(status: int, message: str) -> Response:
    return Response(status, JSON, (json.dumps({"error": redacted(message)}) + "\n").encode())


@dataclass(frozen=True)
class Request:
    """An authenticated request. Its subject stays the same if the source attaches again."""

    path: str
    parameters: Mapping[str, str]
    permissions: Permissions
    sampler: Sampler
    subject: Subject
    may_write: bool  # whether the console has --http-write
    body: bytes

    @property
    def db(self) -> VelocityDB:
        return self.subject.db

    @property
    def range(self) -> str:
        """The requested range of a history. Raises InputError."""
        name = self.parameters.get("range", "") or next(iter(RANGES))
        if name not in RANGES:
            raise InputError(f"range must be one of {', '.join(RANGES)}, got {name!r:.80}")
        return name

    def integer(self, name: str, default: int) -> int:
        """Return a parameter that is a count. Raises InputError."""
        text = self.parameters.get(name, "") or str(default)
        if not (text.isascii() and text.isdigit() and len(text) < 10):
            raise InputError(f"{name} must be an integer from 0 to 999999999, got {text!r:.80}")
        return int(text)


def asset(path: str) -> Response | None:
    """Return the file for the path of a URL, or None if there is none."""
    file = _FILES.get("/page.html" if path == "/" else path)
    if file is None:
        return None
    return Response(200, f"{_TYPES[file.suffix]}; charset=utf-8", file.read_bytes())


def probe(sampler: Sampler | None, path: str, stopping: bool) -> Response:
    """Answer a request for a path in PROBES. `sampler` is None until the database is open."""
    reason = _reason(sampler, path, stopping)
    body = {"ok": True} if reason is None else {"ok": False, "reason": reason}
    return json_response(body, 503 if reason else 200)


def _reason(sampler: Sampler | None, path: str, stopping: bool) -> str | None:
    if sampler is None or stopping:
        return None if path == LIVE else "stopping" if stopping else "starting"
    subject = sampler.source.subject
    if subject.access is Access.PROCESS:
        return failure_reason(subject.db._backend.admin, path == READY)
    return "unreachable" if path == READY and sampler.status.error is not None else None
