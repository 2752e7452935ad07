"""Compares a value that is written with the value that a read returns for it."""

from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from enum import Enum, auto
from functools import lru_cache
from typing import Any, NamedTuple

from velocity.py.schema.coercion import REJECTED
from velocity.py.schema.places import Place, stored_names
from velocity.py.schema.stored import codec_of, is_pydantic

Path = tuple[Any, ...]  # stored names, keys and positions

MISSING = object()
_SEQUENCES = (list, tuple, deque)


class Cause(Enum):
    """Why a value reads back as another. Only validation loses nothing."""

    VALIDATION = auto()
    UNDECLARED = auto()
    EXCLUDED = auto()
    SERIALIZER = auto()
    STORED_FORM = auto()  # it does not identify the value's class


class Difference(NamedTuple):
    """A part of a value that does not read back equal.

    Attributes:
        value: The part that was written.
        read: The class that a read returns. For UNDECLARED, it is that of the enclosing object.
    """

    path: Path
    cause: Cause
    value: Any = None
    read: type = object

    @property
    def field(self) -> str:
        """The dotted path, without positions."""
        return ".".join(str(name) for name in self.path if type(name) is not int) or "root"


def value_at(value: Any, path: Path) -> Any:
    """Return a part of a stored value, or a placeholder that equals no value."""
    for name in path:
        try:
            value = value[name]
        except LookupError, TypeError:
            return MISSING
    return value


def differences(
    place: Place, written: Any, read: Any, path: Path = (), is_serialized: bool = False
) -> Iterator[Difference]:
    """Yield the parts of a value that a read does not return. Added defaults do not count.

    Args:
        place: The place of the value.
        written: An instance, a mapping of its fields, or any other value.
        read: The result of reading its stored form.
        path: The path of the value.
        is_serialized: Whether a serializer of the application has converted it.
    """
    if place.form.is_same(written, read):
        return
    kind: Any = type(read)
    if is_pydantic(kind) and codec_of(kind).is_root:
        inner = written.root if isinstance(written, kind) else written
        is_serialized |= bool(codec_of(kind).serialized)
        yield from differences(place, inner, read.root, path, is_serialized)
    elif attributes_by_name(kind) is not None and (fields := fields_for(written, kind)) is not None:
        yield from _of_instance(place, written, fields, read, path, is_serialized)
    elif isinstance(written, Mapping) and isinstance(read, Mapping):
        yield from _of_mapping(place, written, read, path, is_serialized)
    elif isinstance(written, _SEQUENCES) and isinstance(read, _SEQUENCES):
        if len(written) != len(read):
            yield Difference(path, Cause.SERIALIZER if is_serialized else Cause.VALIDATION, written)
        elif _loses_class(place, written, read):
            yield Difference(path, Cause.STORED_FORM, written, kind)
        for position, pair in enumerate(zip(written, read, strict=False)):
            inner = place.child(str(position))[1]
            yield from differences(inner, *pair, (*path, position), is_serialized)
    elif not _is_equal(written, read):
        cause = Cause.SERIALIZER if is_serialized else _cause(place, written, read)
        yield Difference(path, cause, written, kind)


def _of_instance(
    place: Place,
    written: Any,
    fields: Mapping[Any, Any],
    read: Any,
    path: Path,
    is_serialized: bool,
) -> Iterator[Difference]:
    kind: Any = type(read)
    attributes = attributes_by_name(kind) or {}
    extras = getattr(read, "__pydantic_extra__", None) or {}
    known = attributes.keys() | extras.keys()
    for name, value in fields.items():
        stored, inner = place.child(name)
        below = (*path, stored)
        if name in extras:
            yield from differences(inner, value, extras[name], below, is_serialized)
        elif name not in known:
            yield Difference(below, Cause.UNDECLARED, value, kind)
        elif (attribute := attributes[name]) is None:
            continue
        else:
            yield from _of_field(inner, written, value, read, attribute, below, is_serialized)
    is_declared = place.declares(written) or isinstance(written, kind)
    if path and is_declared and not isinstance(written, Mapping) and fields.keys() <= known:
        if _generic(type(written)) is not _generic(kind):
            yield Difference(path, Cause.STORED_FORM, written, kind)


