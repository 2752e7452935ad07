"""Lets MongoDB use a partial index for the queries for which our engine would.

MongoDB's planner recognizes fewer implications than ours. So a query repeats the filter of each
index that it implies, which changes no result.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bson import MinKey

from velocity._core.foreign import plain
from velocity.py.embedded.planner.implication import proof_of
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import conditions_of
from velocity.py.language.id_field import ID
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.expressions.conditions import translate_condition
from velocity.py.mongodb.reads.filters import Condition, Translation, translate_filter


def translate_for_indexes(
    definition: Definition,
    filter: Mapping[str, Any],
    order: Sort,
    condition: Condition = translate_condition,
) -> Translation:
    """Like `translate_filter`, for a collection's indexes."""
    native_types = definition.native_types
    query, exact = translation = translate_filter(filter, native_types, condition=condition)
    if not definition.partial_paths or type(filter.get(ID)) is str:
        return translation
    conditions = conditions_of(plain(filter, None, native_types))
    usable = [
        (index, stored)
        for index, stored in definition.stored_indexes
        if not index.where or proof_of(conditions_of(index.where), conditions, native_types)
    ]
    used = conditions.names().union(dict(order[:1]))
    has_access = ID in used or any(index.fields[0][0] in used for index, _ in usable)
    for _, stored in usable:
        if clauses := stored.partial.get("$and"):
            query["$and"] = [*query.get("$and", ()), *clauses]
        # MongoDB scans an index only for a condition on its first key. This one always holds.
        if stored.partial and not has_access and "." not in (first := next(iter(stored.keys))):
            query.setdefault(first, {"$gte": MinKey()})
    return Translation(query, exact)
