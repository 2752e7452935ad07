"""Argument checks and their errors. Each call checks an argument once."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.foreign import Default, plain


def as_object(what: str, fields: Any, default: Default | None = None) -> Mapping[Any, Any]:
    """Return `fields` as a Mapping, converting it if necessary. Raises SchemaError."""
    mapping = fields if isinstance(fields, Mapping) else plain(fields, default)
    if not isinstance(mapping, Mapping):
        kind = type(fields).__name__
        raise SchemaError(f"{what} must be a dict or another Mapping, not {kind!r}")
    return mapping


def each(items: Iterable[Any], verb: str, what: str) -> Iterator[Any]:
    """Return an iterator over the argument of `verb`_many. Rejects a single str."""
    if isinstance(items, str):
        raise SchemaError(f"{verb}_many takes an iterable of {what}, not one str; use {verb}")
    try:
        return iter(items)
    except TypeError:
        kind = type(items).__name__
        raise SchemaError(f"{verb}_many takes an iterable of {what}, not {kind}") from None


def name_bytes(name: Any, size_max: int) -> bytes:
    """Validate a collection's name and return it as UTF-8."""
    if not isinstance(name, str):
        raise SchemaError(f"a collection's name must be a str, not {type(name).__name__}")
    try:
        encoded = name.encode()
    except UnicodeEncodeError:
        raise SchemaError(
            f"a collection's name must be encodable in UTF-8, {name!r:.80} is not"
        ) from None
    if not 1 <= len(encoded) <= size_max or b"\0" in encoded:
        raise SchemaError(
            f"a collection's name must have 1 to {size_max} bytes of UTF-8 and no NUL, "
            f"not {name!r:.80}"
        )
    return encoded
