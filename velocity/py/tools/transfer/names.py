"""Adjusts the names of imported fields: --rename, and names with a dot or a leading $."""

from collections.abc import Mapping
from typing import Any

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import named_option
from velocity.py.tools.formats.spelling import option, option_problem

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
        advice = (
            f"Use {option('nest', True)} to import them as nested fields"
            if can_nest
            else f"Rename them with {option('rename')}"
        )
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
        problem = f"{name!r:.80} overlaps another field. Rename one of them"
        raise InputError(option_problem("nest", problem))


def renamed(fields: dict[str, Any], rename: Mapping[str, str]) -> dict[str, Any]:
    """Return a document with the new names. Raises InputError if one cannot be stored."""
    if rename:
        names = [rename.get(name, name) for name in fields]
        fields = dict(zip(names, fields.values()))
        if len(fields) < len(names):
            merged = next(name for name in rename.values() if names.count(name) > 1)
            problem = f"two fields would have the name {merged!r:.80}"
            raise InputError(option_problem("rename", problem))
    for name in fields:
        if type(name) is str and name[:1] == "$":
            remedy = named_option("rename", name, name.lstrip("$ ")[:80] or "amount")
            raise InputError(
                f"top-level field names must not start with $, got {name!r:.80}. Use {remedy}"
            )
    return fields
