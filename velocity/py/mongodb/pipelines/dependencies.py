"""Finds what stages need of their input: which top-level fields, and whether its order."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from velocity.py.language.aggregate.projection import flattened
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.terms import UntranslatableError
from velocity.py.mongodb.pipelines.reshaping import field_of, parsed_projection
from velocity.py.mongodb.pipelines.selection import conditions

Step = tuple[str, Any]  # the name and the argument of a stage

_ALL = "$"  # in place of a path
GROUPING = frozenset({"$group", "$sortByCount", "$bucket", "$count"})
_UNORDERED = frozenset({"$count", "$sum", "$avg", "$min", "$max"})  # accumulators
# The stages whose output has none of the input's fields, and those that name paths only with `$`.
_REPLACING = GROUPING | {"$bucketAuto", "$replaceRoot", "$replaceWith"}
_PASSING = frozenset(
    {"$skip", "$limit", "$sample", "$unset", "$unwind", "$unionWith", "$graphLookup"}
)


def steps_of(pipeline: Sequence[Mapping[str, Any]]) -> list[Step]:
    return [step for stage in pipeline for step in stage.items()]


def needed_fields(steps: Sequence[Step]) -> set[str] | None:
    """Return the names of the fields that determine the output, or None for all."""
    try:
        names = set(map(field_of, _paths(steps)))
    except UntranslatableError:
        return None
    return None if _ALL in names else names - {ID}


def needs_order(steps: Sequence[Step], is_ordered: bool, has_unique_ids: bool) -> bool:
    """Whether the input's order affects the output, whose own order matters if `is_ordered`."""
    for name, spec in steps:
        if name in ("$group", "$bucket"):
            fields = spec if name == "$group" else spec.get("output", {})
            if any(key != ID and _UNORDERED.isdisjoint(each) for key, each in fields.items()):
                return True
            if name == "$bucket" or spec[ID] is None:
                return False
        elif name in ("$count", "$sample") or (name == "$sort" and has_unique_ids and ID in spec):
            return False
        elif name in ("$skip", "$limit", "$facet"):
            return True
        has_unique_ids = name in GROUPING
    return is_ordered


def _paths(steps: Sequence[Step]) -> Iterator[str]:
    for name, spec in steps:
        if name == "$match":
            for key, argument in conditions(spec):
                if key == "$expr":
                    yield from _references(argument)
                else:
                    yield _ALL if key == "$jsonSchema" else key
            continue
        if name == "$facet":
            for pipeline in spec.values():
                yield from _paths(steps_of(pipeline))
            return
        yield from _references(spec)
        if name in _REPLACING:
            return
        if name == "$project":
            flags, computed, excludes = parsed_projection(spec)
            if not excludes:
                yield from (*flags, *computed)
                return
        elif name in ("$set", "$addFields", "$sort"):
            yield from dict(flattened("", spec))
        elif name == "$lookup":
            yield spec.get("localField", ID)
        elif name not in _PASSING and name != "$setWindowFields":
            break
    yield _ALL


def _references(spec: Any) -> Iterator[str]:
    """Yield at least the paths that an argument reads."""
    if isinstance(spec, str):
        if field_of(spec) in ("$$ROOT", "$$CURRENT"):
            yield spec.partition(".")[2] or _ALL
        elif spec.startswith("$") and not spec.startswith("$$"):
            yield spec[1:]
    elif isinstance(spec, Mapping):
        if "$getField" in spec:
            yield _ALL
        if isinstance(spec.get("sortBy"), Mapping):
            yield from spec["sortBy"]
        yield from _references(list(spec.values()))
    elif isinstance(spec, (list, tuple)):
        for each in spec:
            yield from _references(each)
