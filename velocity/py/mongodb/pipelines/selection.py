"""The stages that select and order rows: $match, $sort, $sample and the query of the source."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from typing import Any

from velocity.py.language.arguments import BRANCHES
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import Code, guarded, has_type, op
from velocity.py.mongodb.expressions.dates import matches
from velocity.py.mongodb.expressions.logic import sortable
from velocity.py.mongodb.expressions.terms import UntranslatableError
from velocity.py.mongodb.layout import Stored, unexpired
from velocity.py.mongodb.pipelines.flow import Flow
from velocity.py.mongodb.reads.filters import (
    Condition,
    Translation,
    sortable_prefix,
    translate_filter,
)
from velocity.py.mongodb.reads.partial_indexes import translate_for_indexes
from velocity.py.mongodb.reads.sorts import stored_order, with_tie_breakers

_COMPARISONS = ("$eq", "$gt", "$gte", "$lt", "$lte")


def start(flow: Flow, head: Sequence[Stored]) -> None:
    """Select the documents of the query, with the indexes that `find` would use."""
    query = flow.query
    definition = query.source.definition
    stored = _exact(translate_for_indexes(definition, query.filter, query.order, _condition(flow)))
    live = stored | unexpired(query.source.now())
    flow.match({"$and": [live, *head]} if head else live)
    _fence_conditions(flow, query.filter)
    if query.order:
        sort(flow, dict(query.order))
    if sortable_prefix(query.order) == query.order:
        order = with_tie_breakers(query.order, stored, definition)
        flow.source_order = dict(stored_order(order))
    if query.limit is not None:
        flow.limit(query.skip + query.limit)
    if query.skip:
        flow.skip(query.skip)
        flow.rows_max = query.limit


def match(flow: Flow, filter: Mapping[str, Any]) -> None:
    root = flow.translator.root
    if not has_expression(filter):  # which could fail for a row that these conditions drop
        filter = {key: each for key, each in filter.items() if not _match_time(flow, key, each)}
    if any(root.field(key.partition(".")[0]).has_computed_times for key, _ in conditions(filter)):
        raise UntranslatableError("a filter of a computed time outside $expr")
    flow.match(_exact(translate_filter(filter, condition=_condition(flow))))
    _fence_conditions(flow, filter)


def _match_time(flow: Flow, path: str, condition: Any) -> bool:
    """Add a condition if it compares a computed time with times. Return whether it does."""
    bounds = condition if isinstance(condition, Mapping) else {"$eq": condition}
    is_range = all(name in _COMPARISONS and isinstance(each, date) for name, each in bounds.items())
    if not bounds or not is_range or (term := flow.translator.path(path)).types != {"date"}:
        return False
    for name, bound in bounds.items():
        flow.match({"$expr": matches(flow.translator, term, name, flow.translator.term(bound))})
    return True


def conditions(filter: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the items of a filter, and of its $and, $or and $nor."""
    for key, argument in filter.items():
        if key in BRANCHES:
            for each in argument:
                yield from conditions(each)
        else:
            yield key, argument


def has_expression(filter: Mapping[str, Any]) -> bool:
    return any(key == "$expr" for key, _ in conditions(filter))


def _fence_conditions(flow: Flow, filter: Mapping[str, Any]) -> None:
    if has_expression(filter):
        flow.compute({})


def _condition(flow: Flow) -> Condition:
    return lambda spec: ({"$expr": flow.translator.term(spec).code}, True)


def _exact(translation: Translation) -> Stored:
    if not translation.exact:
        raise UntranslatableError("a part of the filter")
    return translation.query


def sort(flow: Flow, spec: Mapping[str, Any]) -> None:
    """The id breaks ties, and then the previous order."""
    has_source_id = ID in flow.order
    fields, order = {}, {}
    for key, direction in sort_keys(flow, spec if has_source_id or ID in spec else {**spec, ID: 1}):
        fields[name := flow.new_path()] = key
        order[name] = direction
    flow.compute(fields)
    flow.reorder(order | ({ID: 1} if has_source_id else {}) | flow.order)


def sort_keys(flow: Flow, spec: Mapping[str, Any]) -> list[tuple[Code, int]]:
    return [(key, int(direction)) for path, direction in spec.items() for key in _keys(flow, path)]


def _keys(flow: Flow, path: str) -> Iterator[Code]:
    """Our engine compares objects with the same names by their values, in order of name."""
    translator = flow.translator
    term = translator.path(path)
    if not term.shape.fields or term.shape.is_open:
        yield op("ifNull", sortable(translator, term), None)
        return
    for name in sorted(term.shape.fields):
        part = translator.path(f"{path}.{name}")
        yield guarded(op("not", has_type(part.code, "missing")), sortable(translator, part))


def sample(flow: Flow, spec: Mapping[str, Any]) -> None:
    flow.compute({(key := flow.new_path()): {"$rand": {}}})
    flow.reorder({key: 1})
    flow.limit(int(spec["size"]))
