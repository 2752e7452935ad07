"""Checks the operands in a pipeline, each for the collection that its stage queries."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.usage import advisory

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

# The option that names another collection, and the option that queries it.
_JOINS = {
    "$lookup": ("from", "pipeline"),
    "$unionWith": ("coll", "pipeline"),
    "$graphLookup": ("from", "restrictSearchWithMatch"),
}


def check_operands(
    source: Collection,
    stages: Any,
    find: Callable[[str], Collection | None],
    computed: frozenset[str] = frozenset(),
) -> None:
    """Like `Handle._checked`, for a valid pipeline or filter. `find` looks a collection up.

    `computed` has the fields that earlier stages may have converted, so a join on them is valid.
    """
    if isinstance(stages, Mapping):
        source._checked(stages)
        return
    for stage in stages:
        [(name, spec)] = stage.items()
        if name == "$facet":
            for each in spec.values():
                check_operands(source, each, find, computed)
        elif name in _JOINS and isinstance(spec, Mapping):
            other, query = _JOINS[name]
            source._checked({**spec, query: None})
            if (joined := find(spec[other]) if other in spec else source) is not None:
                check_operands(joined, spec.get(query) or (), find)
                if "localField" in spec and _root(spec["localField"]) not in computed:
                    _check_keys(source, joined, spec["foreignField"])
                    _check_keys(joined, source, spec["localField"])
        else:
            source._checked(spec)
            if name != "$match" and isinstance(spec, Mapping):
                computed |= {_root(path) for path in spec if isinstance(spec[path], Mapping)}


def _root(path: str) -> str:
    return path.partition(".")[0]


def _check_keys(collection: Collection, other: Collection, path: str) -> None:
    """The values of the other side of a join are operands too. A sample of them is checked."""
    if collection._is_legacy and not other._is_legacy:
        from velocity.py.api.checks.sampling import sampled_values

        keys = []
        with advisory():
            keys = sampled_values(other, path)
        collection._checked(keys)
