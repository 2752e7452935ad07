"""Converts documents to dataclasses, pydantic models, msgspec Structs and TypedDicts."""

import collections.abc
import dataclasses
import inspect
import types
from collections.abc import Callable, Collection, Hashable, Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from functools import partial
from types import NoneType
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.instances import Fields, Instances, Items, Keep, WithArgument, checked
from velocity.py.schema import hints
from velocity.py.schema.durations import duration_of
from velocity.py.schema.stored import attributes_of, codec_of, is_pydantic
from velocity.py.schema.text_types import TEXT_TYPES, written
from velocity.py.values.parsing import as_seconds

Reader = Callable[[Any], Any]

# The classes that are built for abstract containers.
_CONCRETE: dict[Any, Any] = {
    collections.abc.Iterable: list,
    collections.abc.Collection: list,
    collections.abc.Reversible: list,
    collections.abc.Sequence: list,
    collections.abc.MutableSequence: list,
    collections.abc.Set: set,
    collections.abc.MutableSet: set,
    collections.abc.Mapping: dict,
    collections.abc.MutableMapping: dict,
}
# The stored classes from which a class and its subclasses are built.
_SCALARS: dict[type, Any] = {
    str: str,
    int: int,
    float: (int, float),
    bytes: bytes,
    bytearray: (bytes, bytearray),
}
# A stored value of these classes stands for no other member of a union. A string may.
_EXACT = frozenset({NoneType, bool, int, float, bytes, Decimal, date, datetime})


def reader_of[T](model: type[T]) -> Callable[[Mapping[str, Any]], T]:
    """Return a function that builds an instance of `model` from a document's fields.

    That function raises ValueError or TypeError for invalid fields. reader_of raises SchemaError if
    the type or one of its hints is unsupported.
    """
    found = hints.members(model)
    if len(found) != 1 or not library_of(hints.class_of(found[0])):
        raise SchemaError(
            "type must be a dataclass, pydantic model, msgspec Struct or TypedDict, got "
            f"{model!r:.80}"
        )
    readers = _Readers()
    reader = readers.complete(model, is_strict=True)
    if _is_plain_struct(hints.class_of(found[0])) and all(map(_msgspec_reads, readers.classes)):
        import msgspec

        return WithArgument(msgspec.convert, model)  # five times as fast
    return reader


def value_reader(hint: Any) -> Reader:
    """Return a function that converts a stored value to the type of a hint.

    The values of an unsupported hint are returned as they are.
    """
    return _Readers().complete(hint, is_strict=False)


def library_of(kind: Any) -> str | None:
    """Return the library that defines a model, or None if the class is not one."""
    if is_pydantic(kind):
        return "pydantic"
    if hasattr(kind, "__struct_fields__"):
        return "msgspec"
    return "standard" if dataclasses.is_dataclass(kind) or hints.is_typed_dict(kind) else None


def _msgspec_reads(kind: type) -> bool:
    """Whether msgspec.convert builds a class from its stored form, as our own reader does."""
    from msgspec.inspect import CustomType, type_info

    if library_of(kind):
        return _is_plain_struct(kind) and not hints.implies_arguments(kind)  # it would use Any
    return hints.is_named_tuple(kind) or not isinstance(type_info(kind), CustomType)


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


class _UnsupportedError(Exception):
    """Its argument is the member of a hint that has no reader."""


