"""The stages that reshape rows: $project, $set, $unset, $replaceRoot and $unwind."""

from collections.abc import Iterable, Mapping
from typing import Any

from velocity.py.language.aggregate.list_projections import is_slice
from velocity.py.language.aggregate.projection import flattened
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import guarded, has_type, op, renamed
from velocity.py.mongodb.expressions.terms import (
    ANY,
    INTEGER,
    Term,
    UntranslatableError,
    object_shape,
)
from velocity.py.mongodb.layout import Stored, encode_name, encode_path, has_position
from velocity.py.mongodb.pipelines.flow import Flow, assignments, zone_path
from velocity.py.mongodb.pipelines.rows import UNKNOWN_ZONE


def field_of(path: str) -> str:
    return path.partition(".")[0]


def parsed_projection(spec: Mapping[str, Any]) -> tuple[dict[str, bool], dict[str, Any], bool]:
    """Return the flags and expressions of a $project by path, and whether it is an exclusion."""
    pairs = dict(flattened("", spec))
    for path, each in pairs.items():
        if (
            path.endswith(".$")
            or is_slice(each)
            or (isinstance(each, dict) and "$elemMatch" in each)
        ):
            raise UntranslatableError("a projection of a part of a list")
    flags = {path: bool(each) for path, each in pairs.items() if isinstance(each, (int, float))}
    computed = {path: each for path, each in pairs.items() if path not in flags}
    excludes = all(flags.get(path) is False for path in pairs.keys() - {ID} or pairs)
    if excludes and computed:
        raise UntranslatableError("an exclusion with a computed _id")
    return flags, computed, excludes


def project(flow: Flow, spec: Mapping[str, Any]) -> None:
    flags, computed, excludes = parsed_projection(spec)
    if excludes:
        unset(flow, [path for path, is_kept in flags.items() if not is_kept])
        return
    if ID not in map(field_of, [*flags, *computed]):
        flags[ID] = True
    if not flags.get(ID):
        flow.release(ID)
    kept, root = [path for path, is_kept in flags.items() if is_kept], flow.translator.root
    for path in kept:
        shape = root
        for name in path.split(".")[:-1]:  # dropping an element would misplace the others' zones
            shape = shape.field(name)
            if shape.items and shape.items.fields is None:
                raise UntranslatableError("a projection within a computed list")
    fields = _computed(flow, computed)
    names = dict.fromkeys(map(field_of, [*kept, *computed]))
    paths = [*map(encode_path, kept), *map(zone_path, names), *flow.order]
    flow.compute(dict.fromkeys(paths, 1) | fields | ({} if ID in names else {ID: 0}), "$project")
    # It stays open, because the order of the included fields can vary.
    shapes = {name: flow.translator.root.field(name) for name in names}
    flow.translator.root = object_shape(shapes, is_open=True)


def add_fields(flow: Flow, spec: Mapping[str, Any]) -> None:
    computed = dict(flattened("", spec))
    for path in computed:
        flow.release(field_of(path))
    flow.compute(_computed(flow, computed))


def _computed(flow: Flow, specs: Mapping[str, Any]) -> Stored:
    terms = {path: flow.translator.term(each) for path, each in specs.items()}
    return assigned(flow, terms)


def assigned(flow: Flow, terms: Mapping[str, Term]) -> Stored:
    """Return the argument of a $set of these paths, and record the new shapes."""
    top = {path: term for path, term in terms.items() if "." not in path}
    fields = assignments(top)
    for name in dict.fromkeys(field_of(path) for path in terms if path not in top):
        outer = flow.translator.path(name)
        inner = {path: term for path, term in terms.items() if field_of(path) == name}
        parts = [outer, *inner.values()]
        if any(each.shape.has_computed_times for each in parts):
            raise UntranslatableError("a computed time in a nested field")
        fields |= {encode_path(path): term.code for path, term in inner.items()}
        zone = outer.zone or "$$REMOVE"
        if not outer.shape.is_flat or any(each.shape.has_times for each in inner.values()):
            zone = op("cond", op("or", *(each.zone for each in parts)), UNKNOWN_ZONE, None)
        fields[zone_path(name)], top[name] = zone, Term(None, ANY)
    flow.reshape(top)
    return fields


def unset(flow: Flow, spec: str | Iterable[str]) -> None:
    paths = [spec] if isinstance(spec, str) else list(dict.fromkeys(spec))
    for path in paths:
        flow.release(field_of(path))
    flow.stages.append({"$unset": [encode_path(path) for path in paths]})


def replace(flow: Flow, spec: Any) -> None:
    term = flow.translator.typed(flow.translator.term(spec), {"object"})
    flow.release(ID)
    zones = term.zone
    if term.shape.is_flat and zones:  # each field is a part of the same stored one
        pairs = {"input": op("objectToArray", term.code), "in": {"k": "$$this.k", "v": zones}}
        zones = op("cond", zones, op("arrayToObject", {"$map": pairs}), None)
    metadata = {"_v": op("mergeObjects", "$_v", {"z": op("ifNull", zones, {})})}
    fields = flow.translator.let(
        lambda root: guarded(has_type(root, "object"), renamed(root, encode_name(ID), ID)),
        term.code,
    )
    flow.stages.append({"$replaceWith": op("mergeObjects", fields, metadata)})
    flow.compute({})
    flow.translator.root = object_shape(term.shape.fields or {}, is_open=True)


def unwind(flow: Flow, spec: Any) -> None:
    options = {"path": spec} if isinstance(spec, str) else spec
    path, index = options["path"][1:], options.get("includeArrayIndex")
    items = flow.translator.path(path)
    position = flow.new_field() if flow.feeds_group else flow.new_path()
    if "." in (index or "") or ("." in path and (items.shape != ANY or has_position(path))):
        raise UntranslatableError("$unwind with this nested path")
    flow.release(field_of(path))
    preserves = options.get("preserveNullAndEmptyArrays", False)
    stage = {"path": items.code, "preserveNullAndEmptyArrays": preserves}
    if flow.needs_order or index or not items.shape.is_flat:
        stage["includeArrayIndex"] = position
        flow.order = flow.order | {position: 1}
    flow.stages.append({"$unwind": stage})
    flow.rows_max, flow.has_unwound = None, True
    if flow.feeds_group and not index and items.shape.is_flat and field_of(path) != ID:
        flow.unwound = field_of(path)
    if "." not in path and "array" in items.types:
        if "date" in items.types:
            raise UntranslatableError("$unwind of a computed time")
        item = flow.translator.element(items, f"${position}")
        if item.zone not in (None, items.zone):
            flow.stages.append({"$set": {zone_path(path): item.zone}})
        flow.reshape({path: item})
    if index is not None:
        flow.release(index)
        flow.stages.append({"$set": {encode_path(index): f"${position}"}})
        flow.reshape({index: Term(None, INTEGER)})
