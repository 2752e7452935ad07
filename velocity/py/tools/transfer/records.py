"""The export record of a document: {"collection": ..., "id": ..., "fields": {...}}.

It also has "expires" if the document has a TTL.
"""

from datetime import UTC, datetime, timedelta
from typing import Any

from velocity._core.document import Document
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import Wrappers, from_plain, parse_time, to_plain

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def record_of(collection: str, document: Document, binary: bool = False) -> dict[str, Any]:
    """Describe a document. binary: the format has bytes and all floats, as msgpack does."""
    fields = {name: to_plain(value, binary) for name, value in document.fields.items()}
    record: dict[str, Any] = {"collection": collection, "id": document.id, "fields": fields}
    if document.expires is not None:
        record["expires"] = document.expires.isoformat()
    return record


def expiry_of(expires: Any) -> int:
    """Convert a string (export) or a $time (scan --meta) to ns since 1970, and None to 0."""
    if expires is None:
        return 0
    try:
        instant = parse_time(expires) if isinstance(expires, str) else from_plain(expires)
        ns = (instant - EPOCH) // timedelta(microseconds=1) * 1000
    except TypeError, ValueError, InputError:
        raise InputError(f"expires must be an RFC 3339 datetime, got {expires!r:.80}") from None
    if ns >= 1 << 63:
        raise InputError(f"expires must be no later than 2262-04-11, got {expires!r}")
    return max(ns, 1)


def fields_of(plain: dict[str, Any], wrappers: Wrappers) -> dict[str, Any]:
    """Unwrap a document's values. The document itself is never a wrapper."""
    return {name: from_plain(value, wrappers) for name, value in plain.items()}
