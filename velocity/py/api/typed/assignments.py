"""Rejects the values of an update that would not read back equal.

It gets the update as the application has given it, because the stored form has already lost them.
Undeclared fields stay in that form, and validation.py finds them in the results.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, Union, cast

from velocity._core.errors import NOTHING_CHANGED, SchemaError
from velocity._core.unset import set_names
from velocity.py.api.typed.expressions import is_constant
from velocity.py.api.typed.updates import pushed_items
from velocity.py.language.arguments import has_operators
from velocity.py.schema.coercion import REJECTED
from velocity.py.schema.differences import (
    MISSING,
    Cause,
    Difference,
    Path,
    differences,
    fields_for,
    value_at,
)
from velocity.py.schema.hints import class_of
from velocity.py.schema.losses import LossError, is_excluded
from velocity.py.schema.models import Reader, value_reader
from velocity.py.schema.native import after_read
from velocity.py.schema.places import Place
from velocity.py.schema.stored import PRIMITIVES, Form, codec_of, is_pydantic

_ASSIGNING = frozenset("$set $setOnInsert $addFields $min $max $push $addToSet".split())

type Losses = Iterator[Difference]


def check_assignments(collection: str, root: Place, update: Any, exclude_unset: bool) -> None:
    """Raise SchemaError for a loss in fields, an instance, operators or a pipeline."""
    for loss in _Assignments(root, exclude_unset).of_update(update):
        raise SchemaError(
            f"cannot update {collection!r}: {LossError(loss)}", effect=NOTHING_CHANGED
        )


class _Assignments:
    def __init__(self, root: Place, exclude_unset: bool) -> None:
        self._root, self._exclude_unset = root, exclude_unset

    def of_update(self, update: Any) -> Losses:
        if isinstance(update, (list, tuple)):
            for stage in update:
                yield from self._of_operators(stage, is_stage=True)
                yield from self._of_expression(stage)
        elif has_operators(update):
            yield from self._of_operators(update, is_stage=False)
        elif isinstance(update, Mapping):
            yield from self._of_value(self._root, update, ())
        else:
            yield from self._of_patch(update, self._exclude_unset)

    def _of_operators(self, update: Any, is_stage: bool) -> Losses:
        for operator in _ASSIGNING & update.keys() if isinstance(update, Mapping) else ():
            if not isinstance(changes := update[operator], Mapping):
                yield from self._of_patch(changes, self._exclude_unset and operator == "$set")
                continue
            for name, value in changes.items():
                if operator in ("$push", "$addToSet"):
                    value = pushed_items(value)
                if not is_stage or is_constant(value):
                    path, place = self._root.resolve(str(name))
                    yield from self._of_value(place, value, (*path.split("."),))

    def _of_expression(self, value: Any) -> Losses:
        """An instance within an expression belongs to no field, and is stored by its own class."""
        if isinstance(value, (Mapping, list, tuple)):
            for each in value.values() if isinstance(value, Mapping) else value:
                yield from self._of_expression(each)
        elif is_pydantic(kind := cast(Any, type(value))):
            yield from _read_back(_place_of(kind, self._root.form), value, ())

    def _of_patch(self, patch: Any, exclude_unset: bool) -> Losses:
        kind: Any = type(patch)
        model = class_of(self._root.hints[0])
        was_set = set_names(patch) if exclude_unset and hasattr(patch, "model_fields_set") else None
        own = _place_of(kind, self._root.form)
        for name, value in (fields_for(patch, model) or {}).items():
            stored, place = self._root.child(name)
            if was_set is not None and name not in was_set and name in kind.model_fields:
                continue
            if is_excluded(kind, name, value) and not (
                kind is model and _derives(own, patch, name)
            ):
                yield Difference((stored,), Cause.EXCLUDED, value)
            if kind is not model and (own.has_serializers or own.has_unstored):
                yield from _read_back(own.child(name)[1], value, (stored,))
            yield from self._of_value(place, value, (stored,))

    def _of_value(self, place: Place, value: Any, path: Path) -> Losses:
        if place.validate is not None and place.has_models:  # the places below may have no reader
            yield from _read_back(place, value, path)
        if isinstance(value, Mapping) and (place.names or place.values.names):
            for name, each in value.items():
                stored, inner = place.child(name)
                yield from self._of_value(inner, each, (*path, stored))
        elif isinstance(value, (list, tuple)) and place.element.names and not place.positions:
            for each in value:
                yield from self._of_value(place.element, each, path)
        elif type(value) not in PRIMITIVES or len(place.classes) > 1 or self._root.has_serializers:
            yield from _read_back(place, value, path, _is_untyped(self._root, path))


def _derives(place: Place, instance: Any, name: str) -> bool:
    """Whether a read restores an excluded field from the others."""
    if read := _reader(place):
        with suppress(SchemaError, *REJECTED):
            restored = getattr(read(place.encode(instance)), name)
            return not any(differences(place.child(name)[1], getattr(instance, name), restored))
    return False


def _is_untyped(place: Place, path: Path) -> bool:
    """Whether reads return a value as it is stored: within an `Any`, or an allowed extra."""
    for name in path:
        parent, place = place.innermost, place.child(name)[1]
        if not place.hints:
            codecs = map(codec_of, filter(is_pydantic, parent.classes))
            has_extras = any(each.extra == "allow" and not each.has_typed_extras for each in codecs)
            return has_extras or Any in parent.value_hints
    return place.hints == [Any] and place.validate is None


@lru_cache(maxsize=512)
def _place_of(kind: Any, form: Form) -> Place:
    return Place([kind], form)


@lru_cache(maxsize=4096)
def _reader(place: Place) -> Reader | None:
    """Return what a read does with a stored value, or None if that takes the entire document."""
    if place.validate is not None:
        read: Reader = partial(place.validate, is_stored=True)
    elif place.hints and (not place.in_pydantic or all(map(is_pydantic, place.hints))):
        read = value_reader(Union[tuple(place.hints)])  # noqa: UP007
    else:
        return None
    restore = after_read(place)
    return read if restore is None else lambda stored: read(restore(stored))


def _read_back(place: Place, value: Any, path: Path, is_untyped: bool = False) -> Losses:
    if (read := value_reader(Any) if is_untyped else _reader(place)) is None:
        return
    with suppress(SchemaError, *REJECTED):  # validation reports it
        written = value if place.validate is None else place.validate(value)
        stored = place.encode(written)
        is_field = place.validate is not None and not place.has_models
        is_serialized = is_field and stored != place.undeclared.encode(written)
        for each in differences(place, written, read(stored), path, is_serialized):
            is_kept = value_at(stored, each.path[len(path) :]) is not MISSING
            if each.cause is not Cause.VALIDATION:
                if each.cause is not Cause.UNDECLARED or not is_kept:
                    yield each
