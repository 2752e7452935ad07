"""The stored form of instances. Pydantic converts the values that have no form of our own.

A value that documents support stays as it is, and those of text_types.py take their text form.
A timedelta becomes seconds. Inside a pydantic model, any other value is stored as in the model's
JSON mode.
"""

import dataclasses
import re
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cached_property, lru_cache, partial
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.foreign import Default, fields_of, plain
from velocity._core.instances import FOREIGN, INFER, Attributes, Encoder, Origin
from velocity._core.pydantic_schemas import field_schemas, field_validator, schema_nodes
from velocity.py.schema.durations import seconds_of
from velocity.py.schema.text_types import written

PRIMITIVES = frozenset({str, int, float, bool, type(None)})

_NOT_DUMPED = Origin()  # the model has not been serialized in JSON mode, which few values need
# The types of pydantic's core schema that validate their usual stored form as their JSON form.
_PLAIN_NODES = frozenset(
    "model model-fields model-field default nullable definitions definition-ref list dict str int "
    "float bool none literal datetime date decimal uuid".split()
)
_STRINGS_IN_JSON = Decimal, date, datetime, timedelta
_CUSTOM_SETTINGS = "serialization validation_alias serialization_alias custom_init".split()


def is_pydantic(model: Any) -> bool:
    """Whether pydantic validates this class. It cannot restore a field with init=False."""
    if dataclasses.is_dataclass(model):
        is_validated = "__pydantic_validator__" in getattr(model, "__dict__", ())
        return is_validated and all(each.init for each in dataclasses.fields(model))
    return callable(getattr(model, "model_validate", None))


def attributes_of(model: Any) -> dict[str, str]:
    """Return the attributes of a dataclass or Struct, by their stored names."""
    if dataclasses.is_dataclass(model):
        return {each.name: each.name for each in dataclasses.fields(model)}
    return dict(zip(model.__struct_encode_fields__, model.__struct_fields__, strict=True))


def is_stored_form(value: Any) -> bool:
    """Whether a value consists only of lists, objects and primitives."""
    if type(value) is dict:
        return all(type(name) is str and is_stored_form(each) for name, each in value.items())
    return all(map(is_stored_form, value)) if type(value) is list else type(value) in PRIMITIVES


class _NeedsJsonError(Exception):
    """A value has no stored form other than its JSON form, which is `_NOT_DUMPED`."""


class Form(Encoder):
    """Converts values to their stored form. Unsupported values stay, for the core to reject.

    Attributes:
        default: The database's `default` function.
    """

    def __init__(self, default: Default | None) -> None:
        self.default = default

    def in_pydantic(self, value: Any) -> Any:
        """Like `encode`, for a part of a pydantic model. Raises SchemaError for a secret.

        Timedeltas stay until pydantic has validated them, so a second pass converts them.
        """
        return NATIVE.encode(self.encode(value, INFER))

    def _encoder_of(self, value: Any) -> Attributes | Callable[[Any, Any], Any]:
        """Return the encoder for all values of this one's class."""
        kind = type(value)
        if isinstance(value, Mapping):
            return lambda value, json: self.encode(dict(value), json)
        if isinstance(value, (list, tuple, deque)):
            return self._sequence
        if isinstance(value, (Decimal, date)):
            return lambda value, json: value
        if isinstance(value, re.Pattern):  # an operand, or the value of a pydantic field
            return lambda value, json: value if json is FOREIGN else _json_form(value, json)
        if isinstance(value, timedelta):
            return lambda value, json: seconds_of(value) if json is FOREIGN else value
        if is_pydantic(kind):
            dump = codec_of(kind).dump
            return lambda value, json: NATIVE.encode(dump(value, self))
        if dataclasses.is_dataclass(kind):
            return Attributes(attributes_of(kind))
        if isinstance(getattr(kind, "__struct_fields__", None), tuple):
            import msgspec

            config = kind.__struct_config__
            tag = None if config.tag is None else {config.tag_field: config.tag}
            return Attributes(attributes_of(kind), tag, msgspec.UNSET)
        if fields_of(value) is not None:
            return lambda value, json: self.encode(fields_of(value), json)
        if hasattr(kind, "dtype"):
            return self._numpy_scalar
        if isinstance(value, (str, int, float, bytes)):
            return lambda value, json: value
        return self._unsupported

    def _sequence(self, value: Any, json: Any) -> Any:
        if isinstance(value, deque) and json is FOREIGN:
            return self._unsupported(value, json)
        return self.encode(list(value), json)

    def _numpy_scalar(self, value: Any, json: Any) -> Any:
        converted = plain(value, lambda other: other)
        if converted is not value or isinstance(value, (str, int, float, bytes)):
            return converted
        return self._unsupported(value, json)

    def _unsupported(self, value: Any, json: Any) -> Any:
        converted = value
        if self.default is not None:
            try:
                converted = self.default(value)
            except TypeError:  # the convention for a type that it does not convert
                if json is FOREIGN:
                    raise
        if converted is value and (self.default is None or json is not FOREIGN):
            converted = written(value)
        if converted is not value:
            return self.encode(converted, FOREIGN if json is FOREIGN else INFER)
        return value if json is FOREIGN else _json_form(value, json)

    def _json_names(self, fields: dict[Any, Any], json: Any) -> Any:
        """Return the stored names for a dict of a pydantic model whose keys are not strings."""
        if json is _NOT_DUMPED:
            raise _NeedsJsonError
        for name in fields:
            _check_revealed(name, INFER)
        is_given = isinstance(json, dict) and len(json) == len(fields)
        return json if is_given else _json_form(dict.fromkeys(fields), INFER)


