"""Place: what a model declares about the values at one path of its documents."""

from __future__ import annotations

import collections.abc
import dataclasses
import types
import typing
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from fractions import Fraction
from functools import cached_property, partial
from ipaddress import IPv4Address
from typing import Any, get_args, get_origin

from velocity._core.foreign import Default
from velocity.py.schema.model_fields import hints_of
from velocity.py.schema.models import UNIONS, WRAPPERS, value_reader
from velocity.py.schema.stored import codec_of, is_pydantic, is_stored_form, stored

Encode = Callable[[Any], Any]

LISTS = (list, tuple, set, frozenset, collections.deque)
# Ascending values of types whose usual strings do not ascend.
_SAMPLES: dict[Any, tuple[Any, ...]] = {
    int: (9, 10),
    float: (9.0, 10.0),
    Decimal: (Decimal(9), Decimal(10)),
    Fraction: (Fraction(9), Fraction(10)),
    timedelta: (timedelta(seconds=9), timedelta(seconds=10)),
    IPv4Address: (IPv4Address("9.0.0.0"), IPv4Address("10.0.0.0")),
}


class Place:
    """The types of the values at a path, and their conversion to the stored form.

    Args:
        hints: The types. There are several below a union, and none at an undeclared path.
        default: The database's `default` function.
        encode: Converts a value with the serializer of its pydantic field. None outside pydantic.
    """

    def __init__(
        self, hints: Sequence[Any], default: Default | None, encode: Encode | None = None
    ) -> None:
        self._hints = [each for hint in hints for each in _alternatives(hint)]
        self._default, self._encode = default, encode
        self._fields: dict[str, Place] = {}
        self._misordered: dict[type, bool] = {}

    def at(self, path: str) -> Place:
        """Return the place of a dotted path below this one."""
        place = self
        for name in path.split("."):
            place = place._fields.get(name) or place._child(name)
        return place

    def encode(self, value: Any) -> Any:
        """Return the stored form of a value, or of a list's element.

        A value of another type than the declared one is taken to be in that form, if it can be.
        """
        if value is None:
            return None
        is_declared = type(value) in self._own_classes
        if self.element is not self and not is_declared and not isinstance(value, LISTS):
            return self.element.encode(value)
        if self._encode is None:
            return stored(value, self._default)
        return self._encode(value) if is_declared or not is_stored_form(value) else value

    @cached_property
    def _own_classes(self) -> set[Any]:
        classes = set(map(_class_of, self._hints + self._unwrapped._hints))
        return classes | {int} if float in classes else classes

    def decode(self, value: Any) -> Any:
        """Convert a stored value to the type of this place, or return it if it has another."""
        for read in self._readers:
            with suppress(TypeError, ValueError):
                return read(value)
        return value

    @cached_property
    def element(self) -> Place:
        """The place of the list's elements, or this place if it holds no list."""
        place = self._unwrapped
        lists = [hint for hint in place._hints if _is_list(hint)]
        if not lists:
            return self
        hints = [each for hint in lists for each in get_args(hint) if each is not ...]
        make = kind if (kind := _class_of(lists[0])) in LISTS else list
        return place._inner(hints, lambda value: make([value]))

    @cached_property
    def classes(self) -> list[type]:
        """The declared classes of the values or of the list's elements, other than NoneType."""
        place = self.element._unwrapped
        return [kind for hint in place._hints if (kind := _class_of(hint)) is not None]

    @cached_property
    def unordered(self) -> type | None:
        """A declared class whose stored form does not sort as its values do, if there is one."""
        return next((kind for kind in self.classes if self.misorders(kind)), None)

    def misorders(self, kind: type) -> bool:
        """Whether values of a class are stored here as strings that sort in another order."""
        if kind not in self._misordered:
            self._misordered[kind] = self._probe(kind)
        return self._misordered[kind]

    def _probe(self, kind: type) -> bool:
        is_address = kind.__module__ == "ipaddress" or kind.__name__.startswith("IPvAny")
        samples = _SAMPLES.get(IPv4Address if is_address else kind)
        if samples is None:
            return False
        low, high = map(self.encode, samples)
        return isinstance(low, str) and isinstance(high, str) and low >= high

    @cached_property
    def _readers(self) -> list[Callable[[Any], Any]]:
        readers = []
        for kind in () if str in self.classes else self.classes:
            with suppress(TypeError, NameError, RuntimeError):  # pydantic has no schema for it
                readers.append(value_reader(kind) if self._encode is None else _validator(kind))
        return readers

    @cached_property
    def _unwrapped(self) -> Place:
        """The place of a RootModel's value, or this place."""
        for kind in map(_class_of, self._hints):
            if kind is not None and is_pydantic(kind) and codec_of(kind).is_root:
                return self._field_of(kind, "root")._unwrapped
        return self

    def _child(self, name: str) -> Place:
        place = self._unwrapped
        if self.element is not self:
            is_position = name.isdigit() or name.startswith("$")
            return self.element if is_position else self.element.at(name)
        found = [each for hint in place._hints if (each := place._declared(hint, name))]
        if found:  # only declared names are cached, which bounds the cache
            hints = [hint for each in found for hint in each._hints]
            self._fields[name] = Place(hints, self._default, found[0]._encode)
            return self._fields[name]
        if place is not self and name == "root":
            return place
        values = [get_args(hint)[-1] for hint in place._hints if _is_dict(hint)]
        if values:
            return place._inner(values, lambda value: {name: value})
        return Place([], self._default, self._inferred)

    def _declared(self, hint: Any, name: str) -> Place | None:
        model = _class_of(hint)
        if model is None:
            return None
        if is_pydantic(model):
            codec = codec_of(model)
            for attribute, field in codec.fields.items():
                if codec.stored_name(attribute, field) == name:
                    return self._field_of(model, attribute)
            computed = model.__pydantic_decorators__.computed_fields.get(name)
            if computed is None:
                return None
            declared = hints_of(computed.func).get("return", computed.info.return_type)
            return Place([declared], self._default, partial(_in_pydantic, self._default))
        attribute = stored_names(model).get(name)
        if attribute is None:
            return None
        with suppress(NameError):  # a nested class that only pydantic can resolve
            return Place([hints_of(model)[attribute]], self._default, self._inferred)
        return None

    def _field_of(self, model: Any, name: str) -> Place:
        codec = codec_of(model)
        encode = partial(codec.dump_field, name, default=self._default)
        return Place([codec.fields[name].annotation], self._default, encode)

    @property
    def _inferred(self) -> Encode | None:
        """The conversion of a value below this place that has no field of its own."""
        classes = filter(None, map(_class_of, self._hints))
        if self._encode is None and not any(map(is_pydantic, classes)):
            return None
        return partial(_in_pydantic, self._default)

    def _inner(self, hints: Sequence[Any], wrap: Encode) -> Place:
        """Return the place of a container's items. `wrap` puts one into a container."""
        outer = self._encode
        if outer is None:
            return Place(hints, self._default)

        def encode(value: Any) -> Any:
            with suppress(TypeError):  # a set cannot hold it
                made = outer(wrap(value))
                if isinstance(made, (list, dict)) and len(made) == 1:
                    return next(iter(made.values() if isinstance(made, dict) else made))
            return _in_pydantic(self._default, value)

        return Place(hints, self._default, encode)


