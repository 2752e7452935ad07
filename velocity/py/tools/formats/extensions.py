"""Detects a file's format from its extension."""

import os

from velocity.py.tools.formats.compressions import ENDINGS

_FORMATS = {
    **dict.fromkeys(("json", "jsonl", "ndjson"), "json"),
    **dict.fromkeys(("yaml", "yml"), "yaml"),
    **dict.fromkeys(("tsv", "tab"), "tsv"),
    **dict.fromkeys(("arrow", "feather"), "arrow"),
    **dict.fromkeys(("sqlite", "sqlite3"), "sqlite"),
    **{name: name for name in ("csv", "xlsx", "parquet", "bson", "msgpack")},
}


def extension_of(path: str) -> str:
    """Return the extension without its point, ignoring compression suffixes; "" if it has none."""
    parts = os.path.basename(path).lower().split(".")
    while len(parts) > 1 and parts[-1] in ENDINGS:
        parts.pop()
    return parts[-1] if len(parts) > 1 else ""


def format_of(path: str) -> str | None:
    """Return the format of the extension, or None if it is unknown."""
    return _FORMATS.get(extension_of(path))
