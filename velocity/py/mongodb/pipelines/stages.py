"""Translates a sequence of stages, and $facet, which has several."""

from collections.abc import Callable, Mapping, Sequence, Set
from typing import Any

from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import mapped, renamed
from velocity.py.mongodb.expressions.terms import (
    Term,
    UntranslatableError,
    list_shape,
    object_shape,
)
from velocity.py.mongodb.layout import encode_name
from velocity.py.mongodb.pipelines import grouping, joins, reshaping, selection
from velocity.py.mongodb.pipelines.dependencies import (
    GROUPING,
    Step,
    needed_fields,
    needs_order,
    steps_of,
)
from velocity.py.mongodb.pipelines.flow import Flow, assignments, zone_path


def add_step(flow: Flow, steps: Sequence[Step], at: int, is_ordered: bool = True) -> None:
    """Translate one of the steps. UntranslatableError leaves the flow unusable."""
    name, spec = steps[at]
    if name not in _STAGES:
        raise UntranslatableError("this stage")
    rest = steps[at + 1 :]
    flow.needs_order = needs_order(rest, is_ordered, name == "$group")
    flow.feeds_group = bool(rest) and rest[0][0] in GROUPING and needed_fields(rest) is not None
    _STAGES[name](flow, spec)


def finish(flow: Flow, names: Set[str] | None) -> None:
    """Put the rows in order, and keep the id and these fields, or all."""
    flow.sort()
    if names is None:
        flow.stages.append({"$set": {"_v": {"$mergeObjects": [{"z": "$_v.z"}]}}})
    else:
        paths = [*map(encode_name, sorted(names)), *map(zone_path, [ID, *sorted(names)])]
        flow.stages.append({"$project": dict.fromkeys(paths, 1)})


def _facet(flow: Flow, spec: Mapping[str, Any]) -> None:
    pipelines, terms = {}, {}
    for name, pipeline in spec.items():
        inner, steps, stored = flow.branch(), steps_of(pipeline), flow.translator.new_name()
        for at in range(len(steps)):
            add_step(inner, steps, at)
        finish(inner, None)
        flow.needs_snapshot |= inner.needs_snapshot
        pipelines[stored] = inner.stages
        rows = mapped(f"${stored}", renamed("$$this", ID, encode_name(ID)))
        zones = mapped(f"${stored}", "$$this._v.z")
        terms[name] = Term(rows, list_shape(inner.translator.root), zones)
    flow.stages.append({"$facet": pipelines})
    flow.compute(assignments(terms), "$project")
    flow.reorder({})
    flow.translator.root = object_shape({}, is_open=True)
    flow.reshape(terms)


_STAGES: dict[str, Callable[[Flow, Any], None]] = {
    "$match": selection.match,
    "$sort": selection.sort,
    "$skip": lambda flow, count: flow.skip(int(count)),
    "$limit": lambda flow, count: flow.limit(int(count)),
    "$sample": selection.sample,
    "$project": reshaping.project,
    "$set": reshaping.add_fields,
    "$addFields": reshaping.add_fields,
    "$unset": reshaping.unset,
    "$replaceRoot": lambda flow, spec: reshaping.replace(flow, spec["newRoot"]),
    "$replaceWith": reshaping.replace,
    "$unwind": reshaping.unwind,
    "$group": grouping.group,
    "$count": grouping.count,
    "$sortByCount": grouping.sort_by_count,
    "$bucket": grouping.bucket,
    "$lookup": joins.lookup,
    "$facet": _facet,
}
