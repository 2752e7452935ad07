"""Finds the values that a pydantic serializer would change for good, such as by masking them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any

from velocity._core.foreign import fields_of
from velocity._core.usage import warn_application
from velocity.py.schema.coercion import REJECTED
from velocity.py.schema.places import Place
from velocity.py.schema.stored import codec_of, field_schemas, is_pydantic, schema_nodes

_ASSIGNING = {"$set", "$setOnInsert", "$addFields", "$min", "$max", "$push", "$addToSet"}


def has_custom_serializers(place: Place) -> bool:
    """Whether a model here or below has serializers of the application."""
    kinds = (kind for each in place.reachable for kind in each.classes)
    return any(is_pydantic(kind) and _serialized_fields(kind) for kind in kinds)


def check_read_back(given: Any, read: Any, ignored: list[str]) -> None:
    """Warn if a serialized field of an instance differs after it was stored and read."""
    _report(path for path in _changed(given, read, "", False) if path[1:] not in ignored)


def _report(paths: Iterator[str]) -> None:
    if (changed := next(paths, None)) is not None:
        warn_application(  # without the values, which may be secret
            f"a serializer changes {changed.lstrip('.')!r:.80}, so it reads back as another value. "
            "Mask or format values in a separate response model, and round them in a validator"
        )


def check_assignments(root: Place, update: Any) -> None:
    """Like `check_read_back`, for the values of an update as the application has given them."""
    _check_assigned(root, update, "")
    for stage in update if isinstance(update, (list, tuple)) else [update]:
        for operator in _ASSIGNING & stage.keys() if isinstance(stage, Mapping) else ():
            if not isinstance(changes := stage[operator], Mapping):
                _check_assigned(root, changes, "")
                continue
            for path, value in changes.items():
                if operator in ("$push", "$addToSet"):
                    value = value.get("$each", [value]) if isinstance(value, Mapping) else [value]
                if stage is update or not (isinstance(value, str) and value.startswith("$")):
                    _check_assigned(root.at(str(path)), value, str(path))


def _check_assigned(place: Place, value: Any, path: str) -> None:
    if isinstance(value, Mapping) and place.names:
        for name, each in value.items():
            _check_assigned(place.child(name)[1], each, f"{path}.{name}")
    elif isinstance(value, (list, tuple)) and place.element.names:
        for each in value:
            _check_assigned(place.element, each, path)
    elif place.validate is not None:
        with suppress(*REJECTED):  # validation reports it
            stored = place.encode(own := place.validate(value))
            is_serialized = stored != place.undeclared.encode(own)
            _report(_changed(own, place.validate(stored), path, is_serialized))
    elif is_pydantic(type(value)):
        fields = codec_of(type(value)).fields
        _check_assigned(place, {name: getattr(value, name, None) for name in fields}, path)


def _changed(given: Any, read: Any, path: str, is_serialized: bool) -> Iterator[str]:
    kind: Any = type(given)
    if is_pydantic(kind):
        codec, serialized = codec_of(kind), _serialized_fields(kind)
        for name, field in codec.fields.items():
            if not field.exclude and hasattr(read, name):
                own = getattr(given, name, None)
                rest = getattr(read, name), f"{path}.{name}", is_serialized or name in serialized
                if any(_changed(own, *rest)):
                    with suppress(*REJECTED):  # the instance may have been modified
                        own = codec.validate_field(name, own)
                    yield from _changed(own, *rest)
    elif isinstance(given, Mapping) and isinstance(read, Mapping) and given.keys() == read.keys():
        for name, each in given.items():
            yield from _changed(each, read[name], f"{path}.{name}", is_serialized)
    elif kind in (list, tuple) and type(read) is kind and len(given) == len(read):
        for pair in zip(given, read, strict=True):
            yield from _changed(*pair, path, is_serialized)
    elif (fields := fields_of(given)) is not None:
        yield from _changed(fields, fields_of(read), path, is_serialized)
    elif is_serialized and kind.__eq__ is not object.__eq__:
        with suppress(*REJECTED):  # an array has no truth value
            if given != read and given == given:  # unlike NaN
                yield path


@lru_cache(maxsize=512)
def _serialized_fields(model: Any) -> frozenset[str]:
    """Return the attributes that pass through a serializer other than pydantic's own."""
    codec = codec_of(model)
    nodes = list(schema_nodes(model.__pydantic_core_schema__, set()))
    if not any(map(_is_custom, nodes)):
        return frozenset()
    if codec.may_be_scalar:
        return frozenset(codec.fields)
    named = field_schemas(next(node for node in nodes if node.get("cls") is model)["schema"])
    nested = {id(node) for node in nodes if node["type"] == "model"}  # they have their own set
    return frozenset(n for n in named if any(map(_is_custom, schema_nodes(named[n], {*nested}))))


def _is_custom(node: Mapping[str, Any]) -> bool:
    function = node.get("serialization", {}).get("function")
    module = getattr(getattr(function, "func", function), "__module__", None)
    return function is not None and not str(module).startswith("pydantic.")
