"""Strings that look like others but are not equal to them, so that a query misses them."""

import unicodedata
from typing import Any

from velocity._core.plurals import counted
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.transfer.summary import InputPosition

_NO_BREAK = "\u00a0\u202f"
_WHITESPACE = " \t" + _NO_BREAK
_SPACES = str.maketrans(dict.fromkeys(_NO_BREAK, " "))


def normalized(text: str) -> str:
    """Strip surrounding spaces, replace no-break spaces and compose accents (NFC)."""
    if text[:1] not in _WHITESPACE and text[-1:] not in _WHITESPACE and text.isascii():
        return text
    return unicodedata.normalize("NFC", text.translate(_SPACES)).strip(_WHITESPACE)


def has_lookalikes(column: list[Any]) -> bool:
    """Return whether normalization may change a value. It is faster than checking each."""
    kinds = set(map(type, column)) - {type(None)}
    if kinds != {str}:
        return not kinds.isdisjoint((str, list, dict))
    text = "\n".join(["", *filter(None, column), ""])
    suspects = ("\n ", " \n", "\t", *_NO_BREAK)
    return any(each in text for each in suspects) or not unicodedata.is_normalized("NFC", text)


class Normalizer:
    """Normalizes the strings of imported documents if enabled, else counts the lookalikes."""

    def __init__(self, enabled: bool) -> None:
        self._enabled = enabled
        self._count = 0
        self._first = ""

    def checked(self, position: InputPosition, fields: dict[str, Any]) -> dict[str, Any]:
        """Return the document's fields, normalized if enabled."""
        if self._enabled:
            return _normalized_fields(fields)
        for name, value in fields.items():
            if lookalike := _first_lookalike(value):
                self._count += 1
                self._first = self._first or f"{position}, field {name!r}: {lookalike!a:.80}"
        return fields

    def notes(self) -> list[str]:
        if not self._count:
            return []
        fields = counted(self._count, "fields contain", "field contains")
        return [
            f"{fields} surrounding spaces, no-break spaces or combining "
            "accents, so queries for the usual spelling will not match them "
            f"(first: {self._first}). Use {option('clean', True)} to normalize them"
        ]


def _normalized_value(value: Any) -> Any:
    if isinstance(value, str):
        return normalized(value)
    if isinstance(value, list):
        return [_normalized_value(item) for item in value]
    if isinstance(value, dict):
        return _normalized_fields(value)
    return value


def _normalized_fields(fields: dict[Any, Any]) -> dict[str, Any]:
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


def _first_lookalike(value: Any) -> str:
    """Return the first string in a value that normalization would change, or ""."""
    if isinstance(value, str):
        return value if normalized(value) != value else ""
    if isinstance(value, (list, dict)):
        items = value.values() if isinstance(value, dict) else value
        return next(filter(None, map(_first_lookalike, items)), "")
    return ""
