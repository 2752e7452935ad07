"""Derives schema fields from a dataclass, pydantic model, msgspec Struct or TypedDict."""

import dataclasses
from collections.abc import Iterator, Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from types import NoneType
from typing import Any, NamedTuple

from velocity._core.errors import SchemaError
from velocity.py.schema import hints
from velocity.py.schema.field_type import FieldType
from velocity.py.schema.stored import NATIVE, codec_of
from velocity.py.schema.text_types import TEXT_TYPES

_SETTINGS = ("indexed", "unique", "fulltext", "required", "type")
_FACTORIES: tuple[Any, ...] = (list, dict, tuple, set, str, bytes, int, float, bool)
# Order matters: a bool is an int.
_TYPES: tuple[tuple[Any, FieldType], ...] = (
    (bool, FieldType.BOOL),
    (int, FieldType.INT),
    (float, FieldType.FLOAT),
    (str, FieldType.STRING),
    ((bytes, bytearray), FieldType.BYTES),
    (datetime, FieldType.TIME),
    (tuple(TEXT_TYPES), FieldType.STRING),
    (Mapping, FieldType.OBJECT),
)
_NATIVE_TYPES = {Decimal: FieldType.DECIMAL, timedelta: FieldType.DECIMAL, date: FieldType.DATE}
_JSON_TYPES = {
    "string": FieldType.STRING,
    "integer": FieldType.INT,
    "number": FieldType.FLOAT,
    "array": FieldType.ARRAY,
}


class _Declared(NamedTuple):
    """A field of a model. It has no default if `default` and `factory` are both MISSING."""

    name: str
    hint: Any
    default: Any = dataclasses.MISSING
    factory: Any = dataclasses.MISSING
    settings: Mapping[str, Any] = {}


def model_fields(model: type) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each field's name and its add_field arguments. Raises SchemaError if unsupported."""
    for field in declared_fields(model):
        settings = {key: value for key, value in field.settings.items() if key in _SETTINGS}
        optional = False
        default = NATIVE.encode(_default_of(field))
        if "type" not in settings:
            try:
                settings["type"], optional = _type_of(model, field)
            except SchemaError:
                if not isinstance(getattr(model, "model_fields", None), dict):
                    raise
                settings["type"], optional = _json_type_of(model, field)
                if default is not None:
                    default = codec_of(model).dump_field(field.name, default, NATIVE)
            if settings["type"] is FieldType.TIME and _has_naive_default(field):
                settings["type"] = FieldType.NAIVE_TIME
        if "required" not in settings:
            has_default = default is not None or field.default is None
            settings["required"] = not optional and not has_default
        yield field.name, {**settings, "default": default}


def declared_fields(hint: Any) -> list[_Declared]:
    """Return the fields of a model, which may have type arguments. Raises SchemaError."""
    found = hints.members(hint)
    member = found[0] if len(found) == 1 else None
    model, missing = hints.class_of(member), dataclasses.MISSING
    if dataclasses.is_dataclass(model):
        declared = hints.field_hints(member)
        return [
            _Declared(
                each.name, declared[each.name], each.default, each.default_factory, each.metadata
            )
            for each in dataclasses.fields(model)
        ]
    if hints.is_typed_dict(model):
        required = hints.required_keys(member)
        return [
            _Declared(name, hint, missing if name in required else None)
            for name, hint in hints.field_hints(member).items()
        ]
    if hasattr(model, "__struct_fields__"):
        import msgspec

        config, declared = model.__struct_config__, hints.field_hints(member)
        tags = [] if config.tag is None else [(config.tag_field, type(config.tag), config.tag)]
        return [_Declared(*tag) for tag in tags] + [
            _Declared(
                each.encode_name,
                declared[each.name],
                missing if each.default is msgspec.NODEFAULT else each.default,
                missing if each.default_factory is msgspec.NODEFAULT else each.default_factory,
            )
            for each in msgspec.structs.fields(model)
        ]
    if isinstance(getattr(model, "model_fields", None), dict):
        return [
            _Declared(
                name,
                each.annotation,
                missing if each.is_required() or each.default_factory else each.default,
                each.default_factory or missing,
                each.json_schema_extra if isinstance(each.json_schema_extra, dict) else {},
            )
            for name, each in model.model_fields.items()
        ]
    raise SchemaError(
        f"model must be a dataclass, pydantic model, msgspec Struct or TypedDict, got {hint!r:.80}"
    )


