"""Queries on "_id", the document id, which is not among the encoded fields.

Equality and $in read the documents directly, and comparisons scan a range of ids. Any other
condition on the id is evaluated per document, with the id added to its fields, after the rest of
the filter has been planned and run as usual.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import Scan
from velocity._core.filter import Filter
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import Bound, Limits, conditions_of
from velocity.py.language.id_field import ID, names_id

CHUNK = 256  # documents read at a time


@dataclass(frozen=True)
class IdPlan:
    """The plan for a filter that refers to the id."""

    ids: list[str] | None  # exactly these ids, sorted
    low: bytes  # otherwise the range from this id
    high: bytes | None  # up to this one, exclusive; None for no bound
    limited: bool  # whether the ids or bounds restrict anything
    rest: Mapping[str, Any]  # the remaining conditions, on the encoded fields
    exact: bool  # ids, bounds and rest are equivalent to the filter

    @property
    def why(self) -> str:
        if self.ids is not None:
            return f"the filter selects documents by id ({len(self.ids)} read directly)"
        if self.limited:
            return "the filter restricts ids to a range, which is scanned in order"
        return "the id of each document is examined"


def plan_by_id(filter: Mapping[str, Any]) -> IdPlan:
    """Extract the conditions on the id from a validated filter."""
    limits = conditions_of(filter).paths.get(ID, Limits(exact=False))
    rest = {
        name: condition
        for name, condition in filter.items()
        if isinstance(name, str) and not names_id({name: condition})
    }
    exact = limits.exact and set(filter) - set(rest) <= {ID}
    ids, low, high = None, b"", None
    bounds = [bound for bound in (limits.low, limits.high) if bound is not None]
    if limits.equal is not None:
        wanted_ids = {id for id in limits.equal if isinstance(id, str)}
        ids = sorted(wanted_ids, key=_bytes)
    elif not all(isinstance(bound.value, str) for bound in bounds):
        ids = []  # comparisons match only one type, and ids are strings
    else:
        if limits.low is not None:
            low = _end(limits.low, not limits.low.included)
        if limits.high is not None:
            high = _end(limits.high, limits.high.included)
    return IdPlan(ids, low, high, limits.usable, rest, exact)


def _bytes(id: str) -> bytes:
    return id.encode("utf-8", "surrogatepass")


def _end(bound: Bound, after: bool) -> bytes:
    return _bytes(bound.value) + (b"\0" if after else b"")


def query_by_id(
    collection: Any, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
) -> tuple[list[Document], int, IdPlan, bool]:
    """Run the query.

    Returns the documents, the number examined, the plan, and whether they were read in the
    requested order.
    """
    full_filter = Filter(filter)
    plan = plan_by_id(filter)
    by_id = not order or order[0][0] == ID
    reverse = bool(order) and order[0] == (ID, -1)
    examined = _Counted(_candidates(collection, plan, reverse, order))
    found = _matching(collection, plan, full_filter, examined)
    walked = plan.ids is not None or plan.limited or not plan.rest
    skip = min(skip, sys.maxsize)  # the limit of islice
    stop = None if limit is None else min(skip + limit, sys.maxsize)
    if by_id and (walked or not order):
        return list(islice(found, skip, stop)), examined.count, plan, True
    documents = collection._sort_documents(list(found), order)
    return documents[skip:stop], examined.count, plan, False


def _candidates(collection: Any, plan: IdPlan, reverse: bool, order: Sort) -> Iterator[Document]:
    if plan.ids is not None:
        ids = plan.ids[::-1] if reverse else plan.ids
        for at in range(0, len(ids), CHUNK):
            chunk = [id for id in ids[at : at + CHUNK] if 0 < len(_bytes(id)) <= 1024]
            yield from (each for each in collection.get_many(chunk) if each is not None)
    elif plan.limited or not plan.rest:
        yield from Scan(collection, plan.low, plan.high, reverse)
    else:
        yield from collection._query(plan.rest, None, (), 0, None)[0]


def _matching(
    collection: Any, plan: IdPlan, full_filter: Filter, documents: Iterable[Document]
) -> Iterator[Document]:
    if not plan.exact:
        for document in documents:
            if full_filter.matches({**document.fields, ID: document.id}):
                yield document
    elif plan.rest:
        compiled = collection._filter(plan.rest)
        for document in documents:
            if collection._matches(document, compiled):
                yield document
    else:
        yield from documents


class _Counted:
    """An iterator that counts the documents it yields."""

    def __init__(self, documents: Iterator[Document]) -> None:
        self._documents = documents
        self.count = 0

    def __iter__(self) -> Iterator[Document]:
        for document in self._documents:
            self.count += 1
            yield document
