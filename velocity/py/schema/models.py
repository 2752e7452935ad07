"""Converts documents to dataclasses, pydantic models, msgspec Structs and TypedDicts."""

import collections.abc
import dataclasses
import types
from collections.abc import Callable, Mapping
from datetime import datetime
from decimal import Decimal
from enum import Enum
from typing import Any, Literal, Union, get_args, get_origin

from velocity._core.errors import SchemaError
from velocity._core.instances import Fields, Instances, Items, Keep, WithArgument, checked
from velocity.py.schema.model_fields import hints_of, is_qualified, is_typed_dict, required_keys
from velocity.py.schema.stored import codec_of, is_pydantic
from velocity.py.schema.text_types import TEXT_TYPES, written

Reader = Callable[[Any], Any]

_LISTS: dict[Any, Any] = {
    **{kind: kind for kind in (list, tuple, set, frozenset)},
    collections.abc.Sequence: list,
    collections.abc.MutableSequence: list,
    collections.abc.Set: set,
}
_OBJECTS = (dict, collections.abc.Mapping, collections.abc.MutableMapping)


def reader_of[T](model: type[T]) -> Callable[[Mapping[str, Any]], T]:
    """Return a function that builds an instance of `model` from a document's fields.

    That function raises ValueError or TypeError for invalid fields. reader_of raises SchemaError if
    the type is unsupported or its annotations cannot be resolved.
    """
    readers = _Readers()
    try:
        reader = readers.of_class(model)
    except (NameError, TypeError) as error:
        raise SchemaError(
            f"cannot resolve the type annotations of {model.__name__}: {error}"
        ) from None
    if reader is None:
        raise SchemaError(
            "type must be a dataclass, pydantic model, msgspec Struct or TypedDict, got "
            f"{model!r:.80}"
        )
    if all(map(_is_plain_struct, readers.known)):
        import msgspec

        return WithArgument(msgspec.convert, model)  # five times as fast
    return reader


def value_reader(hint: Any) -> Reader:
    """Return a function that converts a stored value to the type of a hint."""
    return _Readers().of(hint)


def _is_plain_struct(model: Any) -> bool:
    """Whether msgspec.convert can read every form in which this struct may have been stored."""
    config = getattr(model, "__struct_config__", None)
    if config is None or config.array_like or config.tag is not None:
        return False
    return bool(model.__struct_encode_fields__ == model.__struct_fields__)


def _is_positional(model: Any) -> bool:
    """Whether the constructor of a dataclass takes exactly its fields, in their order."""
    code = getattr(model.__init__, "__code__", None)
    if code is None or model.__new__ is not object.__new__ or type(model) is not type:
        return False
    names = tuple(each.name for each in dataclasses.fields(model) if each.init)
    return bool(code.co_varnames[1 : code.co_argcount] == names)