class _Readers:
    """Builds functions that convert a stored value to the type of a hint.

    The readers of a class's fields are built after its own, because types may be recursive.

    Attributes:
        classes: The classes that have a reader.
    """

    def __init__(self) -> None:
        self.classes: set[type] = set()
        self._known: dict[Hashable, Reader] = {}
        self._tags: dict[Hashable, Reader] = {}
        self._pending: list[tuple[Any, str, Any, dict[str, Reader], bool]] = []
        self._is_strict = False  # whether no library checks the hints that have no reader

    def complete(self, hint: Any, is_strict: bool) -> Reader:
        """Return the reader of a hint, after building those of all fields below it."""
        self._is_strict = is_strict
        reader = self._of(hint)
        while self._pending:
            model, name, hint, readers, self._is_strict = self._pending.pop()
            try:
                readers[name] = self._of(hint)
            except _UnsupportedError as error:
                raise hints.unknown_hint(model, name, *error.args) from None
        return reader

    def _later(self, model: Any, declared: Mapping[str, Any]) -> dict[str, Reader]:
        """Return a dict in which `complete` puts the reader of each hint."""
        kind = hints.class_of(model)
        has_library = hasattr(kind, "__struct_fields__") or hasattr(kind, "__pydantic_validator__")
        is_strict = self._is_strict and not has_library
        readers: dict[str, Reader] = dict.fromkeys(declared, _unchanged)
        self._pending += [(model, *each, readers, is_strict) for each in declared.items()][::-1]
        return readers

    def _of(self, hint: Any) -> Reader:
        found = hints.members(hint)
        others = [each for each in found if each is not NoneType] or found
        if len(others) == 1:
            reader = self._of_member(others[0])
            return reader if len(found) == 1 else Keep(NoneType, reader)
        exact = _EXACT.intersection(map(hints.class_of, found))
        others.sort(key=lambda each: each is timedelta)  # which also accepts numbers and strings
        for each in others:
            if hints.key_of(each) not in self._tags:
                self._tags[hints.key_of(each)] = _tags(each)
        return _union([(self._of_member(m), self._tags[hints.key_of(m)]) for m in others], exact)

    def _of_member(self, member: Any) -> Reader:
        key, known = (hints.key_of(member), self._is_strict), self._known
        if key not in known:
            known[key] = lambda value: known[key](value)  # for a container within itself
            reader = self._new(member)
            if reader is None and self._is_strict:
                raise _UnsupportedError(member)
            if reader is not None and (kind := hints.class_of(member)):
                self.classes.add(kind)
            known[key] = reader or _unchanged
        return known[key]

    def _new(self, member: Any) -> Reader | None:
        kind = hints.class_of(member)
        if member is Any:
            return _unchanged
        if kind is None:
            return _literal(values) if (values := hints.literal_values(member)) else None
        if library_of(kind):
            return self._of_model(member, kind)
        if issubclass(kind, Enum):
            return kind  # type: ignore[no-any-return]
        if hints.is_list(member):
            return self._of_list(member, _CONCRETE.get(kind, kind))
        if entries := hints.entry_hints(member):
            return self._of_mapping(_CONCRETE.get(kind, kind), *entries)
        return _scalar(hints.unconstrained(kind))

    def _of_list(self, member: Any, kind: Any) -> Reader | None:
        if not issubclass(kind, (list, tuple, set, frozenset)):
            return None
        items = hints.item_hints(member)
        if hints.is_named_tuple(member):
            readers = self._later(member, dict(zip(kind._fields, items, strict=True)))
            required = len(items) - len(kind._field_defaults)
            return _tuple(readers.values(), required, lambda values: kind(*values))
        if hints.is_fixed_tuple(member):
            return _tuple([*map(self._of, items)], len(items), kind)
        return Items(self._of(items[0] if items else Any), kind) if len(items) < 2 else None

    def _of_mapping(self, kind: Any, keys: Any, values: Any) -> Reader | None:
        if inspect.isabstract(kind) or not any(map(_may_be_string, hints.members(keys))):
            return None
        key, item = self._of(keys), self._of(values)
        if hints.members(keys) in ([str], [Any]):
            if kind is dict and item is _unchanged:
                return Keep(dict, lambda value: dict(checked(value, Mapping)))

            def read(value: Any) -> Any:
                return {name: item(each) for name, each in checked(value, dict).items()}
        else:

            def read(value: Any) -> Any:
                return {key(name): item(each) for name, each in checked(value, dict).items()}

        make = partial(kind, None) if issubclass(kind, collections.defaultdict) else kind
        return read if kind is dict else lambda value: make(read(value))

    def _of_model(self, member: Any, model: Any) -> Instances:
        if is_pydantic(model):
            codec = codec_of(model)
            return Instances(model, codec.names, codec.read, object)
        if hasattr(model, "__struct_fields__"):
            return self._struct(member, model)
        if dataclasses.is_dataclass(model):
            return self._dataclass(member, model)
        return self._typed_dict(member, model)

    def _dataclass(self, member: Any, model: Any) -> Instances:
        declared, fields = hints.field_hints(member), dataclasses.fields(model)
        passed = {each.name: declared[each.name] for each in fields if each.init}
        assigned = {  # None is a common placeholder, whatever the type
            each.name: hints.optional(declared[each.name]) for each in fields if not each.init
        }
        construct = Fields(self._later(member, passed), model, _is_positional(model))
        others = Fields(self._later(member, assigned))

        def read(fields: Mapping[str, Any]) -> Any:
            instance = construct(fields)
            for name, value in others(fields).items():
                object.__setattr__(instance, name, value)  # the class may be frozen
            return instance

        return Instances(model, frozenset(passed | assigned), read if assigned else construct)

    def _typed_dict(self, member: Any, model: Any) -> Instances:
        readers = self._later(member, hints.field_hints(member))
        required, declared = hints.required_keys(member), Fields(readers)
        extra = hints.extra_items(member)
        is_closed = extra is not None and not hints.members(extra)
        extras = self._later(member, {} if extra is None else {"extra_items": extra})

        def read(fields: Mapping[str, Any]) -> Any:
            missing = required - fields.keys()
            if missing:
                raise TypeError(f"missing field {min(missing)!r}")
            if not extras or not (others := fields.keys() - readers.keys()):
                return {**fields, **declared(fields)}
            if is_closed:
                raise ValueError(f"unknown field {min(others)!r}")
            return {**fields, **Fields(dict.fromkeys(others, *extras.values()) | readers)(fields)}

        return Instances(model, frozenset(readers), read)

    def _struct(self, member: Any, model: Any) -> Instances:
        """Build a reader that accepts msgspec's encoded names and tags, or attribute names."""
        import msgspec

        try:
            msgspec.msgpack.Decoder(member)
        except (NameError, TypeError, RecursionError) as error:
            raise SchemaError(
                f"cannot resolve the type annotations of {model.__name__}: {error}"
            ) from None
        names, config = attributes_of(model), model.__struct_config__
        renamed, found = set(names.values()) - names.keys(), hints.field_hints(member)
        readers = self._later(member, {name: found[name] for name in names.values()})
        declared, convert = Fields(readers, types.SimpleNamespace), msgspec.convert

        def read(stored: Mapping[str, Any]) -> Any:
            found = {names[name]: value for name, value in stored.items() if name in names}
            for name in renamed & stored.keys():
                found.setdefault(name, stored[name])
            if config.tag is not None and stored.get(config.tag_field, config.tag) != config.tag:
                raise ValueError(
                    f"{config.tag_field} must be {config.tag!r}, got "
                    f"{stored[config.tag_field]!r:.80}"
                )
            if config.forbid_unknown_fields:
                unknown = stored.keys() - names.keys() - renamed - {config.tag_field}
                if unknown:
                    raise ValueError(f"unknown field {min(unknown)!r}")
            return convert(declared(found), member, from_attributes=True)

        return Instances(model, frozenset(names), read)


