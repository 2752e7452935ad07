"""Derives schema fields from a dataclass, pydantic model, msgspec Struct or TypedDict."""

import collections.abc
import dataclasses
import typing
from collections.abc import Iterator, Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal, NamedTuple, Union, get_args, get_origin

from velocity._core.errors import SchemaError
from velocity.py.schema.field_type import FieldType
from velocity.py.schema.stored import NATIVE, codec_of, is_pydantic
from velocity.py.schema.text_types import TEXT_TYPES

_SETTINGS = ("indexed", "unique", "fulltext", "required", "type")
_QUALIFIERS = ("Final", "NotRequired", "ReadOnly", "Required")
_FACTORIES: tuple[Any, ...] = (list, dict, tuple, set, str, bytes, int, float, bool)
# Order matters: a bool is an int, and a str is a Sequence.
_TYPES: tuple[tuple[Any, FieldType], ...] = (
    (bool, FieldType.BOOL),
    (int, FieldType.INT),
    (float, FieldType.FLOAT),
    (str, FieldType.STRING),
    (bytes, FieldType.BYTES),
    (datetime, FieldType.TIME),
    (tuple(TEXT_TYPES), FieldType.STRING),
    ((list, tuple, set, frozenset, collections.abc.Sequence), FieldType.ARRAY),
    ((dict, collections.abc.Mapping), FieldType.OBJECT),
)
_NATIVE_TYPES = {Decimal: FieldType.DECIMAL, timedelta: FieldType.DECIMAL, date: FieldType.DATE}
_CONSTRAINED = {  # pydantic's names
    **dict.fromkeys(("PastDate", "FutureDate"), date),
    **dict.fromkeys(("AwareDatetime", "NaiveDatetime", "PastDatetime", "FutureDatetime"), datetime),
}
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
    try:
        declared = declared_fields(model)
    except NameError as error:
        raise SchemaError(
            f"cannot resolve the type annotations of {model.__name__}: {error}"
        ) from None
    for field in declared:
        settings = {key: value for key, value in field.settings.items() if key in _SETTINGS}
        optional = False
        default = NATIVE.encode(_default_of(field))
        if "type" not in settings:
            try:
                settings["type"], optional = _type_of(field.name, field.hint)
            except SchemaError:
                if dataclasses.is_dataclass(model) or not is_pydantic(model):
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


