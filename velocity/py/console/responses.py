"""HTTP responses."""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from velocity.py.console.redaction import redacted
from velocity.py.formats.json_text import dump_json

JSON = "application/json; charset=utf-8"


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
