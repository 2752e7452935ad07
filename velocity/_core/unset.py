"""Finds the fields of a pydantic instance that the application has given a value."""

from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, get_origin

from velocity._core.errors import NOTHING_CHANGED, QueryError
from velocity._core.foreign import fields_of
from velocity._core.pydantic_schemas import field_validator


def set_names(instance: Any) -> set[str]:
    """Return `model_fields_set`, and the fields whose default was changed in place.

    Raises QueryError for a field that may have been changed.
    """
    names = set(instance.model_fields_set)
    for name, field in type(instance).model_fields.items():
        if name not in names and _was_changed(instance, name, field):
            if not _is_constant(field.default_factory):
                raise QueryError(
                    f"the field {name!r} of the {type(instance).__name__} was not set, but differs "
                    "from what its default_factory returns now",
                    effect=NOTHING_CHANGED,
                    remedy="Assign the field to write it. To keep the stored value, pass "
                    "model_dump(exclude_unset=True)",
                )
            names.add(name)
    return names


def _is_constant(factory: Any) -> bool:
    """Another factory may depend on the time or the user, which looks like a change in place."""
    kind = get_origin(factory) or factory
    return kind in (None, list, dict, set, deque, bytearray) or hasattr(kind, "model_fields")


def _was_changed(instance: Any, name: str, field: Any) -> bool:
    value = vars(instance).get(name)
    if _is_equal(value, field.default) or field.is_required() or _parts(value) is None:
        return False
    try:
        if _is_equal(value, default := _default(instance, name, field)):
            return False
        other = _default(instance, name, field)
    except Exception:  # a factory or a validator may raise anything
        return False
    return _differs(value, default, other)


def _default(instance: Any, name: str, field: Any) -> Any:
    """Return the value that a field would have in a new instance."""
    if (factory := field.default_factory) is None:
        default = field.get_default()
    else:
        default = factory(dict(vars(instance))) if _takes_fields(field) else factory()
    if field.validate_default or instance.model_config.get("validate_default"):
        model: Any = type(instance)
        return _validator(model, name).validate_python(default)
    return default


def _is_equal(first: Any, second: Any) -> bool:
    with suppress(TypeError, ValueError, ArithmeticError):  # an array has no truth value
        return bool(first == second)
    return False


@lru_cache(maxsize=4096)
def _takes_fields(field: Any) -> bool:
    """pydantic inspects the factory's signature each time."""
    return bool(getattr(field, "default_factory_takes_validated_data", False))


@lru_cache(maxsize=512)
def _validator(model: Any, name: str) -> Any:
    return field_validator(model.__pydantic_core_schema__, model, name)


def _differs(value: Any, default: Any, other: Any) -> bool:
    """The parts in which two defaults differ, such as new ids and times, are not compared."""
    own, first, second = _parts(value), _parts(default), _parts(other)
    if own is None or first is None or second is None:
        return _is_equal(default, other) and not _is_equal(value, default)
    if first.keys() != second.keys():
        return len(own) != len(first)
    return own.keys() != first.keys() or any(_differs(own[n], first[n], second[n]) for n in own)


def _parts(value: Any) -> Mapping[Any, Any] | None:
    """Return the contents of a container or a model, or None for a scalar."""
    if isinstance(value, (list, tuple, deque, bytearray)):
        return dict(enumerate(value))
    if isinstance(value, set):
        return dict.fromkeys(value)
    if hasattr(value, "model_fields_set"):
        return {name: vars(value).get(name) for name in set_names(value)} | (
            value.model_extra or {}
        )
    return value if isinstance(value, Mapping) else fields_of(value)
