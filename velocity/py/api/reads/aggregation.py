"""Runs aggregation pipelines over a collection.

All stages are compiled before anything is read, so one invalid stage rejects the pipeline.
Documents then stream through them. A leading $match, $sort and $limit are planned like `find`;
the collection runs as many of the following stages as it can.

Compiled pipelines are cached by shape (_core/bindings/query/pipeline_shape.pxi).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from math import inf
from operator import attrgetter
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, cast
from weakref import WeakSet

from velocity._core.engine import is_output, pipeline_shape, unshared
from velocity._core.errors import MemoryLimitError, NotFoundError, QueryError, VelocityError
from velocity._core.limits import Limits, budget, held_list
from velocity._core.usage import unchecked
from velocity.py.api.backend import create_collection
from velocity.py.api.reads.pipeline_operands import check_operands
from velocity.py.language.aggregate.equality_join import INDEX_LOOKUP_COST
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.registry import Context, Stage, compile_stages, run_stages
from velocity.py.language.aggregate.stages import Count, Limit, Match, Skip, SortStage, TopSort
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.sort import Order
from velocity.py.language.expressions.values import Fields, Parameter
from velocity.py.language.id_field import ID
from velocity.py.language.templates import NOW, TemplateCache, template_of
from velocity.py.language.workspace import Workspace
from velocity.py.values import clock
from velocity.py.values.equality import copied
from velocity.py.values.native import has_native
from velocity.py.values.sorting import in_order

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection
    from velocity.py.language.native.stages import Programs

# Stages that pass documents through unchanged, so the results share no objects.
_PASS_THROUGH = frozenset({Match, SortStage, TopSort, Skip, Limit})
_unshared = partial(unshared, copied)

_id_of = attrgetter("id")

_SUMMARIES = (Group, SortByCount, Count)
_ALL: Mapping[str, Any] = MappingProxyType({})

PushedDown = tuple[Iterable[Fields], list[Stage]]  # the output of some stages, and the other stages


class _Collections:
    """The view of the database that stages use."""

    def __init__(self, source: Collection) -> None:
        self.source, self.now = source, clock.now()  # of the current call
        # While the call reads one state: its own handle, and the context of `source`.
        self._isolated: tuple[Collection, AbstractContextManager[Collection]] | None = None
        self.others: set[str] = set()  # the names of the other collections
        self.programs: Programs = {}
        # The checks of the compiler, which each call repeats.
        self.checks: list[tuple[Callable[[_Collections, str], object], str]] = []
        # The open queries. Weak, because a nested pipeline can abandon one for each document.
        self._streams: WeakSet[Generator[Any]] | None = None
        self._found: dict[str, Collection] = {}  # finding one may take a read barrier

    def compile(self, pipeline: Any) -> list[Stage]:
        try:
            return compile_stages(Context(Compiler("", (), self.now), self), pipeline)
        except RecursionError:
            raise QueryError("the pipeline is nested too deeply") from None

    def track(self, stream: Generator[Any]) -> None:
        if self._streams is None:
            self._streams = WeakSet()
        self._streams.add(stream)

    def isolate(self, idles: bool) -> None:
        """Read one state of all collections from now on. `idles` is as for `_one_state`."""
        if self._isolated is not None:
            return
        live = self.source
        state = live._one_state(self.others, idles)
        self.source = state.__enter__()
        self._isolated = live, state
        if self.source is not live:
            self._found.clear()

    def _end_isolation(self) -> None:
        assert self._isolated is not None
        (self.source, state), self._isolated = self._isolated, None
        self._found.clear()
        state.__exit__(None, None, None)

    def release(self) -> None:
        if self._streams is not None:
            for each in list(self._streams):  # a later stage failed, or stopped early
                each.close()
            self._streams = None
        if self._isolated is not None:
            self._end_isolation()
        self._found.clear()
        del self.source

    def target(self, name: str) -> Collection | None:
        if self._isolated is not None:
            self._end_isolation()
        return self.existing(name)

    def existing(self, name: str) -> Collection | None:
        if name not in self._found:
            try:
                self._found[name] = self.source._sibling(name)
            except NotFoundError:
                return None
        return self._found[name]

    def _check_output(self, name: str) -> None:
        self.source._check_output(name)

    def check(self, name: str) -> None:
        self.others.add(name)

    def is_legacy(self, name: str) -> bool:
        found = self.existing(name)
        return found is not None and found._is_legacy

    def check_output(self, name: str) -> None:
        self._check_output(name)
        self.checks.append((_Collections._check_output, name))

    def documents(self, name: str, stages: list[Stage]) -> Iterable[Fields]:
        collection = self.existing(name) if name else None
        if collection is None:
            return run_stages(stages, ())
        rows, rest = PipelineInput(stages, self).start(collection)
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
        return 0 if collection is None else collection._estimated_count()

    @property
    def join_batch(self) -> int:
        return self.source._join_batch

    @property
    def workspace(self) -> Workspace:
        own = self.source._workspace
        return own._replace(memory=budget() / 2) if budget() / 2 < own.memory < inf else own

    def find(self, name: str, filter: Mapping[str, Any]) -> list[Document] | None:
        """Return the matches of a filter, or None if they exceed the memory of the workspace."""
        collection, memory = self.existing(name), inf
        if collection is None:
            return []
        try:
            if (found := collection._find_short(filter, None, 0, None)) is not None:
                return found
            memory = self.workspace.memory
            with nullcontext() if memory == inf else Limits(memory=int(memory)):
                return list(unchecked(collection.find, filter))
        except NotFoundError:
            return []
        except MemoryLimitError:
            if memory == inf:
                raise
            return None

    def matching(self, name: str, filter: Mapping[str, Any]) -> tuple[int, Iterable[Fields]] | None:
        found = self.find(name, filter)
        return None if found is None else (len(found), as_fields(in_order(found, _id_of)))

    def with_ids(self, name: str, ids: Iterable[str]) -> Iterable[Fields]:
        collection = self.existing(name)
        found = () if collection is None else map(collection.get, ids)
        return as_fields(each for each in found if each is not None)

    def create(self, name: str, documents: Mapping[str, Fields]) -> Collection:
        backend, level = self.source._backend, self.source.consistency
        from velocity.py.api.writes.dry_run import validate_documents

        validate_documents(name, documents)
        # The strings of a legacy collection must not mix with native values in its output either.
        is_legacy = self.source._is_legacy and not has_native(documents)
        create_collection(backend, name, None, level, is_legacy=is_legacy)
        return self.source._sibling(name)


class _Pipeline:
    """A compiled pipeline. It serves one call at a time, and refers to no collection in between."""

    def __init__(self, source: Collection, spec: Any, shape: bytes | None = None) -> None:
        """With a shape, it compiles a copy of `spec` in which the parameters can be replaced."""
        self._shape, self._database = shape, _Collections(source)
        self._parameters: list[Parameter] = []
        self._times: list[Parameter] = []  # those that stand for $$NOW
        stages = self._database.compile(spec if shape is None else self._template(spec))
        self.input = PipelineInput(stages, self._database)
        self._matches = [each for each in self.input.stages if isinstance(each, Match)]
        check_operands(source, spec, self._database.existing)

    def _template(self, spec: Any) -> Any:
        template, self._parameters = template_of(spec)
        for parameter in self._parameters:
            if parameter.value == NOW:
                parameter.value = self._database.now
                self._times.append(parameter)
        return template

    def bind(self, source: Collection, values: list[Any], spec: Any) -> None:
        """Prepare another call, and repeat the checks that depend on it."""
        for parameter, value in zip(self._parameters, values):
            parameter.value = value
        database = self._database
        database.source, database.now = source, clock.now()
        for parameter in self._times:
            parameter.value = database.now
        for check, name in database.checks:
            check(database, name)
        if source._is_legacy or any(map(database.is_legacy, database.others)):
            check_operands(source, spec, database.existing)
        try:
            for match in self._matches:
                match.compile()
        except QueryError:
            self.input.validate()  # the first invalid stage is reported
            raise

    def output(self) -> Iterable[Fields]:
        if self._database.others:
            self._database.isolate(self.input.is_lazy)
        rows, rest = self.input.start(self._database.source, isolates=True)
        if not rest:
            return rows
        results = run_stages(rest, rows)
        return results if _PASS_THROUGH.issuperset(map(type, rest)) else map(_unshared, results)

    def results(self) -> list[Fields]:
        return held_list(self.output())

    def release(self) -> None:
        """End the call, and keep the pipeline for the next one of its shape."""
        self._database.release()
        self.input.release()
        if self._shape is not None:
            _idle.put_back(self._shape, self)


_idle: TemplateCache[_Pipeline] = TemplateCache()  # for all collections


def _acquire(collection: Collection, spec: Any, converted: bool = False) -> _Pipeline:
    """Return a cached or a new pipeline, which the caller must release."""
    values: list[Any] = []
    shape = pipeline_shape(spec, values)
    if shape is None:
        if converted:
            return _Pipeline(collection, spec)
        return _acquire(collection, collection._converted(spec), True)
    try:
        pipeline = _idle[shape].pop()
    except LookupError:
        with suppress(QueryError):
            return _Pipeline(collection, spec, shape)
        return _Pipeline(collection, spec)  # its message has the values instead of parameters
    pipeline.bind(collection, values, spec)
    return pipeline


def check_stages(collection: Collection, pipeline: Any) -> None:
    """Raise QueryError for the first invalid stage, without running any."""
    _Collections(collection).compile(collection._converted(pipeline))


def aggregate(collection: Collection, pipeline: Any) -> list[Fields]:
    """Run a pipeline and return its results."""
    compiled = _acquire(collection, pipeline)
    try:
        compiled.input.is_lazy = False
        return collection._repeatable(compiled.results)
    finally:
        compiled.release()


def stream(collection: Collection, pipeline: Any) -> Generator[Fields]:
    """Run the pipeline of a cursor, and yield its results."""
    if pipeline_shape(pipeline, []) is None:
        pipeline = collection._converted(pipeline)
    pipeline = _unshared(pipeline)  # the caller may modify its own
    if isinstance(pipeline, list) and any(map(is_output, pipeline)):
        raise QueryError("the pipeline of a cursor cannot have $out or $merge. Use aggregate()")
    compiled = _acquire(collection, pipeline, converted=True)
    try:
        compiled.input.is_lazy = True
        yield from compiled.output()
    finally:
        compiled.release()


def explain(collection: Collection, pipeline: Any) -> dict[str, Any]:
    """Run the stages that are pushed down to the collection, and report their plan."""
    pipeline = collection._converted(pipeline)
    return collection._repeatable(lambda: _report(collection, pipeline))


def _report(collection: Collection, pipeline: Any) -> dict[str, Any]:
    input = _Pipeline(collection, pipeline).input
    input.is_lazy = False
    _, rest = input.start(collection)
    input.database.release()
    report = collection._explain(
        input.filter, input.order or None, input.order, input.skip, input.limit
    )
    names = [name for stage in pipeline for name in stage]
    end = len(names) - sum(2 if isinstance(stage, TopSort) else 1 for stage in rest)
    taken = input.stages[: len(input.stages) - len(rest)]
    split = end if taken and isinstance(taken[-1], _SUMMARIES) else end - len(taken)
    if input.explain is not None:
        split = end
        input.explain(report)
    stages = {
        "pushed_down": names[:split],
        "remaining": names[split:],
        "native": names[:end] if collection._runs_in_core else [],
    }
    return {**report, "pipeline": stages}


class PipelineInput:
    """The leading $match, $sort, $skip and $limit of a pipeline, as a query of its collection."""

    def __init__(self, stages: list[Stage], database: _Collections) -> None:
        self.database = database
        self.stages = list(stages)  # those after the query
        self._match = _pop_match(self.stages)
        self._order, self._skip, self._limit = _pop_sort_and_slice(self.stages)
        self.filter: Mapping[str, Any] = _ALL
        self.few: list[Document] | None = None  # all documents, if a cached plan found few
        self.is_lazy = True  # whether the reader of the output may stop early
        self.explain: Callable[[dict[str, Any]], None] | None = None  # adds a server's stages

    def start(self, collection: Collection, isolates: bool = False) -> PushedDown:
        """Let the collection run the stages that it can. A count or a group is computed at once.

        With `isolates`, the collection is the source, which is isolated unless one read suffices.
        """
        stages = self.stages
        self.filter = filter = {} if self._match is None else self._match.filter.value
        self.skip, self.limit = skip, limit = self._skip.value, self._limit.value
        self.is_sliced = bool(self._order or skip or limit is not None)
        self.order = self._order or (((ID, 1),) if self.is_sliced and not filter else ())
        self.is_in_id_order = not filter and not self.is_sliced
        try:
            if stages and type(stages[0]) is Count and not self.is_sliced:
                return stages[0].result(collection.count(filter)), stages[1:]
            if not self.is_in_id_order:
                self.few = collection._find_short(filter, self.order or None, skip, limit)
        except VelocityError:
            self.validate()
            raise
        if self.few is None and isolates:
            self.database.isolate(self.is_lazy)
            collection = self.database.source
        if self.few is None:  # else the filter has the shape of a valid one, and valid values
            self.validate()
        pushed = collection._push_down(self, stages) if stages else None
        return pushed or (as_fields(self.documents(collection)), stages)

    def validate(self) -> None:
        """Raise QueryError, with the location of the stage, if the filter is invalid."""
        if self._match is not None and self._match.varies:
            self._match.compile()

    def release(self) -> None:
        self.few, self.filter, self.explain = None, _ALL, None
        if self._match is not None:
            self._match.filter.value = _ALL

    def documents(self, collection: Collection) -> Iterable[Document]:
        if self.few is not None:
            return self.few
        if self.is_in_id_order:
            return collection.values()
        found = collection._stream("aggregate", self.filter, self.order, self.skip, self.limit)
        self.database.track(found)
        return found

    def may_join(self, collection: Collection, name: str, path: str) -> bool:
        """Whether to load a foreign collection, rather than look documents up in its index."""
        lookups = self.database.size(name) // INDEX_LOOKUP_COST
        if not lookups or not self.database.is_indexed(name, path):
            return True
        if self.limit is not None and self.limit < lookups:
            return False
        return collection.count(self.filter) >= lookups


def as_fields(documents: Iterable[Document]) -> Iterator[Fields]:
    """Convert documents to the input of stages."""
    for document in documents:
        fields = {ID: document.id, **document.to_dict()}
        fields[ID] = document.id  # overrides a stored field of that name
        yield fields


def _pop_match(stages: list[Stage]) -> Match | None:
    """Remove a leading $match that uses no variables."""
    first = stages[0] if stages else None
    return _pop(stages, Match) if isinstance(first, Match) and first.self_contained else None


def _pop_sort_and_slice(stages: list[Stage]) -> tuple[Order, Parameter, Parameter]:
    """Remove the leading sort, skip and limit stages, and return (order, skip, limit)."""
    if top := _pop(stages, TopSort):
        return top.sort.order, Parameter(0), top.count
    sort, skip, limit = _pop(stages, SortStage), _pop(stages, Skip), _pop(stages, Limit)
    return (
        sort.order if sort else (),
        skip.count if skip else Parameter(0),
        limit.count if limit else Parameter(None),
    )


def _pop[S](stages: list[Stage], kind: type[S]) -> S | None:
    return cast(S, stages.pop(0)) if stages and isinstance(stages[0], kind) else None
