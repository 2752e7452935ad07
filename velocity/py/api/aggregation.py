"""Runs aggregation pipelines and `distinct` over a collection.

All stages are compiled before anything is read, so one invalid stage rejects the pipeline.
Documents then stream through them. A leading $match, $sort and $limit are planned like `find`;
the collection runs as many of the following stages as it can.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any, TypeVar, cast
from weakref import WeakSet

from velocity._core.errors import NotFoundError, QueryError
from velocity._core.filter import Filter
from velocity._core.foreign import plain
from velocity._core.limits import Meter, checked, held
from velocity.py.api.dry_run import validate_documents
from velocity.py.language.aggregate.equality_join import INDEX_LOOKUP_COST
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.registry import Context, Stage, compile_stages, run_stages
from velocity.py.language.aggregate.stages import Count, Limit, Match, Skip, SortStage, TopSort
from velocity.py.language.arguments import check_path
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.sort import Order
from velocity.py.language.expressions.values import MISSING, Fields, leaves
from velocity.py.language.id_field import ID, names_id
from velocity.py.values.equality import copied
from velocity.py.values.ordering import order_key

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection

# Stages that pass documents through unchanged, so the results share no objects.
_PASS_THROUGH = (Match, SortStage, TopSort, Skip, Limit)

_SUMMARIES = (Group, SortByCount, Count)

S = TypeVar("S")
PushedDown = tuple[Iterable[Fields], list[Stage]]  # the output of some stages, and the other stages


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
        rows, rest = PipelineInput(collection, stages, self).start()
        return run_stages(rest, rows)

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
        with closing(stream(collection, pipeline)) as documents:
            return list(held(documents))

    return collection._repeatable(results)


def stream(collection: Collection, pipeline: Any) -> Generator[Fields, None, None]:
    """Run a pipeline whose values have been converted, and yield its results."""
    database = _Collections(collection)
    try:
        rows, rest = PipelineInput(collection, database.compile(pipeline), database).start()
        results = run_stages(rest, rows)
        if all(isinstance(stage, _PASS_THROUGH) for stage in rest):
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
    input = PipelineInput(collection, database.compile(pipeline), database)
    _, rest = input.start()
    report = collection._explain(
        input.filter, input.order or None, input.order, input.skip, input.limit
    )
    names = [name for stage in pipeline for name in stage]
    end = len(names) - sum(2 if isinstance(stage, TopSort) else 1 for stage in rest)
    taken = input.stages[: len(input.stages) - len(rest)]
    split = end if taken and isinstance(taken[-1], _SUMMARIES) else end - len(taken)
    stages = {
        "pushed_down": names[:split],
        "remaining": names[split:],
        "native": names[:end] if collection._runs_in_core else [],
    }
    return {**report, "pipeline": stages}


class PipelineInput:
    """The leading $match, $sort, $skip and $limit of a pipeline, as a query of its collection."""

    def __init__(self, collection: Collection, stages: list[Stage], database: _Collections) -> None:
        self._collection, self.database = collection, database
        self.stages = list(stages)  # those after the query
        self.filter = _pop_filter(self.stages)
        self.order, self.skip, self.limit = _pop_sort_and_slice(self.stages)
        self.is_sliced = bool(self.order or self.skip or self.limit is not None)
        self.is_in_id_order = not self.filter and not self.is_sliced

    def documents(self) -> Iterable[Document]:
        if self.is_in_id_order:
            return self._collection.values()
        found = self._collection._stream(
            "aggregate", self.filter, self.order, self.skip, self.limit
        )
        self.database.streams.add(found)
        return found

    def start(self) -> PushedDown:
        """Let the collection run the stages that it can. A count or a group is computed at once."""
        stages = self.stages
        if stages and isinstance(stages[0], Count) and not self.is_sliced:
            return stages[0].result(self._collection.count(self.filter)), stages[1:]
        return self._collection._push_down(self, stages) or (as_fields(self.documents()), stages)

    def may_join(self, name: str, path: str) -> bool:
        """Whether to load a foreign collection, rather than look documents up in its index."""
        lookups = self.database.size(name) // INDEX_LOOKUP_COST
        if not lookups or not self.database.is_indexed(name, path):
            return True
        if self.limit is not None and self.limit < lookups:
            return False
        return self._collection.count(self.filter) >= lookups


def as_fields(documents: Iterable[Document]) -> Iterator[Fields]:
    """Convert documents to the input of stages."""
    for document in documents:
        fields = {ID: document.id, **document.to_dict()}
        fields[ID] = document.id  # overrides a stored field of that name
        yield fields


def _pop_filter(stages: list[Stage]) -> Mapping[str, Any]:
    """Remove a leading $match that uses no variables, and return its filter."""
    first = stages[0] if stages else None
    if not isinstance(first, Match) or not first.self_contained:
        return {}
    del stages[0]
    return first.spec


def _pop_sort_and_slice(stages: list[Stage]) -> tuple[Order, int, int | None]:
    """Remove the leading sort, skip and limit stages, and return (order, skip, limit)."""
    if top := _pop(stages, TopSort):
        return top.sort.order, 0, top.count
    sort, skip, limit = _pop(stages, SortStage), _pop(stages, Skip), _pop(stages, Limit)
    return sort.order if sort else (), skip.count if skip else 0, limit.count if limit else None


def _pop(stages: list[Stage], kind: type[S]) -> S | None:
    return cast(S, stages.pop(0)) if stages and isinstance(stages[0], kind) else None


# --- distinct ---


def distinct(collection: Collection, field: Any, filter: Mapping[str, Any] | None) -> list[Any]:
    if not isinstance(field, str):
        raise TypeError(f"field must be a string, got {type(field).__name__}")
    check_path("field", field)
    Filter({field: None})  # raises QueryError if the path is too long for the core
    filter = collection._plain_filter(filter)
    found: dict[bytes, Any] = {}
    meter = Meter()
    for value in checked(_values(collection, field, filter)):
        for item in value if isinstance(value, list) else (value,):
            if (key := order_key(item)) not in found:
                found[key] = item
                meter.add((key, item))
    return [copied(found[key]) for key in sorted(found)]


def _values(collection: Collection, field: str, filter: Mapping[str, Any]) -> Iterable[Any]:
    """Return the values at a path, possibly with duplicates."""
    if field.partition(".")[0] != ID and not names_id(filter):
        if (groups := collection._distinct(field, filter)) is not None:
            values = [group[ID] for group in groups]
            if None not in values:
                return values
            is_null = {"$and": [filter, {field: {"$type": "null"}}]}
            nulls = [None] if collection.count(is_null) else []
            return [value for value in values if value is not None] + nulls
    return _leaves(collection, field, filter)


def _leaves(collection: Collection, field: str, filter: Mapping[str, Any]) -> Iterator[Any]:
    parts = field.split(".")
    with closing(collection._stream("distinct", filter, names={parts[0]})) as documents:
        for document in checked(documents):
            for leaf in leaves({**document.fields, ID: document.id}, parts):
                if leaf is not MISSING:
                    yield leaf
