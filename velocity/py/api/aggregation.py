"""Runs aggregation pipelines over a collection.

All stages are compiled before anything is read, so one invalid stage rejects the pipeline.
Documents then stream through them. A leading $match, $sort and $limit are planned like `find`;
the core's evaluator runs as many of the following stages as it can.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from velocity._core.errors import NotFoundError, QueryError
from velocity._core.foreign import plain
from velocity._core.limits import held
from velocity.py.api.dry_run import validate_documents
from velocity.py.embedded.pipelines import NativeGroup, as_fields, reshaped, scan_groups
from velocity.py.embedded.queries import EmbeddedQueries
from velocity.py.language.aggregate.equality_join import INDEX_LOOKUP_COST
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.registry import Context, Stage, compile_stages, run_stages
from velocity.py.language.aggregate.simple_group import simple_group
from velocity.py.language.aggregate.stages import Count, Limit, Match, Skip, SortStage, TopSort
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.sort import Order
from velocity.py.language.expressions.values import Fields
from velocity.py.language.native.stages import (
    Grouping,
    NativeStages,
    compile_group,
    compile_reshaping,
)
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection

# Stages that pass documents through unchanged, so the results share no objects.
_PASS_THROUGH = (Match, SortStage, TopSort, Skip, Limit)

_SCANNED_MIN = 100  # documents; fewer are grouped in id order, which then costs no more


class _Collections:
    """The view of the database that stages use."""

    def __init__(self, source: Collection) -> None:
        self._source = source
        self._compiler = Compiler("")
        self.now = self._compiler.now
        # The open queries. Weak, because a nested pipeline can abandon one for each document.
        self.streams: WeakSet[Generator[Any, None, None]] = WeakSet()
        self._found: dict[str, Collection] = {}  # finding one may take a read barrier

    def compile(self, pipeline: Any) -> list[Stage]:
        try:
            return compile_stages(Context(self._compiler, self), pipeline)
        except RecursionError:
            raise QueryError("the pipeline is nested too deeply") from None

    def existing(self, name: str) -> Collection | None:
        if name not in self._found:
            with suppress(NotFoundError):
                self._found[name] = self._source._sibling(name)
        return self._found.get(name)

    def check(self, name: str) -> None:
        self.existing(name)

    def check_output(self, name: str) -> None:
        self._source._check_output(name)

    def documents(self, name: str, stages: list[Stage]) -> Iterable[Fields]:
        collection = self.existing(name) if name else None
        if collection is None:
            return run_stages(stages, ())
        start = _Start(collection, stages, self)
        return run_stages(start.rest, start.output)

    def values(self, name: str) -> Iterable[Document]:
        collection = self.existing(name)
        return () if collection is None else collection.values()

    def is_indexed(self, name: str, path: str) -> bool:
        collection = self.existing(name)
        if collection is None:
            return False
        return path == "_id" or any(
            index.where is None and index.fields[0].removeprefix("-") == path
            for index in collection.indexes
        )

    def size(self, name: str) -> int:
        collection = self.existing(name)
        return 0 if collection is None else len(collection)

    @property
    def join_batch(self) -> int:
        return self._source._join_batch

    def matching(self, name: str, filter: Mapping[str, Any]) -> Iterable[Fields]:
        collection = self.existing(name)
        try:
            return [] if collection is None else as_fields(collection.find(filter))
        except NotFoundError:
            return []

    def create(self, name: str, documents: Mapping[str, Fields]) -> Collection:
        validate_documents(name, documents)
        self._source._backend.create_collection(name, None, self._source.consistency)
        return self._source._sibling(name)


def aggregate(collection: Collection, pipeline: Any) -> list[Fields]:
    """Run a pipeline and return its results."""
    pipeline = plain(pipeline, collection._backend.default)

    def results() -> list[Fields]:
        with closing(_results(collection, pipeline)) as documents:
            return list(held(documents))

    return collection._repeatable(results)


def stream(collection: Collection, pipeline: Any) -> Generator[Fields, None, None]:
    """Run a pipeline and yield its results."""
    return _results(collection, plain(pipeline, collection._backend.default))


def _results(collection: Collection, pipeline: Any) -> Generator[Fields, None, None]:
    database = _Collections(collection)
    try:
        start = _Start(collection, database.compile(pipeline), database)
        results = run_stages(start.rest, start.output)
        if all(isinstance(stage, _PASS_THROUGH) for stage in start.rest):
            yield from results
        else:
            yield from map(copied, results)  # so that no object is shared
    finally:
        for each in list(database.streams):  # a later stage failed, or stopped early
            each.close()


def explain(collection: Collection, pipeline: Any) -> dict[str, Any]:
    """Run the stages that are pushed down to the collection, and report their plan."""
    pipeline = plain(pipeline, collection._backend.default)
    return collection._repeatable(lambda: _report(collection, pipeline))


def _report(collection: Collection, pipeline: Any) -> dict[str, Any]:
    database = _Collections(collection)
    start = _Start(collection, database.compile(pipeline), database)
    report = collection._explain(
        start.filter, start.order or None, start.order, start.skip, start.limit
    )
    names = [name for stage in pipeline for name in stage]
    end = len(names) - sum(2 if isinstance(stage, TopSort) else 1 for stage in start.rest)
    split = end - start.streamed
    stages = {
        "pushed_down": names[:split],
        "remaining": names[split:],
        "native": names[:end] if isinstance(collection, EmbeddedQueries) else [],
    }
    return {**report, "pipeline": stages}


class _Start:
    """The leading stages of a pipeline that a collection runs itself. `output` is their output, and
    `rest` the other stages. A count or a group is computed at once.
    """

    def __init__(self, collection: Collection, stages: list[Stage], database: _Collections) -> None:
        self._collection, self._database = collection, database
        self.rest = list(stages)
        self.filter = _pop_filter(self.rest)
        self.order, self.skip, self.limit = _pop_sort_and_slice(self.rest)
        self._is_sliced = bool(self.order or self.skip or self.limit is not None)
        self.streamed = 0  # the number of stages that the core applies to the query's result
        summary = self._summary()
        self.output: Iterable[Fields] = self._streamed() if summary is None else summary

    def _documents(self) -> Iterable[Document]:
        if not self.filter and not self._is_sliced:
            return self._collection.values()
        found = self._collection._stream(
            "aggregate", self.filter, self.order, self.skip, self.limit
        )
        self._database.streams.add(found)
        return found

    def _summary(self) -> list[Fields] | None:
        """Remove the stages up to a group or a count that the collection can compute, and return
        their output.
        """
        collection, first = self._collection, self.rest[0] if self.rest else None
        summary, count = None, 1
        if isinstance(first, Count) and not self._is_sliced:
            summary = first.result(collection.count(self.filter))
        elif isinstance(collection, EmbeddedQueries):
            by_id = not self.filter and not self._is_sliced
            native = compile_group(self.rest, self._database.now, self._may_join, by_id)
            if native is not None:
                summary, count = self._native_summary(collection, native), len(native.stages)
        elif isinstance(first, Group) and not self._is_sliced:
            simple = simple_group(first)
            if simple is not None and collection._prefers_scan(self.filter):
                summary = collection._group(self.filter or None, *simple)
        if summary is not None:
            del self.rest[:count]
        return summary

    def _native_summary(
        self, collection: EmbeddedQueries, native: NativeStages
    ) -> list[Fields] | None:
        groups, foreign = None, self._database.values
        if self._may_scan(collection, native):
            groups = scan_groups(collection, self.filter, native, foreign)
        if groups is None:
            groups = NativeGroup(collection, native, foreign).of_documents(self._documents())
        last = native.stages[-1]
        if groups is None or isinstance(last, Group):
            return groups
        if isinstance(last, SortByCount):
            return last.result(groups)
        assert isinstance(last, Count)
        return last.result(sum(group["count"] for group in groups))

    def _may_scan(self, collection: EmbeddedQueries, native: NativeStages) -> bool:
        """Whether a scan in any order is the best way to read the input of a group."""
        assert isinstance(native.result, Grouping)
        if self._is_sliced:
            return False
        if not self.filter:  # the alternative is id order
            return not native.result.is_ordered and len(collection) >= _SCANNED_MIN
        if native.result.is_ordered:  # keep the order of an index
            return collection._plan_of(self.filter, None).kind == "scan"
        return collection._prefers_scan(self.filter)

    def _may_join(self, name: str, path: str) -> bool:
        """Whether to load a foreign collection, rather than look documents up in its index."""
        lookups = self._database.size(name) // INDEX_LOOKUP_COST
        if not lookups or not self._database.is_indexed(name, path):
            return True
        if self.limit is not None and self.limit < lookups:
            return False
        return self._collection.count(self.filter) >= lookups

    def _streamed(self) -> Iterable[Fields]:
        """Remove the stages that the core can apply to each document, and return their output."""
        collection = self._collection
        if isinstance(collection, EmbeddedQueries):
            native = compile_reshaping(self.rest, self._database.now)
            if native is not None:
                self.streamed = len(native.stages)
                del self.rest[: self.streamed]
                return reshaped(collection, native, self._documents())
        return as_fields(self._documents())


def _pop_filter(stages: list[Stage]) -> Mapping[str, Any]:
    """Remove a leading $match that uses no variables, and return its filter."""
    first = stages[0] if stages else None
    if not isinstance(first, Match) or not first.self_contained:
        return {}
    del stages[0]
    return first.spec


def _pop_sort_and_slice(stages: list[Stage]) -> tuple[Order, int, int | None]:
    """Remove the leading sort, skip and limit stages, and return (order, skip, limit)."""
    order: Order = ()
    if stages and isinstance(stages[0], TopSort):
        top = stages.pop(0)
        return top.sort.order, 0, top.count  # type: ignore[attr-defined]  # a TopSort
    if stages and isinstance(stages[0], SortStage):
        order = stages.pop(0).order  # type: ignore[attr-defined]  # a SortStage
    skip, limit = 0, None
    if stages and isinstance(stages[0], Skip):
        skip = stages.pop(0).count  # type: ignore[attr-defined]  # a Skip
    if stages and isinstance(stages[0], Limit):
        limit = stages.pop(0).count  # type: ignore[attr-defined]  # a Limit
    return order, skip, limit