def stored_names(model: Any) -> dict[str, str]:
    """Return the attributes of a dataclass, Struct or TypedDict, by their stored names."""
    if hasattr(model, "__struct_fields__"):
        return dict(zip(model.__struct_encode_fields__, model.__struct_fields__, strict=True))
    if dataclasses.is_dataclass(model):
        return {each.name: each.name for each in dataclasses.fields(model)}
    return {name: name for name in model.__annotations__} if hasattr(model, "__total__") else {}


def _in_pydantic(default: Default | None, value: Any) -> Any:
    return stored(value, default, in_pydantic=True)


def _validator(kind: type) -> Callable[[Any], Any]:
    import pydantic

    if is_pydantic(kind):
        return codec_of(kind).read
    return pydantic.TypeAdapter(kind).validate_python


def _alternatives(hint: Any) -> Iterator[Any]:
    """Yield the members of a union, without None, aliases and qualifiers."""
    origin = get_origin(hint)
    if hasattr(hint, "__supertype__"):  # a NewType
        yield from _alternatives(hint.__supertype__)
    elif type(hint).__name__ == "TypeAliasType":
        yield from _alternatives(hint.__value__)
    elif origin in WRAPPERS:
        yield from _alternatives(get_args(hint)[0])
    elif origin in UNIONS:
        for each in get_args(hint):
            yield from _alternatives(each)
    elif hint is not types.NoneType:
        yield hint


def _class_of(hint: Any) -> Any:
    kind = get_origin(hint) or hint
    return kind if isinstance(kind, type) and kind is not typing.Any else None


def _is_list(hint: Any) -> bool:
    kind = _class_of(hint)
    is_collection = kind is not None and issubclass(kind, (Sequence, collections.abc.Set))
    return is_collection and not issubclass(kind, (str, bytes))


def _is_dict(hint: Any) -> bool:
    return len(get_args(hint)) == 2 and issubclass(_class_of(hint) or object, Mapping)
