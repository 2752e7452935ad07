"""Runs aggregation pipelines over a collection.

All stages are compiled before anything is read, so one invalid stage rejects the pipeline.
Documents then stream through them. A leading $match, $sort and $limit are planned like `find`;
counts and many groups run entirely in the core.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, suppress
from typing import TYPE_CHECKING, Any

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


class _Collections:
    """The view of the database that stages use."""

    def __init__(self, source: Collection, streams: ExitStack) -> None:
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
    streams = ExitStack()  # a later stage may fail, or stop before the end of its input
    context = Context(Compiler(""), _Collections(collection, streams))
    try:
        stages = compile_stages(context, plain(pipeline, collection._backend.default))
    except RecursionError:
        raise QueryError("the pipeline is nested too deeply") from None
    with streams:
        found, rest = _push_down(collection, stages, streams)
        results = run_stages(rest, found)
        if all(isinstance(stage, _PASS_THROUGH) for stage in rest):
            return list(results)
        return [copied(document) for document in results]  # so that no object is shared


def _push_down(
    collection: Collection, stages: list[Stage], streams: ExitStack
) -> tuple[Iterable[Fields], list[Stage]]:
    """Push the leading stages down to the collection. Return their output and the other stages."""
    rest = list(stages)
    filter: Any = {}
    if rest and isinstance(rest[0], Match) and rest[0].self_contained:
        filter = rest.pop(0).spec  # type: ignore[attr-defined]  # a Match
    first = rest[0] if rest else None
    if isinstance(first, Group):
        known = core_group(first)
        if known is not None and collection._prefers_scan(filter):
            groups = collection._group(filter or None, *known)
            if groups is not None:
                return groups, rest[1:]
    if isinstance(first, Count):
        return first.result(collection.count(filter)), rest[1:]
    order, skip, limit = _pop_sort_and_slice(rest)
    if not filter and not order and not skip and limit is None:
        return _as_fields(collection.values()), rest
    found = collection._stream("aggregate", filter, order, skip, limit)
    return _as_fields(streams.enter_context(closing(found))), rest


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
