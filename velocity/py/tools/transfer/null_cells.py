"""Finds the nulls of a table that stand for absent fields, since the model has no None there."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import MISSING
from types import NoneType
from typing import Any, Literal, NamedTuple, TypeVar, Union, get_args, get_origin

from velocity._core.errors import SchemaError
from velocity.py.schema.model_fields import declared_fields, is_qualified
from velocity.py.schema.places import Place


class _Absent(NamedTuple):
    """The nulls to omit from the objects at one place."""

    fields: frozenset[str]  # by their stored names
    entries: bool  # all, because the objects are dicts whose values cannot be None


class NullCells:
    """Omits nulls from rows, so that the model applies its defaults."""

    def __init__(self, root: Place) -> None:
        self._root = root
        self._absent: dict[Place, _Absent] = {}

    def omitted(self, row: dict[str, Any]) -> dict[str, Any]:
        """Return a row without such nulls, at any depth, as in the structs of Parquet."""
        return dict(self._omitted(self._root, row))

    def _omitted(self, place: Place, value: Any) -> Any:
        if type(value) is list:
            return [self._omitted(place.element, each) for each in value]
        if type(value) is not dict or not place.hints:
            return value
        if place not in self._absent:
            self._absent[place] = _Absent(_absent_fields(place), _has_no_null_entries(place))
        absent, kept = self._absent[place], {}
        for name, each in value.items():
            stored, inner = place.child(name)
            if each is not None or not (absent.entries or stored in absent.fields):
                kept[name] = self._omitted(inner, each)
        return kept


def _absent_fields(place: Place) -> frozenset[str]:
    """Return the fields that cannot be None, and that an object may lack."""
    nullable: set[str] = set()
    required: list[set[str]] = []  # by each model of a union
    for model in place.classes:
        with suppress(SchemaError, NameError):  # it is not a model, or only pydantic resolves it
            fields = {place.child(each.name)[0]: each for each in declared_fields(model)}
            nullable |= {name for name, each in fields.items() if _accepts_none(each.hint)}
            required.append(
                {name for name, each in fields.items() if each.default is each.factory is MISSING}
            )
    if not required:
        return frozenset()
    return frozenset(place.names.values()) - nullable - set.intersection(*required)


def _has_no_null_entries(place: Place) -> bool:
    def is_such_dict(hint: Any) -> bool:
        kind, arguments = get_origin(hint), get_args(hint)
        is_dict = isinstance(kind, type) and issubclass(kind, Mapping) and len(arguments) == 2
        return is_dict and not _accepts_none(arguments[1])

    return all(map(is_such_dict, place.hints))


def _accepts_none(hint: Any) -> bool:
    if hasattr(hint, "__supertype__"):  # a NewType
        return _accepts_none(hint.__supertype__)
    if type(hint).__name__ == "TypeAliasType":
        return _accepts_none(hint.__value__)
    if is_qualified(hint):
        return _accepts_none(get_args(hint)[0])
    if get_origin(hint) in (Union, Literal):
        return any(map(_accepts_none, get_args(hint)))
    return isinstance(hint, TypeVar) or any(hint is each for each in (None, NoneType, Any, object))
