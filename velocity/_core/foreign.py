"""Converts foreign values to the types that documents can hold.

This runs only after the core has rejected a value. numpy scalars become numbers, strings,
dates and naive datetimes; dataclasses, pydantic models and msgspec structs become objects. Anything
else is passed to the program's `default` function, as in json.dumps.
"""

import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import date, datetime, timedelta
from enum import Enum
from functools import lru_cache
from typing import Any, ClassVar, Protocol

Default = Callable[[Any], Any]


class _Dataclass(Protocol):
    __dataclass_fields__: ClassVar[dict[str, Any]]


class _Struct(Protocol):
    __struct_fields__: ClassVar[tuple[str, ...]]


class _Model(Protocol):
    def model_dump(self) -> dict[str, Any]: ...


# The types that can be stored as a document.
Fields = Mapping[str, Any] | _Dataclass | _Struct | _Model
TimeToLive = float | timedelta  # a number is in seconds

CONTAINERS_MAX = 1_000  # bounds the fast check, which does not detect cycles
DEPTH_MAX = 200  # above a document's limit; deeper values are not converted

LIST_OPERATORS = frozenset({"$in", "$nin", "$all"})
_PRIMITIVES = frozenset({str, int, float, bool, type(None), bytes})
_NATIVE = _PRIMITIVES | {datetime, date, re.Pattern}


def plain(value: Any, default: Default | None = None) -> Any:
    """Return a converted copy of the value, or the value itself if it needs no conversion.

    Unsupported values stay in it, so that the core rejects them with their location.
    """
    return value if _is_native(value) else _Converter(default).convert(value)


def _is_native(value: Any) -> bool:
    """Return True if a value certainly needs no conversion. Takes about 1 µs for most values."""
    if type(value) in _NATIVE:
        return True
    containers = [value]
    for each in containers:  # grows during the loop
        kind = type(each)
        if kind is not dict and kind is not list and kind is not tuple:
            return False
        items = each.values() if kind is dict else each
        if not _NATIVE.issuperset(map(type, items)):
            containers += [item for item in items if type(item) not in _NATIVE]
            if len(containers) > CONTAINERS_MAX:
                return False
    return True


class _Converter:
    def __init__(self, default: Default | None) -> None:
        self._default = default
        self._depth = 0
        # id -> (container, its conversion): a container may occur repeatedly, or contain itself.
        self._seen: dict[int, tuple[Any, Any]] = {}

    def convert(self, value: Any) -> Any:
        if type(value) in _NATIVE or self._depth > DEPTH_MAX:
            return value
        if id(value) in self._seen:
            return self._seen[id(value)][1]
        self._seen[id(value)] = value, value
        self._depth += 1
        made = self._converted(value)
        self._depth -= 1
        self._seen[id(value)] = value, made
        return made

    def _converted(self, value: Any) -> Any:
        if isinstance(value, Mapping):
            return self._object(value)
        if isinstance(value, (list, tuple)):
            if _NATIVE.issuperset(map(type, value)):
                return value
            items = [self.convert(item) for item in value]
            return value if all(map(_is, items, value)) else items
        fields = fields_of(value)
        if fields is not None:
            return self._object(fields)
        if is_decimal_or_date(value):
            return value
        converted = _scalar(value)
        is_time = isinstance(value, datetime) and value == value  # excludes pandas.NaT
        if converted is not value or is_time or isinstance(value, (str, int, float, bytes)):
            return converted
        if self._default is not None:
            given = self._default(value)
        else:
            given = value.value if isinstance(value, Enum) else value
        return given if given is value else self.convert(given)

    def _object(self, value: Mapping[Any, Any]) -> Mapping[Any, Any]:
        items = dict(value)
        changed = {
            name: self.convert(as_list(item) if name in LIST_OPERATORS else item)
            for name, item in items.items()
        }
        same = type(value) is dict and all(map(_is, changed.values(), items.values()))
        return value if same else changed


def as_list(values: Any) -> Any:
    """Convert a set, a NumPy array or a similar container for one of LIST_OPERATORS."""
    if isinstance(values, (list, tuple, str, bytes, Mapping, Iterator)):  # the last is read once
        return values
    is_container = isinstance(values, Iterable) and getattr(values, "ndim", 1) > 0
    return list(values) if is_container and fields_of(values) is None else values


def _is(a: object, b: object) -> bool:
    return a is b


def is_decimal(value: Any) -> bool:
    return isinstance(value, getattr(sys.modules.get("decimal"), "Decimal", ()))


def is_decimal_or_date(value: Any) -> bool:
    if isinstance(value, date):
        return not isinstance(value, datetime)
    return is_decimal(value)


def is_naive(value: Any) -> bool:
    """Whether a value is a date, or a datetime without a time zone."""
    if isinstance(value, datetime):
        return value == value and value.utcoffset() is None  # pandas.NaT is neither
    return isinstance(value, date)


def has_native(value: Any) -> bool:
    """Whether a value is or contains a decimal, a date or a naive datetime."""
    values, seen = [value], set()
    for each in values:  # grows during the loop
        if type(each) in _PRIMITIVES or id(each) in seen:
            continue
        seen.add(id(each))
        if isinstance(each, (list, tuple)):
            values += each
        elif isinstance(each, Mapping):
            values += each.values()
        elif is_naive(each) or is_decimal(each):
            return True
    return False


def _scalar(value: Any) -> Any:
    """Convert a numpy scalar to a Python one. Return other values as is."""
    numpy = sys.modules.get("numpy")  # another thread may still be importing it
    if numpy is None or not hasattr(numpy, "generic") or not isinstance(value, numpy.generic):
        return value
    if isinstance(value, numpy.datetime64):
        time = value.astype("datetime64[us]").item()
        if not isinstance(time, datetime):
            return value
        return time.date() if type(value.item()) is date else time
    converted = value.item()
    return converted if type(converted) in _NATIVE else value


def fields_of(value: Any) -> Mapping[str, Any] | None:
    """Return the fields of a dataclass, pydantic model or msgspec struct, else None."""
    kind = type(value)
    if hasattr(kind, "__dataclass_fields__"):
        import dataclasses  # slow to import

        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(getattr(kind, "__struct_fields__", None), tuple):
        return _encoded(value)
    if hasattr(kind, "model_fields") and callable(getattr(kind, "model_dump", None)):
        fields: Mapping[str, Any] = value.model_dump()
        return fields
    return None


def showing_id(value: Any) -> Any:
    """Return the fields of an instance if one of them may be `_id`, and otherwise the value."""
    kind: Any = type(value)
    return fields_of(value) if _may_have_id(kind) else value


@lru_cache
def _may_have_id(kind: Any) -> bool:
    if hasattr(kind, "model_fields"):
        return bool(getattr(kind, "model_config", {}).get("serialize_by_alias"))
    names = getattr(kind, "__struct_encode_fields__", ())
    return "_id" in getattr(kind, "__dataclass_fields__", names)


def _encoded(struct: Any) -> dict[str, Any]:
    """Return the fields of a msgspec struct under their encoded names, including its tag."""
    config, unset = struct.__struct_config__, sys.modules["msgspec"].UNSET
    names = zip(struct.__struct_encode_fields__, struct.__struct_fields__, strict=True)
    fields = {} if config.tag is None else {config.tag_field: config.tag}
    fields.update((encoded, getattr(struct, name)) for encoded, name in names)
    return {name: value for name, value in fields.items() if value is not unset}
