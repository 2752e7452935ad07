"""The start of a job's values as valid JSON, which the browser can parse and format."""

import json
from typing import Any

from velocity.py.tools.formats.json_text import to_plain

ELLIPSIS = "…"
STRING_MIN = 64  # characters that are always kept, which is more than a datetime or a decimal has


def shortened(text: str, length: int) -> str:
    return text if len(text) <= length else text[:length] + ELLIPSIS


def previews(length: int, body: Any, result: Any = None, error: Any = None) -> dict[str, str]:
    """Return about `length` characters of each value as JSON. An error message needs no preview."""
    values = {"body": body, "result": result, "error": None if isinstance(error, str) else error}
    return {name: _preview(value, length) for name, value in values.items() if value is not None}


def _preview(value: Any, length: int) -> str:
    return json.dumps(_Budget(length).abridged(to_plain(value)), ensure_ascii=False)


class _Budget:
    """The characters that are left for one preview."""

    def __init__(self, length: int) -> None:
        self._left = length

    def abridged(self, plain: Any) -> Any:
        """Return a copy in which ellipses replace the parts that exceed the budget.

        An object keeps its first field, so a wrapper such as {"$time": ...} stays intact.
        """
        self._left -= len(", ")
        if isinstance(plain, list):
            return self._items(plain)
        if isinstance(plain, dict):
            return self._fields(plain)
        if isinstance(plain, str):
            plain = shortened(plain, max(self._left, STRING_MIN))
        self._left -= len(str(plain))
        return plain

    def _items(self, items: list[Any]) -> list[Any]:
        kept: list[Any] = []
        for item in items:
            if self._left <= 0:
                return [*kept, ELLIPSIS]
            kept.append(self.abridged(item))
        return kept

    def _fields(self, fields: dict[str, Any]) -> dict[str, Any]:
        kept: dict[str, Any] = {}
        for name, value in fields.items():
            if kept and self._left <= 0:
                return kept | {ELLIPSIS: ELLIPSIS}
            key = self.abridged(name)
            kept[key] = self.abridged(value)
        return kept
