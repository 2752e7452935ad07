"""Adjusts imported fields: names with a dot, and --null and --types on values that have types."""

from __future__ import annotations

from typing import Any

from velocity.py.formats.errors import InputError
from velocity.py.formats.options import ALL_COLUMNS, ReadOptions
from velocity.py.formats.tabular.cells import converter, mismatch, text_of

NAMES_SHOWN = 10


class Nesting:
    """Converts the dotted names of documents to nested fields if enabled, else reports them."""

    def __init__(self, enabled: bool) -> None:
        self._enabled = enabled
        self._dotted: dict[str, None] = {}

    def applied(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Return a document, nested if enabled. Raises InputError if two fields conflict."""
        dotted = [name for name in fields if isinstance(name, str) and "." in name]
        paths = {name for name in dotted if self._enabled and all(name.split("."))}
        if len(self._dotted) <= NAMES_SHOWN:
            self._dotted |= dict.fromkeys(name for name in dotted if name not in paths)
        if not paths:
            return fields
        document = {name: value for name, value in fields.items() if name not in paths}
        for name in filter(paths.__contains__, dotted):
            _place(document, name, fields[name])
        return document

    def notes(self) -> list[str]:
        if not self._dotted:
            return []
        names = [f"{name!r:.80}" for name in list(self._dotted)[:NAMES_SHOWN]]
        listing = ", ".join([*names, "..."] if len(self._dotted) > NAMES_SHOWN else names)
        can_nest = any(all(name.split(".")) for name in self._dotted)
        advice = "Use --nest to import them as nested fields" if can_nest else "Rename them"
        return [f"queries cannot reach fields whose names contain a dot ({listing}). {advice}"]


def _place(document: dict[str, Any], name: str, value: Any) -> None:
    """Store a value at its path. Where two fields overlap, one of them must be null."""
    *parents, last = name.split(".")
    inner: Any = document
    for parent in parents:
        if inner.get(parent) is None:
            inner[parent] = {}
        if not isinstance(inner := inner[parent], dict):
            break
    if isinstance(inner, dict) and inner.get(last) is None:
        inner[last] = value
    elif value is not None:
        raise InputError(f"--nest: {name!r:.80} overlaps another field. Rename one of them")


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
