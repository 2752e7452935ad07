"""Lets MongoDB use an index for the queries for which our engine would.

MongoDB's planner recognizes fewer implications than ours. So a query repeats the filter of each
partial index that it implies, and the comparisons in its $expr. Neither changes the result.
"""

import math
from collections.abc import Iterator, Mapping
from datetime import date, datetime
from decimal import Decimal
from itertools import product
from typing import Any

import bson
from bson import MinKey

from velocity._core.foreign import plain
from velocity.py.embedded.planner.implication import proof_of
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import conditions_of, has_position
from velocity.py.language.id_field import ID
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.indexes import StoredIndex
from velocity.py.mongodb.expressions.conditions import translate_condition
from velocity.py.mongodb.layout import Stored, encode_path, encode_value
from velocity.py.mongodb.reads.filters import Condition, Translation, translate_filter

_ORDERED_ALIKE = int, float, Decimal, str, datetime, date
BRANCHES_MAX = 64
REPEATED_MAX = 1 << 18  # bytes of conditions that the branches repeat


def translate_for_indexes(
    definition: Definition,
    filter: Mapping[str, Any],
    order: Sort,
    condition: Condition = translate_condition,
) -> Translation:
    """Like `translate_filter`, for a collection's indexes."""
    query, exact = translation = translate_filter(filter, condition=condition)
    if definition.indexes and (comparisons := list(_comparisons(filter))):
        query["$and"] = [*query.get("$and", ()), *comparisons]
    if not definition.partial_paths or type(filter.get(ID)) is str:
        return translation
    conditions = conditions_of(plain(filter))
    usable = [
        (index, stored)
        for index, stored in definition.stored_indexes
        if not index.where or proof_of(conditions_of(index.where), conditions)
    ]
    used = conditions.names().union(dict(order[:1]))
    has_access = ID in used or any(index.fields[0][0] in used for index, _ in usable)
    for _, stored in usable:
        if clauses := stored.partial.get("$and"):
            query["$and"] = [*query.get("$and", ()), *clauses, *_by_branch(query, stored)]
        if stored.partial and not has_access:
            query = _any_key(stored) | query
    return Translation(query, exact)


def _comparisons(filter: Mapping[str, Any]) -> Iterator[Stored]:
    """Yield the comparisons with constants that a $expr requires, in a form that has bounds."""
    for each in filter.get("$and", ()):
        yield from _comparisons(each)
    if "$expr" not in filter:
        return
    expression = plain({"$expr": filter["$expr"]})
    for path, limits in conditions_of(expression).paths.items():
        if limits.equal:
            yield translate_filter({path: limits.equal[0]}).query
        for name, bound in (("$gte", limits.low), ("$lte", limits.high)):
            if bound and type(bound.value) in _ORDERED_ALIKE and not has_position(path):
                operand = {"$literal": encode_value(bound.value)}
                yield {"$expr": {name: [f"${encode_path(path)}", operand]}}


def _any_key(index: StoredIndex) -> Stored:
    """MongoDB scans an index only for a condition on its first key. This one always holds."""
    first = next(iter(index.keys))
    return {} if "." in first else {first: {"$gte": MinKey()}}


def _by_branch(query: Stored, index: StoredIndex) -> Iterator[Stored]:
    """MongoDB 7.0 uses an index with alternatives only for a branch that implies one of them.

    These branches have equal conditions on the keys, so it merges them into one scan.
    """
    choices = [each.get("$or", [each]) for each in index.partial["$and"]]
    keys = _any_key(index) | {path: query[path] for path in index.keys if path in query}
    count = math.prod(map(len, choices))
    if 1 < count <= BRANCHES_MAX and count * len(bson.encode(keys)) <= REPEATED_MAX:
        yield {"$or": [index.partial | {"$and": [keys, *each]} for each in product(*choices)]}