NATIVE = Form(None)


def form_of(default: Default | None) -> Form:
    """Return a form. The one without a `default` is shared, and with it its encoders."""
    return NATIVE if default is None else Form(default)


def as_strings(encoded: Any) -> Any:
    """Return a stored form with strings for its native values, as in ids and legacy collections."""
    if type(encoded) is dict:
        return {name: as_strings(each) for name, each in encoded.items()}
    if type(encoded) is list:
        return list(map(as_strings, encoded))
    if isinstance(encoded, datetime) and encoded.tzinfo is None:
        return encoded.isoformat()
    return _json_form(encoded, INFER) if isinstance(encoded, timedelta) else written(encoded)


def _stands_for(stored: Any, encoded: Any) -> bool:
    """Whether a stored form equals another, but for strings in place of some native values."""
    if stored == encoded:
        return True
    if type(stored) is type(encoded) is dict and stored.keys() == encoded.keys():
        return all(_stands_for(each, encoded[name]) for name, each in stored.items())
    if type(stored) is type(encoded) is list and len(stored) == len(encoded):
        return all(map(_stands_for, stored, encoded))
    return bool(stored == as_strings(encoded))


def _json_form(value: Any, json: Any) -> Any:
    import pydantic
    import pydantic_core

    if json is _NOT_DUMPED:
        raise _NeedsJsonError
    _check_revealed(value, json)
    if json is not INFER:
        return json
    with suppress(pydantic_core.PydanticSerializationError):
        return pydantic_core.to_jsonable_python(value)
    with suppress(pydantic.PydanticUserError, pydantic_core.PydanticSerializationError):
        return pydantic.TypeAdapter(type(value)).dump_python(value, mode="json")
    return value


def _check_revealed(value: Any, json: Any) -> None:
    """Reject a secret, unless a serializer has replaced its mask."""
    if hasattr(value, "get_secret_value") and json in (INFER, str(value), "*" * 10):
        raise SchemaError(
            f"a {type(value).__name__} would be stored as its mask. To store the secret as plain "
            "text, add a field serializer that returns get_secret_value()"
        )


def _changes_strings(settings: Any) -> bool:
    """Whether a schema node or a config changes the case of strings, or strips them."""
    names = "to_lower", "to_upper", "strip_whitespace"
    return any(settings.get(name) or settings.get(f"str_{name}") for name in names)


def _has_custom_dump(model: Any, nodes: list[Any]) -> bool:
    """Whether a model is dumped with custom settings, or not by pydantic's own `model_dump`."""
    import pydantic

    if any(node.get(each) for node in nodes for each in _CUSTOM_SETTINGS):
        return True
    return getattr(model, "model_dump", None) is not pydantic.BaseModel.model_dump


