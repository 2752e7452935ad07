"""Implements --clean, which normalizes the spaces and accents of strings."""

import unicodedata
from typing import Any

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option

_NO_BREAK = "\u00a0\u202f"
_WHITESPACE = " \t" + _NO_BREAK
_SPACES = str.maketrans(dict.fromkeys(_NO_BREAK, " "))


def normalized(text: str) -> str:
    """Strip surrounding spaces, replace no-break spaces and compose accents (NFC)."""
    if text[:1] not in _WHITESPACE and text[-1:] not in _WHITESPACE and text.isascii():
        return text
    return unicodedata.normalize("NFC", text.translate(_SPACES)).strip(_WHITESPACE)


def _normalized_value(value: Any) -> Any:
    if isinstance(value, str):
        return normalized(value)
    if isinstance(value, list):
        return [_normalized_value(item) for item in value]
    if isinstance(value, dict):
        return cleaned(value)
    return value


def cleaned(fields: dict[Any, Any]) -> dict[str, Any]:
    """Return a document with normalized names and values. Raises InputError."""
    result = {}
    for name, value in fields.items():
        key = _normalized_value(name)
        if key in result:
            raise InputError(
                f"{option('clean', True)} would merge two fields into {key!r:.80}. Rename one of "
                "them"
            )
        result[key] = _normalized_value(value)
    return result
