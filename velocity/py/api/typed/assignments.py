"""Warns of the values of an update that would not read back equal.

It gets the update as the application has given it, because the stored form has already lost them.
"""

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, Union

from velocity._core.errors import SchemaError
from velocity.py.language.id_field import ID
from velocity.py.schema.binding import Binding
from velocity.py.schema.coercion import REJECTED
from velocity.py.schema.differences import (
    Cause,
    Path,
    differences,
    fields_for,
    warn_of_ignored_field,
)
from velocity.py.schema.models import Reader, value_reader
from velocity.py.schema.native import after_read
from velocity.py.schema.places import Place
from velocity.py.schema.stored import PRIMITIVES
from velocity.py.schema.validated import Declarations

_ASSIGNING = frozenset("$set $setOnInsert $addFields $min $max $push $addToSet".split())


class Assignments:
    """Checks the updates of one collection.

    Args:
        binding: Its model.
        declared: What its schema and indexes declare.
    """

    def __init__(self, binding: Binding[Any], declared: Declarations) -> None:
        self._binding, self._root, self._declared = binding, binding.root, declared

    def check(self, update: Any, exclude_unset: bool = True) -> None:
        """Check fields, an instance, operators or a pipeline."""
        if isinstance(update, (list, tuple)):
            for stage in update:
                self._check_operators(stage, exclude_unset, is_stage=True)
        elif isinstance(update, Mapping):
            self._check_value(self._root, update, ())
            self._check_operators(update, exclude_unset, is_stage=False)
        else:
            self._check_patch(update, exclude_unset)

    def _check_operators(self, update: Any, exclude_unset: bool, is_stage: bool) -> None:
        for operator in _ASSIGNING & update.keys() if isinstance(update, Mapping) else ():
            if not isinstance(changes := update[operator], Mapping):
                self._check_patch(changes, exclude_unset and operator == "$set")
                continue
            for path, value in changes.items():
                if operator in ("$push", "$addToSet"):
                    value = value.get("$each", [value]) if isinstance(value, Mapping) else [value]
                if not is_stage or not (isinstance(value, Mapping) or str(value).startswith("$")):
                    self._check_path(self._root, str(path).split("."), value, ())

    def _check_patch(self, patch: Any, exclude_unset: bool) -> None:
        was_set = getattr(patch, "model_fields_set", None) if exclude_unset else None
        for name, value in (fields_for(patch, self._binding.model) or {}).items():
            if was_set is not None and name not in was_set and name in type(patch).model_fields:
                continue
            stored, place = self._root.child(name)
            if not self._is_ignored(self._root, name):
                self._check_value(place, value, (stored,))
            elif value is not None:
                warn_of_ignored_field(name, self._binding.model)

    def _check_path(self, place: Place, names: list[Any], value: Any, path: Path) -> None:
        for name in names:
            is_position = str(name).isdigit() or str(name).startswith("$")
            if not is_position and self._is_ignored(place.element, name):
                field = ".".join(map(str, (*path, name)))
                return warn_of_ignored_field(field, place.element.classes[0])
            stored, place = place.child(name)
            path = (*path, stored)
        self._check_value(place, value, path)

    def _is_ignored(self, place: Place, name: Any) -> bool:
        is_known = place is self._root and (name in self._declared.names or name == ID)
        return place.ignores(name) and not is_known and "." not in str(name)  # see check_update

    def _check_value(self, place: Place, value: Any, path: Path) -> None:
        if isinstance(value, Mapping) and (place.names or place.values.names):
            for name, each in value.items():
                self._check_path(place, [name], each, path)
        elif isinstance(value, (list, tuple)) and place.element.names:
            for each in value:
                self._check_value(place.element, each, path)
        elif self._may_change(place, value) and (read := _reader(place)) is not None:
            with suppress(SchemaError, *REJECTED):  # validation reports it
                _check_read_back(place, value, path, read)

    def _may_change(self, place: Place, value: Any) -> bool:
        is_union = len(place.classes) > 1
        return type(value) not in PRIMITIVES or is_union or self._root.has_serializers


@lru_cache(maxsize=4096)
def _reader(place: Place) -> Reader | None:
    """Return what a read does with a stored value, or None if that takes the entire document."""
    if place.validate is not None:
        read: Reader = partial(place.validate, is_stored=True)
    elif place.hints and not place.in_pydantic:
        read = value_reader(Union[tuple(place.hints)])  # noqa: UP007
    else:
        return None
    restore = after_read(place)
    return read if restore is None else lambda stored: read(restore(stored))


def _check_read_back(place: Place, value: Any, path: Path, read: Reader) -> None:
    written = value if place.validate is None else place.validate(value)
    stored = place.encode(written)
    is_field = place.validate is not None and not place.has_models
    is_serialized = is_field and stored != place.undeclared.encode(written)
    for each in differences(place, written, read(stored), path, is_serialized):
        if each.is_stored_in(stored, len(path)):
            warn_of_ignored_field(each.field, each.read)
        elif each.cause is not Cause.VALIDATION:
            each.warn()
