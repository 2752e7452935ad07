"""Converts the updates of a typed collection to those of its stored documents."""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import QueryError
from velocity._core.foreign import fields_of
from velocity.py.api.typed.expressions import stored_order
from velocity.py.api.typed.filters import element_condition, stored_filter
from velocity.py.api.typed.patches import patch_fields
from velocity.py.api.typed.pipelines import stored_pipeline
from velocity.py.api.typed.scope import (
    Scope,
    limits_depth,
    rejects_time_zones,
    require_equality,
    require_order,
)
from velocity.py.api.typed.shapes import Shaped
from velocity.py.language.arguments import has_operators
from velocity.py.schema.coercion import by_name, stored_object, stored_value
from velocity.py.schema.places import LISTS, Place

_ARITHMETIC = frozenset({"$min", "$max", "$inc", "$mul", "$bit"})


@limits_depth
def stored_update(
    scope: Scope, update: Any, id: str | None = None, exclude_unset: bool = True
) -> Any:
    """Return an update of stored values. `id` is that of the document, if it is known."""
    if isinstance(update, (list, tuple)):
        return stored_pipeline(scope, update)
    if not has_operators(update):
        return stored_fields(scope, update, id, exclude_unset=exclude_unset)
    made = {}
    for operator, changes in update.items():
        if isinstance(changes, Mapping) and all(isinstance(name, str) for name in changes):
            made[operator] = by_name(_change(scope, operator, *each) for each in changes.items())
        elif operator == "$set" and fields_of(changes) is not None:
            made[operator] = stored_fields(scope, changes, id, exclude_unset=exclude_unset)
        else:
            made[operator] = scope.plain(changes)
    return made


def stored_fields(
    scope: Scope,
    fields: Any,
    id: str | None,
    assigned: bool = True,
    exclude_unset: bool = True,
) -> Any:
    """Return the stored form of some top-level fields, without the id and the version."""
    binding = scope.binding
    assert binding is not None
    if isinstance(fields, Document):
        fields = fields.fields
    if (own := binding.own_id(fields)) not in (None, id):
        raise QueryError(f"a document's id cannot be changed (to {own!r:.80})")
    if isinstance(fields, Mapping):
        made = stored_object(scope.root, fields, assigned)
    elif not isinstance(made := scope.form.encode(fields), dict):
        return made
    else:
        if assigned:
            made = patch_fields(binding, fields, made, exclude_unset)
        if not binding.is_instance(fields):
            made = stored_object(scope.root, made, assigned)
    names = {name for each in binding.specials for name in each.aliases}
    return {name: each for name, each in made.items() if name not in names}


def stored_array_filters(scope: Scope, update: Any, filters: Any) -> Any:
    """Return the filters for `$[name]`, each of which applies to the elements of its list."""
    if not isinstance(filters, (list, tuple)) or not has_operators(update):
        return scope.plain(filters)
    named = {
        match[1]: scope.root.at(path[: match.end()])
        for changes in update.values()
        if isinstance(changes, Mapping)
        for path in map(str, changes)
        for match in re.finditer(r"\$\[(\w+)\]", path)
    }
    elements = scope.below(Shaped(scope.unknown(), named))
    return [stored_filter(elements, each) for each in filters]


def _change(scope: Scope, operator: str, name: str, value: Any) -> tuple[str, Any]:
    path, place = scope.locate(name)
    return path, stored_operand(scope, operator, name, place, value)


def stored_operand(scope: Scope, operator: str, name: str, place: Place, value: Any) -> Any:
    """Return the operand of an update operator for one field."""
    if operator in _ARITHMETIC:
        require_order(operator, name, place, value)
    if operator in ("$set", "$setOnInsert", "$min", "$max"):
        return stored_value(place, value, assigned=True)
    if operator == "$mul" and place.native:  # a factor has no unit, and is not rounded
        return Place([Decimal], scope.form).encode(value)
    if operator in ("$inc", "$mul"):
        return place.encode(value)
    if operator == "$currentDate" and rejects_time_zones(place):
        raise QueryError(
            f"$currentDate sets a datetime with a time zone, which {name!r:.80} cannot hold",
            remedy="Use $set with date.today() or datetime.now()",
        )
    if operator == "$rename" and isinstance(value, str):
        return scope.locate(value)[0]
    if operator == "$pull":
        return element_condition(scope, name, place, value)
    if operator in ("$addToSet", "$pullAll"):
        require_equality(operator, name, place)
    if operator == "$pullAll" and isinstance(value, LISTS):
        return [stored_value(place.element, each) for each in value]
    if operator in ("$push", "$addToSet"):
        return _pushed(scope, place.element, value)
    return scope.plain(value)


def pushed_items(operand: Any) -> Any:
    """Return the list that `$push` or `$addToSet` adds, or else an invalid `$each`."""
    items = operand.get("$each", [operand]) if isinstance(operand, Mapping) else [operand]
    return list(items) if type(items) is tuple else items


def _pushed(scope: Scope, element: Place, value: Any) -> Any:
    if not has_operators(value):
        return stored_value(element, value, assigned=True)
    made = dict(value)
    if isinstance(value.get("$each"), LISTS):
        made["$each"] = [stored_value(element, each, assigned=True) for each in value["$each"]]
    if "$sort" in value:
        made["$sort"] = stored_order(scope.below(element), value["$sort"])
    return scope.plain(made)
