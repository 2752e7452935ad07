"""Keeps, in the stored form of a validated instance, what a write should leave alone."""

from collections import defaultdict, deque
from collections.abc import Mapping
from typing import Any

from velocity.py.schema.losses import is_undeclared
from velocity.py.schema.places import Place
from velocity.py.values.equality import values_equal

_COMPOUND = (dict, list)


class Retainer:
    """Carries undeclared and excluded fields over from the fields that were validated.

    Args:
        keeps_computed: Whether computed values are carried over too, because they may depend on
            attributes that a read does not restore.
        adds_none: Whether a missing field becomes None. Queries and reads treat both alike, but
            operators such as `$inc` reject None.
    """

    def __init__(self, keeps_computed: bool, adds_none: bool) -> None:
        self._keeps_computed, self._adds_none = keeps_computed, adds_none

    def merge(self, place: Place, validated: Any, given: Any, present: Any) -> Any:
        """Return the stored form `validated`, with the fields of `given` that it lacks.

        Undeclared fields are included. An alias stays only if `present` has it too.
        """
        if not place.has_models or validated is given:
            return validated
        if type(validated) is dict and type(given) is dict:
            if place.names or given.keys() <= validated.keys():
                return self._merge_object(place, validated, given, _object(present))
        elif type(validated) is list and type(given) is list:
            if (origins := _origins(place.element, validated, given)) is not None:
                others = _by_position(present, len(given))
                return [
                    each if at is None else self.merge(place.element, each, given[at], others[at])
                    for each, at in zip(validated, origins, strict=True)
                ]
        if not self._has_more(place, given):
            return validated
        raise ValueError(
            "a validator rearranges the items of a list or dict, which have fields that the model "
            "does not write. Write the items in their final form"
        )

    def _merge_object(
        self,
        place: Place,
        validated: dict[str, Any],
        given: dict[str, Any],
        present: Mapping[str, Any],
    ) -> dict[str, Any]:
        named = {place.child(name)[0] for name in given}
        merged = {
            name: each
            for name, each in validated.items()
            if each is not None or self._adds_none or name in named or not place.names
        }
        for name, value in given.items():
            stored, inner = place.child(name)
            if name in place.computed and self._keeps_computed:
                merged[name] = value
            elif name in validated:
                merged[name] = self.merge(inner, validated[name], value, present.get(name))
            elif name in present or is_undeclared(place, name) or stored in place.excluded:
                merged[name] = value
                if stored not in given:  # it would hide the later writes to this alias
                    merged.pop(stored, None)
        return merged

    def _has_more(self, place: Place, given: Any) -> bool:
        """Whether a value has a field to carry over."""
        if type(given) is list:
            return any(self._has_more(place.element, each) for each in given)
        return any(
            name in place.excluded
            or (name in place.computed and self._keeps_computed)
            or is_undeclared(place, name)
            or self._has_more(place.child(name)[1], value)
            for name, value in _object(given).items()
        )


def with_untouched(place: Place, validated: Any, given: Any, old: Any, old_validated: Any) -> Any:
    """Return the validated result of an update, with the old values that it has not affected.

    Another writer may have stored a value that validation would change, such as a new enum member.

    Args:
        place: The place of the values.
        validated: The stored form of the new instance.
        given: The result of the update before validation.
        old: The value before the update.
        old_validated: The stored form of the old instance.
    """
    if values_equal(given, old) and values_equal(validated, old_validated):
        return given
    if not all(type(each) is dict for each in (validated, given, old, old_validated)):
        return validated
    if not place.names and given.keys() - validated.keys() and validated.keys() - given.keys():
        raise ValueError(  # the next update of that key would not find its value
            "a validator changes the keys that the update writes. Pass the keys in their final form"
        )
    shared = (given.keys() & old.keys() & old_validated.keys()) - place.computed
    return {
        name: with_untouched(place.child(name)[1], new, given[name], old[name], old_validated[name])
        if name in shared
        else new
        for name, new in validated.items()
    }


def _object(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _by_position(present: Any, count: int) -> list[Any]:
    items = present[:count] if type(present) is list else []
    return items + [None] * (count - len(items))


def _origins(element: Place, validated: list[Any], given: list[Any]) -> list[int | None] | None:
    """Return the position in `given` of each validated element, or None if that is ambiguous.

    A validator may reorder, add, remove or change elements. They are recognized by their scalars.
    """
    objects = [each for each in (*validated, *given) if type(each) is dict]
    shared = set(objects[0]).intersection(*objects) - element.computed if objects else set()
    names = [name for name in shared if all(type(each[name]) not in _COMPOUND for each in objects)]

    def key(each: Any) -> tuple[Any, ...]:
        return tuple(each[name] for name in names) if type(each) is dict else (type(each),)

    positions: dict[tuple[Any, ...], deque[int]] = defaultdict(deque)
    for at, each in enumerate(given):
        positions[key(each)].append(at)
    origins = [found.popleft() if (found := positions[key(each)]) else None for each in validated]
    unmatched = [at for rest in positions.values() for at in rest]
    if not unmatched or None not in origins:
        return origins
    if len(unmatched) > 1 or origins.count(None) > 1:
        return None
    return [unmatched[0] if at is None else at for at in origins]