def _default_of(field: _Declared) -> Any:
    """Return the field's default, or None if it has no constant one."""
    if field.default is not dataclasses.MISSING:
        return field.default
    return field.factory() if field.factory in _FACTORIES else None


def _has_naive_default(field: _Declared) -> bool:
    if isinstance(field.default, datetime):
        return field.default.tzinfo is None
    return field.factory in (datetime.now, datetime.today, datetime.utcnow)


def _type_of(model: Any, field: _Declared) -> tuple[FieldType, bool]:
    """Return the field type for a field's hint, and whether the hint allows None."""
    kinds = set()
    for member in hints.members(field.hint):
        if hints.is_unresolved(member):
            raise hints.unknown_hint(model, field.name, member)
        for plain in _classes_of(member):
            if plain is not NoneType:
                kinds.add(plain and _type_of_class(plain))
    if None in kinds:
        raise _unknown(field.name, field.hint)
    return _one_of(field.name, field.hint, kinds), hints.accepts_none(field.hint)


def _classes_of(member: Any) -> list[Any]:
    """Return the class of a member, or the classes of the stored values that it enumerates."""
    kind, values = hints.class_of(member), hints.literal_values(member)
    if kind is not None and issubclass(kind, Enum) and not issubclass(kind, (str, int)):
        values = tuple(kind)
    return [type(each.value if isinstance(each, Enum) else each) for each in values] or [kind]


def _type_of_class(plain: type) -> FieldType | None:
    """Return the field type for the instances of a class, or None if there is none."""
    if hints.is_list(plain):
        return FieldType.ARRAY
    if plain.__name__ == "NaiveDatetime":
        return FieldType.NAIVE_TIME
    if (plain := hints.unconstrained(plain)) in _NATIVE_TYPES:
        return _NATIVE_TYPES[plain]
    for known, kind in _TYPES:
        if issubclass(plain, known):
            return kind
    is_struct = dataclasses.is_dataclass(plain) or hasattr(plain, "__struct_fields__")
    return FieldType.OBJECT if is_struct or hasattr(plain, "model_fields") else None


def _json_type_of(model: Any, field: _Declared) -> tuple[FieldType, bool]:
    """Like _type_of, for a pydantic field that is stored as in JSON mode."""
    try:
        schema = model.model_json_schema(mode="serialization", by_alias=False)
    except TypeError, RuntimeError:  # pydantic cannot describe one of the fields
        raise _unknown(field.name, field.hint) from None
    if "$ref" in schema:  # a recursive model
        schema = schema["$defs"][schema["$ref"].rpartition("/")[2]]
    described = schema.get("properties", {}).get(field.name, {})
    names = [each.get("type") for each in described.get("anyOf", [described])]
    has_native = any(each in (bytes, datetime) for each in hints.members(field.hint))
    if has_native or not set(names) <= {*_JSON_TYPES, "null"}:
        raise _unknown(field.name, field.hint)
    kinds = {_JSON_TYPES[name] for name in names if name != "null"}
    return _one_of(field.name, field.hint, kinds), "null" in names


def _one_of(name: str, hint: Any, kinds: set[Any]) -> FieldType:
    if kinds == {FieldType.INT, FieldType.FLOAT}:
        return FieldType.FLOAT
    if kinds == {FieldType.INT, FieldType.DECIMAL}:
        return FieldType.DECIMAL
    if len(kinds) != 1:
        raise _unknown(name, hint)
    return FieldType(kinds.pop())


def _unknown(name: str, hint: Any) -> SchemaError:
    return SchemaError(
        f"field {name!r}: cannot derive a field type from {hint!r}. Specify one, for "
        f"example with field(metadata={{'type': FieldType.OBJECT}})"
    )
