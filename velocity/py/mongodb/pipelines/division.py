"""Division: decides which stages of one call run in MongoDB, runs them, and explains why."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from bson import json_util

from velocity.py.language.aggregate.registry import Stage, source_of
from velocity.py.language.arguments import ending_with_id
from velocity.py.language.expressions.values import Fields, Parameter
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.pipelines import sampling
from velocity.py.mongodb.pipelines.dependencies import GROUPING, Step, needed_fields
from velocity.py.mongodb.pipelines.plans import Environment, Plan
from velocity.py.mongodb.pipelines.rows import InexactError
from velocity.py.mongodb.reads.cursors import repeating
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.sorts import indexed_prefix
from velocity.py.mongodb.reads.source import Source

if TYPE_CHECKING:
    from velocity.py.api.reads.aggregation import PipelineInput, PushedDown

_BLOCKING = GROUPING | {"$sort", "$sample", "$facet"}  # they read all of their input
_ONE_TO_ONE = {
    "$project",
    "$set",
    "$addFields",
    "$unset",
    "$replaceRoot",
    "$replaceWith",
    "$lookup",
}
_FEW = 1000  # rows that may be computed although the caller might not read them

_INEXACT = (
    "MongoDB met a value that it treats differently, an invalid operand or one of its size limits",
    "Group, sort and compare scalars, and keep one type in each field",
)
_STREAMED = (
    "they are read lazily, and none reduces the input to a few rows",
    "Put $match and $limit first",
)


class Division:
    """One execution of the stages after the query of a pipeline."""

    def __init__(
        self, source: Source, input: PipelineInput, stages: list[Stage], environment: Environment
    ) -> None:
        self._input, self._stages, self._environment = input, stages, environment
        self._steps = [(name, _bound(spec)) for each in stages for name, spec in source_of(each)]
        self._ends = [0, *accumulate(len(source_of(each)) for each in stages)]
        if input.is_in_id_order and self._steps[0][0] == "$sample":
            input.filter = sampling.candidates(source, int(self._steps[0][1]["size"]))
        self._query = Query(source, input.filter, input.order, input.skip, input.limit)
        self._plan: Plan | None = None  # the one that has run
        self._why: str | None = None

    @property
    def needed_fields(self) -> set[str] | None:
        """The fields that the stages in the client read, or None for all."""
        return needed_fields(self._steps[self._plan.length if self._plan else 0 :])

    def run(self) -> PushedDown | None:
        """Return None if all stages are left to the client."""
        query, head = self._query, []
        order, reach = ending_with_id(query.order), _reach(self._steps, query.limit)
        if reach and indexed_prefix(order, query.stored_filter, query.source.definition):
            if reach <= _FEW:  # unlike a pipeline, a query need not sort all matches (ties.py)
                self._input.limit = reach
                return None
            head = query.head(query.skip + reach)
        most, rows, cause = len(self._steps), None, None
        while most and rows is None:
            plan = Plan(self._query, self._steps, self._environment, most, head)
            if plan.obstacle:
                remedy = "Reduce the input with $match, $group or $limit before that stage"
                cause = f"MongoDB cannot evaluate {plan.obstacle} as VelocityDB does", remedy
            try:
                most, rows = 0, repeating(partial(self._rows, plan)) if plan.length else None
                cause = _STREAMED if plan.length and rows is None else cause
            except InexactError:
                most, cause = _after_first_group(self._steps[: plan.length - 1]), _INEXACT
        length = 0 if rows is None else plan.length
        if cause is not None:
            self._why = f"the client runs the stages from {self._steps[length][0]} on ({cause[0]})"
            transfer.note(self._why, cause[1])
        if rows is None:
            return None
        self._plan = plan
        return rows, self._stages[self._ends.index(length) :]

    def _rows(self, plan: Plan) -> Iterable[Fields] | None:
        """Run a plan, unless a stream of documents serves a reader that can stop early better."""
        names = [name for name, _ in self._steps]
        pushed, rest = names[: plan.length], names[plan.length :]
        database, bound = self._input.database, plan.flow.rows_max
        is_lazy = _BLOCKING.isdisjoint(pushed) and _may_stop(rest, self._input.is_lazy)
        if is_lazy and (bound is None or bound > _FEW):
            if "$match" not in pushed:
                return None
            plan.truncate(_FEW + 1)
            return few if len(few := plan.rows()) <= _FEW else None
        if not rest and not self._input.is_lazy:
            return plan.rows()
        database.track(rows := plan.spooled_rows())
        return rows

    def explain(self, report: dict[str, Any]) -> None:
        """Complete the report of the pipeline's query."""
        if self._plan is not None:
            report["mongodb"]["pipeline"] = json.loads(json_util.dumps(self._plan.flow.stages))
            report["mongodb"]["returned"] = self._plan.received
            report["engine"] |= {"filter": [], "sort": [], "skip": 0, "limit": None}
            report["why"] = report["why"].partition(", and VelocityDB")[0]
        if self._why is not None:
            names = self.needed_fields
            report["engine"]["fields"] = None if names is None else sorted(names)
            report["why"] += f", and {self._why}"


def _may_stop(names: Sequence[str], is_lazy: bool) -> bool:
    """Whether stages, or else their reader, may need only the start of their input."""
    deciding = (name == "$limit" for name in names if name == "$limit" or name in _BLOCKING)
    return next(deciding, is_lazy)


def _reach(steps: Sequence[Step], limit: int | None) -> int | None:
    """Return how many documents the stages read at most from a query with a limit, if known."""
    skipped = 0
    for name, spec in steps:
        if name == "$limit":
            return min(skipped + int(spec), limit or skipped + int(spec))
        if name == "$skip":
            skipped += int(spec)
        elif name not in _ONE_TO_ONE:
            break
    return limit


def _after_first_group(steps: Sequence[Step]) -> int:
    return next((at + 1 for at, (name, _) in enumerate(steps) if name in GROUPING), 0)


def _bound(spec: Any) -> Any:
    """Replace the parameters of a cached pipeline with their values."""
    if type(spec) is Parameter:
        return spec.value
    if isinstance(spec, dict):
        return {name: _bound(each) for name, each in spec.items()}
    return list(map(_bound, spec)) if isinstance(spec, (list, tuple)) else spec
