"""Typed access to the fields of a JSON object that a client sent."""

from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.colonyos.serialization.json_keys import Keys, fold
from velocity.py.colonyos.serialization.json_kinds import wrong
from velocity.py.colonyos.serialization.json_object import JSONObject
from velocity.py.colonyos.server.protocol.decoding import decode_object

_LOWER_CASE = Keys({})


class Fields:
    """As in Go, an absent or null field has its zero value. A wrong type raises SchemaError."""

    def __init__(self, values: dict[str, Any]) -> None:
        self.values = values

    def text(self, name: str) -> str:
        return self._typed(name, str)

    def integer(self, name: str) -> int:
        return self._typed(name, int)

    def flag(self, name: str) -> bool:
        return self._typed(name, bool)

    def array(self, name: str) -> list[Any]:
        return self._typed(name, list)

    def mapping(self, name: str) -> dict[str, Any]:
        return self._typed(name, dict)

    def object[J: JSONObject](self, name: str, kind: type[J]) -> J:
        """Return a field that holds a ColonyOS object. Unlike the others, it is required."""
        if self.values.get(name) is None:
            raise SchemaError(f"the message has no {name}")
        return kind.read(self.mapping(name), True)

    def _typed[T](self, name: str, kind: type[T]) -> T:
        value = self.values.get(name)
        if value is None:
            return kind()
        if type(value) is not kind:
            wrong(name, kind, value)
        return value


def read_fields(text: bytes, what: str) -> Fields:
    """Parse a JSON object, and convert its own keys to lower case. Raises SchemaError."""
    values = decode_object(text, what)
    keys = "".join(values)
    return Fields(values if keys == fold(keys) else _LOWER_CASE.matched(values))
