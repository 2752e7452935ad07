"""The cost-based planner: chooses the cheapest access path for a query.

An index is a candidate if the filter restricts its leading fields or if it provides the sort order.
The index counts the entries in its ranges itself, so there are no statistics that can become stale.
The unit of cost is one document read by a collection scan. The weights are measured.

With a limit, an index that provides the order is *walked* until enough documents match. The length
of the walk is estimated from the most selective other index. That estimate is wrong if the matches
come late in the order, so a long walk is abandoned in favour of that index.

Source: Selinger et al., Access Path Selection in a Relational Database Management System, 1979.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import combinations
from math import log2
from typing import Any

from velocity._core.engine import Index
from velocity.py.embedded.planner.implication import NOT_NULL, Guard, Proof, proof_of
from velocity.py.embedded.planner.index_bounds import Range
from velocity.py.embedded.planner.index_use import IndexUse, Sort, UsableIndex, use_of
from velocity.py.language.conditions import Conditions, has_position

INTERSECTED_MAX = 4  # indexes that are considered for pairwise intersection
COST_SEEK = 10.0  # finding the first entry of a range
COST_ENTRY = 0.3  # one entry that is only compared
COST_FETCH = 5.0  # one entry and its document
COST_SORT = 4.0  # one document that has to be sorted
COST_MERGE = 0.1  # one entry of merged ranges, per doubling of their number
COST_PLAN = 1_000.0  # planning; an index plan is usually cached for all values and sizes
SLICE = 256  # entries read at a time; each merged range is then sought again
SMALL_COLLECTION = 2_000  # documents; scanning this many is cheaper than planning
MATCHES_RESIDUAL = 0.25  # assumed selectivity of conditions that no index covers
MATCHES_UNKNOWN = 0.1  # assumed selectivity of an entire filter


@dataclass(frozen=True)
class Source:
    """Ranges of one index, in index order."""

    index: Index
    ranges: list[Range]
    estimate: int  # entries
    multikey: int  # the index's multikey fields at planning time
    prefixes: list[int] | None  # as in IndexUse


@dataclass
class Plan:
    """How a query is executed."""

    kind: str  # "scan", "index", "union", "intersection"
    sources: list[Source] = field(default_factory=list)
    reverse: bool = False
    ordered: bool = False  # documents are returned in the requested order
    covered: bool = False  # the ranges are equivalent to the filter
    multikey: bool = False  # one document may have several entries in the ranges
    cost: float = 0.0
    limits: frozenset[str] = frozenset()  # the paths whose conditions produced the ranges
    equals: int = 0  # leading index fields with equality conditions
    merged: int = 0  # the number of prefix fields if the ranges are merged, else 0
    unique: bool = False  # at most one document matches
    parts: list[Plan] = field(default_factory=list)  # of a union or intersection: one per source
    max_documents: int = 2**64 - 1  # the plan is valid up to this collection size
    cacheable: bool = False  # valid for other filter values, within `guards` and `constants`
    guards: list[Guard] = field(default_factory=list)  # the values that the filter may have
    # The values that a partial index requires.
    constants: dict[str, Any] = field(default_factory=dict)
    rivals: list[Plan] = field(default_factory=list)  # may be cheaper for other values
    fallback: Plan | None = None  # replaces a walk that gets too long
    temporary: bool = False  # a fallback in use, cached only until the data may have changed
    why: str = ""
    candidates: list[dict[str, Any]] = field(default_factory=list)

    @property
    def estimate(self) -> int:
        return sum(source.estimate for source in self.sources)

    @property
    def walks(self) -> bool:
        """Whether the plan reads one index in order until enough documents match the filter."""
        return self.kind == "index" and self.ordered and not self.covered and not self.unique

    def abandoned(self, values: Mapping[str, Any]) -> Plan:
        """Return the plan that replaces this walk, for a filter with these values at its paths."""
        assert self.fallback is not None
        own = {path: value for path, value in values.items() if path in self.fallback.limits}
        return replace(
            self.fallback,
            constants=self.fallback.constants | own,
            temporary=True,
            why=f"an ordered scan of index {self.sources[0].index.name} found too few matches",
            candidates=self.candidates,
        )


class Planner:
    """Plans queries on one collection with its current indexes."""

    def __init__(self, documents: int, indexes: Sequence[UsableIndex]) -> None:
        self.documents = documents
        self.indexes = indexes

    def plan(
        self,
        filter: Mapping[str, Any],
        conditions: Conditions,
        sort: Sort,
        wanted: int | None,
    ) -> Plan:
        """Return the cheapest plan. `wanted` is the number of documents that suffices."""
        usable = self._by_indexes(conditions, sort, wanted)
        unions = self._unions(conditions, sort, wanted)
        counted = [*(plan for _, plan in usable), *unions]
        narrowest = min(counted, key=lambda plan: plan.estimate, default=None)
        single = []
        for index, plan in usable:
            if wanted and narrowest and plan.walks and narrowest.estimate < plan.estimate:
                share = max(narrowest.estimate, 1) / plan.estimate
                if share < MATCHES_RESIDUAL:
                    plan = self._by_index(index, conditions, sort, wanted, share) or plan
                plan.fallback = narrowest
            single.append(plan)
        plans = [self._scan(filter, sort, wanted), *single, *unions]
        plans += self._intersections(single, sort)
        best = min(plans, key=lambda plan: plan.cost)
        if wanted:
            best.rivals = _rivals(best, single)
        best.candidates = [
            {
                "plan": plan.kind,
                "index": [source.index.name for source in plan.sources],
                "cost": round(plan.cost),
                "entries": plan.estimate,
                "ordered": plan.ordered,
            }
            for plan in plans
        ]
        best.why = _reason(best, len(plans), sort)
        return best

    def covering_plan(self, conditions: Conditions) -> Plan | None:
        """Return a plan whose ranges are equivalent to the filter, if there is one.

        Its entries can be counted without reading documents, which is always cheapest.
        """
        plans = (self._by_index(index, conditions, (), None) for index in self.indexes)
        return next((plan for plan in plans if plan and plan.covered and not plan.multikey), None)

    def _scan(self, filter: Mapping[str, Any], sort: Sort, wanted: int | None) -> Plan:
        documents = float(self.documents)
        share = MATCHES_UNKNOWN if filter else 1.0
        examined = documents
        if wanted is not None and not sort:
            examined = min(documents, wanted / share)
        cost = COST_PLAN + examined + (documents * share * COST_SORT if sort else 0.0)
        plan = Plan("scan", cost=cost, ordered=not sort, cacheable=not self.indexes)
        # An index may be cheaper for other values.
        if self.indexes and self.documents <= SMALL_COLLECTION:
            plan.cacheable, plan.max_documents = True, SMALL_COLLECTION
        return plan

    def _by_indexes(
        self, conditions: Conditions, sort: Sort, wanted: int | None
    ) -> list[tuple[UsableIndex, Plan]]:
        """Return the plan of each usable index.

        Reading all of a partial index is the last resort, since a cached plan outlives its size.
        """
        found = [
            (index, plan)
            for index in self.indexes
            if (plan := self._by_index(index, conditions, sort, wanted))
        ]
        if any(plan.limits for _, plan in found):
            return [each for each in found if each[1].limits or (sort and each[1].ordered)]
        return found

    def _by_index(
        self,
        index: UsableIndex,
        conditions: Conditions,
        sort: Sort,
        wanted: int | None,
        residual: float = MATCHES_RESIDUAL,
    ) -> Plan | None:
        """Plan with one index.

        `residual` is the selectivity of the conditions it does not cover.
        """
        proof = Proof([], True) if index.where is None else proof_of(index.where, conditions)
        if proof is None:
            return None
        use = use_of(index, conditions, sort)
        if not use.used and not (sort and use.ordered) and index.where is None:
            return None
        entries = sum(index.index.count_range(*each) for each in use.ranges)
        where = {} if index.where is None else index.where.constants()
        implied = {path for path, value in where.items() if _only(conditions, path, value)}
        covered = (
            use.exact and conditions.all_exact() and use.used | implied >= set(conditions.paths)
        )
        share = 1.0 if covered else residual
        cost = _cost(use, entries, share, wanted)
        if use.merged:
            afterwards = use_of(index, conditions, sort, merge=False)
            other_cost = _cost(afterwards, entries, share, wanted)
            if other_cost < cost:
                use, cost = afterwards, other_cost
        cacheable = (
            use.exact
            and all(conditions.paths[path].exact for path in use.used | implied)
            and use.cacheable
            and proof.general
        )
        equal = [path for path, _ in index.fields[: len(use.values)]]
        guards = proof.guards + [
            Guard(path, "$eq", NOT_NULL) for path in equal if has_position(path)
        ]
        return Plan(
            "index",
            [Source(index.index, use.ranges, entries, use.multikey, use.prefixes)],
            use.reverse,
            use.ordered,
            covered,
            use.has_duplicates,
            cost,
            limits=frozenset(use.used),
            equals=len(use.values),
            merged=use.merged,
            cacheable=cacheable,
            guards=guards,
            constants={path: where[path] for path in implied},
            unique=index.unique and len(use.ranges) == 1 and len(use.values) == len(index.fields),
        )

    def _unions(self, conditions: Conditions, sort: Sort, wanted: int | None) -> list[Plan]:
        """Return a union plan for each $or in which every branch can use an index."""
        plans = []
        for alternatives in conditions.alternatives:
            parts = [self._best_index(each) for each in alternatives]
            sources = [source for part in parts if part is not None for source in part.sources]
            if not parts or None in parts:
                continue
            cost = sum(part.cost for part in parts if part is not None)
            entries = sum(source.estimate for source in sources)
            if sort:
                cost += entries * MATCHES_RESIDUAL * COST_SORT
            found = [part for part in parts if part is not None]
            cacheable = len(conditions.alternatives) == 1 and all(part.cacheable for part in found)
            plans.append(
                Plan(
                    "union",
                    sources,
                    ordered=not sort,
                    multikey=True,
                    cost=cost,
                    parts=found,
                    cacheable=cacheable,
                )
            )
        return plans

    def _intersections(self, plans: list[Plan], sort: Sort) -> list[Plan]:
        """Return plans that intersect two indexes. They pay off only if both are selective."""
        few = sorted((plan for plan in plans if not plan.unique), key=lambda plan: plan.estimate)
        found = []
        for first, second in combinations(few[:INTERSECTED_MAX], 2):
            if first.limits & second.limits or not first.limits or not second.limits:
                continue
            both = first.estimate * second.estimate / max(self.documents, 1)
            cost = 2 * COST_SEEK + (first.estimate + second.estimate) * COST_ENTRY
            cost += both * (COST_FETCH + (COST_SORT if sort else 0.0))
            found.append(
                Plan(
                    "intersection",
                    [*first.sources, *second.sources],
                    ordered=not sort,
                    multikey=first.multikey or second.multikey,
                    cost=cost,
                    parts=[first, second],
                    cacheable=first.cacheable and second.cacheable,
                )
            )
        return found

    def _best_index(self, conditions: Conditions) -> Plan | None:
        plans = [plan for _, plan in self._by_indexes(conditions, (), None)]
        return min(plans, key=lambda plan: plan.cost, default=None)


def _rivals(best: Plan, plans: list[Plan]) -> list[Plan]:
    """Return the single-index plans that may be cheaper than `best` for other filter values.

    For a walk these are the plans that restrict other fields. For a plan that sorts, they are the
    walks.
    """
    if best.walks:
        return [plan for plan in plans if plan.limits - best.limits]
    if best.kind == "index" and not best.ordered and not best.unique:
        return [plan for plan in plans if plan.ordered]
    return []


def _cost(use: IndexUse, entries: int, share: float, wanted: int | None) -> float:
    """Return the cost of reading the ranges if the fraction `share` of the documents matches."""
    ranges = len(use.ranges)
    examined = float(entries)
    if wanted is not None and use.ordered:
        examined = min(examined, wanted / share)
    cost = COST_SEEK * ranges + examined * COST_FETCH
    if use.merged:
        cost += examined * COST_MERGE * log2(max(ranges, 2)) + COST_SEEK * ranges * (
            examined // SLICE
        )
    if not use.ordered:
        cost += entries * share * COST_SORT
    return cost


def _only(conditions: Conditions, path: str, value: Any) -> bool:
    limits = conditions.paths.get(path)
    return limits is not None and limits.equal == [value] and type(limits.equal[0]) is type(value)


def _reason(plan: Plan, considered: int, sort: Sort) -> str:
    """Return the explanation of a plan that `explain` and the slow query log show."""
    if plan.kind == "scan":
        if considered == 1:
            return "no index matches the filter or the sort"
        return f"scanning is the cheapest of {considered} plans"
    how = "the index covers the filter" if plan.covered else "the filter is checked per document"
    if sort and not plan.ordered:
        how += ", and the results are sorted in memory"
    elif sort:
        how += " and the sort" if plan.covered else ", and the index covers the sort"
    merged = f" ({len(plan.sources[0].ranges)} ranges merged)" if plan.merged else ""
    return f"cheapest of {considered} plans; {how}{merged}"
