"""Converts the values of filters and updates as the fields of a model would read them."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError, SchemaError
from velocity._core.foreign import fields_of
from velocity.py.schema.places import LISTS, Place
from velocity.py.schema.stored import is_pydantic

REJECTED = (TypeError, ValueError, AttributeError, LookupError, ArithmeticError)  # by a validator


def stored_value(place: Place, value: Any, assigned: bool = False) -> Any:
    """Return the stored form of a value for a place. One that the field rejects is only encoded.

    Args:
        place: The field, or the list for an element.
        value: A value of the field's type, or anything else that the field accepts.
        assigned: The value will be written, so that validators also apply to one of the right type.
    """
    return place.encode(coerced(place, value, assigned))


def coerced(place: Place, value: Any, assigned: bool = False) -> Any:
    """Like `stored_value`, without the encoding. An object keeps its undeclared fields."""
    if type(value) in LISTS:
        return value if place.element is place else _coerced_list(place, value, assigned)
    if place.element is not place and not place.declares(value):
        return coerced(place.element, value, assigned)
    if isinstance(value, Mapping):
        if not place.names:
            return {name: coerced(place.values, each, assigned) for name, each in value.items()}
        return stored_object(place, value, assigned)
    if assigned and place.names and not place.in_pydantic and fields_of(value) is not None:
        return place.encode(value)  # it may be of a subclass
    if value is None or not place.classes or is_pydantic(type(value)):
        return value
    return _coerced_scalar(place, value, assigned)


def _coerced_list(place: Place, value: Any, assigned: bool) -> Any:
    has_dicts = assigned and place.element.names and not place.in_pydantic
    make = list if has_dicts else type(value)  # a set cannot hold them
    return make(coerced(place.element, each, assigned) for each in value)


def _coerced_scalar(place: Place, value: Any, assigned: bool) -> Any:
    """Convert a value for a place that declares classes. One that it rejects is unchanged."""
    value = place.as_native(value)
    if type(value) is float and Decimal in place.native and not assigned:
        return value  # an infinite bound
    if place.declares(value) and (not assigned or len(set(place.classes)) > 1):
        return value
    for step in (_by_field, _by_type) if assigned else (_by_type, _by_field):
        with suppress(SchemaError, *REJECTED):
            return step(place, value)
    return value


def stored_object(place: Place, fields: Mapping[Any, Any], assigned: bool) -> dict[Any, Any]:
    """Return some fields of an object, with their stored names and values."""
    found = ((place.child(name), each) for name, each in fields.items())
    return by_name((name, stored_value(inner, each, assigned)) for (name, inner), each in found)


def by_name(pairs: Iterable[tuple[Any, Any]]) -> dict[Any, Any]:
    """Return a dict. Raises QueryError if a field was given under two of its names."""
    made = {}
    for name, value in pairs:
        if name in made:
            raise QueryError(f"the field {name!r} is given more than once, under different names")
        made[name] = value
    return made


def _by_field(place: Place, value: Any) -> Any:
    """Return what a read would make of the value, unless the next read would change it again."""
    if place.validate is None:
        raise TypeError
    made = place.validate(_as_read(place, value))
    if made is not value and place.validate(_as_read(place, made)) != made:
        raise ValueError
    return made


def _as_read(place: Place, value: Any) -> Any:
    """Return what a field's validators get for a value that is written and read."""
    return value if type(value) is timedelta and timedelta in place.native else place.encode(value)


def _by_type(place: Place, value: Any) -> Any:
    """Convert to the declared class. With a serializer, the value may be a stored form."""
    if len(set(place.classes)) > 1 or place.declares(value):
        raise TypeError
    made = place.decode(value)
    if made is value or place.encode(made) != place.undeclared.encode(made):
        raise ValueError
    return made
