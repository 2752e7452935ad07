"""Compares a value that is written with the value that a read returns for it."""

from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from enum import Enum, auto
from functools import lru_cache
from typing import Any, NamedTuple

from velocity._core.usage import warn_application
from velocity.py.schema.coercion import REJECTED
from velocity.py.schema.places import Place, stored_names
from velocity.py.schema.stored import codec_of, is_pydantic

Path = tuple[Any, ...]  # stored names, keys and positions

_MISSING = object()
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
        written: The class of the value, for STORED_FORM.
        read: The class that a read returns. For UNDECLARED, it is that of the enclosing object.
    """

    path: Path
    cause: Cause
    written: type = object
    read: type = object

    @property
    def field(self) -> str:
        """The dotted path, without positions."""
        return ".".join(str(name) for name in self.path if type(name) is not int) or "root"

    def is_stored_in(self, stored: Any, depth: int = 0) -> bool:
        """Whether it is an undeclared field that the value at `depth` of its path contains."""
        is_undeclared = self.cause is Cause.UNDECLARED
        return is_undeclared and value_at(stored, self.path[depth:]) is not _MISSING

    def warn(self) -> None:
        """Issue a UsageWarning. It has no values, because they may be secret."""
        names = {"written": self.written.__name__, "read": self.read.__name__}
        field = f"{self.field!r:.80}" if self.path else "the value"
        warn_application(_WARNINGS[self.cause].format(field=field, **names))


_WARNINGS = {
    Cause.VALIDATION: (
        "{field} is stored as it was given, because the result of its validation would not read "
        "back equal. Validators run on each read, so make them leave their own result unchanged"
    ),
    Cause.UNDECLARED: (
        "the field {field} is not stored, because {read} does not declare it. Pass a {read}, or "
        "declare the field"
    ),
    Cause.EXCLUDED: (
        "the value of {field} is not stored, because the field has exclude=True. Remove that "
        "setting to store it, or use a private attribute for a value that is not stored"
    ),
    Cause.SERIALIZER: (
        "a serializer changes {field}, so it reads back as another value. Mask or format values "
        "in a separate response model, and round them in a validator"
    ),
    Cause.STORED_FORM: (
        "the {written} in {field} reads back as a {read}, because both are stored alike. Declare "
        "one type for the field, or a union whose members differ in a Literal field"
    ),
}


def value_at(value: Any, path: Path) -> Any:
    """Return a part of a stored value, or a placeholder that equals no value."""
    for name in path:
        try:
            value = value[name]
        except LookupError, TypeError:
            return _MISSING
    return value


def warn_of_ignored_field(field: str, model: type) -> None:
    """Warn of a write that stores an undeclared field."""
    warn_application(
        f"the write stores the field {field!r:.80}, which reads ignore because {model.__name__} "
        "does not declare it. Remove it if it is a secret. Otherwise declare it, or write it "
        "through `untyped`"
    )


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
            yield Difference(path, Cause.SERIALIZER if is_serialized else Cause.VALIDATION)
        for position, pair in enumerate(zip(written, read, strict=False)):
            inner = place.child(str(position))[1]
            yield from differences(inner, *pair, (*path, position), is_serialized)
    elif not _is_equal(written, read):
        cause = Cause.SERIALIZER if is_serialized else _cause(place, written, read)
        yield Difference(path, cause, type(written), kind)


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
            yield Difference(below, Cause.UNDECLARED, read=kind)
        elif (attribute := attributes[name]) is None:
            continue
        elif is_pydantic(kind):
            yield from _of_pydantic_field(inner, value, read, attribute, below, is_serialized)
        else:
            yield from differences(inner, value, getattr(read, attribute), below, is_serialized)
    is_declared = place.declares(written) or isinstance(written, kind)
    if path and is_declared and not isinstance(written, Mapping) and fields.keys() <= known:
        if _generic(type(written)) is not _generic(kind):
            yield Difference(path, Cause.STORED_FORM, type(written), kind)


def _of_pydantic_field(
    place: Place, value: Any, instance: Any, attribute: str, path: Path, is_serialized: bool
) -> Iterator[Difference]:
    codec, read = codec_of(type(instance)), getattr(instance, attribute, None)
    is_serialized |= attribute in codec.serialized
    found = list(differences(place, value, read, path, is_serialized))
    field = codec.fields[attribute]
    if found and (field.exclude or getattr(field, "exclude_if", None)):
        found = [Difference(path, Cause.EXCLUDED)]
    elif any(each.cause is not Cause.VALIDATION for each in found):
        with suppress(*REJECTED):  # the value may not have been validated yet
            if not any(differences(place, codec.validate_field(attribute, value), read, path)):
                lost = [each for each in found if each.cause is Cause.UNDECLARED]
                found = lost or [Difference(path, Cause.VALIDATION)]
    yield from found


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
            yield Difference(path, Cause.SERIALIZER)
        elif place.names:  # a TypedDict
            yield Difference((*path, key), Cause.UNDECLARED, read=place.classes[0])
        elif not isinstance(key, str) and not place.values.classes and str(key) in read:
            yield Difference(path, Cause.STORED_FORM, type(key), str)
        else:
            yield Difference(path, Cause.VALIDATION)


def _cause(place: Place, written: Any, read: Any) -> Cause:
    """A value of a class that its field accepts as it is should keep that class."""
    is_accepted = place.declares(written) or not place.classes
    is_converted = type(written) is not type(read)
    has_values = written is not None and read is not None
    return Cause.STORED_FORM if is_accepted and is_converted and has_values else Cause.VALIDATION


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
        outputs = [*model.__pydantic_decorators__.computed_fields, *codec.computed]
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
