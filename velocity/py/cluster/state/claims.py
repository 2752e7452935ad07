"""Chooses the document of a claim, so that all nodes choose the same one.

The best sort key among the matches is the same on all nodes, but the order of equal keys depends
on each node's indexes. So the entry names candidates, which decide a tie.
"""

from collections.abc import Mapping, Sequence
from itertools import takewhile
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.language.arguments import Sort
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.id_field import ID, names_id

TIES_MAX = 256  # the largest tie that is decided without a candidate


def choose(
    collection: ReplicaCollection, filter: Mapping[str, Any], order: Sort, candidates: Sequence[str]
) -> Document | None:
    """Return a match with the best sort key: the first such candidate, or else the lowest id.

    Raises ConflictError if no candidate qualifies and more than TIES_MAX documents tie.
    """
    first = collection.any_matches(filter, order, 2)
    if not first:
        return None
    best = key_of(first[0], order)
    if len(first) == 1 or key_of(first[1], order) != best:
        return first[0]
    for id in candidates:
        document = _if_matching(collection, id, filter)
        if document is not None and key_of(document, order) == best:
            return document
    found = collection.any_matches(filter, order, TIES_MAX + 1)
    if len(found) > TIES_MAX and key_of(found[-1], order) == best:
        raise ConflictError("concurrent calls have claimed all candidates")
    tied = takewhile(lambda each: key_of(each, order) == best, found)
    return min(tied, key=lambda each: each.id)


def _if_matching(
    collection: ReplicaCollection, id: str, filter: Mapping[str, Any]
) -> Document | None:
    if names_id(filter):  # the core's filters do not see ids
        return next(iter(collection.any_matches({"$and": [filter, {ID: id}]}, (), 1)), None)
    document = collection.get(id)
    matches = document is not None and collection._matches(document, collection._filter(filter))
    return document if matches else None


def ahead_of(
    collection: ReplicaCollection, filter: Mapping[str, Any], order: Sort, key: bytes
) -> list[Document]:
    """Return the matches whose sort key is better than `key`."""
    limit = 1
    while True:
        found = collection.any_matches(filter, order, limit)
        if len(found) < limit or key_of(found[-1], order) >= key:
            return [each for each in found if key_of(each, order) < key]
        limit *= 8


def key_of(document: Document, order: Sort) -> bytes:
    """Return the sort key of a document."""
    roots = (path.partition(".")[0] for path, _ in order)
    fields = {name: document[name] for name in roots if name in document}
    return sort_key({**fields, ID: document.id}, order)
