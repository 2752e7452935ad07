"""Converts the pipelines of a typed collection, following its fields from stage to stage.

A stage that is not listed here is rejected for documents with a Decimal or a similar value.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from velocity.py.api.typed.expressions import (
    assignments,
    bound,
    converted,
    is_object,
    stored_order,
)
from velocity.py.api.typed.filters import element_condition, stored_filter
from velocity.py.api.typed.scope import Scope, limits_depth, require_equality, require_order
from velocity.py.api.typed.shapes import Emptied, Shaped, one_of, place_of, with_member
from velocity.py.language.id_field import ID
from velocity.py.schema.coercion import by_name
from velocity.py.schema.places import Place

Step = tuple[Any, Scope]  # the converted argument of a stage, and the scope of the next one


@limits_depth
def stored_pipeline(scope: Scope, pipeline: Any) -> Any:
    """Return a pipeline on stored values. Raises QueryError if its results could be wrong."""
    return _pipeline(scope, pipeline)[0]


@limits_depth
def stored_projection(scope: Scope, fields: Any) -> Any:
    """Return the `fields` argument of a query, with stored names and values."""
    if is_object(fields):
        return _project(scope, fields)[0]
    if isinstance(fields, str):
        return _selected(scope, fields)
    if not isinstance(fields, Iterable):
        return fields
    return [_selected(scope, each) for each in fields]


def selecting_id(fields: Any, names: Iterable[str]) -> Any:
    """Return a stored projection with `_id` in place of these names."""
    renamed = {sign + name: sign + ID for name in names for sign in ("", "-")}
    if isinstance(fields, dict):
        return {renamed.get(path, path): kept for path, kept in fields.items()}
    if isinstance(fields, list):
        return [renamed.get(path, path) if type(path) is str else path for path in fields]
    return fields


def _selected(scope: Scope, path: Any) -> Any:
    if not isinstance(path, str):
        return path
    return "-" * path.startswith("-") + scope.root.resolve(path.removeprefix("-"))[0]


def _pipeline(scope: Scope, pipeline: Any) -> Step:
    if not isinstance(pipeline, (list, tuple)):
        return pipeline, scope
    stages = []
    for stage in pipeline:
        if isinstance(stage, Mapping) and len(stage) == 1:
            [(name, argument)] = stage.items()
            argument, scope = _stage(scope, name, argument)
            stage = {name: argument}
        stages.append(stage)
    return stages, scope


def _stage(scope: Scope, name: str, argument: Any) -> Step:
    if name in _STAGES:
        return _STAGES[name](scope, argument)
    if name in _WITH_OPTIONS:
        return _WITH_OPTIONS[name](scope, argument) if is_object(argument) else (argument, scope)
    if _may_compare(name, argument):
        source = scope.of_collection(argument.get("from") if is_object(argument) else None)
        for place in (scope.whole(), source.root, *scope.variables.values()):
            require_order(name, "$$ROOT", place)
        require_order(name, argument, place_of(argument, scope.form))
    return scope.plain(argument), scope


def _may_compare(name: str, argument: Any) -> bool:
    """False for a stage that only passes documents on, or that the collection will reject."""
    from velocity.py.language.aggregate.registry import load_stage  # deferred: often unused

    if name == "$merge" and is_object(argument):
        return "on" in argument or not isinstance(argument.get("whenMatched", ""), str)
    return load_stage(name) and name not in ("$limit", "$skip", "$sample", "$out", "$merge")


def _set(scope: Scope, fields: Any) -> Step:
    stored, root = assignments(scope, scope.root, fields)
    return stored, replace(scope, root=root)


def _unset(scope: Scope, paths: Any) -> Step:
    stored = _selected(scope, paths) if isinstance(paths, str) else stored_projection(scope, paths)
    return stored, scope


def _project(scope: Scope, fields: Any) -> Step:
    made, keeps_others = [], False
    root: Place = Emptied(scope.root)
    for name, given in _flattened(fields):
        path, place = scope.root.resolve(name)
        if isinstance(given, (int, float)):
            keeps_others |= not given and (name != ID or len(fields) == 1)
            if given and not scope.is_special(name):
                root = with_member(root, path.removesuffix(".$"), place)
        elif isinstance(given, Mapping) and list(given) == ["$elemMatch"]:
            given = {"$elemMatch": element_condition(scope, name, place, given["$elemMatch"])}
        else:
            path = path if isinstance(given, Mapping) and "$slice" in given else name
            given, place = converted(scope, given)
            root = with_member(root, path, place)
        made.append((path, given))
    return by_name(made), scope if keeps_others else replace(scope, root=root)


def _flattened(fields: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for name, value in fields.items():
        if is_object(value):
            yield from ((f"{name}.{path}", each) for path, each in _flattened(value))
        else:
            yield name, value


def _unwind(scope: Scope, argument: Any) -> Step:
    if is_object(argument) and "path" in argument:
        return {**argument, "path": converted(scope, argument["path"]).stored}, scope
    return converted(scope, argument).stored, scope


def _replace_with(scope: Scope, expression: Any) -> Step:
    stored, root = converted(scope, expression)
    return stored, scope.below(root)


def _replace_root(scope: Scope, argument: Any) -> Step:
    stored, place = converted(scope, argument)
    return stored, scope.below(place.at("newRoot"))


def _group(scope: Scope, argument: Any) -> Step:
    stored, root = converted(scope, argument)
    require_equality("$group", argument.get(ID), root.at(ID))
    return stored, scope.below(root)


def _sort_by_count(scope: Scope, key: Any) -> Step:
    stored, place = converted(scope, key)
    require_equality("$sortByCount", key, place)
    return stored, scope.below(Shaped(scope.unknown(), {ID: place}))


def _bucket(scope: Scope, argument: Any) -> Step:
    stored, place = converted(scope, argument)
    for name in argument.keys() - {"output"}:
        require_order("bucketing", argument[name], place.at(name))
    if place.at("groupBy").native and isinstance(stored.get("boundaries"), (list, tuple)):
        stored["boundaries"] = [*map(place.at("groupBy").encode, stored["boundaries"])]
    return stored, scope.below(place.at("output"))


def _window(scope: Scope, argument: Any) -> Step:
    made, root = dict(argument), scope.root
    if "partitionBy" in argument:
        made["partitionBy"], place = converted(scope, argument["partitionBy"])
        require_equality("partitionBy", argument["partitionBy"], place)
    if "sortBy" in argument:
        made["sortBy"] = stored_order(scope, argument["sortBy"])
    if is_object(argument.get("output")):
        made["output"], root = assignments(scope, root, argument["output"])
    return made, replace(scope, root=root)


def _facet(scope: Scope, argument: Any) -> Step:
    steps = {name: _pipeline(scope, each) for name, each in argument.items()}
    root = Shaped(scope.unknown(), {name: after.root for name, (_, after) in steps.items()})
    return {name: stages for name, (stages, _) in steps.items()}, scope.below(root)


def _lookup(scope: Scope, argument: Any) -> Step:
    made, joined = dict(argument), scope.of_collection(argument.get("from"))
    for name, side in (("localField", scope), ("foreignField", joined)):
        if isinstance(path := argument.get(name), str):
            made[name], place = side.locate(path)
            require_equality("$lookup", path, place)
    definitions, variables = bound(scope, argument.get("let"))
    stages, joined = _pipeline(replace(joined, variables=variables), argument.get("pipeline"))
    made |= {name: each for name, each in (("let", definitions), ("pipeline", stages)) if each}
    return made, replace(scope, root=with_member(scope.root, str(made.get("as")), joined.root))


def _union_with(scope: Scope, argument: Any) -> Step:
    options = argument if is_object(argument) else {"coll": argument}
    stages, other = _pipeline(scope.of_collection(options.get("coll")), options.get("pipeline"))
    root = one_of([scope.root, other.root], scope.form)
    return {**options, "pipeline": stages} if stages else argument, replace(scope, root=root)


_STAGES: dict[str, Callable[[Scope, Any], Step]] = {
    "$match": lambda scope, filter: (stored_filter(scope, filter), scope),
    "$count": lambda scope, name: (name, scope.below(scope.unknown())),
    "$unset": _unset,
    "$unwind": _unwind,
    "$replaceWith": _replace_with,
    "$sortByCount": _sort_by_count,
    "$unionWith": _union_with,
}
_WITH_OPTIONS: dict[str, Callable[[Scope, Any], Step]] = {
    "$sort": lambda scope, order: (stored_order(scope, order), scope),
    "$set": _set,
    "$addFields": _set,
    "$project": _project,
    "$replaceRoot": _replace_root,
    "$group": _group,
    "$bucket": _bucket,
    "$bucketAuto": _bucket,
    "$setWindowFields": _window,
    "$facet": _facet,
    "$lookup": _lookup,
}
