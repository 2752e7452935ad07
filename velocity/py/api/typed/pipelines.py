"""Converts the pipelines of a typed collection, following its fields from stage to stage."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from velocity.py.api.typed.expressions import require_equality, source_of, stored_expression
from velocity.py.api.typed.filters import stored_filter
from velocity.py.api.typed.scope import Scope, limits_depth, require_order
from velocity.py.language.id_field import ID

_KEEPING = frozenset("$limit $skip $sample $unwind $unset $lookup $graphLookup $unionWith".split())


@limits_depth
def stored_pipeline(scope: Scope, pipeline: Any) -> Any:
    """Return a pipeline on stored values. Raises QueryError if its results would be wrong."""
    if not isinstance(pipeline, (list, tuple)):
        return pipeline
    stages = []
    for stage in pipeline:
        if isinstance(stage, Mapping) and len(stage) == 1:
            [(name, argument)] = stage.items()
            stages.append({name: _argument(scope, name, argument)})
            scope = _after(scope, name, argument)
        else:
            stages.append(stage)
    return stages


def _argument(scope: Scope, stage: str, argument: Any) -> Any:
    if stage == "$match":
        return stored_filter(scope, argument)
    if stage == "$sortByCount":
        _check_key(scope, stage, argument)
    if not isinstance(argument, Mapping):
        return scope.plain(argument) if stage in _KEEPING else stored_expression(scope, argument)
    if stage == "$lookup" and isinstance(path := argument.get("localField"), str):
        argument = {**argument, "localField": scope.locate(path)[0]}
    if stage in _KEEPING:
        return scope.plain(argument)
    if stage == "$sort":
        return _order(scope, argument)
    if stage == "$facet":
        return {name: stored_pipeline(scope, each) for name, each in argument.items()}
    if stage == "$group":
        _check_key(scope, stage, argument.get(ID))
        for accumulator in argument.values():
            for each in accumulator.values() if isinstance(accumulator, Mapping) else ():
                if isinstance(each, Mapping):
                    _order(scope, each.get("sortBy"))
    _order(scope, argument.get("sortBy") if stage in ("$setWindowFields", "$fill") else None)
    if stage in ("$bucket", "$bucketAuto") and (key := source_of(scope, argument.get("groupBy"))):
        require_order(stage, *key)
    if stage in ("$set", "$addFields"):
        return {name: _assigned(scope, name, each) for name, each in argument.items()}
    return stored_expression(scope, argument)


def _assigned(scope: Scope, path: Any, value: Any) -> Any:
    if isinstance(value, (str, list, tuple, Mapping)) or not isinstance(path, str):
        return stored_expression(scope, value)
    return scope.root.at(path).encode(value)


def _order(scope: Scope, order: Any) -> Any:
    if not isinstance(order, Mapping) or not all(isinstance(name, str) for name in order):
        return order
    for name in order:
        require_order("sorting", name, scope.locate(name)[1])
    return {scope.locate(name)[0]: direction for name, direction in order.items()}


def _check_key(scope: Scope, stage: str, key: Any) -> None:
    for each in (key, *(key.values() if isinstance(key, Mapping) else ())):
        if (source := source_of(scope, each)) is not None:
            require_equality(stage, *source)


def _after(scope: Scope, stage: str, argument: Any) -> Scope:
    """Return the scope of the next stage."""
    if stage in _KEEPING or stage in ("$match", "$sort", "$setWindowFields", "$fill"):
        return scope
    if stage in ("$replaceRoot", "$replaceWith"):
        root = argument.get("newRoot", argument) if isinstance(argument, Mapping) else argument
        source = source_of(scope, root)
        return scope.below(source[1] if source else scope.unknown())
    if stage not in ("$set", "$addFields", "$project", "$group") or not isinstance(
        argument, Mapping
    ):
        return scope.below(scope.unknown())
    named = {}
    for name, value in argument.items():
        if stage != "$project" or not isinstance(value, (int, float)):
            source = source_of(scope, value)
            named[name] = source[1] if source else scope.unknown()
    if stage == "$group":
        return Scope(scope.unknown(), scope.default, None, named)
    return replace(scope, named={**scope.named, **named})
