"""Dicts and types. The field operators accept names that contain `.` or `$`."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from velocity.py.language.decimal_math import is_numeric
from velocity.py.language.expressions.registry import Expression, Scope, form, operator
from velocity.py.language.expressions.values import MISSING, Fields, fail, is_nullish, kind_of
from velocity.py.values.native import is_naive

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

_INT32 = range(-(1 << 31), 1 << 31)
_TYPES: dict[type, str] = {
    type(None): "null", bool: "bool", float: "double", str: "string", dict: "object",
    list: "array", bytes: "binData", date: "naive_date", Decimal: "decimal",
}  # fmt: skip


def type_of(value: Any) -> str:
    """Return the MongoDB type name. An int is "int" if it fits 32 bits, otherwise "long"."""
    if value is MISSING:
        return "missing"
    if type(value) is int:
        return "int" if value in _INT32 else "long"
    if type(value) is datetime:
        return "naive_time" if is_naive(value) else "date"
    return _TYPES.get(type(value), "regex")


@operator("$type", nulls=False)
def type_name(_location: str, value: Any) -> str:
    """One of `double string object array binData bool date null int long decimal naive_date
    naive_time regex missing`.
    """
    return type_of(value)


@operator("$isNumber", nulls=False)
def is_a_number(_location: str, value: Any) -> bool:
    """True for integers, floats and decimals."""
    return is_numeric(value)


@form("$literal", "value")
def literal(compiler: Compiler, argument: Any) -> Expression:
    """The value, unevaluated."""
    return compiler.constant(argument)


@operator("$mergeObjects", nulls=False)
def merge_objects(location: str, *values: Any) -> Any:
    """Merges dicts, or one list of dicts, ignoring `None`. The last value wins."""
    if len(values) == 1 and isinstance(values[0], list):
        values = tuple(values[0])
    merged: dict[str, Any] = {}
    for value in values:
        if not is_nullish(value):
            if not isinstance(value, dict):
                fail(location, f"expected a dict, got {kind_of(value)}")
            merged.update(value)
    return merged


@operator("$objectToArray")
def object_to_array(location: str, value: Any) -> list[Any]:
    """Dict to list of `{k, v}`."""
    if not isinstance(value, dict):
        fail(location, f"expected a dict, got {kind_of(value)}")
    return [{"k": name, "v": item} for name, item in value.items()]


@operator("$arrayToObject")
def array_to_object(location: str, value: Any) -> dict[str, Any]:
    """List of `{k, v}` or `[name, value]` to dict."""
    if not isinstance(value, list):
        fail(location, f"expected a list, got {kind_of(value)}")
    made: dict[str, Any] = {}
    of_pairs = bool(value) and isinstance(value[0], list)
    for item in value:
        if of_pairs and isinstance(item, list) and len(item) == 2:
            name, inner = item
        elif not of_pairs and isinstance(item, dict) and item.keys() == {"k", "v"}:
            name, inner = item["k"], item["v"]
        else:
            fail(
                location,
                f"elements must be all {{k, v}} dicts or all [name, value] pairs, got {item!r:.80}",
            )
        if not isinstance(name, str) or "\0" in name:
            fail(
                location, f"a field name must be a string without NUL characters, got {name!r:.80}"
            )
        made[name] = inner
    return made


def _field_name(compiler: Compiler, field: Any) -> Expression:
    """Compile a field name, which is a literal or an operator expression."""
    if isinstance(field, str):
        if field.startswith("$"):
            compiler.fail(
                f"field must be a name, got the path {field!r}. Use {{'$literal': {field!r}}} "
                "for a name that starts with '$'"
            )
        return compiler.constant(field)
    if not isinstance(field, Mapping):
        compiler.fail(f"field must be a string, got {kind_of(field)}")
    return compiler.at("field").expression(field)


def _checked_name(location: str, name: Any) -> str:
    if not isinstance(name, str):
        fail(location, f"field must be a string, got {kind_of(name)}")
    return name


@form("$getField", "{field, input?}")
def get_field(compiler: Compiler, argument: Any) -> Expression:
    """Reads a field, by default of the document. Also accepts the name alone."""
    if not isinstance(argument, Mapping) or any(str(name).startswith("$") for name in argument):
        argument = {"field": argument}
    spec = compiler.parts(argument, ("field",), ("input",))
    name = compiler.at("field").expression(spec["field"])
    source = compiler.at("input").expression(spec.get("input", "$$CURRENT"))
    location = compiler.location

    def get(document: Fields, scope: Scope) -> Any:
        key = _checked_name(location, name(document, scope))
        value = source(document, scope)
        if value is None:
            return None
        return value.get(key, MISSING) if isinstance(value, dict) else MISSING

    return get


def _changing(compiler: Compiler, spec: Mapping[str, Any], value: Expression) -> Expression:
    name = _field_name(compiler, spec["field"])
    source = compiler.at("input").expression(spec["input"])
    location = compiler.location

    def change(document: Fields, scope: Scope) -> Any:
        key = _checked_name(location, name(document, scope))
        old = source(document, scope)
        if is_nullish(old):
            return None
        if not isinstance(old, dict):
            fail(location, f"input must be a dict, got {kind_of(old)}")
        new = value(document, scope)
        if new is not MISSING:
            return {**old, key: new}
        return {each: inner for each, inner in old.items() if each != key}

    return change


@form("$setField", "{field, input, value}")
def set_field(compiler: Compiler, argument: Any) -> Expression:
    """Sets a field."""
    spec = compiler.parts(argument, ("field", "input", "value"))
    return _changing(compiler, spec, compiler.at("value").expression(spec["value"]))


@form("$unsetField", "{field, input}")
def unset_field(compiler: Compiler, argument: Any) -> Expression:
    """Removes a field."""
    spec = compiler.parts(argument, ("field", "input"))
    return _changing(compiler, spec, lambda _document, _scope: MISSING)


def _bson_size(value: Any) -> int:
    """Return the size of a value in BSON, in bytes."""
    if value is None:
        return 0
    if isinstance(value, bool):
        return 1
    if isinstance(value, int):
        return 4 if value in _INT32 else 8
    if isinstance(value, str):
        return 5 + len(value.encode())
    if isinstance(value, bytes):
        return 5 + len(value)
    if isinstance(value, dict):
        return 5 + sum(2 + len(name.encode()) + _bson_size(item) for name, item in value.items())
    if isinstance(value, list):
        return 5 + sum(2 + len(str(at)) + _bson_size(item) for at, item in enumerate(value))
    return 16 if isinstance(value, Decimal) else 8


@operator("$bsonSize")
def bson_size(location: str, value: Any) -> int:
    """Size of a dict as BSON."""
    if not isinstance(value, dict):
        fail(location, f"expected a dict, got {kind_of(value)}")
    return _bson_size(value)


@operator("$binarySize")
def binary_size(location: str, value: Any) -> int:
    """Size of bytes or a UTF-8 string."""
    if isinstance(value, bytes):
        return len(value)
    if not isinstance(value, str):
        fail(location, f"expected a string or bytes, got {kind_of(value)}")
    return len(value.encode())
