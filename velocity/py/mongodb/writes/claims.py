"""Claims: find_one_and_update and find_one_and_delete on single writes.

On one shard, an update is one command. Across shards, MongoDB would make that command a
transaction, whose cost grows with the number of workers. So a claim reads candidates, and writes by
id the first that still matches. If none does, it raises LostError, and its caller tries again.

If another write changes the document that findAndModify has chosen, MongoDB checks the query again,
but without the conditions of a partial index that it has used. So each command either uses the
index of ids, or repeats those conditions in its update.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from velocity._core.arguments import AnyTies
from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.filter import Filter
from velocity.py.external.stage import check_sort
from velocity.py.language.arguments import Sort
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.partial_filters import allowed_values
from velocity.py.mongodb.layout import Stored, decode_record, encode_path
from velocity.py.mongodb.reads import queries
from velocity.py.mongodb.reads.filters import translate_filter, translate_sort
from velocity.py.mongodb.reads.projections import Projection
from velocity.py.mongodb.writes import edits
from velocity.py.mongodb.writes.edits import Unsuitable
from velocity.py.mongodb.writes.positional import Selectors
from velocity.py.mongodb.writes.races import LostError
from velocity.py.mongodb.writes.rules import top_level
from velocity.py.mongodb.writes.single import Modified, SingleWrites

CANDIDATES = 16  # read at once after another worker has won the first
_ID_INDEX = "_id_"
_SORTED_DIFFERENTLY = ["array", "binData", "object"]


def claim(
    writes: SingleWrites,
    filter: Mapping[str, Any],
    order: Sort,
    update: Any,
    ttl: Any,
    array_filters: Any,
    candidates: int,
) -> Document | None:
    """Update the first match and return it, or return None if there is no match."""
    definition = writes.source.definition
    query, sort = _exact_query(filter, order), translate_sort(order)
    selectors = Selectors(filter, array_filters)
    new_edit = partial(edits.operators, writes.rules, "-", update, ttl, selectors)
    edit = new_edit()
    # MongoDB writes a document that still matches, even if it is no longer the first.
    reorders = any(top_level(path) in edits.operands(update) for path, _ in order)
    guards = None if definition.sharded else _partial_index_guards(definition, filter)
    if type(filter.get("_id")) is str:
        modified = writes.modify(query, edit, hint=_ID_INDEX)
    elif sort is not None and not reorders and guards is not None:
        guards += [{"$not": [edits.has_type(f"${path}", _SORTED_DIFFERENTLY)]} for path, _ in sort]
        modified = writes.modify(query, edit.guarded(guards), sort=sort or None)
        if modified is not None and not modified.applied:
            modified = _claim_candidate(writes, filter, query, order, new_edit, candidates)
    else:
        modified = _claim_candidate(writes, filter, query, order, new_edit, candidates)
    if modified is not None and not modified.applied:
        raise Unsuitable
    return None if modified is None else make_documents([decode_record(modified.stored)])[0]


def take(
    writes: SingleWrites, filter: Mapping[str, Any], order: Sort, projection: Projection
) -> Document | None:
    """Delete the first match and return it, or return None if there is no match."""
    if writes.rules.definition.unique_indexes:
        raise Unsuitable
    if not (found := queries.Query(writes.source, filter, AnyTies(order), 0, 1, projection).find()):
        return None
    if not writes.delete(found[0].id, found[0].stamp):
        raise LostError(found[0].id)
    return make_documents(found)[0]


def _exact_query(filter: Mapping[str, Any], order: Sort) -> Stored:
    Filter(filter)  # these two raise QueryError
    check_sort(order)
    query, exact = translate_filter(filter)
    if not exact:
        raise Unsuitable
    return query


def _partial_index_guards(definition: Definition, filter: Mapping[str, Any]) -> list[Any] | None:
    """Return expressions that imply the conditions that a partial index could cover.

    Returns None if they cannot be determined.
    """
    if definition.applying:  # the server may still have an index that the definition has dropped
        return None
    guards = []
    for path, condition in filter.items() if definition.partial_paths else ():
        if path.startswith("$"):
            return None
        if (stored := encode_path(path)) in definition.partial_paths:
            if not (values := allowed_values(condition)):
                return None
            guards.append({"$in": [f"${stored}", {"$literal": values}]})
    return guards


def _claim_candidate(
    writes: SingleWrites,
    filter: Mapping[str, Any],
    query: Stored,
    order: Sort,
    new_edit: Callable[[], edits.Edit],
    candidates: int,
) -> Modified | None:
    """A candidate that no longer matches is skipped. One that has changed but still matches may
    have any place in the order, so the search must be repeated."""
    found = queries.Query(
        writes.source, filter, AnyTies(order), 0, candidates, Projection(())
    ).find()
    if not found:
        return None
    for record in found:
        edit = new_edit()  # with the current time
        if order:
            edit = edit.guarded([{"$eq": ["$_v.m", record.stamp]}])
        modified = writes.modify({"_id": record.id, "$and": [query]}, edit, hint=_ID_INDEX)
        if modified is None:
            continue
        if modified.applied or modified.stored["_v"]["m"] == record.stamp:
            return modified
        break
    raise LostError(record.id)
