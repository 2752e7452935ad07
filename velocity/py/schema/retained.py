"""Adds to the stored form of a validated instance the fields that the model does not write."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Mapping
from typing import Any

from velocity.py.schema.places import Place

_COMPOUND = (dict, list)


class Retainer:
    """Carries undeclared and excluded fields over from the fields that were validated.

    Args:
        keeps_computed: Whether computed values are carried over too, because they may depend on
            attributes that a read does not restore.
    """

    def __init__(self, keeps_computed: bool) -> None:
        self._keeps_computed = keeps_computed

    def merge(self, place: Place, validated: Any, given: Any, present: Any) -> Any:
        """Return the stored form `validated`, with the fields of `given` that it lacks.

        An undeclared field is included only if `present` has it too.
        """
        if not place.has_models:
            return validated
        if type(validated) is dict and isinstance(given, Mapping):
            others = present if isinstance(present, Mapping) else {}
            return self._merge_object(place, validated, given, others)
        if type(validated) is list and type(given) is list:
            return self._merge_list(place.element, validated, given, present)
        return validated

    def _merge_object(
        self,
        place: Place,
        validated: dict[str, Any],
        given: Mapping[str, Any],
        present: Mapping[str, Any],
    ) -> dict[str, Any]:
        merged = dict(validated)
        for name, value in given.items():
            stored, inner = place.child(name)
            if name in place.computed and self._keeps_computed:
                merged[name] = value
            elif name in validated:
                if type(value) in _COMPOUND:
                    merged[name] = self.merge(inner, validated[name], value, present.get(name))
            elif place.names and (name in present or stored in place.excluded):
                merged[name] = value
                if stored not in given:  # it would hide the later writes to this alias
                    merged.pop(stored, None)
        return merged

    def _merge_list(
        self, element: Place, validated: list[Any], given: list[Any], present: Any
    ) -> list[Any]:
        others = _by_position(present, len(given))
        if (origins := _origins(element, validated, given)) is None:
            has_more = any(self._has_more(element, *each) for each in zip(given, others))
            return given if has_more else validated
        return [
            each if at is None else self.merge(element, each, given[at], others[at])
            for each, at in zip(validated, origins, strict=True)
        ]

    def _has_more(self, place: Place, given: Any, present: Any) -> bool:
        """Whether a value has a field to carry over."""
        if type(given) is list:
            pairs = zip(given, _by_position(present, len(given)))
            return any(self._has_more(place.element, *each) for each in pairs)
        if type(given) is not dict or type(present) is not dict:
            return False
        written = set(place.names.values()) - place.excluded
        return any(
            (bool(place.names) and name not in written)
            or self._has_more(place.child(name)[1], given[name], present[name])
            for name in given.keys() & present.keys()
        )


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
    old = sorted(at for unmatched in positions.values() for at in unmatched)
    new = [at for at, origin in enumerate(origins) if origin is None]
    if not old or not new:
        return origins
    if old != new and not len(old) == len(new) == 1:
        return None
    for at, origin in zip(new, old, strict=True):
        origins[at] = origin
    return origins
