"""Runs aggregation pipelines over a collection.

All stages are compiled before anything is read, so one invalid stage rejects the pipeline.
Documents then stream through them. A leading $match, $sort and $limit are planned like `find`;
counts and many groups run entirely in the core.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from velocity._core.errors import NotFoundError, QueryError
from velocity._core.foreign import plain
from velocity.py.embedded.dry_run import validate_documents
from velocity.py.embedded.group_pushdown import core_group
from velocity.py.language.aggregate.group import Group
from velocity.py.language.aggregate.registry import Context, Stage, compile_stages, run_stages
from velocity.py.language.aggregate.stages import Count, Limit, Match, Skip, SortStage, TopSort
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.sort import Order
from velocity.py.language.expressions.values import Fields
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection

# Stages that pass documents through unchanged, so the results share no objects.
_PASS_THROUGH = (Match, SortStage, TopSort, Skip, Limit)

# The open queries of a pipeline. Weak, because a nested pipeline can abandon one for each document.
Streams = WeakSet[Generator[Any, None, None]]


class _Collections:
    """The view of the database that stages use."""

    def __init__(self, source: Collection, streams: Streams) -> None:
        self._source, self._streams = source, streams
        self._found: dict[str, Collection] = {}  # finding one may take a read barrier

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
        found, rest = _push_down(collection, stages, self._streams)
        return run_stages(rest, found)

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
            return [] if collection is None else _as_fields(collection.find(filter))
        except NotFoundError:
            return []

    def create(self, name: str, documents: Mapping[str, Fields]) -> Collection:
        validate_documents(name, documents)
        self._source._backend.create_collection(name, None, self._source.consistency)
        return self._source._sibling(name)


def aggregate(collection: Collection, pipeline: Any) -> list[Fields]:
    """Run a pipeline and return its results."""
    pipeline = plain(pipeline, collection._backend.default)
    return collection._repeatable(lambda: _results(collection, pipeline))


def _results(collection: Collection, pipeline: Any) -> list[Fields]:
    streams: Streams = WeakSet()
    stages = _compiled(collection, pipeline, streams)
    try:
        found, rest = _push_down(collection, stages, streams)
        results = run_stages(rest, found)
        if all(isinstance(stage, _PASS_THROUGH) for stage in rest):
            return list(results)
        return [copied(document) for document in results]  # so that no object is shared
    finally:
        for stream in list(streams):  # a later stage failed, or stopped before the end of its input
            stream.close()


def explain(collection: Collection, pipeline: Any) -> dict[str, Any]:
    """Run the stages that are pushed down to the collection, and report their plan."""
    pipeline = plain(pipeline, collection._backend.default)
    return collection._repeatable(lambda: _report(collection, pipeline))


def _report(collection: Collection, pipeline: Any) -> dict[str, Any]:
    rest = _compiled(collection, pipeline, WeakSet())
    filter = _pop_filter(rest)
    summary = _pop_summary(collection, filter, rest)
    order, skip, limit = _pop_sort_and_slice(rest) if summary is None else ((), 0, None)
    report = collection._explain(filter, order or None, order, skip, limit)
    names = [name for stage in pipeline for name in stage]
    split = len(names) - sum(2 if isinstance(stage, TopSort) else 1 for stage in rest)
    return {**report, "pipeline": {"pushed_down": names[:split], "remaining": names[split:]}}


def _compiled(collection: Collection, pipeline: Any, streams: Streams) -> list[Stage]:
    try:
        return compile_stages(Context(Compiler(""), _Collections(collection, streams)), pipeline)
    except RecursionError:
        raise QueryError("the pipeline is nested too deeply") from None


def _push_down(
    collection: Collection, stages: list[Stage], streams: Streams
) -> tuple[Iterable[Fields], list[Stage]]:
    """Push the leading stages down to the collection. Return their output and the other stages."""
    rest = list(stages)
    filter = _pop_filter(rest)
    summary = _pop_summary(collection, filter, rest)
    if summary is not None:
        return summary, rest
    order, skip, limit = _pop_sort_and_slice(rest)
    if not filter and not order and not skip and limit is None:
        return _as_fields(collection.values()), rest
    found = collection._stream("aggregate", filter, order, skip, limit)
    streams.add(found)
    return _as_fields(found), rest


def _pop_filter(stages: list[Stage]) -> Mapping[str, Any]:
    """Remove a leading $match that uses no variables, and return its filter."""
    first = stages[0] if stages else None
    if not isinstance(first, Match) or not first.self_contained:
        return {}
    del stages[0]
    return first.spec


def _pop_summary(
    collection: Collection, filter: Mapping[str, Any], stages: list[Stage]
) -> list[Fields] | None:
    """Remove a leading $group or $count that the collection can compute, and return its output."""
    first, summary = stages[0] if stages else None, None
    if isinstance(first, Count):
        summary = first.result(collection.count(filter))
    elif isinstance(first, Group):
        known = core_group(first)
        if known is not None and collection._prefers_scan(filter):
            summary = collection._group(filter or None, *known)
    if summary is not None:
        del stages[0]
    return summary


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


def _as_fields(documents: Iterable[Document]) -> Iterator[Fields]:
    for document in documents:
        fields = {"_id": document.id, **document.to_dict()}
        fields["_id"] = document.id  # overrides a stored field of that name
        yield fields
