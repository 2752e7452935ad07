"""The stages that choose documents: $match $sort $limit $skip $count $sample $documents."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity.py.language.aggregate.registry import Context, Stage, stage
from velocity.py.language.expressions.registry import Expression, Scope
from velocity.py.language.expressions.sort import Sort
from velocity.py.language.expressions.values import (
    Fields,
    checked_mapping,
    checked_name,
    is_true,
    kind_of,
)
from velocity.py.values.ordering import INT_MAX, as_integer, is_integer


@stage("$match", "a filter")
class Match:
    """The documents that match."""

    def __init__(self, context: Context, spec: Any) -> None:
        self.spec = checked_mapping(context.place, spec, "a filter")  # for who can filter by itself
        self.alone = not context.compiler.variables  # it means the same without its pipeline
        try:
            wanted = self.spec if self.alone else _with_variables(context, self.spec)
            self._matches = Filter(wanted).matches
        except QueryError as error:
            context.fail(str(error))

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return filter(self._matches, documents)


def _with_variables(context: Context, spec: Any) -> Any:
    """A filter whose $expr are functions that know the variables of the pipeline."""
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
        context.fail(f"wants a whole number from {least}, not {count!r}")
    return int(count)


@stage("$limit", "count")
class Limit:
    """The first so many."""

    def __init__(self, context: Context, count: Any) -> None:
        self.count = checked_count(context, count, 1)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return islice(documents, self.count)


@stage("$skip", "count")
class Skip:
    """All but the first so many."""

    def __init__(self, context: Context, count: Any) -> None:
        self.count = checked_count(context, count, 0)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        return islice(documents, self.count, None)


@stage("$sort", "{path: 1 or -1, ...}")
class SortStage(Sort):
    """In an order. A list counts by its least element, descending by its greatest. With a $limit
    right behind, only so many are kept."""

    def __init__(self, context: Context, spec: Any) -> None:
        super().__init__(context.place, spec)


class TopSort:
    """A $sort and the $limit behind it."""

    def __init__(self, sort: SortStage, limit: Limit) -> None:
        self.sort = sort
        self.count = limit.count

    def __call__(self, documents: Iterable[Fields]) -> list[Fields]:
        return self.sort(documents, self.count)


def joined(before: list[Stage], made: Stage) -> list[Stage]:
    """A stage and the one before it, as one where that is less work."""
    if before and isinstance(made, Limit) and isinstance(before[0], SortStage):
        return [TopSort(before[0], made)]
    return [*before, made]


@stage("$count", "name")
class Count:
    """One document with the count under this name; none when there is nothing to count."""

    def __init__(self, context: Context, name: Any) -> None:
        self._name = checked_name(context.place, name)

    def result(self, count: int) -> list[Fields]:
        return [{self._name: count}] if count else []

    def __call__(self, documents: Iterable[Fields]) -> list[Fields]:
        return self.result(sum(1 for _ in documents))


@stage("$sample", "{size}")
def _sample(context: Context, spec: Any) -> Stage:
    """So many documents, drawn at random."""
    size = checked_count(context.at("size"), context.compiler.parts(spec, ("size",))["size"], 1)

    def sample(documents: Iterable[Fields]) -> list[Fields]:
        found = list(documents)
        return random.sample(found, min(size, len(found)))

    return sample


@stage("$documents", "a list of objects")
def _documents(context: Context, spec: Any) -> Stage:
    """These documents in place of those of the collection."""
    source = context.expression(spec)

    def given(_documents: Iterable[Fields]) -> list[Fields]:
        made = source({}, context.scope)
        if not isinstance(made, list) or not all(isinstance(each, dict) for each in made):
            context.fail(f"wants a list of objects, not {kind_of(made)}")
        return made

    return given
