"""Brings the stored values of pydantic's computed fields up to date."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Any

from velocity.py.schema.places import Place
from velocity.py.values.equality import values_equal


def corrections(root: Place, fields: Mapping[str, Any], dumped: Any) -> dict[str, Any]:
    """Return the top-level fields that change if computed values are taken from `dumped`.

    No top-level field is added, because a strict schema could reject it.
    """
    new = _refreshed(root, dict(fields), dumped)
    return {name: new[name] for name in fields if not values_equal(fields[name], new[name])}


def _refreshed(place: Place, stored: Any, dumped: Any) -> Any:
    if not place.has_computed:
        return stored
    if isinstance(stored, dict) and isinstance(dumped, dict):
        fields = {n: _refreshed(place.child(n)[1], v, dumped.get(n)) for n, v in stored.items()}
        return fields | {name: dumped[name] for name in dumped if name in place.computed}
    if isinstance(stored, list) and isinstance(dumped, list):
        return [
            each if at is None else _refreshed(place.element, each, dumped[at])
            for each, at in zip(stored, _counterparts(place, stored, dumped), strict=True)
        ]
    return stored


def _agrees(place: Place, stored: Any, dumped: Any) -> bool:
    """Whether two values are equal, apart from computed fields, defaults and the order of lists."""
    if isinstance(stored, dict) and isinstance(dumped, dict):
        names = (stored.keys() & dumped.keys()) - place.computed
        return all(_agrees(place.child(name)[1], stored[name], dumped[name]) for name in names)
    if isinstance(stored, list) and isinstance(dumped, list):
        return len(stored) == len(dumped) and None not in _counterparts(place, stored, dumped)
    return values_equal(stored, dumped)


def _counterparts(place: Place, stored: list[Any], dumped: list[Any]) -> Iterator[int | None]:
    """Yield the position of each element in `dumped`. A set or a validator may reorder them."""
    positions = range(len(dumped))
    for at, each in enumerate(stored):
        candidates = chain(positions[at:], positions[:at])
        yield next((n for n in candidates if _agrees(place.element, each, dumped[n])), None)
