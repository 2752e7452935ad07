"""Plans and runs the queries of an embedded collection.

planner/ makes plans and the core runs them. Frequent simple queries do not reach this module: the
core caches their plans by shape.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Generator, Iterator, Mapping, Set
from itertools import chain, islice
from operator import attrgetter
from typing import TYPE_CHECKING, Any, cast

from velocity._core.arguments import AnyTies
from velocity._core.document import Document
from velocity._core.engine import COUNTING, IdIndex, IndexGone, QueryBase, walk_budget
from velocity._core.errors import MemoryLimitError, NotFoundError, VelocityError
from velocity._core.filter import Filter
from velocity._core.limits import Limits
from velocity.py.embedded.indexes import ready_indexes
from velocity.py.language.arguments import Sort, any_ties, ending_with_id, sort_of
from velocity.py.language.id_field import names_id
from velocity.py.language.projections import selection_of
from velocity.py.monitoring.call_stats import report_slow_query
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.reads.aggregation import PipelineInput, PushedDown
    from velocity.py.embedded import distinct, pipelines
    from velocity.py.embedded.collection import EmbeddedCollection
    from velocity.py.embedded.planner.index_use import UsableIndex
    from velocity.py.embedded.planner.plan import Plan, Planner
    from velocity.py.language.aggregate.registry import Stage
    from velocity.py.language.conditions import Conditions
    from velocity.py.language.workspace import Workspace
else:
    distinct = Deferred(globals(), "velocity.py.embedded.distinct")
    pipelines = Deferred(globals(), "velocity.py.embedded.pipelines")


INDEX_SHARE = 300  # documents that the core scans in the time of one index lookup
EVALUATED_MIN = 2000  # documents for which counting by $expr in batches repays its setup
SMALL_COLLECTION = 20_000  # the core scans this many documents faster than a plan is made


class EmbeddedQueries(QueryBase):
    """The planning half of EmbeddedCollection. The core calls it when it has no cached plan.

    Filtered calls get their documents from `_find_documents`, `_stream` or `_match_steps`, which
    all try the plan cache first.
    """

    __slots__ = ()

    _runs_in_core = True
    _any_ties = staticmethod(any_ties)
    _selection_of = staticmethod(selection_of)
    _workspace = cast("Workspace", property(attrgetter("_backend.workspace")))

    if TYPE_CHECKING:

        def _plain_filter(self, filter: Any) -> Mapping[str, Any]: ...

    def _query_filter(self, filter: Mapping[str, Any]) -> Filter:
        """Compile the filter of a query, in which "_id" is the id. Raises QueryError."""
        return self._filter_with_id(filter) if names_id(filter) else self._filter(filter)

    def _find_uncached(
        self, filter: Any, sort: Any, skip: int, limit: int | None
    ) -> list[Document]:
        """Called by `_find_documents` if no cached plan has run the query."""
        plain = self._plain_filter(filter)
        if filter and plain is not filter:  # it had foreign values
            if (documents := self._find_cached(plain, sort, skip, limit)) is not None:
                return documents
        return self._query(plain, sort, sort_of(sort), skip, limit)[0]

    def _query(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> tuple[list[Document], int, int, Plan]:
        """Plan and run a query. Return (documents, keys examined, documents examined, plan)."""
        return self._plan_and_run(filter, sort, order, skip, limit, False)

    def _query_headers(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> tuple[list[Document], int, int, Plan]:
        """Like `_query`, but the documents may lack their fields."""
        return self._plan_and_run(filter, sort, order, skip, limit, True)

    def _documents_of(
        self, headers: list[Document], filter: Mapping[str, Any]
    ) -> Iterator[Document]:
        """Read the documents of a filter's matches again, a few at a time."""
        from velocity.py.embedded.streams import current

        return chain.from_iterable(current(self, [headers], self._query_filter(filter)))

    def _plan_and_run(
        self,
        filter: Mapping[str, Any],
        sort: Any,
        order: Sort,
        skip: int,
        limit: int | None,
        headers: bool,
    ) -> tuple[list[Document], int, int, Plan]:
        from velocity.py.language.conditions import conditions_of

        compiled = self._query_filter(filter) if filter else None
        conditions = conditions_of(filter)

        def run(planner: Planner) -> tuple[list[Document], int, int, Plan]:
            planned = order if type(sort) is AnyTies else ending_with_id(order)
            plan = planner.plan(filter, conditions, planned, limit)
            found = self._execute(plan, conditions, compiled, order, skip, limit, headers)
            _, keys, _, plan = found
            if limit != 0:
                entries = keys if plan.ordered else plan.estimate
                self._cache(plan, planner, filter, sort, order, entries, skip, limit)
            return found

        return self._with_planner(run)

    def _execute(
        self,
        plan: Plan,
        conditions: Conditions,
        compiled: Filter | None,
        order: Sort,
        skip: int,
        limit: int | None,
        headers: bool,
    ) -> tuple[list[Document], int, int, Plan]:
        """Run a plan, or its fallback if the index walk gets too long. The first page decides for
        all pages, since two plans may order equal documents differently.
        """
        keys = examined = 0
        if plan.fallback is not None:
            budget = walk_budget(plan.fallback.estimate)
            documents, keys, examined = self._run(plan, compiled, order, 0, limit, budget, headers)
            if documents is None:
                plan = plan.abandoned(conditions)
            elif not skip:
                return documents, keys, examined, plan
        documents, more_keys, more_examined = self._run(
            plan, compiled, order, skip, limit, 0, headers
        )
        assert documents is not None  # there is no budget
        return documents, keys + more_keys, examined + more_examined, plan

    def _stream(
        self,
        call: str,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
        names: Set[str] | None = None,
    ) -> Generator[Document]:
        documents = self._find_short(filter, order or None, skip, limit)
        if documents is not None:
            yield from documents
            return
        with cast("EmbeddedCollection", self)._one_state(idles=call == "cursor") as view:
            yield from cast(EmbeddedQueries, view)._planned(filter, order, skip, limit)

    def _planned(
        self, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> Iterator[Document]:
        from velocity.py.embedded.streams import Stream

        end = None if limit is None else min(skip + limit, sys.maxsize)
        documents = Stream(self, filter, order, skip, limit).documents()
        return islice(documents, min(skip, sys.maxsize), end)

    def _match_steps(
        self, filter: Mapping[str, Any], wanted: int | None = None
    ) -> Iterator[list[Document]]:
        """Yield the matches in steps, in any order and in constant memory. They may repeat, and
        may lack their fields. The caller probably needs only the first `wanted` (None: all).
        """
        if wanted is None and (documents := self._find_short(filter, None, 0, None)) is not None:
            return iter([documents] if documents else [])
        from velocity.py.embedded.streams import Stream

        return Stream(self, filter, (), 0, None).headers(wanted)

    def _explain(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> dict[str, Any]:
        query = filter, sort, order, skip, limit
        try:
            with Limits(memory=int(self._workspace.memory)):
                documents, keys, examined, plan = self._query(*query)
        except MemoryLimitError:  # as `find` does for a page
            documents, keys, examined, plan = self._query_headers(*query)
        ordering = None if not order else "index" if plan.ordered else "sort"
        sources = plan.sources if plan.kind != "id" else []
        return {
            "collection": self.name,
            "plan": plan.kind,
            "index": plan.index_names,
            "bounds": [
                [(begin.hex(), end.hex()) for begin, end in source.ranges] for source in sources
            ],
            "reverse": plan.reverse,
            "order": ordering,
            "merged": len(sources[0].ranges) if sources and sources[0].merged else 0,
            "covered": plan.covered,
            "estimate": plan.estimate,
            "keys_examined": keys,
            "documents_examined": examined,
            "returned": len(documents),
            "why": plan.why,
            "candidates": list(plan.candidates),
        }

    def _count(self, filter: Mapping[str, Any]) -> int:
        from velocity.py.language.conditions import conditions_of

        cached: int | None = self._count_cached(filter, True)
        if cached is not None:
            return cached
        compiled, conditions = self._query_filter(filter), conditions_of(filter)

        def count(planner: Planner) -> int:
            plan = planner.covering_plan(conditions)
            found = None if plan is None else self._count_ranges(plan)
            if plan is None or found is None:
                plan = planner.plan(filter, conditions, (), None)
                found = self._count_matches(plan, filter, compiled)
            self._cache(plan, planner, filter, COUNTING, (), plan.estimate, 0, None)
            return found

        return self._with_planner(count)

    def _count_matches(self, plan: Plan, filter: Mapping[str, Any], compiled: Filter) -> int:
        found = None
        if plan.kind == "scan" and "$expr" in filter and not names_id(filter):
            plan.max_documents = min(plan.max_documents, EVALUATED_MIN - 1)
            if self._size >= EVALUATED_MIN:
                from velocity.py.embedded.pipelines import count_in_batches  # slow to import

                found, plan.cacheable = count_in_batches(self, filter), False
        return self._count_plan(plan, compiled) if found is None else found

    def _push_down(self, input: PipelineInput, stages: list[Stage]) -> PushedDown | None:
        return pipelines.push_down(self, input, stages)  # type: ignore[arg-type]

    def _distinct(self, path: str, filter: Mapping[str, Any]) -> list[dict[str, Any]] | None:
        return None if names_id(filter) else distinct.distinct_values(self, path, filter)

    def _prefers_scan(self, filter: Mapping[str, Any]) -> bool:
        """Return whether a full scan in the core is the best way to evaluate the filter: it has no
        condition on ids, and no selective index.
        """
        if names_id(filter):
            return False
        if not filter:
            return True
        entries = self._cached_entries(filter, None, None)
        if entries is None:
            plan = self._plan_of(filter, None)
            entries = -1 if plan.kind == "scan" else plan.estimate
        return entries < 0 or self._size < SMALL_COLLECTION or entries * INDEX_SHARE > self._size

    def _report_slow(
        self, call: str, seconds: float, query: Any, sort: Any = None, *others: Any
    ) -> None:
        """Called by the core after a slow query, with the remaining arguments of the call.

        These are the limit, offset and fields of `find`. Other calls with any find one document.
        """
        limit = others[0] if call == "find" and len(others) > 1 else 1 if others else None
        log_slow_query(self, call, seconds, query, sort, limit)

    def _plan_of(self, filter: Any, sort: Any, limit: int | None = None) -> Plan:
        """Return the plan of a query without running it. A plan without a limit is cached."""
        from velocity.py.language.conditions import conditions_of

        filter, order = self._plain_filter(filter), sort_of(sort)
        self._filter(filter)  # raises QueryError: the planner requires a valid filter

        def choose(planner: Planner) -> Plan:
            plan = planner.plan(filter, conditions_of(filter), ending_with_id(order), limit)
            if limit is None:
                self._cache(plan, planner, filter, sort, order, plan.estimate, 0, None)
            return plan

        return self._with_planner(choose)

    def _with_planner[T](self, run: Callable[[Planner], T]) -> T:
        """Return run(planner), and repeat it if an index is dropped or gets its first list."""
        from velocity.py.embedded.planner.plan import PLANS_MAX

        for _ in range(PLANS_MAX):
            try:
                return run(self._planner())
            except IndexGone, NotFoundError:
                self._check_usable()
        try:
            return run(self._planner(indexed=False))
        except IndexGone:
            self._check_usable()
            raise

    def _planner(self, indexed: bool = True) -> Planner:
        from velocity.py.embedded.planner.index_use import UsableIndex
        from velocity.py.embedded.planner.plan import Planner

        if not indexed:
            return Planner(self._size, [UsableIndex(IdIndex(self))], None)
        version, indexes = self._current_indexes()
        return Planner(self._size, indexes, version)

    def _current_indexes(self) -> tuple[int, list[UsableIndex]]:
        """Return the index version, and the indexes that a query can use."""
        version = self._index_version()
        cached = self._usable.get(None)
        if cached is None or cached[0] != version:
            cached = self._usable[None] = (version, _usable_indexes(self))
        return cached

    def _cache(
        self,
        plan: Plan,
        planner: Planner,
        filter: Mapping[str, Any],
        sort: Any,
        order: Sort,
        examined: int,
        skip: int,
        limit: int | None,
    ) -> None:
        """Cache the plan in the core for queries of this shape. It examined `examined` entries."""
        from velocity.py.embedded.planner.plan_cache import cached_plan

        if not plan.cacheable or planner.version is None:
            return
        shape = self._shape(filter, sort, limit)
        if shape is not None and (cached := cached_plan(plan, filter, order)) is not None:
            wanted = None if limit is None else min(skip + limit, sys.maxsize)
            self._cache_plan(shape, cached, planner.version, examined, wanted)


def _usable_indexes(collection: EmbeddedQueries) -> list[UsableIndex]:
    from velocity.py.embedded.planner.index_use import UsableIndex
    from velocity.py.language.conditions import conditions_of

    return [UsableIndex(IdIndex(collection))] + [
        UsableIndex(index, conditions_of(where) if where else None)
        for index, where in ready_indexes(collection)
    ]


def log_slow_query(
    collection: EmbeddedQueries, call: str, seconds: float, what: Any, sort: Any, limit: Any
) -> None:
    """Log and record a slow query. `what` is its filter, pipeline or search text."""
    plan = _describe_plan(collection, what, sort, limit)
    entry = report_slow_query(collection.name, call, seconds, what, sort, plan)
    collection._engine.root.slow.appendleft(entry)  # type: ignore[attr-defined]  # an OpenEngine


def _describe_plan(collection: EmbeddedQueries, what: Any, sort: Any, limit: Any) -> str:
    """Describe the plan of a query."""
    if isinstance(what, list) and what and isinstance(what[0], Mapping):
        what = what[0].get("$match", {})  # the first stage of a pipeline
    if isinstance(what, str):
        return "full-text index"
    is_valid = isinstance(limit, int) and 0 <= limit <= sys.maxsize  # failed calls are logged too
    try:
        plan = collection._plan_of(what, sort, limit if is_valid else None)
    except VelocityError as error:  # its message may have an operand
        return f"unavailable ({type(error).__name__})"
    names = " and ".join(plan.index_names)
    if names:
        access = f"{'indexes' if len(plan.sources) > 1 else 'index'} {names}"
    else:
        access = "id lookup" if plan.kind == "id" else "full collection scan"
    return f"{access} ({plan.why})" if plan.why else access