def _validation_options(nodes: list[Any], stores_aliases: bool) -> dict[str, Any]:
    """Return the arguments with which validation finds the fields under their stored names."""
    import pydantic

    if tuple(map(int, pydantic.VERSION.split(".")[:2])) < (2, 11):
        return {}
    if not stores_aliases and any(map(_has_alias_of_another_field, nodes)):
        return {"by_name": True, "by_alias": False}
    return {"by_name": True}


class PydanticCodec:
    """Converts between the instances of a pydantic model and their stored form."""

    def __init__(self, model: Any) -> None:
        import pydantic

        if not getattr(model, "__pydantic_complete__", True) and hasattr(model, "model_rebuild"):
            model.model_rebuild()
        self._model, self._adapter = model, pydantic.TypeAdapter(model)
        validator: Any = self._adapter.validator
        self._validate = validator.validate_python  # which completes a deferred build
        self._is_dataclass = dataclasses.is_dataclass(model)
        self.fields = model.__pydantic_fields__ if self._is_dataclass else model.model_fields
        config = model.__pydantic_config__ if self._is_dataclass else model.model_config
        decorators = model.__pydantic_decorators__
        computed = {name: each.info for name, each in decorators.computed_fields.items()}
        self._stores_aliases = bool(config.get("serialize_by_alias")) and not self._is_dataclass
        self.computed = {self.stored_name(*each) for each in computed.items()}
        own = {each for name in self.fields for each in self.names_of(name)}
        self.computed_names = {  # the stored name for each name or alias
            each: self.stored_name(name, info)
            for name, info in computed.items()
            for each in {self.stored_name(name, info)} | ({name, info.alias or name} - own)
        }
        self.names = frozenset(self.stored_name(*each) for each in self.fields.items()).union(
            self.computed
        )
        self.extra = config.get("extra") or "ignore"
        self.has_private = bool(getattr(model, "__private_attributes__", None))
        self.is_root = issubclass(model, pydantic.RootModel)
        self.may_be_scalar = self.is_root or bool(decorators.model_serializers)
        self._validators: dict[str, Any] = {}
        self._needs_json = False  # until one of its values does

        nodes = list(schema_nodes(self._adapter.core_schema, set()))
        self._inspect(nodes, config)
        self._validation = _validation_options(nodes, self._stores_aliases)

    def _inspect(self, nodes: list[Any], config: Any) -> None:
        """Determine which of pydantic's features the nodes of the model's core schema use."""
        kinds = {node["type"] for node in nodes}
        # Only then can both modes of validation succeed, with different results.
        self._is_ambiguous = bool(kinds & {"union", "with-info"})
        self.has_typed_extras = any("extras_schema" in node for node in nodes)
        self.has_dependent_fields = "with-info" in kinds  # a validator may read other fields
        self._round_trip = "json" in kinds or any(map(_rejects_its_computed_fields, nodes))
        configs = [config, *(node["config"] for node in nodes if node.get("config"))]
        self._bytes_modes = {each.get("val_json_bytes", "utf8") for each in configs}
        self.has_serializers = "json" in kinds or any("serialization" in node for node in nodes)
        has_functions = any(kind.startswith("function") for kind in kinds)
        self.has_validators = has_functions or any(map(_changes_strings, (*nodes, *configs)))
        self._is_plain = kinds <= _PLAIN_NODES and not _has_custom_dump(self._model, nodes)

    @cached_property
    def serialized(self) -> frozenset[str]:
        """The attributes that pass through a serializer other than pydantic's own."""
        nodes = list(schema_nodes(self._model.__pydantic_core_schema__, set()))
        if not any(map(_has_custom_serializer, nodes)):
            return frozenset()
        if self.may_be_scalar:
            return frozenset(self.fields)
        own = next(node for node in nodes if node.get("cls") is self._model)
        nested = {id(node) for node in nodes if node["type"] == "model"}  # they have their own set
        return frozenset(
            name
            for name, schema in field_schemas(own["schema"]).items()
            if any(map(_has_custom_serializer, schema_nodes(schema, {*nested})))
        )

    def stored_name(self, name: str, field: Any) -> str:
        """Return the name under which a field is stored."""
        alias = getattr(field, "serialization_alias", field.alias)
        return alias if alias and self._stores_aliases else name

    def names_of(self, name: str) -> frozenset[str]:
        """Return the attribute name of a field and all its aliases."""
        field = self.fields[name]
        choices = getattr(field.validation_alias, "choices", [field.validation_alias])
        names = (name, field.alias, field.serialization_alias, *choices)
        return frozenset(each for each in names if isinstance(each, str))

    def validate_field(self, name: str, value: Any, is_stored: bool = False) -> Any:
        """Validate a value as one field does, without the validators of the entire model.

        With `is_stored`, a union is resolved as in `read`.
        """
        if name not in self._validators:
            self._validators[name] = field_validator(self._adapter.core_schema, self._model, name)
        validator = self._validators[name]
        if is_stored and self._is_ambiguous:
            from pydantic_core import to_json

            with suppress(TypeError, ValueError):
                made = validator.validate_json(to_json(value), **self._validation)
                with suppress(TypeError, ValueError, AttributeError):  # it may expect JSON
                    made = _as_stored(made, self.validate_field(name, value))
                if _stands_for(value, self.dump_field(name, made, NATIVE)):
                    return made
        return validator.validate_python(value, strict=False, **self._validation)

    def input_name(self, name: str) -> str:
        """Return a name under which validation finds a field."""
        alias = self.fields[name].validation_alias
        return alias if isinstance(alias, str) and "by_alias" not in self._validation else name

    def read(self, value: Any) -> Any:
        """Return the instance for a stored value. Raises ValueError if it is invalid."""
        given = value
        if self.computed and isinstance(value, dict):  # some models reject them
            given = {n: each for n, each in value.items() if n not in self.computed_names}
        try:
            instance = self._validate(given, **self._validation)
        except (TypeError, ValueError, AttributeError) as error:  # a validator may expect JSON
            try:
                return self._from_json(given)
            except ValueError as other:
                raise min(error, other, key=_error_count) from None
        if self._is_ambiguous:
            with suppress(TypeError, ValueError):
                if (from_json := self._from_json(given)) != instance:
                    from_json = _as_stored(from_json, instance)
                    if self._is_better(from_json, instance, value):
                        return from_json
        return instance

    def dump(self, instance: Any, form: Form) -> Any:
        """Return the stored form of an instance. Raises SchemaError for a secret."""
        usual = self._usual_form(instance, form)
        if self._is_plain or form.default is not None or self._restores(usual, instance):
            return usual
        for by_alias in (False, True):  # the model's validators require its JSON form
            json = self._dump(instance, mode="json", round_trip=True, by_alias=by_alias)
            if json is not INFER and json != usual and self._restores(json, instance):
                if isinstance(usual, dict) and isinstance(json, dict):
                    for name in usual.keys() & json.keys():
                        if self._restores({**json, name: usual[name]}, instance):
                            json[name] = usual[name]
                return json
        return usual  # for example, it has an excluded field or a NaN

    def dump_field(self, name: str, value: Any, form: Form) -> Any:
        """Return the stored form of a value of one field, using that field's serializer."""
        if not self.has_serializers and is_stored_form(value):
            return value
        instance = object.__new__(self._model)
        state = {"extra": None, "private": None, "fields_set": {name}}
        for attribute, initial in {} if self._is_dataclass else state.items():
            object.__setattr__(instance, f"__pydantic_{attribute}__", initial)
        object.__setattr__(instance, name, value)
        dump = partial(self._dump, instance, round_trip=self._round_trip, warnings=False)
        if self.is_root:
            python, json = dump(), dump(mode="json")
        else:
            key = self.stored_name(name, self.fields[name])
            python, json = (
                each.get(key, INFER) if isinstance(each, dict) else INFER
                for each in (dump(include={name}), dump(include={name}, mode="json"))
            )
        python = value if python is INFER or self._is_dataclass else python
        return NATIVE.encode(form.encode(python, json))

    def _usual_form(self, instance: Any, form: Form) -> Any:
        if self._is_dataclass:
            python = fields_of(instance)
        elif self._round_trip:
            python = instance.model_dump(round_trip=True)  # which omits computed fields
            if self.computed and isinstance(python, dict):
                python |= instance.model_dump(include=set(self._model.model_computed_fields))
        else:
            python = instance.model_dump()
        if not self._needs_json:
            try:
                return form.encode(python, _NOT_DUMPED)
            except _NeedsJsonError:
                self._needs_json = True
        json = self._dump(instance, mode="json", round_trip=self._round_trip, warnings=False)
        return form.encode(python, json)

    def _dump(self, instance: Any, **options: Any) -> Any:
        """Return INFER if serialization fails, as JSON mode does for arbitrary bytes."""
        try:
            return self._adapter.dump_python(instance, **options)
        except TypeError, ValueError, AttributeError:
            return INFER

    def _from_json(self, value: Any) -> Any:
        from pydantic_core import to_json

        try:
            [text] = {to_json(value, bytes_mode=mode) for mode in self._bytes_modes}
        except ValueError:  # it has bytes that are not UTF-8, or whose encoding is ambiguous
            return self._adapter.validate_python(value, strict=False, **self._validation)
        return self._adapter.validate_json(text, **self._validation)

    def _is_better(self, from_json: Any, from_python: Any, value: Any) -> bool:
        """Whether to prefer the result of JSON mode. It may have made a string of a datetime."""
        if _stands_for(value, usual := self._usual_form(from_json, NATIVE)):
            return True
        other = self._usual_form(from_python, NATIVE)  # it has the defaults, and no foreign fields
        return _stands_for(other, usual) or (is_stored_form(value) and as_strings(other) != value)

    def _restores(self, value: Any, instance: Any) -> bool:
        try:
            return bool(self.read(value) == instance)
        except TypeError, ValueError, AttributeError, LookupError:  # from a validator
            return False


