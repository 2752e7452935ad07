"""Runs compiled stages (language/native) on an embedded collection, in the core's evaluator.

A document that the evaluator declines goes through the Python stages instead, which also raise its
errors. The evaluator then groups the resulting rows with the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import DeclinedError, Evaluator, take_batch
from velocity._core.errors import QueryError
from velocity.py.api.aggregation import PipelineInput, PushedDown, as_fields
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.registry import Context, Stage, run_stages
from velocity.py.language.aggregate.stages import Count, Match
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.values import MISSING, Fields
from velocity.py.language.native.program import (
    Op,
    Program,
    UnsupportedError,
    encoded_path,
    encoded_value,
)
from velocity.py.language.native.stages import (
    Grouping,
    NativeStages,
    Reshaping,
    compile_group,
    compile_reshaping,
)
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity.py.embedded.queries import EmbeddedQueries

_FIRST_BATCH = 8  # documents; a later stage may need only a few
_SCANNED_MIN = 100  # documents; fewer are grouped in id order, which then costs no more

Foreign = Callable[[str], Iterable[Document]]  # the documents of the collection with this name


def push_down(
    collection: EmbeddedQueries, input: PipelineInput, stages: list[Stage]
) -> PushedDown | None:
    """Run the stages up to a group or a count, or else those that apply to each document."""
    native = compile_group(stages, input.database.now, input.may_join, input.is_in_id_order)
    if native is not None and (rows := _summary(collection, input, native)) is not None:
        return rows, stages[len(native.stages) :]
    if (native := compile_reshaping(stages, input.database.now)) is not None:
        return reshaped(collection, native, input.documents()), stages[len(native.stages) :]
    return None


def _summary(
    collection: EmbeddedQueries, input: PipelineInput, native: NativeStages
) -> list[Fields] | None:
    groups, foreign = None, input.database.values
    if _may_scan(collection, input, native):
        groups = scan_groups(collection, input.filter, native, foreign)
    if groups is None:
        groups = NativeGroup(collection, native, foreign).of_documents(input.documents())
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
    if input.is_sliced:
        return False
    if not input.filter:  # the alternative is id order
        return not native.result.is_ordered and len(collection) >= _SCANNED_MIN
    if native.result.is_ordered:  # keep the order of an index
        return collection._plan_of(input.filter, None).kind == "scan"
    return collection._prefers_scan(input.filter)


def _batches(documents: Iterable[Document]) -> Iterator[list[Document]]:
    rest, size = iter(documents), _FIRST_BATCH
    while batch := take_batch(rest, size):
        yield batch
        size = 2 * len(batch)


def reshaped(
    collection: EmbeddedQueries, native: NativeStages, documents: Iterable[Document]
) -> Iterator[Fields]:
    """Yield the output of stages without a group. The results share no objects."""
    assert isinstance(native.result, Reshaping)
    evaluator = Evaluator(collection, native.code, native.filters, [])
    for batch in _batches(documents):
        while batch:
            taken, results = evaluator.reshape(batch, *native.result)
            if results is None:
                yield from map(copied, run_stages(native.stages, as_fields(batch[:taken])))
            else:
                yield from results
            del batch[:taken]


class NativeGroup:
    """One run of stages that end in a group. Its methods return the groups, or None if Python must
    run all the stages.
    """

    def __init__(self, collection: EmbeddedQueries, native: NativeStages, foreign: Foreign) -> None:
        assert isinstance(native.result, Grouping)
        self._native, self._grouping, self._foreign = native, native.result, foreign
        paths = [path for _, path in native.joins]
        self.evaluator = Evaluator(collection, native.code, native.filters, paths)
        self.evaluator.group(self._grouping.key, self._grouping.fields, self._grouping.operators)

    def of_documents(self, documents: Iterable[Document]) -> list[Fields] | None:
        """Group documents in the given order."""
        try:
            self._load_joins()
            for batch in _batches(documents):
                while batch:
                    taken, added = self.evaluator.add(batch)
                    if not added:
                        self._add_declined(batch[:taken])
                    del batch[:taken]
            return self._groups()
        except (DeclinedError, UnsupportedError):
            return None

    def of_scan(self, filter: Any) -> list[Fields] | None:
        """Group all matches of a compiled filter, or of None, in any order."""
        try:
            self._load_joins()
            self.evaluator.scan(filter, self._add_scanned)
            return self._groups()
        except (DeclinedError, UnsupportedError):
            return None

    def _load_joins(self) -> None:
        for number, (name, _) in enumerate(self._native.joins):
            self.evaluator.join(number, self._foreign(name))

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
        stage, key, _, operators, ranked = self._grouping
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
    collection: EmbeddedQueries, filter: Mapping[str, Any], native: NativeStages, foreign: Foreign
) -> list[Fields] | None:
    """Run stages that end in a group on the matches of a filter, in any order. Return None if the
    filter or the stages need Python.
    """
    if "$expr" in filter:  # as a stage, it runs in batches and can use cached columns
        match = Match(Context(Compiler(""), None), {"$expr": filter["$expr"]})
        extended = compile_group([match, *native.stages], native.now, lambda _name, _path: True)
        if extended is None:
            return None
        native = extended
        filter = {name: condition for name, condition in filter.items() if name != "$expr"}
    compiled = collection._filter(filter) if filter else None
    return NativeGroup(collection, native, foreign).of_scan(compiled)


def count_in_batches(collection: EmbeddedQueries, filter: Mapping[str, Any]) -> int | None:
    """Count the matches of a filter with $expr. Return None if the filter needs Python."""
    compiler = Compiler("")
    native = compile_group([Count(Context(compiler, None), "n")], compiler.now, lambda *_: False)
    assert native is not None
    groups = scan_groups(collection, filter, native, lambda _name: ())
    return None if groups is None else sum(group["count"] for group in groups)


def distinct_values(
    collection: EmbeddedQueries, path: str, filter: Mapping[str, Any]
) -> list[Fields] | None:
    """Group the matches by a path. Return None if that needs Python, as when it crosses a list."""

    def give_up(_documents: list[Document]) -> None:
        raise DeclinedError

    program = Program()
    try:
        code = program.code([program.add(Op.LOAD, first=True, data=encoded_path([path]))])
        evaluator = Evaluator(collection, code, [], [])
        evaluator.group(True, [], b"")
        evaluator.scan(collection._filter(filter) if filter else None, give_up)
        return evaluator.groups()
    except (DeclinedError, UnsupportedError):
        return None