def _of_field(
    place: Place,
    written: Any,
    value: Any,
    instance: Any,
    attribute: str,
    path: Path,
    is_serialized: bool,
) -> list[Difference]:
    """The class of `written` has dumped the value, and may be another than that of `instance`."""
    codecs = [codec_of(kind) for kind in {type(written), type(instance)} if is_pydantic(kind)]
    is_serialized |= any(attribute in each.serialized for each in codecs)
    read = getattr(instance, attribute, None)
    found = list(differences(place, value, read, path, is_serialized))
    fields = (each.fields[attribute] for each in codecs if attribute in each.fields)
    if found and any(each.exclude or getattr(each, "exclude_if", None) for each in fields):
        return [Difference(path, Cause.EXCLUDED, value)]
    if is_pydantic(type(instance)) and any(each.cause is not Cause.VALIDATION for each in found):
        with suppress(*REJECTED):  # the value may not have been validated yet
            validated = codec_of(type(instance)).validate_field(attribute, value)
            if not any(differences(place, validated, read, path)):
                lost = [each for each in found if each.cause is Cause.UNDECLARED]
                return lost or [Difference(path, Cause.VALIDATION)]
    return found


def _of_mapping(
    place: Place,
    written: Mapping[Any, Any],
    read: Mapping[Any, Any],
    path: Path,
    is_serialized: bool,
) -> Iterator[Difference]:
    for key, value in written.items():
        if key in read:
            inner = place.child(key)[1]
            yield from differences(inner, value, read[key], (*path, key), is_serialized)
        elif is_serialized:
            yield Difference(path, Cause.SERIALIZER, written)
        elif place.names:  # a TypedDict
            yield Difference((*path, key), Cause.UNDECLARED, value, place.classes[0])
        elif not isinstance(key, str) and not place.values.classes and str(key) in read:
            yield Difference(path, Cause.STORED_FORM, key, str)
        else:
            yield Difference(path, Cause.VALIDATION)


def _cause(place: Place, written: Any, read: Any) -> Cause:
    """A value of a class that its field accepts as it is should keep that class."""
    is_accepted = place.declares(written) or not place.declares(read)
    is_converted = type(written) is not type(read)
    has_values = written is not None and read is not None
    return Cause.STORED_FORM if is_accepted and is_converted and has_values else Cause.VALIDATION


def _loses_class(place: Place, written: Any, read: Any) -> bool:
    """All sequences are stored as lists, so only a hint that names one class can restore it."""
    if isinstance(written, type(read)):
        return False
    if not place.hints or Any in place.hints:
        return type(read) is list
    return place.declares(written) and place.declares(read)


def _is_equal(written: Any, read: Any) -> bool:
    """Values that cannot be compared count as equal."""
    kind: Any = type(written)
    has_no_equality = kind.__eq__ is object.__eq__ and not issubclass(kind, Enum)
    if has_no_equality and kind is type(read):
        return True
    try:
        return bool(written == read or (written != written and read != read))  # NaN
    except REJECTED:  # an array has no truth value
        return True


def _generic(model: Any) -> Any:
    """Return the class of which a pydantic model is a parametrization, or else the model."""
    return getattr(model, "__pydantic_generic_metadata__", {}).get("origin") or model


@lru_cache(maxsize=512)
def attributes_by_name(model: Any) -> dict[str, str | None] | None:
    """Return the attribute for each name of a field, or None if the class is not a model.

    A tag, a computed field and the start of an alias path have no attribute of their own.
    """
    if is_pydantic(model):
        codec = codec_of(model)
        aliases = {alias: name for name in codec.fields for alias in codec.names_of(name)}
        outputs = [*codec.computed_names]
        outputs += [name for field in codec.fields.values() for name in _path_heads(field)]
        return dict.fromkeys(outputs) | aliases | {name: name for name in codec.fields}
    if issubclass(model, dict) or not (names := stored_names(model)):
        return {} if hasattr(model, "__struct_fields__") else None
    tag = getattr(getattr(model, "__struct_config__", None), "tag_field", None)
    return dict.fromkeys([tag] if tag else []) | {name: name for name in names.values()} | names


def _path_heads(field: Any) -> list[str]:
    choices = getattr(field.validation_alias, "choices", [field.validation_alias])
    return [each.path[0] for each in choices if hasattr(each, "path")]


def fields_for(value: Any, model: type) -> Mapping[Any, Any] | None:
    """Return the fields that a value offers to a model, or None if it is not an object."""
    if isinstance(value, Mapping):
        return value
    kind: Any = type(value)
    if attributes_by_name(kind) is None:
        return None
    if not is_pydantic(kind):
        fields = {name: getattr(value, own) for name, own in stored_names(kind).items()}
        return {name: each for name, each in fields.items() if type(each).__name__ != "UnsetType"}
    codec, known = codec_of(kind), attributes_by_name(model) or {}
    fields = {
        name if isinstance(value, model) else codec.stored_name(name, field): getattr(value, name)
        for name, field in codec.fields.items()
        if hasattr(value, name) and (name in known or not field.exclude)
    }
    return fields | (getattr(value, "__pydantic_extra__", None) or {})
