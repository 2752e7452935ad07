"""The files of the console, which run in the browser. They contain no data and need no token."""

from __future__ import annotations

from pathlib import Path

from velocity.py.console.responses import Response

_TYPES = {
    ".html": "text/html",
    ".css": "text/css",
    ".js": "text/javascript",
    ".svg": "image/svg+xml",
}
_FOLDER = Path(__file__).with_name("static")
_FILES = {f"/{file.name}": file for file in _FOLDER.iterdir() if file.suffix in _TYPES}


def asset(path: str) -> Response | None:
    """Return the file for the path of a URL, or None if there is none."""
    file = _FILES.get("/page.html" if path == "/" else path)
    if file is None:
        return None
    return Response(200, f"{_TYPES[file.suffix]}; charset=utf-8", file.read_bytes())
