"""The cost-based planner: chooses the cheapest access path for a query.

An index is a candidate if the filter restricts its leading fields or if it provides the sort order.
The index counts the entries in its ranges itself, so there are no statistics that can become stale.
The unit of cost is one document read by a collection scan. The weights are measured.

With a limit, an index that provides the order is *walked* until enough documents match. The length
of the walk is estimated from the most selective other index. That estimate is wrong if the matches
come late in the order, so a long walk is abandoned in favour of that index.

The ids act as a unique index on "_id". A filter that lists ids always uses it, and one that has a
range of ids never scans the collection.

Source: Selinger et al., Access Path Selection in a Relational Database Management System, 1979.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import combinations
from math import log2
from typing import TYPE_CHECKING, Any

from velocity._core.engine import IdIndex
from velocity.py.embedded.planner.index_use import IndexUse, Sort, Ties, UsableIndex, use_of
from velocity.py.language.conditions import Conditions, Origin
from velocity.py.language.id_field import ID

if TYPE_CHECKING:
    from velocity.py.embedded.planner.implication import Allowed, Proof

PLANS_MAX = 4  # of a query whose indexes keep changing; it then uses none
INTERSECTED_MAX = 4  # indexes that are considered for pairwise intersection
UNUSABLE_MAX = 6  # partial indexes; a plan for each of more would overflow the plan cache
COST_SEEK = 10.0  # finding the first entry of a range
COST_ENTRY = 0.3  # one entry that is only compared
COST_FETCH = 5.0  # one entry and its document
COST_SORT = 4.0  # one document that has to be sorted
COST_TIE = 0.5  # one document that is sorted among its ties
COST_MERGE = 0.1  # one entry of merged ranges, per doubling of their number
COST_PLAN = 1_000.0  # planning; an index plan is usually cached for all values and sizes
SLICE = 256  # entries read at a time; each merged range is then sought again
SMALL_COLLECTION = 2_000  # documents; scanning this many is cheaper than planning
MATCHES_RESIDUAL = 0.25  # assumed selectivity of conditions that no index covers
MATCHES_UNKNOWN = 0.1  # assumed selectivity of an entire filter


class Plan:
    """How a query is executed. Its kind is "scan", "id", "index", "union" or "intersection"."""

    reverse = False
    ordered = False  # documents are returned in the requested order, once any ties are sorted
    ties: Ties | None = None
    covered = False  # the ranges are equivalent to the filter
    multikey = False  # one document may have several entries in the ranges
    limits: frozenset[str] = frozenset()  # the paths whose conditions produced the ranges
    covers: frozenset[str] = frozenset()  # the paths whose conditions need no other check
    unique = False  # at most one document matches
    max_documents = 2**64 - 1  # the plan is valid up to this collection size
    cacheable = True  # valid for other filter values, within `guards`
    # The values that a part of the filter may have. None allows only its present ones.
    guards: Sequence[tuple[Origin, Allowed | None]] = ()
    unusable: Sequence[UsableIndex] = ()  # partial indexes that other values may make usable
    rivals: Sequence[Plan] = ()  # may be cheaper for other values
    fallback: Plan | None = None  # replaces a walk that gets too long
    temporary = False  # a fallback in use, cached only until the data may have changed
    why = ""
    candidates: Sequence[dict[str, Any]] = ()

    def __init__(self, kind: str, sources: Sequence[IndexUse], cost: float) -> None:
        self.kind, self.sources, self.cost = kind, sources, cost
        self.estimate = sum(source.entries for source in sources)

    @property
    def walks(self) -> bool:
        """Whether the plan reads one index in order until enough documents match the filter."""
        is_long = self.ties is not None or not (self.covered or self.unique)
        return self.kind in ("index", "id") and self.ordered and is_long

    @property
    def index_names(self) -> list[str]:
        return [source.index.name for source in self.sources] if self.kind != "id" else []

    def abandoned(self, conditions: Conditions) -> Plan:
        """Return the plan that replaces this walk, for a filter with these conditions."""
        plan = self.fallback
        assert plan is not None
        own = [
            conditions.paths[path].origin
            for path in conditions.constants()
            if path in plan.limits or plan.kind == "scan"
        ]
        plan.guards = [*plan.guards, *((origin, None) for origin in own if origin is not None)]
        plan.temporary, plan.fallback, plan.candidates = True, None, self.candidates
        plan.unusable = self.unusable
        walked = f"index {self.sources[0].index.name}" if self.kind == "index" else "the ids"
        plan.why = f"an ordered scan of {walked} found too few matches"
        return plan


class Planner:
    """Plans queries on one collection with these indexes, of which the first is that of the ids.

    `version` is the collection's index version if they are all of its indexes, else None.
    """

    def __init__(self, documents: int, indexes: Sequence[UsableIndex], version: int | None) -> None:
        self.documents, self.indexes, self.version = documents, indexes, version

    def plan(
        self,
        filter: Mapping[str, Any],
        conditions: Conditions,
        sort: Sort,
        wanted: int | None,
    ) -> Plan:
        """Return the cheapest plan. `wanted` is the number of documents that suffices."""
        usable = self._by_indexes(conditions, sort, wanted)
        unions = [] if _lists_ids(conditions) else self._unions(conditions, sort, wanted)
        if wanted and usable:
            single = self._with_fallbacks(usable, unions, conditions, sort, wanted)
        else:
            single = [plan for _, plan in usable]
        plans = [*single, *unions, *self._intersections(single, sort)]
        by_id = single[0] if single and single[0].kind == "id" else None
        if by_id is None or not (by_id.limits or by_id.covered):
            plans.insert(0, self._scan(conditions, sort, wanted, plans))
            if wanted and by_id is not None and by_id.fallback is None:
                by_id.fallback = self._scan_after_walk()
        best = min(plans, key=lambda plan: plan.cost)
        if wanted:
            best.rivals = _rivals(best, single)
        if not (best.unique or _lists_ids(conditions) or (best.covered and best.ordered)):
            best.unusable = self._unusable(conditions, sort, usable)
        best.candidates = _summaries(plans)
        best.why = _reason(best, len(plans), sort)
        return best

    def covering_plan(self, conditions: Conditions) -> Plan | None:
        """Return a plan whose ranges are equivalent to the filter, if there is one.

        Its entries can be counted without reading documents, which is always cheapest.
        """
        plans = (plan for _, plan in self._by_indexes(conditions, (), None))
        return next((plan for plan in plans if plan.covered and not plan.multikey), None)

    def _with_fallbacks(
        self,
        usable: list[tuple[UsableIndex, Plan]],
        unions: list[Plan],
        conditions: Conditions,
        sort: Sort,
        wanted: int,
    ) -> list[Plan]:
        """Return the plans of the indexes, with each walk estimated from the narrowest plan."""
        plans = [plan for _, plan in usable]
        narrowest = min(plans + unions, key=lambda plan: plan.estimate)
        for at, (index, plan) in enumerate(usable):
            if plan.walks and narrowest.estimate < plan.estimate:
                share = max(narrowest.estimate, 1) / plan.estimate
                if share < MATCHES_RESIDUAL:
                    plans[at] = self._by_index(index, conditions, sort, wanted, share) or plan
                plans[at].fallback = narrowest
        return plans

    def _unusable(
        self, conditions: Conditions, sort: Sort, usable: list[tuple[UsableIndex, Plan]]
    ) -> list[UsableIndex]:
        """Return the partial indexes that `_by_indexes` may add for other values, if only a few."""
        is_limited = any(plan.limits for _, plan in usable)
        found = []
        for index in self.indexes:
            if index.where is None or any(index is each for each, _ in usable):
                continue
            if index.where.paths.keys() <= conditions.names():
                use = use_of(index, conditions, sort)
                if use.used or (sort and use.ordered) or not is_limited:
                    found.append(index)
        return found if len(found) <= UNUSABLE_MAX else []

    def _scan(
        self, conditions: Conditions, sort: Sort, wanted: int | None, others: list[Plan]
    ) -> Plan:
        documents = float(self.documents)
        share = MATCHES_UNKNOWN if conditions.terms else 1.0
        examined = documents
        if wanted is not None and not sort:
            examined = min(documents, wanted / share)
        cost = COST_PLAN + examined + (documents * share * COST_SORT if sort else 0.0)
        plan = Plan("scan", [], cost)
        plan.ordered = not sort
        partial = (index.where for index in self.indexes if index.where is not None)
        if any(other.limits or other.kind == "union" for other in others) or any(
            where.names() & conditions.names() for where in partial
        ):
            # An index may be cheaper for other values.
            plan.cacheable = self.documents <= SMALL_COLLECTION
            plan.max_documents = SMALL_COLLECTION
        elif others:  # or for another size
            plan.max_documents = max(SMALL_COLLECTION, 2 * self.documents)
        return plan

    def _scan_after_walk(self) -> Plan:
        """Return the scan that replaces a walk over the ids once that has cost about as much."""
        plan = Plan("scan", [], self.documents)
        plan.estimate = round(self.documents / COST_FETCH / 2)
        return plan

    def _by_indexes(
        self, conditions: Conditions, sort: Sort, wanted: int | None
    ) -> list[tuple[UsableIndex, Plan]]:
        """Return the plan of each usable index.

        Reading all of a partial index is the last resort, since a cached plan outlives its size.
        """
        found = [
            (index, plan)
            for index in (self.indexes[:1] if _lists_ids(conditions) else self.indexes)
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
        where, proof = index.where, None
        implied: dict[str, Origin] = {}
        if where is not None:
            from velocity.py.embedded.planner.implication import implied_by, proof_of

            if (proof := proof_of(where, conditions)) is None:
                return None
            implied = implied_by(where, conditions)
        elif not sort and index.fields[0][0] not in conditions.paths:
            return None
        use = use_of(index, conditions, sort)
        if not use.used and not (sort and use.ordered) and where is None:
            return None
        entries = sum(index.index.count_range(*each) for each in use.ranges)
        covers = frozenset(use.covers.union(implied))
        covered = (
            conditions.exact and not conditions.alternatives and covers >= set(conditions.paths)
        )
        share = 1.0 if covered else residual
        cost = _cost(use, entries, share, wanted)
        if use.merged:
            afterwards = use_of(index, conditions, sort, merge=False)
            other_cost = _cost(afterwards, entries, share, wanted)
            if other_cost < cost:
                use, cost = afterwards, other_cost
        use.entries = entries
        plan = _index_plan(index, use, cost)
        plan.covers, plan.covered = covers, covered
        if proof is not None:
            plan.cacheable = proof.general
            plan.guards = _partial_guards(proof, implied, conditions)
        return plan

    def _unions(self, conditions: Conditions, sort: Sort, wanted: int | None) -> list[Plan]:
        """Return a union plan for each $or in which every branch can use an index."""
        plans = []
        for branches in conditions.alternatives:
            parts = [part for each in branches if (part := self._best_index(each))]
            if len(parts) < len(branches):
                continue
            plan = _combination("union", parts, sum(part.cost for part in parts), sort)
            plan.multikey = True
            if sort:
                plan.cost += plan.estimate * MATCHES_RESIDUAL * COST_SORT
            plans.append(plan)
        return plans

    def _intersections(self, plans: list[Plan], sort: Sort) -> list[Plan]:
        """Return plans that intersect two indexes. They pay off only if both are selective."""
        few = [plan for plan in plans if plan.kind == "index" and _is_simple(plan)]
        few.sort(key=lambda plan: plan.estimate)
        found = []
        for first, second in combinations(few[:INTERSECTED_MAX], 2):
            if first.limits & second.limits or not first.limits or not second.limits:
                continue
            both = first.estimate * second.estimate / max(self.documents, 1)
            cost = 2 * COST_SEEK + (first.estimate + second.estimate) * COST_ENTRY
            cost += both * (COST_FETCH + (COST_SORT if sort else 0.0))
            found.append(_combination("intersection", [first, second], cost, sort))
        return found

    def _best_index(self, conditions: Conditions) -> Plan | None:
        plans = [plan for _, plan in self._by_indexes(conditions, (), None)]
        return min(plans, key=lambda plan: plan.cost, default=None)


def _lists_ids(conditions: Conditions) -> bool:
    return ID in conditions.paths and conditions.paths[ID].equal is not None


def _is_simple(plan: Plan) -> bool:
    """Whether the plan of one index can be a part of an intersection."""
    return not plan.unique and len(plan.sources[0].restrictions) == 1


def _index_plan(index: UsableIndex, use: IndexUse, cost: float) -> Plan:
    """Return the plan that reads the ranges of one index."""
    plan = Plan("id" if isinstance(index.index, IdIndex) else "index", [use], cost)
    plan.reverse, plan.ordered, plan.ties = use.reverse, use.ordered, use.ties
    plan.limits = frozenset(use.used)
    plan.multikey = use.has_duplicates
    plan.unique = index.unique and len(use.ranges) == 1 and len(use.values) == len(index.fields)
    return plan


def _partial_guards(
    proof: Proof, implied: Mapping[str, Origin], conditions: Conditions
) -> list[tuple[Origin, Allowed | None]]:
    """Return the guards under which other filter values can use the same partial index."""
    return [
        *(((*conditions.origin, *each[:2]), each.allowed) for each in proof.guards),
        *((origin, None) for origin in implied.values()),
    ]


def _combination(kind: str, parts: list[Plan], cost: float, sort: Sort) -> Plan:
    plan = Plan(kind, [source for part in parts for source in part.sources], cost)
    plan.ordered = not sort
    plan.multikey = any(part.multikey for part in parts)
    plan.cacheable = all(part.cacheable for part in parts)
    plan.guards = [guard for part in parts for guard in part.guards]
    return plan


def _rivals(best: Plan, plans: list[Plan]) -> list[Plan]:
    """Return the single-index plans that may be cheaper than `best` for other filter values.

    For a walk these are the plans that restrict other fields. For a plan that sorts, they are the
    walks.
    """
    if best.walks:
        return [plan for plan in plans if plan.limits - best.limits]
    if best.kind in ("index", "id") and not best.ordered and not best.unique:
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
    if use.ties and not use.ties[2]:  # ties by id are mostly single, or found among the ids
        cost += examined * share * COST_TIE
    if not use.ordered:
        cost += entries * share * COST_SORT
    return cost


def _summaries(plans: list[Plan]) -> list[dict[str, Any]]:
    """Return the candidates as `explain` lists them."""
    return [
        {
            "plan": plan.kind,
            "index": plan.index_names,
            "cost": round(plan.cost),
            "entries": plan.estimate,
            "ordered": plan.ordered,
        }
        for plan in plans
    ]


def _reason(plan: Plan, considered: int, sort: Sort) -> str:
    """Return the explanation of a plan that `explain` and the slow query log show."""
    if plan.kind == "scan":
        if considered == 1:
            return "no index matches the filter or the sort"
        return f"scanning is the cheapest of {considered} plans"
    if plan.kind == "id":
        [source] = plan.sources
        if source.values:
            return f"the filter selects documents by id ({len(source.ranges)} read directly)"
        if source.used:
            return "the filter restricts ids to a range, which is scanned in order"
        return "the ids are scanned in order"
    how = "the index covers the filter" if plan.covered else "the filter is checked per document"
    if sort and not plan.ordered:
        how += ", and the results are sorted in memory"
    elif sort:
        how += " and the sort" if plan.covered else ", and the index covers the sort"
    if plan.ties and not plan.ties[2]:
        how += " except for ties"
    first = plan.sources[0]
    merged = f" ({len(first.ranges)} ranges merged)" if first.merged and first.ranges else ""
    return f"cheapest of {considered} plans; {how}{merged}"
