"""Checks the operands in a pipeline, each for the collection that its stage queries."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

# The option that names another collection, and the option that queries it.
_JOINS = {
    "$lookup": ("from", "pipeline"),
    "$unionWith": ("coll", "pipeline"),
    "$graphLookup": ("from", "restrictSearchWithMatch"),
}


def check_operands(
    source: Collection, stages: Any, find: Callable[[str], Collection | None]
) -> None:
    """Like `Handle._checked`, for a valid pipeline or filter. `find` looks a collection up."""
    if isinstance(stages, Mapping):
        source._checked(stages)
        return
    for stage in stages:
        [(name, spec)] = stage.items()
        if name == "$facet":
            for each in spec.values():
                check_operands(source, each, find)
        elif name in _JOINS and isinstance(spec, Mapping) and _JOINS[name][1] in spec:
            other, query = _JOINS[name]
            source._checked({**spec, query: None})
            if (joined := find(spec[other]) if other in spec else source) is not None:
                check_operands(joined, spec[query], find)
        else:
            source._checked(spec)
