"""Applies --null and --types to the fields of formats whose values already have types."""

from __future__ import annotations

from typing import Any

from velocity.py.formats.options import ALL_COLUMNS, ReadOptions
from velocity.py.formats.tabular.cells import converter, mismatch, text_of


class Retyping:
    """Converts the top-level fields of documents."""

    def __init__(self, options: ReadOptions) -> None:
        self._options = options._replace(guess=True)  # --no-guess must not make strings of them
        self._unseen = options.types.keys() - {ALL_COLUMNS}

    def applied(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Return the converted document. Raises InputError if a value does not have its type."""
        if not self._options.types and not self._options.nulls:
            return fields
        self._unseen -= fields.keys()
        return {name: self._converted(name, value) for name, value in fields.items()}

    def notes(self) -> list[str]:
        return [f"--types: no document has a field {name!r}" for name in sorted(self._unseen)]

    def _converted(self, name: str, value: Any) -> Any:
        options, is_text = self._options, isinstance(value, str)
        type = options.type_of(name)
        is_scalar = isinstance(value, (str, int, float))
        if value is None or (is_scalar and text_of(value).strip() in options.nulls):
            return None
        if type == "auto" or (type == "json" and not is_text):
            return value
        if type == "string":
            return text_of(value)
        if not (text := text_of(value).strip()):
            return None
        mark = (options.decimal if is_text else None) or "."
        try:
            return converter(type, mark, options.dates)(text)
        except ValueError:
            raise mismatch(name, type, text) from None
