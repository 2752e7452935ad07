"""Validates a blueprint's specification with the subset of JSON Schema that ColonyOS checks."""

from collections.abc import Hashable
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.colonyos.serialization.json_values import comparable
from velocity.py.colonyos.types.blueprint import SchemaProperty, ValidationSchema

_Path = tuple[str | int, ...]

_TYPES: dict[str, type | tuple[type, ...]] = {
    "string": str,
    "number": (int, float),
    "boolean": bool,
    "object": dict,
    "array": (list, tuple),
}


def check_spec(spec: dict[str, Any], schema: ValidationSchema) -> None:
    """Raise SchemaError unless the specification matches the schema."""
    for key in schema.required:
        if key not in spec:
            raise SchemaError(f"required field {key!r:.80} is missing from the blueprint's spec")
    _Checker().check_object(spec, schema.properties, ())


class _Checker:
    """Takes time in proportion to the size of the value plus that of the schema."""

    def __init__(self) -> None:
        self._enums: dict[int, set[Hashable]] = {}  # by the id() of a SchemaProperty

    def check_object(
        self, values: dict[str, Any], properties: dict[str, SchemaProperty], path: _Path
    ) -> None:
        for key, value in values.items():
            if key in properties:
                self._check(value, properties[key], (*path, key))

    def _check(self, value: Any, schema: SchemaProperty, path: _Path) -> None:
        kind = schema.type
        if kind in _TYPES and (
            not isinstance(value, _TYPES[kind]) or isinstance(value, bool) != (kind == "boolean")
        ):
            raise _mismatch(path, f"{'an' if kind[0] in 'ao' else 'a'} {kind}", value)
        if schema.enum and comparable(value) not in self._allowed(schema):
            raise _mismatch(path, f"one of {schema.enum!r:.200}", value)
        if kind == "object":
            self.check_object(value, schema.properties, path)
        elif kind == "array" and schema.items is not None:
            for at, item in enumerate(value):
                self._check(item, schema.items, (*path, at))

    def _allowed(self, schema: SchemaProperty) -> set[Hashable]:
        if id(schema) not in self._enums:
            self._enums[id(schema)] = set(map(comparable, schema.enum))
        return self._enums[id(schema)]


def _mismatch(path: _Path, expected: str, value: Any) -> SchemaError:
    name = "".join(f"[{each}]" if isinstance(each, int) else f".{each}" for each in path)[1:]
    return SchemaError(f"field {name!r:.200} must be {expected}, got {value!r:.80}")
