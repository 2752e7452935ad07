"""Texts that look like others and are not equal to them, so that no search finds both."""

from __future__ import annotations

import unicodedata
from typing import Any

from velocity.py.cli.transfer.summary import Place

_NO_BREAK = "\u00a0\u202f"
_ENDS = " \t" + _NO_BREAK
_SPACES = str.maketrans(dict.fromkeys(_NO_BREAK, " "))


def usual(text: str) -> str:
    """As it is typed: no spaces around it, no no-break spaces, accents as part of their letters."""
    if text[:1] not in _ENDS and text[-1:] not in _ENDS and text.isascii():
        return text
    return unicodedata.normalize("NFC", text.translate(_SPACES)).strip(_ENDS)


class Spelling:
    """Mends such texts in the documents of a file, or counts them."""

    def __init__(self, mends: bool) -> None:
        self._mends = mends
        self._count = 0
        self._first = ""

    def checked(self, place: Place, fields: dict[str, Any]) -> dict[str, Any]:
        """The document, mended where that is wanted."""
        if self._mends:
            return {usual(name): _mended(value) for name, value in fields.items()}
        for name, value in fields.items():
            if odd := _odd(value):
                self._count += 1
                self._first = self._first or f"{place}, field {name!r}: {odd!a}"
        return fields

    def notes(self) -> list[str]:
        if not self._count:
            return []
        return [
            f"{self._count} fields have texts with spaces around them, no-break spaces or accents "
            "beside their letters, which a search for the usual spelling does not find; --clean "
            f"mends them (first: {self._first})"
        ]


def _mended(value: Any) -> Any:
    if isinstance(value, str):
        return usual(value)
    if isinstance(value, list):
        return [_mended(item) for item in value]
    if isinstance(value, dict):
        return {usual(name): _mended(item) for name, item in value.items()}
    return value


def _odd(value: Any) -> str:
    """The first text in a value that is not as usual, or ""."""
    if isinstance(value, str):
        return value if usual(value) != value else ""
    if isinstance(value, (list, dict)):
        items = value.values() if isinstance(value, dict) else value
        return next(filter(None, map(_odd, items)), "")
    return ""
