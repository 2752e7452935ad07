"""Place: what a model declares about the values at one path of its documents."""

import collections
import dataclasses
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from functools import cached_property, lru_cache, partial
from ipaddress import IPv4Address
from types import NoneType
from typing import Any, cast

from velocity.py.schema.durations import duration_of
from velocity.py.schema.hints import (
    class_of,
    entry_hints,
    extra_items,
    field_hint,
    field_names,
    is_fixed_tuple,
    is_list,
    is_typed_dict,
    item_hints,
    key_of,
    members,
    return_hint,
    unconstrained,
)
from velocity.py.schema.models import value_reader
from velocity.py.schema.stored import (
    PRIMITIVES,
    Form,
    PydanticCodec,
    attributes_of,
    codec_of,
    is_pydantic,
    is_stored_form,
)
from velocity.py.values.decimals import to_decimal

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
# A value of each class that has a native form.
_NATIVE_SAMPLES: dict[type, Any] = {
    Decimal: Decimal(10),
    date: date(2001, 1, 1),
    datetime: datetime(2001, 1, 1),
    timedelta: timedelta(seconds=10),
}


class Place:
    """The types of the values at a path, and their conversion to the stored form.

    Args:
        hints: The types. There are several below a union, and none at an undeclared path.
        form: How the collection stores values.
        encode: Converts a value with the serializer of its pydantic field. None outside pydantic.
        validate: Converts a value with its pydantic field. See `PydanticCodec.validate_field`.
    """

    def __init__(
        self,
        hints: Sequence[Any],
        form: Form,
        encode: Encode | None = None,
        validate: Callable[..., Any] | None = None,
    ) -> None:
        self.hints = _without_none(*hints) if hints else []
        self.form, self._encode, self.validate = form, encode, validate
        self._fields: dict[str, tuple[str, Place]] = {}
        self._misordered: dict[type, bool] = {}
        self._shared: dict[Hashable, dict[str, tuple[str, Place]]] = {}

    def _below(
        self, hints: Sequence[Any], encode: Encode | None, validate: Encode | None = None
    ) -> Place:
        """Return a new place. Those of equal types share their fields, so recursion has an end."""
        place = Place(hints, self.form, encode, validate)
        key = *map(key_of, place.hints), place.in_pydantic
        place._shared, place._fields = self._shared, self._shared.setdefault(key, {})
        return place

    def at(self, path: str) -> Place:
        """Return the place of a dotted path below this one."""
        return self.resolve(path)[1]

    def resolve(self, path: str) -> tuple[str, Place]:
        """Return a dotted path with the stored names of its fields, and its place."""
        place = self
        names: list[str] = []
        for name in path.split("."):
            name, inner = place.child(name)
            if not (names and name.isdigit() and inner is place.undeclared):
                place = inner  # otherwise it is a position in a list that a pipeline has built
            names.append(name)
        return ".".join(names), place

    def child(self, name: Any) -> tuple[Any, Place]:
        """Return the stored name and the place of a field, a key or a position in a list."""
        if name in self._fields:
            return self._fields[name]
        place = self._unwrapped
        if str(name).isdecimal() and int(name) < len(self.positions):
            return name, self.positions[int(name)]
        if place._lists and (str(name).isdigit() or str(name).startswith("$")):
            return name, self.element
        if place is not self and name == "root" and name not in self.element.names:
            return name, place
        if self.element is not self:
            return self.element.child(name)
        own = self.names.get(name)
        if own and (found := [at for hint in place.hints if (at := place._declared(hint, own))]):
            hints = [hint for each in found for hint in each.hints]
            validate = found[0].validate if len(found) == 1 else None
            # Only declared names are cached, which bounds the cache.
            self._fields[name] = own, self._below(hints, found[0]._encode, validate)
            return self._fields[name]
        return name, self._others

    @cached_property
    def names(self) -> dict[str, str]:
        """The stored name for each name or alias of a field of the objects here."""
        models = filter(None, map(class_of, self._unwrapped.hints))
        names = {name: own for model in models for name, own in _names_of(model).items()}
        return names | {own: own for own in names.values()}

    @property
    def fields(self) -> dict[str, Place]:
        """The places of the declared fields, by their stored names."""
        return dict(map(self.child, self.names.values()))

    @cached_property
    def values(self) -> Place:
        """The place of the dict's values, or of undeclared fields."""
        place = self._unwrapped
        hints = [each[1] for each in map(entry_hints, place.hints) if each]
        return place._inner(hints, lambda value: {"0": value}) if hints else self.undeclared

    @cached_property
    def _others(self) -> Place:
        """The place of the fields that are not in `names`."""
        extras = [each for each in map(extra_items, self._unwrapped.hints) if each is not None]
        return self._below([*extras, *self.values.hints], self._inferred) if extras else self.values

    @cached_property
    def undeclared(self) -> Place:
        """A place below this one that has no type and no serializer."""
        return Place([], self.form, self._inferred)

    @property
    def in_pydantic(self) -> bool:
        """Whether the place is within a pydantic model."""
        return self._encode is not None

    def declares(self, value: Any) -> bool:
        """Whether a value has one of the declared classes."""
        return type(value) in self._own_classes

    def keeps(self, value: Any) -> bool:
        """Whether scalars like this one are stored as they are, if no serializer is involved."""
        kind = type(value)
        if self.as_text or (value is not None and self.classes not in ([], [kind])):
            return False
        if kind in PRIMITIVES or (kind is datetime and value.tzinfo is not None):
            return True
        return kind in self.native and kind is not timedelta

    def without_aliases(self, value: Any) -> Any:
        """Return a stored value without the aliases of fields that also have their stored name."""
        if type(value) is list and self.has_aliases:
            return [self.element.without_aliases(each) for each in value]
        if type(value) is not dict or not self.has_aliases:
            return value
        names = self.names
        return {
            name: each if type(each) in PRIMITIVES else self.child(name)[1].without_aliases(each)
            for name, each in value.items()
            if (own := names.get(name, name)) == name or own not in value
        }

    def encode(self, value: Any) -> Any:
        """Return the stored form of a value, or of a list's element.

        A value of another type than the declared one is taken to be in that form, if it can be.
        """
        return None if value is None else self._encoded(self.as_native(value))

    def _encoded(self, value: Any) -> Any:
        is_declared = self.declares(value)
        if self.element is not self and not is_declared and not isinstance(value, LISTS):
            return self.element.encode(value)
        if self._encode is None:
            return self.form.encode(value)
        return self._encode(value) if is_declared or not is_stored_form(value) else value

    @cached_property
    def native(self) -> tuple[type, ...]:
        """The classes that are stored natively here. A serializer may choose another form."""
        declared = {*map(unconstrained, self.classes)}
        return tuple(
            kind
            for kind, sample in _NATIVE_SAMPLES.items()
            if kind in declared and self.element._stores_natively(sample)
        )

    def _stores_natively(self, sample: Any) -> bool:
        made, usual = self._encoded(sample), self.form.encode(sample)
        return type(made) is type(usual) and bool(made == usual)

    def as_native(self, value: Any) -> Any:
        """Convert a number, a string or a date to the declared class."""
        kind, classes = type(value), self.classes
        if kind in classes:
            return value
        with suppress(ValueError, ArithmeticError):
            if isinstance(value, (int, float, Decimal)) and kind is not bool:
                if float in classes:
                    return float(value) if kind is Decimal else value
                if Decimal in self.native:
                    return to_decimal(value)
                if timedelta in self.native:
                    return duration_of(value)
                if kind is Decimal and classes == [int] and abs(float(value)) < 2**63:
                    return int(value) if value == int(value) else value
            elif kind is str and self.native:
                return self.decode(value)
            elif kind is date and self.native == (datetime,):
                return datetime.combine(value, time())
        return value

    @cached_property
    def _own_classes(self) -> set[Any]:
        classes = set(map(class_of, self.hints + self._unwrapped.hints))
        return classes | {int} if float in classes else classes

    def decode(self, value: Any) -> Any:
        """Convert a stored value to the type of this place, or return it if it has another."""
        if type(value) is Decimal and self.native == (timedelta,):
            return duration_of(value)
        if type(value) in self.native:
            return value
        for read in self._readers:
            with suppress(TypeError, ValueError):
                return read(value)
        return value

    @cached_property
    def element(self) -> Place:
        """The place of the list's elements, or this place if it holds no list.

        In a list that contains itself, one place has the elements of all depths.
        """
        place = self._unwrapped
        if not place._lists:
            return self
        nested = _endless_items(place.hints)
        hints = [each for hint in place._lists for each in item_hints(hint)]
        hints += [hint for hint in place.hints if not is_list(hint)]
        make = kind if (kind := class_of(place._lists[0])) in LISTS else list
        inner = place._inner(nested or hints, lambda value: make([value]))
        if nested:
            inner.element = inner
        return inner

    @cached_property
    def _lists(self) -> list[Any]:
        return [*filter(is_list, self.hints)]

    @cached_property
    def positions(self) -> list[Place]:
        """The place of each item, if the values are tuples of a fixed length."""
        place = self._unwrapped
        if len(place.hints) != 1 or not is_fixed_tuple(place.hints[0]):
            return []
        return [self._below([each], place._inferred) for each in item_hints(place.hints[0])]

    @property
    def innermost(self) -> Place:
        """The place of the elements of lists that are nested to any depth, up to a fixed tuple."""
        place = self
        while place.element is not place and not place.positions:
            place = place.element
        return place

    @property
    def value_hints(self) -> list[Any]:
        """The types of the values or of the list's elements."""
        return self.element._unwrapped.hints

    @cached_property
    def classes(self) -> list[type]:
        """The classes of `value_hints`, other than NoneType."""
        return [kind for hint in self.value_hints if (kind := class_of(hint)) is not None]

    @cached_property
    def as_text(self) -> frozenset[type]:
        """The classes, here and below, whose stored strings do not sort as their values do."""
        return frozenset(
            kind for place in self.reachable for kind in place.classes if place.misorders(kind)
        )

    @cached_property
    def excluded(self) -> frozenset[str]:
        """The stored names of the fields with `exclude=True` of the pydantic models here."""
        codecs = map(codec_of, filter(is_pydantic, self._own_classes))
        return frozenset(
            codec.stored_name(name, field)
            for codec in codecs
            for name, field in codec.fields.items()
            if field.exclude
        )

    @cached_property
    def has_models(self) -> bool:
        """Whether an object with declared fields is here or below."""
        return any(place.names for place in self.reachable)

    def ignores(self, name: Any) -> bool:
        """Whether reads of the objects here skip a field of this name."""
        return name not in self.names and self._ignores_undeclared and name not in self._tags

    def find_undeclared(self, path: str) -> tuple[str, Place] | None:
        """Return the first part of a stored path that the model rules out, and its parent."""
        place, names = self, path.split(".")
        for depth, name in enumerate(names, 1):
            is_root = name == "root" and place._unwrapped is not place
            is_position = (name.isdigit() and place._unwrapped._lists) or name.startswith("$")
            if not is_root and not is_position:
                parent = place.innermost
                if parent._declares_all and name not in parent.names and name not in parent._tags:
                    return ".".join(names[:depth]), parent
                if name in parent._serialized:
                    break
            elif is_root and place.has_serializers:
                break
            place = place.child(name)[1]
        return None

    @cached_property
    def _declares_all(self) -> bool:
        """Whether the values here have no other fields than `names`."""
        hints = self._unwrapped.hints
        return bool(hints) and all(map(_declares_all, hints))

    @cached_property
    def _serialized(self) -> frozenset[str]:
        """The stored names of the fields whose serializers may store any value."""
        codecs = map(codec_of, filter(is_pydantic, self._own_classes))
        return frozenset(
            codec.stored_name(name, codec.fields[name])
            for codec in codecs
            for name in codec.serialized & codec.fields.keys()
        )

    @cached_property
    def _tags(self) -> set[str]:
        """The names of the fields that identify the msgspec structs here."""
        structs = (kind for kind in self.classes if hasattr(kind, "__struct_config__"))
        return {cast(Any, kind).__struct_config__.tag_field for kind in structs}

    @cached_property
    def _ignores_undeclared(self) -> bool:
        return bool(self.names) and all(map(_ignores_undeclared, self.classes))

    @cached_property
    def computed(self) -> frozenset[str]:
        """The stored names of the computed fields of the pydantic models here."""
        models = filter(is_pydantic, self._own_classes)
        return frozenset(name for model in models for name in codec_of(model).computed)

    @cached_property
    def has_computed(self) -> bool:
        """Whether a pydantic model here or below has a computed field."""
        return any(codec.computed for codec in self._codecs)

    @cached_property
    def has_unstored(self) -> bool:
        """Whether a pydantic model here or below has attributes that are not stored."""
        has_excluded = any(place.excluded for place in self.reachable)
        return has_excluded or any(codec.has_private for codec in self._codecs)

    @cached_property
    def has_serializers(self) -> bool:
        """Whether a pydantic model here or below may change a value when it is written."""
        return any(codec.has_serializers for codec in self._codecs)

    @cached_property
    def has_validators(self) -> bool:
        """Whether a pydantic model here or below may change a value that has the right type."""
        return any(codec.has_validators for codec in self._codecs)

    @cached_property
    def _codecs(self) -> list[PydanticCodec]:
        kinds = {kind for place in self.reachable for kind in place._own_classes}
        return [codec_of(kind) for kind in kinds if is_pydantic(kind)]

    @cached_property
    def has_aliases(self) -> bool:
        """Whether a field here or below has several names."""
        return any(name != own for place in self.reachable for name, own in place.names.items())

    @cached_property
    def reachable(self) -> list[Place]:
        """This place and those below it. Each type is followed once.

        A container is followed once for each pydantic field, whose serializer applies to its items.
        """
        places, seen = [(self, self._encode)], set()
        for place, serializer in places:  # grows during the loop
            for hint, alone in place._alternatives:
                key = key_of(hint), place.in_pydantic if alone.names else serializer
                if key not in seen:
                    seen.add(key)
                    places += [(each, each._encode) for each in alone.fields.values()]
                    items = {alone.element, alone._others, *alone.positions} - {alone}
                    places += [(each, serializer) for each in items if each.hints]
        return [place for place, _ in places]

    @cached_property
    def _alternatives(self) -> list[tuple[Any, Place]]:
        """Each type with a place of its own. The combinations of a union's types are too many."""
        if len(self.hints) == 1:
            return [(self.hints[0], self)]
        return [(hint, self._below([hint], self._encode, self.validate)) for hint in self.hints]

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
        if self._encode is None and datetime in self.classes:  # as msgspec reads it
            readers.append(lambda text: datetime.fromisoformat(str.replace(text, "Z", "+00:00")))
        return readers

    @cached_property
    def _unwrapped(self) -> Place:
        """The place of a RootModel's value, or this place."""
        for kind in map(class_of, self.hints):
            if kind is not None and is_pydantic(kind) and codec_of(kind).is_root:
                return self._field_of(kind, "root")._unwrapped
        return self

    def _declared(self, hint: Any, name: str) -> Place | None:
        model = class_of(hint)
        if model is None:
            return None
        if is_pydantic(model):
            codec = codec_of(model)
            for attribute, field in codec.fields.items():
                if codec.stored_name(attribute, field) == name:
                    return self._field_of(model, attribute)
            decorators = model.__pydantic_decorators__.computed_fields.items()
            computed = {codec.stored_name(own, it.info): it for own, it in decorators}.get(name)
            if computed is None:
                return None
            declared = return_hint(computed.func, computed.info.return_type)
            return self._below([declared], self.form.in_pydantic)
        attribute = stored_names(model).get(name)
        if attribute is None:
            return None
        return self._below([field_hint(hint, attribute)], self._inferred)

    def _field_of(self, model: Any, name: str) -> Place:
        codec = codec_of(model)
        encode = partial(codec.dump_field, name, form=self.form)
        validate = partial(codec.validate_field, name)
        return self._below([codec.fields[name].annotation], encode, validate)

    @property
    def _inferred(self) -> Encode | None:
        """The conversion of a value below this place that has no field of its own."""
        classes = filter(None, map(class_of, self.hints))
        if self._encode is None and not any(map(is_pydantic, classes)):
            return None
        return self.form.in_pydantic

    def _inner(self, hints: Sequence[Any], wrap: Encode) -> Place:
        """Return the place of a container's items. `wrap` puts one into a container."""
        outer = self._encode
        if outer is None:
            return self._below(hints, None)

        def encode(value: Any) -> Any:
            with suppress(TypeError):  # a set cannot hold it
                made = outer(wrap(value))
                if isinstance(made, (list, dict)) and len(made) == 1:
                    return next(iter(made.values() if isinstance(made, dict) else made))
            return self.form.in_pydantic(value)

        def validate(value: Any, is_stored: bool = False) -> Any:
            assert self.validate is not None
            made = self.validate(wrap(value), is_stored=is_stored)
            [item] = made.values() if isinstance(made, Mapping) else made
            return item

        return self._below(hints, encode, None if self.validate is None else validate)


