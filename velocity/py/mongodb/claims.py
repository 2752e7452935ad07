"""Claims whose filter MongoDB evaluates exactly.

On one shard, a claim is one command. Across shards, MongoDB would make that command a transaction,
whose cost grows with the number of workers. So a claim reads candidates, and writes by id the first
that still matches.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.filter import Filter
from velocity.py.backends.storage.stage import check_sort
from velocity.py.language.arguments import Sort
from velocity.py.mongodb import edits, queries
from velocity.py.mongodb.edits import Unsuitable
from velocity.py.mongodb.filters import translate_filter, translate_sort
from velocity.py.mongodb.layout import Stored, decode_record, unexpired
from velocity.py.mongodb.single import SingleWrites
from velocity.py.mongodb.source import Source

CANDIDATES = 16  # read at once after another worker has won the first
_SORTED_DIFFERENTLY = ["array", "binData", "object"]


def claim(
    writes: SingleWrites, filter: Mapping[str, Any], order: Sort, update: Any, ttl: Any
) -> Document | None:
    """Update the first match and return it, or return None if there is no match."""
    query, sort = _exact_query(filter, order), translate_sort(order)
    edit = edits.operators(writes.rules, "-", update, ttl)
    modified = None
    if type(filter.get("_id")) is str:
        modified = writes.modify(query, edit)
    elif sort is not None and not writes.source.definition.sharded:
        scalar = [{"$not": [edits.has_type(f"${path}", _SORTED_DIFFERENTLY)]} for path, _ in sort]
        modified = writes.modify(query, edit.guarded(scalar), sort=sort or None)
    else:
        for id in _candidates(writes.source, filter, order):
            edit = edits.operators(writes.rules, id, update, ttl)  # with the current time
            if modified := writes.modify({"_id": id, "$and": [query]}, edit):
                break
    if modified is not None and not modified.applied:
        raise Unsuitable
    return None if modified is None else _document(modified.stored)


def take(writes: SingleWrites, filter: Mapping[str, Any], order: Sort) -> Document | None:
    """Delete the first match and return it, or return None if there is no match."""
    source, query = writes.source, _exact_query(filter, order)
    if source.definition.unique_indexes:
        raise Unsuitable
    for id in _candidates(source, filter, order):
        with source.call(writes=True):
            matching = {"_id": id, "$and": [query], **unexpired(time.time_ns())}
            stored = source.documents.find_one_and_delete(matching)
        if stored is not None:
            return _document(stored)
    return None


def _exact_query(filter: Mapping[str, Any], order: Sort) -> Stored:
    Filter(filter)  # these two raise QueryError
    check_sort(order)
    query, exact = translate_filter(filter)
    if not exact:
        raise Unsuitable
    return query


def _candidates(source: Source, filter: Mapping[str, Any], order: Sort) -> Iterator[str]:
    """Yield the ids of the first matches, until a search finds none."""
    limit = 1
    while found := queries.find(source, filter, order, 0, limit):
        yield from (record.id for record in found)
        limit = CANDIDATES


def _document(stored: Stored) -> Document:
    return make_documents([decode_record(stored)])[0]