def _unchanged(value: Any) -> Any:
    return value


def _scalar(kind: type) -> Reader | None:
    if kind in TEXT_TYPES:
        return Keep(kind, _text_reader(kind))
    if kind is timedelta:
        return Keep(kind, _duration)
    if kind in (NoneType, bool, str, int, bytes, datetime):
        return Keep(kind, WithArgument(checked, kind))
    stored = next((each for base, each in _SCALARS.items() if issubclass(kind, base)), None)
    return None if stored is None else Keep(kind, lambda value: kind(checked(value, stored)))


def _duration(value: Any) -> timedelta:
    try:
        return duration_of(as_seconds(value))
    except ValueError:
        raise ValueError(f"{value!r:.80} is not a valid timedelta") from None


def _may_be_string(member: Any) -> bool:
    """Whether a mapping with such keys can be stored. The names of fields are strings."""
    classes = map(type, hints.literal_values(member))
    return member is Any or any(issubclass(k, str) for k in (*classes, hints.class_of(member)) if k)


def _tags(member: Any) -> Reader:
    """Return a test of a class's Literal fields, which rules it out before nested ones are read."""
    if library_of(hints.class_of(member)) != "standard":
        return _unchanged
    found = {name: hints.members(hint) for name, hint in hints.field_hints(member).items()}
    values = {name: hints.literal_values(*each) for name, each in found.items() if len(each) == 1}
    return Fields({name: Keep(NoneType, _literal(each)) for name, each in values.items() if each})


def _union(readers: list[tuple[Reader, Reader]], exact: frozenset[type]) -> Reader:
    """Return the reader of a union, given the reader and the test of the tags of each member."""

    def read(value: Any) -> Any:
        if type(value) in exact:
            return value
        candidates: list[tuple[Reader, Any]] = []
        is_object, last_error = isinstance(value, Mapping), None
        for each, check_tags in readers:
            try:
                if is_object:
                    check_tags(value)
                candidates.append((each, each(value)))
            except (TypeError, ValueError) as error:
                last_error = error
            else:
                if not is_object:
                    break
        if not candidates:
            raise last_error or TypeError(f"expected no value, got {value!r:.80}")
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
    models = dict.fromkeys(reader.model for reader, _ in closest if isinstance(reader, Instances))
    classes = [model.__name__ for model in models]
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


def _tuple(readers: Collection[Reader], required: int, make: Callable[[list[Any]], Any]) -> Reader:
    def read(value: Any) -> Any:
        items = value if isinstance(value, tuple) else checked(value, list)
        if not required <= len(items) <= len(readers):
            raise ValueError(f"expected {len(readers)} items, got {len(items)}")
        return make([read(each) for read, each in zip(readers, items, strict=False)])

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