def declared_fields(model: Any) -> list[_Declared]:
    if dataclasses.is_dataclass(model) and isinstance(model, type):
        hints = hints_of(model, extras=False)
        return [
            _Declared(
                each.name, hints[each.name], each.default, each.default_factory, each.metadata
            )
            for each in dataclasses.fields(model)
        ]
    missing = dataclasses.MISSING
    if is_typed_dict(model):
        hints = hints_of(model, extras=False)
        required = required_keys(model)
        return [
            _Declared(name, hint, missing if name in required else None)
            for name, hint in hints.items()
        ]
    if hasattr(model, "__struct_fields__"):
        import msgspec

        config = model.__struct_config__
        tags = [] if config.tag is None else [(config.tag_field, type(config.tag), config.tag)]
        return [_Declared(*tag) for tag in tags] + [
            _Declared(
                each.encode_name,
                each.type,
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
        f"model must be a dataclass, pydantic model, msgspec Struct or TypedDict, got {model!r:.80}"
    )


def hints_of(model: Any, extras: bool = True) -> dict[str, Any]:
    """Return a class's type hints. Resolves self-references of classes defined in a function."""
    try:
        return typing.get_type_hints(model, include_extras=extras)
    except NameError:
        itself = {model.__name__: model}
        return typing.get_type_hints(model, localns=itself, include_extras=extras)


def is_typed_dict(model: Any) -> bool:
    """Like typing.is_typeddict, which does not recognize those of typing_extensions."""
    return isinstance(model, type) and issubclass(model, dict) and hasattr(model, "__total__")


def is_qualified(hint: Any) -> bool:
    """Whether a hint only wraps its first argument. It may be from typing_extensions."""
    origin = get_origin(hint)
    return origin is Annotated or getattr(origin, "_name", None) in _QUALIFIERS


def unconstrained(kind: type) -> type:
    """Return the class of the values of a type such as `pydantic.PastDate`."""
    return _CONSTRAINED.get(kind.__name__, kind) if kind.__module__ == "pydantic.types" else kind


def required_keys(model: Any) -> set[str]:
    """Return the required keys of a TypedDict.

    `__required_keys__` alone is wrong for string annotations, as with `from __future__ import
    annotations`.
    """
    hints = hints_of(model)
    qualifiers = {name: getattr(get_origin(hint), "_name", "") for name, hint in hints.items()}
    required = {name for name in model.__required_keys__ if qualifiers.get(name) != "NotRequired"}
    return required | {name for name, word in qualifiers.items() if word == "Required"}


def _default_of(field: _Declared) -> Any:
    """Return the field's default, or None if it has no constant one."""
    if field.default is not dataclasses.MISSING:
        return field.default
    return field.factory() if field.factory in _FACTORIES else None


def _has_naive_default(field: _Declared) -> bool:
    if isinstance(field.default, datetime):
        return field.default.tzinfo is None
    return field.factory in (datetime.now, datetime.today, datetime.utcnow)


def _type_of(name: str, hint: Any) -> tuple[FieldType, bool]:
    """Return the field type for a type hint, and whether the hint allows None."""
    if is_qualified(hint):
        return _type_of(name, get_args(hint)[0])
    if get_origin(hint) is Union:
        kinds = [_type_of(name, part)[0] for part in get_args(hint) if part is not type(None)]
        return _one_of(name, hint, set(kinds)), type(None) in get_args(hint)
    if get_origin(hint) is Literal:
        values = get_args(hint)
        kinds = [_type_of(name, type(value))[0] for value in values if value is not None]
        return _one_of(name, hint, set(kinds)), None in values
    if hasattr(hint, "__supertype__"):  # a NewType
        return _type_of(name, hint.__supertype__)
    plain = get_origin(hint) or hint
    if not isinstance(plain, type):
        raise _unknown(name, hint)
    if issubclass(plain, Enum) and not issubclass(plain, (str, int)):
        kinds = [_type_of(name, type(member.value))[0] for member in plain]
        return _one_of(name, hint, set(kinds)), False
    if (kind := _type_of_class(plain)) is None:
        raise _unknown(name, hint)
    return kind, False


def _type_of_class(plain: type) -> FieldType | None:
    """Return the field type for the instances of a class, or None if there is none."""
    if plain.__name__ == "NaiveDatetime":
        return FieldType.NAIVE_TIME
    if (plain := unconstrained(plain)) in _NATIVE_TYPES:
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
    has_native = any(each in (bytes, datetime) for each in get_args(field.hint))
    if has_native or not set(names) <= {*_JSON_TYPES, "null"}:
        raise _unknown(field.name, field.hint)
    kinds = {_JSON_TYPES[name] for name in names if name != "null"}
    return _one_of(field.name, field.hint, kinds), "null" in names


def _one_of(name: str, hint: Any, kinds: set[FieldType]) -> FieldType:
    if kinds == {FieldType.INT, FieldType.FLOAT}:
        return FieldType.FLOAT
    if kinds == {FieldType.INT, FieldType.DECIMAL}:
        return FieldType.DECIMAL
    if len(kinds) != 1:
        raise _unknown(name, hint)
    return kinds.pop()


def _unknown(name: str, hint: Any) -> SchemaError:
    return SchemaError(
        f"field {name!r}: cannot derive a field type from {hint!r}. Specify one, for "
        f"example with field(metadata={{'type': FieldType.OBJECT}})"
    )
