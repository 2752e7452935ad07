"""Finds the nulls of a table that stand for absent fields, since the model has no None there."""

from contextlib import suppress
from dataclasses import MISSING
from typing import Any, NamedTuple

from velocity._core.errors import SchemaError
from velocity.py.schema.hints import accepts_none, entry_hints
from velocity.py.schema.model_fields import declared_fields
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
    for model in place.value_hints:
        with suppress(SchemaError):  # it is not a model
            fields = {place.child(each.name)[0]: each for each in declared_fields(model)}
            nullable |= {name for name, each in fields.items() if accepts_none(each.hint)}
            required.append(
                {name for name, each in fields.items() if each.default is each.factory is MISSING}
            )
    if not required:
        return frozenset()
    return frozenset(place.names.values()) - nullable - set.intersection(*required)


def _has_no_null_entries(place: Place) -> bool:
    entries = map(entry_hints, place.hints)
    return all(each is not None and not accepts_none(each[1]) for each in entries)
