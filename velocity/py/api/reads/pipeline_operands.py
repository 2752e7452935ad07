"""Converts the foreign values in a pipeline, each for the collection that its stage queries."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.errors import NotFoundError, QueryError, SchemaError
from velocity._core.foreign import plain

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

# The option that names another collection, and the option that queries it.
_JOINS = {
    "$lookup": ("from", "pipeline"),
    "$unionWith": ("coll", "pipeline"),
    "$graphLookup": ("from", "restrictSearchWithMatch"),
}


def plain_pipeline(collection: Collection, pipeline: Any) -> Any:
    """Like `plain`. An invalid pipeline is left for the compiler to reject."""
    try:
        return _stages(collection, pipeline, collection._native_types)
    except RecursionError:
        raise QueryError("the pipeline is nested too deeply") from None


def _stages(source: Collection, stages: Any, native_types: bool) -> Any:
    if not isinstance(stages, (list, tuple)):
        return plain(stages, source._backend.default, native_types)
    return [_stage(source, each, native_types) for each in stages]


def _stage(source: Collection, stage: Any, native_types: bool) -> Any:
    default = source._backend.default
    if isinstance(stage, Mapping) and len(stage) == 1:
        [(name, spec)] = stage.items()
        if name == "$facet" and isinstance(spec, Mapping):
            return {name: {key: _stages(source, each, native_types) for key, each in spec.items()}}
        if name in _JOINS and isinstance(spec, Mapping) and _JOINS[name][1] in spec:
            other, query = _JOINS[name]
            options = plain({**spec, query: None}, default, native_types)
            if isinstance(options.get(other), str):
                native_types = _native_types_of(source, options[other])
            return {name: {**options, query: _stages(source, spec[query], native_types)}}
    return plain(stage, default, native_types)


def _native_types_of(source: Collection, name: str) -> bool:
    try:
        return source._sibling(name)._native_types
    except NotFoundError, SchemaError:
        return source._native_types