def stored_names(hint: Any) -> dict[str, str]:
    """Return the attributes of a dataclass, Struct or TypedDict, by their stored names."""
    model = class_of(hint)
    if hasattr(model, "__struct_fields__") or dataclasses.is_dataclass(model):
        return attributes_of(model)
    return {name: name for name in field_names(model)} if is_typed_dict(model) else {}


def _names_of(model: Any) -> dict[str, str]:
    if not is_pydantic(model):
        return {attribute: name for name, attribute in stored_names(model).items()}
    codec = codec_of(model)
    names = dict(codec.computed_names)
    # An own __init__ may accept only the aliases, under which the fields are then stored.
    if not getattr(model, "__pydantic_custom_init__", False):
        for name, field in codec.fields.items():
            names |= dict.fromkeys(codec.names_of(name), codec.stored_name(name, field))
    return names | {name: name for name in codec.names}


def _ignores_undeclared(kind: Any) -> bool:
    """False for a class that returns or rejects the fields that it does not declare."""
    if is_pydantic(kind):
        return codec_of(kind).extra == "ignore" and not codec_of(kind).may_be_scalar
    config = getattr(kind, "__struct_config__", None)
    return not issubclass(kind, Mapping) and not (config and config.forbid_unknown_fields)


def _declares_all(hint: Any) -> bool:
    """False for a class that accepts undeclared fields, or whose stored form is not known."""
    kind = class_of(hint)
    if kind is None or kind in PRIMITIVES:
        return kind is not None
    if is_pydantic(kind):
        return codec_of(kind).extra != "allow" and not codec_of(kind).may_be_scalar
    extra = extra_items(hint)
    return bool(stored_names(kind)) and (extra is None or not members(extra))


def _without_none(*hints: Any) -> list[Any]:
    return [each for each in members(*hints) if each is not NoneType]


def _endless_items(hints: list[Any]) -> list[Any]:
    """Return the types at all depths of lists, if one contains itself. Otherwise there are none."""
    found = level = hints
    depth = 0
    while level := _without_none(*(item for hint in level for item in _items(hint))):
        found, depth = members(*found, *level), depth + 1
        if depth > len(found):
            return found
    return []


def _items(hint: Any) -> list[Any]:
    """Return the hints of a list's items, or that of a RootModel's value."""
    if is_pydantic(kind := class_of(hint)) and codec_of(kind).is_root:
        return [codec_of(kind).fields["root"].annotation]
    return item_hints(hint) if is_list(hint) else []


@lru_cache(maxsize=512)
def _validator(kind: type) -> Callable[[Any], Any]:
    import pydantic

    if is_pydantic(kind):
        return codec_of(kind).read
    return pydantic.TypeAdapter(kind).validate_python
