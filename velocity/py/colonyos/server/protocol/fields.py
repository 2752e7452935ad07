"""Typed access to the fields of a JSON object that a client sent."""

from __future__ import annotations

from typing import Any, TypeVar

from velocity._core.errors import SchemaError
from velocity.py.colonyos.serialization.json_kinds import wrong
from velocity.py.colonyos.serialization.json_object import J
from velocity.py.colonyos.serialization.json_values import read_json
from velocity.py.colonyos.storage.store import check_text

T = TypeVar("T")

NESTING_MAX = 100  # levels of arrays and objects


class Fields:
    """As in Go, an absent or null field has its zero value. A wrong type raises SchemaError."""

    def __init__(self, values: dict[str, Any]) -> None:
        self.values = values

    def text(self, name: str) -> str:
        value = self._typed(name, str)
        check_text(value, name)
        return value

    def integer(self, name: str) -> int:
        value = self._typed(name, int)
        if not -(2**63) <= value < 2**63:
            raise SchemaError(f"{name} must fit in 64 bits")
        return value

    def flag(self, name: str) -> bool:
        return self._typed(name, bool)

    def array(self, name: str) -> list[Any]:
        return self._typed(name, list)

    def mapping(self, name: str) -> dict[str, Any]:
        return self._typed(name, dict)

    def object(self, name: str, kind: type[J]) -> J:
        """Return a field that holds a ColonyOS object. Unlike the others, it is required."""
        if self.values.get(name) is None:
            raise SchemaError(f"the message has no {name}")
        return kind.read(self.mapping(name), True)

    def _typed(self, name: str, kind: type[T]) -> T:
        value = self.values.get(name)
        if value is None:
            return kind()
        if type(value) is not kind:
            wrong(name, kind, value)
        return value


def read_fields(text: bytes, what: str) -> Fields:
    """Parse a JSON object. Raises SchemaError."""
    values = read_json(text, what)
    if type(values) is not dict:
        wrong(what, dict, values)
    if text.count(b"[") + text.count(b"{") > NESTING_MAX and _is_too_deep(values):
        raise SchemaError(f"{what} must not be nested more than {NESTING_MAX} levels deep")
    return Fields(values)


def _is_too_deep(values: dict[str, Any]) -> bool:
    level: list[Any] = [values]
    for _ in range(NESTING_MAX):
        level = [
            child
            for parent in level
            for child in (parent.values() if type(parent) is dict else parent)
            if type(child) in (dict, list)
        ]
    return bool(level)