class _Readers:
    """Builds functions that convert a stored value to the type of a hint."""

    def __init__(self) -> None:
        self.known: dict[Any, Instances] = {}  # memoized, because types may be recursive

    def of(self, hint: Any) -> Reader:
        if hasattr(hint, "__supertype__"):  # a NewType
            return self.of(hint.__supertype__)
        origin, inner = get_origin(hint), get_args(hint)
        if is_qualified(hint):
            return self.of(inner[0])
        if origin is Union:
            readers = [self.of(part) for part in inner if part is not type(None)]
            return _union(readers, type(None) in inner)
        if origin is Literal:
            return _literal(inner)
        if origin in _LISTS and inner:
            return self._of_list(origin, inner)
        if origin in _OBJECTS and inner:
            item = self.of(inner[1])
            return lambda value: {name: item(each) for name, each in checked(value, dict).items()}
        known = self.of_class(origin or hint)
        if known is not None:
            return known
        return self._of_value_class(hint) if isinstance(hint, type) else _unchanged

    def _of_list(self, origin: Any, inner: tuple[Any, ...]) -> Reader:
        if origin is tuple and inner[-1] is not ...:
            return _tuple([self.of(part) for part in inner], tuple)
        return Items(self.of(inner[0]), _LISTS[origin])

    def _of_value_class(self, hint: type) -> Reader:
        """Return the reader for a class that is not a model."""
        if issubclass(hint, tuple) and hasattr(hint, "_fields"):
            hints = hints_of(hint)
            items = [self.of(hints.get(name, Any)) for name in hint._fields]
            return _tuple(items, lambda values: hint(*values))
        if hint in _LISTS:
            return lambda value: _LISTS[hint](_listed(value))
        if issubclass(hint, Enum):
            return hint
        if hint in TEXT_TYPES:
            return Keep(hint, _text_reader(hint))
        if hint in (str, int, bool, bytes, datetime):
            return Keep(hint, WithArgument(checked, hint))
        if hint is float:
            return Keep(float, lambda value: float(checked(value, (int, float))))
        return _unchanged

    def of_class(self, model: Any) -> Instances | None:
        """Return the reader for a model class, or None if this is not one."""
        if model in self.known:
            return self.known[model]
        if is_pydantic(model):
            codec = codec_of(model)
            self.known[model] = Instances(model, codec.names, codec.read, object)
            return self.known[model]
        if hasattr(model, "__struct_fields__"):
            return self._struct(model)
        if dataclasses.is_dataclass(model) and isinstance(model, type):
            return self._dataclass(model)
        return self._typed_dict(model) if is_typed_dict(model) else None

    def _dataclass(self, model: Any) -> Instances:
        readers: dict[str, Reader] = {}
        assigned: dict[str, Reader] = {}  # the fields with init=False
        construct, others = Fields(readers, model, _is_positional(model)), Fields(assigned)

        def read(fields: Mapping[str, Any]) -> Any:
            instance = construct(fields)
            for name, value in others(fields).items():
                object.__setattr__(instance, name, value)  # the class may be frozen
            return instance

        declared = dataclasses.fields(model)
        names = frozenset(each.name for each in declared)
        known = Instances(model, names, construct if all(each.init for each in declared) else read)
        self.known[model] = known
        hints = hints_of(model)
        for each in declared:
            reader = self.of(hints[each.name])
            if each.init:
                readers[each.name] = reader
            else:  # None is a common placeholder, whatever the type
                assigned[each.name] = _union([reader], optional=True)
        return known

    def _typed_dict(self, model: Any) -> Instances:
        readers: dict[str, Reader] = {}
        required, declared = required_keys(model), Fields(readers)

        def read(fields: Mapping[str, Any]) -> Any:
            missing = required - fields.keys()
            if missing:
                raise TypeError(f"missing field {min(missing)!r}")
            return {**fields, **declared(fields)}

        hints = hints_of(model)
        self.known[model] = known = Instances(model, frozenset(hints), read)
        readers.update((name, self.of(hint)) for name, hint in hints.items())
        return known

    def _struct(self, model: Any) -> Instances:
        """Build a reader that accepts msgspec's encoded names and tags, or attribute names."""
        import msgspec

        msgspec.msgpack.Decoder(model)  # raises TypeError for unsupported types
        readers: dict[str, Reader] = {}
        declared, convert = Fields(readers, types.SimpleNamespace), msgspec.convert
        fields, config = msgspec.structs.fields(model), model.__struct_config__
        names = {each.encode_name: each.name for each in fields}
        renamed = {each.name: each.name for each in fields if each.name not in names}

        def read(stored: Mapping[str, Any]) -> Any:
            found = {names[name]: value for name, value in stored.items() if name in names}
            for name in renamed.keys() & stored.keys():
                found.setdefault(name, stored[name])
            if config.tag is not None and stored.get(config.tag_field, config.tag) != config.tag:
                raise ValueError(
                    f"{config.tag_field} must be {config.tag!r}, got "
                    f"{stored[config.tag_field]!r:.80}"
                )
            if config.forbid_unknown_fields:
                unknown = stored.keys() - names.keys() - renamed.keys() - {config.tag_field}
                if unknown:
                    raise ValueError(f"unknown field {min(unknown)!r}")
            return convert(declared(found), model, from_attributes=True)

        self.known[model] = known = Instances(model, frozenset(names), read)
        readers.update((each.name, self.of(each.type)) for each in fields)
        return known


def _unchanged(value: Any) -> Any:
    return value


def _union(readers: list[Reader], optional: bool) -> Reader:
    if len(readers) == 1 and optional:
        return Keep(type(None), readers[0])

    def read(value: Any) -> Any:
        if value is None and optional:
            return None
        candidates: list[tuple[Reader, Any]] = []
        for each in readers:
            try:
                candidates.append((each, each(value)))
            except (TypeError, ValueError) as error:
                last_error = error
            else:
                if not isinstance(value, Mapping):
                    break
        if not candidates:
            raise last_error
        return candidates[0][1] if len(candidates) == 1 else _closest(candidates, value.keys())

    return read


def _closest(candidates: list[tuple[Reader, Any]], stored: Any) -> Any:
    """Of several valid union members, return the one whose fields best match the stored keys."""

    def distance(reader: Reader) -> tuple[int, float]:
        if not isinstance(reader, Instances):  # a dict, which accepts any keys
            return 0, float("inf")
        return len(stored - reader.names), len(reader.names - stored)

    least = min(distance(reader) for reader, _ in candidates)
    closest = [each for each in candidates if distance(each[0]) == least]
    classes = [reader.model.__name__ for reader, _ in closest if isinstance(reader, Instances)]
    if len(classes) > 1:
        raise ValueError(
            f"ambiguous value: it matches {' and '.join(classes)}. Add a Literal field "
            "with a different value to each class"
        )
    return closest[0][1]


def _literal(values: tuple[Any, ...]) -> Reader:
    stored = [(written(each), each) for each in values]

    def read(value: Any) -> Any:
        for known, each in stored:
            if value == known and isinstance(value, bool) == isinstance(known, bool):
                return each
        raise ValueError(f"expected {' or '.join(map(repr, values))}, got {value!r:.80}")

    return read


def _tuple(readers: list[Reader], make: Callable[[list[Any]], Any]) -> Reader:
    def read(value: Any) -> Any:
        first = readers[: len(_listed(value))] if make is not tuple else readers
        return make([read(each) for read, each in zip(first, value, strict=True)])

    return read


def _text_reader(hint: Any) -> Reader:
    def read(value: Any) -> Any:
        try:
            return TEXT_TYPES[hint](checked(value, str))
        except ArithmeticError:  # raised by Decimal
            raise ValueError(f"{value!r:.80} is not a valid {hint.__name__}") from None

    if hint is Decimal:  # may also be stored as a number, for example by import
        return lambda value: read(value if isinstance(value, str) else repr(value))
    return read


def _listed(value: Any) -> Any:
    return value if isinstance(value, tuple) else checked(value, list)
