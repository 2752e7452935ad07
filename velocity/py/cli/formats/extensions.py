"""What the name of a file says of its format."""

from __future__ import annotations

from velocity.py.cli.formats.compressions import ENDINGS

_FORMATS = {
    **dict.fromkeys(("json", "jsonl", "ndjson"), "json"),
    **dict.fromkeys(("yaml", "yml"), "yaml"),
    **dict.fromkeys(("tsv", "tab"), "tsv"),
    **dict.fromkeys(("arrow", "feather"), "arrow"),
    **dict.fromkeys(("sqlite", "sqlite3"), "sqlite"),
    **{name: name for name in ("csv", "xlsx", "parquet", "bson", "msgpack")},
}


def format_of(path: str) -> str | None:
    """The format that a name ends with, but for a compression; None if it says nothing."""
    parts = path.lower().split(".")
    while len(parts) > 1 and parts[-1] in ENDINGS:
        parts.pop()
    return _FORMATS.get(parts[-1]) if len(parts) > 1 else None
