"""Limits a sort of which an index provides only the first field.

MongoDB sorts all matches unless an index provides the whole order. The index tells how far a page
reaches in that field, and a condition on it then leaves only the page and its ties to sort. If
the id decides a large tie, the index also tells how far the page reaches among its ids.
"""

from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.plans import has_flat_index
from velocity.py.mongodb.reads.sorts import is_partly_indexed, stored_order
from velocity.py.mongodb.reads.source import Source

LARGE_TIE = 200  # documents after the page
_COUNT = {"$sum": 1}


def head_of(source: Source, query: Stored, order: Sort, count: int) -> tuple[Stored, ...]:
    """Return the conditions for a start of the order, or none if they would not save work.

    That start has at least `count` matches, unless they are written meanwhile.
    """
    if not is_partly_indexed(order, query, source.definition):
        return ()
    if not has_flat_index(source, query, order[:1]):
        return ()
    path, direction = stored_order(order)[0]
    keys = _run(source, query, (path, direction), count, LARGE_TIE)
    # $expr compares across types as an index does, except that a missing field precedes null.
    if not keys or (keys["first"] is None and direction < 0):
        return ()
    key, before = keys["first"], "$lt" if direction > 0 else "$gt"
    operands = [f"${path}", {"$literal": key}]
    if order[1][0] == ID and key is not None and (keys["n"], keys["last"]) == (LARGE_TIE, key):
        tie = {path: {"$eq": key}}
        if last := _run(source, {"$and": [query, tie]}, order[1], count, 1):
            ids = {ID: {"$lte" if order[1][1] > 0 else "$gte": last["first"]}}
            return ({"$or": [{"$expr": {before: operands}}, tie | ids]},)
    return ({"$expr": {f"{before}e": operands}},)


def _run(source: Source, query: Stored, by: tuple[str, int], start: int, n: int) -> Stored | None:
    """Return the `first` and `last` key of `n` matches in an order. `start` counts from 1."""
    path, direction = by
    pipeline: list[Stored] = [
        {"$match": query},
        {"$sort": {path: int(direction)}},
        {"$skip": start - 1},
        {"$limit": n},
        {"$project": {ID: 0, "key": {"$ifNull": [f"${path}", None]}}},
        {"$group": {ID: None, "first": {"$first": "$key"}, "last": {"$last": "$key"}, "n": _COUNT}},
    ]
    with source.query():
        return next(iter(source.documents.aggregate(pipeline, source.session)), None)
