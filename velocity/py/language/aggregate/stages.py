"""Stages that select documents: $match, $sort, $limit, $skip, $count, $sample, $documents."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity.py.language.aggregate.registry import Context, Stage, source_of, stage
from velocity.py.language.arguments import ending_with_id
from velocity.py.language.expressions.registry import Expression, Scope
from velocity.py.language.expressions.sort import Sort
from velocity.py.language.expressions.values import (
    Fields,
    Parameter,
    checked_mapping,
    checked_name,
    is_true,
)
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.ordering import INT_MAX, as_integer, is_integer

if TYPE_CHECKING:
    from velocity.py.language.aggregate import spooling
else:
    spooling = Deferred(globals(), "velocity.py.language.aggregate.spooling")


@stage("$match", "filter")
class Match:
    """Filters documents."""

    def __init__(self, context: Context, spec: Any) -> None:
        self.varies = type(spec) is Parameter
        self.filter = spec if self.varies else Parameter(spec)  # for pushdown
        self.self_contained = not context.compiler.variables  # independent of pipeline variables
        self._context = context
        self.compile()

    def compile(self) -> None:
        """Validate and compile the current filter."""
        context = self._context
        spec = checked_mapping(context.location, self.filter.value, "a filter")
        try:
            bound = spec if self.self_contained else _with_variables(context, spec)
            self._matches = Filter(bound).matches
        except QueryError as error:
            context.fail(error)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return filter(self._matches, documents)


def _with_variables(context: Context, spec: Any) -> Any:
    """Return the filter with each $expr compiled for the pipeline's variables."""
    if not isinstance(spec, Mapping):
        return spec
    changed = dict(spec)
    for name, argument in spec.items():
        if name in ("$and", "$or", "$nor") and isinstance(argument, (list, tuple)):
            changed[name] = [_with_variables(context, each) for each in argument]
        elif name == "$expr":
            changed[name] = _condition(context.at(name).expression(argument), context.scope)
    return changed


def _condition(expression: Expression, scope: Scope) -> Callable[[Fields], bool]:
    return lambda fields: is_true(expression(fields, scope))


def checked_count(context: Context, count: Any, least: int) -> int:
    count = as_integer(count)
    if not is_integer(count) or not least <= count <= INT_MAX:
        context.fail(f"expected a 64-bit integer of at least {least}, got {count!r:.80}")
    return int(count)


def _count_of(context: Context, count: Any, least: int) -> Parameter:
    return count if type(count) is Parameter else Parameter(checked_count(context, count, least))


@stage("$limit", "count")
class Limit:
    """Keeps the first documents."""

    def __init__(self, context: Context, count: Any) -> None:
        self.count = _count_of(context, count, 1)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return islice(documents, self.count.value)


@stage("$skip", "count")
class Skip:
    """Skips the first documents."""

    def __init__(self, context: Context, count: Any) -> None:
        self.count = _count_of(context, count, 0)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return islice(documents, self.count.value, None)


@stage("$sort", "{path: 1 or -1, ...}")
class SortStage:
    """Sorts documents, with ties by `_id`. A list sorts by its minimum, or by its maximum if
    descending."""

    def __init__(self, context: Context, spec: Any) -> None:
        assert context.database is not None  # this stage is not allowed in updates
        self._database, self.order = context.database, Sort(context.location, spec).order
        self._sort = Sort(context.location, dict(ending_with_id(self.order)))
        self.page: tuple[Skip, Limit] | None = None  # the stages that follow it

    def __call__(self, documents: Iterable[Fields], limit: int | None = None) -> Iterable[Fields]:
        if self.page is not None:
            limit = self.page[0].count.value + self.page[1].count.value
        return spooling.sorted_rows(documents, self._sort.key, limit, self._database.workspace)


class TopSort:
    """A $sort fused with the $limit that follows it."""

    def __init__(self, sort: SortStage, limit: Limit) -> None:
        self.sort = sort
        self.count = limit.count
        self.source = source_of(sort) + source_of(limit)

    def __call__(self, documents: Iterable[Fields]) -> Iterable[Fields]:
        return self.sort(documents, self.count.value)


def fuse(before: list[Stage], made: Stage) -> list[Stage]:
    """Return up to two previous stages and the new one, fused if that is cheaper."""
    match [*before, made]:
        case [*first, SortStage() as sort, Limit() as limit]:
            return [*first, TopSort(sort, limit)]
        case [SortStage() as sort, Skip() as skip, Limit() as limit]:
            sort.page = skip, limit
        case [*_, previous, _] if hasattr(previous, "precede"):
            previous.precede(made)
    return [*before, made]


@stage("$count", "name")
class Count:
    """Outputs the number of documents, or nothing for empty input."""

    def __init__(self, context: Context, name: Any) -> None:
        self._name = checked_name(context.location, name)

    def result(self, count: int) -> list[Fields]:
        return [{self._name: count}] if count else []

    def __call__(self, documents: Iterable[Fields]) -> list[Fields]:
        return self.result(sum(1 for _ in documents))


@stage("$sample", "{size}")
def _sample(context: Context, spec: Any) -> Stage:
    """Selects documents at random."""
    import random  # deferred: often unused

    size = checked_count(context.at("size"), context.compiler.parts(spec, ("size",))["size"], 1)

    def sample(documents: Iterable[Fields]) -> Iterable[Fields]:
        return spooling.sorted_rows(
            documents, lambda _: random.randbytes(8), size, context.workspace
        )

    return sample


@stage("$documents", "[dict, ...]")
def _documents(context: Context, spec: Any) -> Stage:
    """Replaces the collection as input. Must be first."""
    source = context.expression(spec)

    def given(_documents: Iterable[Fields]) -> list[Fields]:
        made = source({}, context.scope)
        if not isinstance(made, list) or not all(isinstance(each, dict) for each in made):
            context.fail(f"expected a list of dicts, got {made!r:.80}")
        return made

    return given
