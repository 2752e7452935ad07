"""The stages that group rows: $group, $count, $sortByCount and $bucket.

Groups are in the order of their first rows. Most guards test a group's result, not each row.
"""

from collections.abc import Mapping
from itertools import pairwise
from typing import Any

from velocity.py.language.expressions.values import MISSING
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions import totals
from velocity.py.mongodb.expressions.code import (
    Code,
    filtered,
    guarded,
    has_type,
    is_null,
    mapped,
    member,
    op,
)
from velocity.py.mongodb.expressions.logic import is_equatable, sortable
from velocity.py.mongodb.expressions.terms import (
    INTEGER,
    Term,
    UntranslatableError,
    list_shape,
    object_shape,
)
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.pipelines import selection
from velocity.py.mongodb.pipelines.accumulation import Accumulation
from velocity.py.mongodb.pipelines.dependencies import needed_fields
from velocity.py.mongodb.pipelines.flow import Flow, assignments

_COUNT = {"$sum": 1}


def group(flow: Flow, spec: Mapping[str, Any]) -> None:
    key, rows = flow.translator.term(spec[ID]), Accumulation(flow)
    zone = key.zone and rows.add("$first", key.zone)
    terms = {ID: Term(guarded(is_equatable("$_id", key.shape), "$_id"), key.shape, zone)}
    for name, accumulator in spec.items():
        if name != ID:
            [(operator, argument)] = accumulator.items()
            terms[name] = _accumulated(flow, rows, operator, argument)
    keys: Stored = {}
    if flow.needs_order and key.constant is MISSING:
        keys = {flow.new_path(): each for each in rows.first_keys()}
    rows.group_by(_hoisted(flow, spec[ID], key.code))
    flow.compute(assignments(terms) | keys, "$project")
    flow.unwound = None
    flow.reorder(dict(zip(keys, flow.order.values())))
    flow.translator.root = object_shape({}, is_open=True)
    flow.reshape(terms)


def _hoisted(flow: Flow, spec: Any, key: Code) -> Code:
    """Compute a key before the preceding $unwind, if it is the same for all elements."""
    if flow.unwound is None or _is_cheap(key):
        return key
    if flow.unwound in (needed_fields([("$sortByCount", spec)]) or ()):
        return key
    flow.stages.insert(-1, {"$set": {(name := flow.new_field()): key}})
    return f"${name}"


def count(flow: Flow, name: str) -> None:
    if name == ID:
        raise UntranslatableError("a count named _id")
    group(flow, {ID: None, name: _COUNT})
    flow.stages.append({"$unset": ID})


def sort_by_count(flow: Flow, spec: Any) -> None:
    group(flow, {ID: spec, "count": _COUNT})
    selection.sort(flow, {"count": -1})


def bucket(flow: Flow, spec: Mapping[str, Any]) -> None:
    bounds = [{"$literal": each} for each in flow.translator.option(spec["boundaries"], list)]
    branches = [
        {"case": op("and", op("lt", "$$value", high), op("gte", "$$value", low)), "then": low}
        for low, high in pairwise(bounds)
    ]
    switch = {"branches": branches}
    if "default" in spec:
        if flow.translator.term(spec["default"]).constant is MISSING:
            raise UntranslatableError("a default that is not a constant")
        switch["default"] = spec["default"]
    key = {"$let": {"vars": {"value": spec["groupBy"]}, "in": {"$switch": switch}}}
    flow.needs_order = False
    group(flow, {**spec.get("output", {"count": _COUNT}), ID: key})
    selection.sort(flow, {ID: 1})


# --- accumulators ---


def _accumulated(flow: Flow, rows: Accumulation, operator: str, argument: Any) -> Term:
    if operator == "$count":
        return Term(rows.add("$sum", 1), INTEGER)
    if operator in ("$top", "$bottom", "$topN", "$bottomN", "$firstN", "$lastN"):
        return _ranked(flow, rows, operator, argument)
    if operator not in ("$sum", "$avg", "$min", "$max", "$first", "$last", "$push", "$addToSet"):
        raise UntranslatableError(f"the accumulator {operator}")
    [term] = flow.translator.terms(argument)
    if operator in ("$sum", "$avg"):
        term = term if _is_cheap(term.code) else rows.shared(term)
        return totals.of_group(flow.translator, operator[1:], term, rows.add)
    if operator in ("$min", "$max"):
        return _extreme(flow, rows, operator, term)
    if operator in ("$first", "$last"):
        entry = rows.end(operator == "$first", term)
        return Term(op("ifNull", member(entry, "value"), None), term.shape, member(entry, "zone"))
    entries = rows.entries(term) if operator == "$push" else rows.distinct_entries(term)
    entries = filtered(entries, op("not", has_type("$$this.value", "missing")))
    value: Code = "$$entry.value"
    if operator == "$addToSet":
        value = guarded(is_equatable(value, term.shape), value)
    zones = term.zone and mapped(entries, "$$this.zone")
    return Term(mapped(entries, value, "entry"), list_shape(term.shape), zones)


def _ranked(flow: Flow, rows: Accumulation, operator: str, argument: Mapping[str, Any]) -> Term:
    translator = flow.translator
    term = translator.term(argument["output" if "output" in argument else "input"])
    count = translator.option(argument.get("n", 1), int)
    keys = selection.sort_keys(flow, argument.get("sortBy", {}))
    entries = rows.ranked_entries(operator in ("$top", "$topN", "$firstN"), count, keys, term)
    values = mapped(entries, op("ifNull", "$$this.value", None))
    ranked = Term(values, list_shape(term.shape), term.zone and mapped(entries, "$$this.zone"))
    return ranked if "n" in argument else translator.element(ranked, 0)


def _is_cheap(code: Code) -> bool:
    """Whether repeating an expression is faster than a stage that stores its value."""
    return repr(code).count("{") <= 2  # an operator and a literal


def _extreme(flow: Flow, rows: Accumulation, operator: str, term: Term) -> Term:
    """The types have one order in both engines, so only the result needs a guard."""
    value, zone = rows.add(operator, term.code), None
    if term.zone:
        has_zone = op("and", term.zone, op("not", is_null(term.code)))
        pair = rows.add(operator, op("cond", has_zone, [term.code, term.zone], None))
        zone = op("cond", op("eq", op("first", pair), value), op("last", pair), None)
    return Term(sortable(flow.translator, Term(value, term.shape)), term.shape, zone)
