"""Limits a sort of which an index provides only the first field.

MongoDB sorts all matches unless an index provides the whole order. The index tells how far a page
reaches in that field, and a condition on it then leaves only the page and its ties to sort.
"""

from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.plans import has_flat_index
from velocity.py.mongodb.reads.sorts import is_partly_indexed, stored_order
from velocity.py.mongodb.reads.source import Source


def head_of(source: Source, query: Stored, order: Sort, count: int) -> tuple[Stored, ...]:
    """Return the conditions for a start of the order, or none if they would not save work.

    That start has at least `count` matches, unless they are written meanwhile.
    """
    if not is_partly_indexed(order, query, source.definition):
        return ()
    if not has_flat_index(source, query, order[:1]):
        return ()
    path, direction = stored_order(order)[0]
    pipeline: list[Stored] = [
        {"$match": query},
        {"$sort": {path: direction}},
        {"$skip": count - 1},
        {"$limit": 1},
        {"$project": {ID: 0, "key": {"$ifNull": [f"${path}", None]}}},
    ]
    with source.query():
        keys = [each["key"] for each in source.documents.aggregate(pipeline, source.session)]
    # $expr compares across types as an index does, except that a missing field precedes null.
    if not keys or (keys == [None] and direction < 0):
        return ()
    return ({"$expr": {"$lte" if direction > 0 else "$gte": [f"${path}", {"$literal": keys[0]}]}},)
