"""Runs compiled stages (language/native) on an embedded collection, in the core's evaluator.

A document that the evaluator declines goes through the Python stages instead, which also raise its
errors. The evaluator then groups the resulting rows with the others.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from itertools import chain
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import DeclinedError, Evaluator, take_batch
from velocity._core.errors import QueryError
from velocity.py.api.reads.aggregation import PipelineInput, PushedDown, as_fields
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.registry import Context, Stage, run_stages
from velocity.py.language.aggregate.stages import Count, Match
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.values import MISSING, Fields
from velocity.py.language.id_field import names_id
from velocity.py.language.native.program import UnsupportedError, encoded_value
from velocity.py.language.native.stages import (
    Grouping,
    NativeStages,
    Reshaping,
    compile_group,
    compile_reshaping,
)
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity.py.embedded import joins
    from velocity.py.embedded.collection import EmbeddedCollection
    from velocity.py.embedded.queries import EmbeddedQueries
else:
    joins = Deferred(globals(), "velocity.py.embedded.joins")

_FIRST_BATCH = 8  # documents; a later stage may need only a few
_SCANNED_MIN = 100  # documents; fewer are grouped in id order, which then costs no more


def push_down(
    collection: EmbeddedCollection, input: PipelineInput, stages: list[Stage]
) -> PushedDown | None:
    """Run the stages up to a group or a count, or else those that apply to each document."""
    now, programs = input.database.now, input.database.programs
    group = compile_group(stages, now, programs, input.is_in_id_order)
    if group is not None and (rows := _summary(collection, input, group)) is not None:
        return rows, stages[len(group.stages) :]
    if (native := compile_reshaping(stages, now, programs, group is None)) is not None:
        return reshaped(collection, input, native), stages[len(native.stages) :]
    return None


def _summary(
    collection: EmbeddedCollection, input: PipelineInput, native: NativeStages
) -> list[Fields] | None:
    few = input.few
    looks_up = few is not None and len(native.joins) == 1
    if not looks_up and not all(
        input.may_join(collection, each.collection, each.path) for each in native.joins
    ):
        return None
    foreign = joins.JoinTables(collection, input, native, looks_up) if native.joins else None
    try:
        groups = None
        if few is None and _may_scan(collection, input, native):
            groups = scan_groups(collection, input.filter, native, foreign, input.database.now)
        if groups is None:
            run = NativeGroup(collection, native, foreign)
            groups = run.of_documents(input.documents(collection))
    except DeclinedError, UnsupportedError:
        return None
    last = native.stages[-1]
    if groups is None or isinstance(last, Group):
        return groups
    if isinstance(last, SortByCount):
        return last.result(groups)
    assert isinstance(last, Count)
    return last.result(sum(group["count"] for group in groups))


def _may_scan(collection: EmbeddedQueries, input: PipelineInput, native: NativeStages) -> bool:
    """Whether a scan in any order is the best way to read the input of a group."""
    assert isinstance(native.result, Grouping)
    if input.is_sliced or names_id(input.filter):
        return False
    if not input.filter:  # the alternative is id order
        return not native.result.is_ordered and collection._size >= _SCANNED_MIN
    if native.result.is_ordered:  # keep the order of an index
        return collection._plan_of(input.filter, None).kind == "scan"
    return collection._prefers_scan(input.filter)


def _batches(documents: Iterable[Document]) -> Iterable[list[Document]]:
    """Split documents into lists that the caller may empty. A list is known to be short."""
    return [documents.copy()] if isinstance(documents, list) else _growing(iter(documents))


def _growing(rest: Iterator[Document]) -> Iterator[list[Document]]:
    size = _FIRST_BATCH
    while batch := take_batch(rest, size):
        size = 2 * len(batch)
        yield batch


def _evaluator(collection: EmbeddedQueries, native: NativeStages) -> Evaluator:
    """Start a run. Raises DeclinedError or UnsupportedError."""
    code = native.program.code_to(native.ending)
    filters = native.filters() if native.conditions else ()
    return Evaluator(collection, code, filters, [each.path.encode() for each in native.joins])


def reshaped(
    collection: EmbeddedCollection, input: PipelineInput, native: NativeStages
) -> Iterator[Fields]:
    """Yield the output of stages without a group. The results share no objects."""
    assert isinstance(native.result, Reshaping)
    foreign = joins.JoinTables(collection, input, native, True) if native.joins else None
    evaluator = None
    batches = iter(_batches(input.documents(collection)))
    for batch in batches:
        try:
            evaluator = evaluator or _evaluator(collection, native)
            some: list[Document] = []  # the first of the batch, whose matches the joins have
            while batch:
                some = some or batch[: foreign.load(evaluator, batch) if foreign else None]
                taken, results = evaluator.reshape(some, *native.result)
                if results is None and foreign is not None:
                    raise DeclinedError  # each call of Python would build the join's table again
                yield from _in_python(native, batch[:taken]) if results is None else results
                del batch[:taken], some[:taken]
        except DeclinedError, UnsupportedError:
            break
    else:
        return
    del evaluator, foreign  # Python builds its own tables
    yield from _in_python(native, chain(batch, chain.from_iterable(batches)))


def _in_python(native: NativeStages, documents: Iterable[Document]) -> Iterator[Fields]:
    return map(copied, run_stages(native.stages, as_fields(documents)))


class NativeGroup:
    """One run of stages that end in a group. Its methods return the groups, or None if Python must
    run all the stages. Creating it raises as `_evaluator` does.
    """

    def __init__(
        self, collection: EmbeddedQueries, native: NativeStages, foreign: joins.JoinTables | None
    ) -> None:
        assert isinstance(native.result, Grouping)
        self._native, self._grouping, self._foreign = native, native.result, foreign
        self.evaluator = _evaluator(collection, native)
        self.evaluator.group(self._grouping.key, self._grouping.fields, self._grouping.operators)

    def of_documents(self, documents: Iterable[Document]) -> list[Fields] | None:
        """Group documents in the given order."""
        foreign = self._foreign
        try:
            for batch in _batches(documents):
                some: list[Document] = []
                while batch:
                    some = some or batch[: foreign.load(self.evaluator, batch) if foreign else None]
                    taken, added = self.evaluator.add(some)
                    if not added:
                        self._add_declined(batch[:taken])
                    del batch[:taken], some[:taken]
            return self._groups()
        except DeclinedError, UnsupportedError:
            return None

    def of_scan(self, filter: Any) -> list[Fields] | None:
        """Group all matches of a compiled filter, or of None, in any order."""
        try:
            if self._foreign is not None and not self._foreign.load_all(self.evaluator):
                return None
            self.evaluator.scan(filter, self._add_scanned)
            return self._groups()
        except DeclinedError, UnsupportedError:
            return None

    def _add_scanned(self, documents: list[Document]) -> None:
        try:
            self._add_declined(documents)
        except QueryError:  # Python's order of the documents decides which error is raised
            raise DeclinedError from None

    def _add_declined(self, documents: list[Document]) -> None:
        if self._native.joins:
            raise DeclinedError  # each call would build the join's table again
        for document in documents:
            rows = run_stages(self._native.stages[:-1], as_fields([document]))
            for position, row in enumerate(rows):
                values = self._outputs(row, document.id, position)
                self.evaluator.add_row([encoded_value(value) for value in values])

    def _outputs(self, row: Fields, id: str, position: int) -> list[Any]:
        """Evaluate the program's outputs for one of a document's rows."""
        stage, key, _, operators, _, ranked = self._grouping
        if stage is None:
            return []
        value = stage.key(row, {})
        if isinstance(key, list):
            values = [value.get(name, MISSING) for name in key]
        else:
            values = [value] if key else []
        for field, operator in zip(stage.fields, operators):
            value = field.accumulated.expression(row, {})
            if field.name in ranked:
                value = [id, position, None if value is MISSING else value]
            if operator:  # a count has no input
                values.append(value)
        return values

    def _groups(self) -> list[Fields]:
        groups = self.evaluator.groups()
        for name in self._grouping.ranked:
            for group in groups:
                group[name] = group[name][-1]
        return groups


def scan_groups(
    collection: EmbeddedQueries,
    filter: Mapping[str, Any],
    native: NativeStages,
    foreign: joins.JoinTables | None,
    now: datetime,
) -> list[Fields] | None:
    """Run stages that end in a group on the matches of a filter, in any order. Return None if the
    filter or the stages need Python.
    """
    if "$expr" in filter:  # as a stage, it runs in batches and can use cached columns
        match = Match(Context(Compiler(""), None), {"$expr": filter["$expr"]})
        extended = compile_group([match, *native.stages], now, {})
        if extended is None:
            return None
        native = extended
        filter = {name: condition for name, condition in filter.items() if name != "$expr"}
    compiled = collection._filter(filter) if filter else None
    return NativeGroup(collection, native, foreign).of_scan(compiled)


def count_in_batches(collection: EmbeddedQueries, filter: Mapping[str, Any]) -> int | None:
    """Count the matches of a filter with $expr. Return None if the filter needs Python."""
    compiler = Compiler("")
    native = compile_group([Count(Context(compiler, None), "n")], compiler.now, {})
    assert native is not None
    groups = scan_groups(collection, filter, native, None, compiler.now)
    return None if groups is None else sum(group["count"] for group in groups)
