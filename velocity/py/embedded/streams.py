"""Runs a query of an embedded collection a few documents at a time.

No document is returned twice, and each matched the filter when it was read. A sort that no index
provides keeps only the sort key and the id of each match, and reads the documents again as they are
returned. So does the sort of an index's ties, for one round of the walk at a time.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import IndexGone, IndexWalk, Sorter, TableWalk, reread, walk_budget
from velocity._core.errors import NotFoundError
from velocity._core.filter import Filter
from velocity.py.embedded.planner.plan import MATCHES_RESIDUAL, PLANS_MAX, Plan, Planner
from velocity.py.language.arguments import Sort, ending_with_id
from velocity.py.language.conditions import conditions_of

if TYPE_CHECKING:
    from velocity.py.embedded.queries import EmbeddedQueries

FEW = 256  # headers that are taken from a sort at once
PAGE_MAX = 4096  # headers that are found at once, so that a large tie need not be read

Steps = Iterator[list[Document]]


class Stream:
    """One execution of a query. It does not skip or limit: the caller does.

    If an index is dropped or gets its first list, or its walk gets too long, the query continues
    with another plan, and omits the documents that it has already examined.
    """

    def __init__(
        self,
        collection: EmbeddedQueries,
        filter: Mapping[str, Any],
        order: Sort,
        skip: int,
        limit: int | None,
    ) -> None:
        self._collection, self._filter, self._order, self._limit = collection, filter, order, limit
        self._wanted = None if limit is None else min(skip + limit, sys.maxsize)
        self._is_page = skip > 0 or limit is not None
        self._compiled = collection._query_filter(filter)
        self._conditions = conditions_of(filter)
        self._walks: list[IndexWalk] = []  # whose matches have been returned, except `_unsorted`
        self._unsorted: set[str] = set()

    def documents(self) -> Iterator[Document]:
        """Return the matches in order."""
        return chain.from_iterable(self._with_plans(self._documents))

    def headers(self, wanted: int | None) -> Steps:
        """Implement `_match_steps`."""
        self._wanted = wanted

        def run(plan: Plan) -> Steps:
            earlier = self._walks[:]
            if plan.kind == "scan":
                # A step meets an id twice if the document is deleted and inserted during it.
                steps: Steps = ([*{one.id: one for one in some}.values()] for some in self._scan())
            else:
                self._walks.append(self._walk(plan, headers=True))
                steps = iter(self._walks[-1].step, None)
            return self._new(steps, earlier)

        return self._with_plans(run)

    def _with_plans(self, run: Callable[[Plan], Steps]) -> Steps:
        collection, plan = self._collection, None
        if collection._cached_entries(self._filter, self._order or None, self._limit) == -1:
            plan = Plan("scan", [], 0)
            plan.ordered = not self._order
            yield from run(plan)
            return
        for attempt in range(PLANS_MAX + 2):
            try:
                plan = self._next_plan(collection._planner(indexed=attempt < PLANS_MAX), plan)
                for documents in run(plan):
                    if self._unsorted:
                        self._unsorted.difference_update(each.id for each in documents)
                    yield documents
                return
            except IndexGone, NotFoundError:
                collection._check_usable()
        raise AssertionError("a plan without indexes fails at most once")

    def _next_plan(self, planner: Planner, failed: Plan | None) -> Plan:
        filter, order, limit = self._filter, self._order, self._limit
        plan = planner.plan(filter, self._conditions, ending_with_id(order), limit)
        if failed is not None and failed.fallback is not None and plan.fallback is not None:
            plan = plan.abandoned(self._conditions)
        if limit != 0:
            entries = plan.estimate
            if plan.ordered and limit is not None:
                entries = min(entries, round(limit / MATCHES_RESIDUAL))
            self._collection._cache(plan, planner, filter, order or None, order, entries, 0, limit)
        return plan

    def _documents(self, plan: Plan) -> Steps:
        earlier = self._walks[:]
        if not plan.ordered:
            return self._all_sorted(plan, earlier)
        if plan.kind == "scan":
            return self._current(self._new(self._scan(), earlier))
        if plan.ties and not earlier and self._wanted is not None and self._wanted <= PAGE_MAX:
            return self._current([self._first_headers(plan, self._wanted)])
        walk = self._walk(plan, headers=False)
        self._walks.append(walk)
        steps = self._new(iter(walk.step, None), earlier)
        return self._with_sorted_ties(walk, steps) if plan.ties else steps

    def _first_headers(self, plan: Plan, count: int) -> list[Document]:
        arguments = self._compiled, self._order, 0, count, _budget(plan)
        headers = self._collection._run(plan, *arguments, True)[0]
        if headers is None:
            raise IndexGone
        return headers

    def _all_sorted(self, plan: Plan, earlier: list[IndexWalk]) -> Steps:
        sorter = self._sorter()
        if plan.kind != "scan":
            steps: Steps = iter(self._walk(plan, headers=False).step, None)
        elif earlier:
            steps = self._current(self._scan())
        else:
            sorter.add_scan(self._compiled)
            return self._sorted(sorter)
        sorter.add(chain.from_iterable(self._new(steps, earlier)))
        return self._sorted(sorter)

    def _with_sorted_ties(self, walk: IndexWalk, steps: Steps) -> Steps:
        sorter, added = self._sorter(), 0
        last: list[Document] = []
        try:
            for documents in steps:
                documents, last = last + documents, []
                if walk.is_sorted:  # only the last document can have a tie that follows
                    last = [] if walk.is_between_ties else documents[-1:]
                    yield documents[: len(documents) - len(last)]
                    continue
                sorter.add(documents)
                added += len(documents)
                if walk.is_between_ties:
                    yield from self._sorted(sorter)
                    if self._wanted is not None and added > self._wanted:
                        return  # the sort has dropped the next matches
                    sorter, added = self._sorter(), 0
        except IndexGone, NotFoundError:
            self._unsorted.update(header.id for header in (*last, *sorter.take(sys.maxsize)))
            raise

    def _sorter(self) -> Sorter:
        return Sorter(self._collection, self._order, self._wanted, self._collection._workspace)

    def _walk(self, plan: Plan, headers: bool) -> IndexWalk:
        wanted = self._wanted if plan.ordered else None
        return IndexWalk(self._collection, plan, self._compiled, wanted, _budget(plan), headers)

    def _new(self, steps: Steps, earlier: list[IndexWalk]) -> Steps:
        """Omit the documents that earlier walks have returned."""
        if not earlier:
            return steps

        def is_new(document: Document) -> bool:
            visited = any(walk.has_visited(document) for walk in earlier)
            return not visited or document.id in self._unsorted

        return ([*filter(is_new, documents)] for documents in steps)

    def _scan(self) -> Steps:
        walk = TableWalk(self._collection, self._compiled, bool(self._order) or not self._is_page)
        return iter(walk.step, None)

    def _sorted(self, sorter: Sorter) -> Steps:
        return self._current(iter(lambda: sorter.take(FEW), []))

    def _current(self, steps: Iterable[list[Document]]) -> Steps:
        return current(self._collection, steps, self._compiled)


def _budget(plan: Plan) -> int:
    return 0 if plan.fallback is None else walk_budget(plan.fallback.estimate)


def current(collection: EmbeddedQueries, steps: Iterable[list[Document]], filter: Filter) -> Steps:
    """Yield the documents of headers, except those that have been deleted or fail to match."""
    for headers in steps:
        at = 0
        while at < len(headers):
            documents, at = reread(collection, headers, at, filter)
            yield documents