codec_of: Callable[[Any], PydanticCodec] = lru_cache(maxsize=512)(PydanticCodec)


def _as_stored(from_json: Any, from_python: Any) -> Any:
    """Return the result of JSON mode, with the native values that it has read as strings."""
    kind: Any = type(from_json)
    if kind is not type(from_python):
        return from_python if kind is str and type(from_python) in _STRINGS_IN_JSON else from_json
    if kind in PRIMITIVES or from_json == from_python:
        return from_json
    if kind in (list, tuple, deque) and len(from_json) == len(from_python):
        return kind(map(_as_stored, from_json, from_python))
    if kind is dict:
        return {key: _as_stored(each, from_python.get(key)) for key, each in from_json.items()}
    if is_pydantic(kind) or dataclasses.is_dataclass(kind):
        for name in attributes_of(kind) if dataclasses.is_dataclass(kind) else kind.model_fields:
            made = _as_stored(getattr(from_json, name), getattr(from_python, name))
            object.__setattr__(from_json, name, made)  # it may be frozen
    return from_json


def _error_count(error: Exception) -> float:
    """A strict model has errors in Python mode that are only due to the stored form."""
    return getattr(error, "error_count", lambda: 0)()


def _has_custom_serializer(node: Mapping[str, Any]) -> bool:
    function = node.get("serialization", {}).get("function")
    module = getattr(getattr(function, "func", function), "__module__", None)
    return function is not None and not str(module).startswith("pydantic.")


def _rejects_its_computed_fields(node: Mapping[str, Any]) -> bool:
    model: Any = node.get("cls")
    has_computed = bool(getattr(model, "model_computed_fields", None))
    return has_computed and model.model_config.get("extra") in ("allow", "forbid")


def _has_alias_of_another_field(node: Mapping[str, Any]) -> bool:
    fields = node.get("fields", {}) if node["type"] == "model-fields" else {}
    aliases = ((name, each.get("validation_alias")) for name, each in fields.items())
    return any(
        isinstance(alias, str) and alias != name and alias in fields for name, alias in aliases
    )
