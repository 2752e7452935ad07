"""Compiles the leading stages of a pipeline into one program.

No intermediate document is built. A stage only changes the registers that paths refer to, or drops
and multiplies rows. The program ends in a group, or else in the values of output documents.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from velocity._core.engine import DROP_FIELDS, ID_FIRST, KEEP_FIELDS, SET_FIELD, tests_any_value
from velocity._core.filter import Filter
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.lookup import Lookup
from velocity.py.language.aggregate.registry import Stage
from velocity.py.language.aggregate.reshape import Reshape, Unwind
from velocity.py.language.aggregate.stages import Count, Match
from velocity.py.language.arguments import has_operators
from velocity.py.language.expressions.values import MISSING
from velocity.py.language.id_field import ID
from velocity.py.language.native.expressions import Expressions
from velocity.py.language.native.program import (
    ACCUMULATORS,
    Op,
    Program,
    UnsupportedError,
    encoded_path,
)

GROUP_INPUTS_MAX = 256  # parts of the key and fields together
_ORDERED = frozenset({"$first", "$last", "$push", "$addToSet"})
_RANKED = {"$first": "$min", "$last": "$max"}
_JOIN_OPTIONS = frozenset({"from", "localField", "foreignField", "as"})

Path = tuple[str, ...]
MayJoin = Callable[[str, str], bool]  # whether to load this collection to join on this path


class Grouping(NamedTuple):
    """The group at the end of a program."""

    stage: Group | None  # None for $count
    key: list[str] | bool  # the names of a compound key, or whether there is a key
    fields: list[str]
    operators: bytes  # by field: its position in ACCUMULATORS
    ranked: frozenset[str] = frozenset()  # the fields that accumulate [id, positions..., value]

    @property
    def is_ordered(self) -> bool:
        """Whether the result depends on the order of the documents."""
        return any(ACCUMULATORS[operator] in _ORDERED for operator in self.operators)


class Reshaping(NamedTuple):
    """How an output document is made. Output 0 of the program is the position of its source."""

    wanted: frozenset[str] | None  # the stored fields that it starts with; None: all
    replaced: frozenset[str]  # those of them whose values are not needed
    edits: list[tuple[int, Any, int]]  # kind, name or names, output


class NativeStages(NamedTuple):
    """Stages and their program."""

    stages: Sequence[Stage]
    code: bytes
    filters: list[Filter]
    joins: list[tuple[str, bytes]]  # collection and foreign path
    result: Grouping | Reshaping
    now: datetime  # the value of $$NOW


def compile_group(
    stages: Sequence[Stage], now: datetime, may_join: MayJoin, by_id: bool = False
) -> NativeStages | None:
    """Compile the stages up to the first that groups or counts, or else return None.

    With `by_id`, $first and $last refer to id order, in whichever order the documents arrive.
    """
    for at, stage in enumerate(stages):
        if isinstance(stage, (Group, SortByCount, Count)):
            try:
                return _Compiler(now, may_join).grouped(stages[: at + 1], by_id)
            except (UnsupportedError, RecursionError):
                break
        if not isinstance(stage, (Match, Reshape, Unwind, Lookup)):
            break
    return None


def compile_reshaping(stages: Sequence[Stage], now: datetime) -> NativeStages | None:
    """Compile as many leading stages as possible that do not group. Return None for none."""
    while stages:
        compiler = _Compiler(now, None)
        try:
            return compiler.reshaped(stages)
        except (UnsupportedError, RecursionError):
            stages = stages[: min(compiler.compiled, len(stages) - 1)]
    return None


class _Compiler:
    """Without `may_join`, it compiles only stages whose output documents can be built."""

    def __init__(self, now: datetime, may_join: MayJoin | None) -> None:
        self.compiled = 0  # stages
        self._now, self._may_join = now, may_join
        self._program = Program()
        self._expressions = Expressions(self._program, self._read, now)
        self._wanted: frozenset[str] | None = None  # the stored fields that remain; None: all
        self._changed: dict[Path, int] = {}  # the registers that hide stored values
        self._edits: list[tuple[int, Any, int]] = []  # as in Reshaping, but with registers
        self._positions: list[int] = []  # the registers of each $unwind's index
        self._filters: list[Filter] = []
        self._joins: list[tuple[str, bytes]] = []

    def grouped(self, stages: Sequence[Stage], by_id: bool) -> NativeStages:
        for stage in stages[:-1]:
            self._stage(stage)
        last = stages[-1].group if isinstance(stages[-1], SortByCount) else stages[-1]
        if isinstance(last, Group):
            grouping, outputs = self._group(last, by_id)
        else:
            grouping, outputs = Grouping(None, False, ["count"], b"\0"), []
        code = self._program.code(outputs)
        return NativeStages(tuple(stages), code, self._filters, self._joins, grouping, self._now)

    def reshaped(self, stages: Sequence[Stage]) -> NativeStages:
        for stage in stages:
            self._stage(stage)
        outputs, wanted = [self._program.add(Op.SOURCE)], None
        edits: list[tuple[int, Any, int]] = []
        replaced: set[str] = set()
        for kind, name, register in self._edits:
            if kind == KEEP_FIELDS and wanted is None:
                wanted = name
                if not edits:
                    continue
            if kind == SET_FIELD:
                outputs.append(register)
            if kind in (SET_FIELD, DROP_FIELDS):
                replaced.update([name] if kind == SET_FIELD else name)
            edits.append((kind, name, len(outputs) - 1))
        result = Reshaping(wanted, frozenset(replaced), edits)
        code = self._program.code(outputs)
        return NativeStages(tuple(stages), code, self._filters, [], result, self._now)

    # --- fields

    def _read(self, parts: Sequence[str], strict: bool = False) -> int:
        """Return the register of a path. `strict` declines the rows in which it crosses a list."""
        path = tuple(parts)
        if any(len(other) > len(path) and other[: len(path)] == path for other in self._changed):
            raise UnsupportedError  # the value would have to be built
        known = next((n for n in range(len(path), 0, -1) if path[:n] in self._changed), 0)
        if known:
            register = self._changed[path[:known]]
        elif self._wanted is not None and path[0] not in self._wanted:
            return self._program.constant(MISSING)
        elif path[0] == ID:
            register, known = self._program.add(Op.ID), 1
        else:
            return self._program.add(Op.LOAD, first=strict, data=encoded_path(path))
        if known == len(path):
            return register
        return self._program.add(Op.FIELD, register, first=strict, data=encoded_path(path[known:]))

    def _assign(self, path: Path, register: int) -> None:
        self._changed = {
            other: known for other, known in self._changed.items() if other[: len(path)] != path
        }
        self._changed[path] = register

    def _set(self, name: str, register: int) -> None:
        if "." in name:
            raise UnsupportedError
        self._assign((name,), register)
        self._edits.append((SET_FIELD, name, register))

    # --- stages

    def _stage(self, stage: Stage) -> None:
        if isinstance(stage, Match) and stage.self_contained:
            self._program.add(Op.KEEP, self._matches(stage.spec))
        elif isinstance(stage, Reshape) and stage.project is not None:
            self._project(stage.project)
        elif isinstance(stage, Reshape) and stage.add is not None:
            for name, register in self._computed(stage.add).items():
                self._set(name, register)
        elif isinstance(stage, Unwind):
            self._unwind(stage)
        elif isinstance(stage, Lookup):
            self._lookup(stage.spec)
        else:
            raise UnsupportedError
        self.compiled += 1

    def _matches(self, spec: Mapping[str, Any]) -> int:
        expressions, conditions = self._expressions, []
        for name, condition in spec.items():
            if name == "$expr":
                conditions.append(expressions.compile(condition))
            elif name in ("$and", "$or", "$nor"):
                combine = expressions.all if name == "$and" else expressions.any
                combined = combine([self._matches(branch) for branch in condition])
                conditions.append(expressions.negation(combined) if name == "$nor" else combined)
            elif not name.startswith("$") and tests_any_value(test := Filter({"v": condition})):
                value = self._read(name.split("."), strict=True)
                conditions.append(self._program.add(Op.MATCH, value, first=len(self._filters)))
                self._filters.append(test)
            elif name != "$comment":
                raise UnsupportedError
        return conditions[0] if len(conditions) == 1 else expressions.all(conditions)

    def _computed(self, spec: Mapping[str, Any]) -> dict[str, int]:
        """Compile new fields. An error in one counts even if the field is never read."""
        if any(isinstance(each, Mapping) and not has_operators(each) for each in spec.values()):
            raise UnsupportedError  # a nested projection
        computed = {name: self._expressions.compile(each) for name, each in spec.items()}
        self._program.add(Op.REQUIRE, *computed.values())
        return computed

    def _project(self, spec: Mapping[str, Any]) -> None:
        if any("." in name for name in spec):
            raise UnsupportedError
        flags = {name: bool(each) for name, each in spec.items() if isinstance(each, (int, float))}
        computed = self._computed({name: spec[name] for name in spec if name not in flags})
        deciding = [name for name in spec if name != ID] or [ID]
        if flags.get(deciding[0]) is False:
            if computed:
                raise UnsupportedError
            dropped = frozenset(name for name, flag in flags.items() if not flag)
            for name in dropped:
                self._assign((name,), self._program.constant(MISSING))
            self._edits.append((DROP_FIELDS, dropped, 0))
            return
        kept = frozenset(name for name, flag in {ID: ID not in computed, **flags}.items() if flag)
        self._wanted = kept if self._wanted is None else self._wanted & kept
        self._changed = {path: known for path, known in self._changed.items() if path[0] in kept}
        id_is_first = all(kind != SET_FIELD or name != ID for kind, name, _ in self._edits)
        self._edits.append((KEEP_FIELDS, kept, 0))
        for name, register in computed.items():
            self._set(name, register)
        if computed and (ID in computed or not id_is_first):
            self._edits.append((ID_FIRST, ID, 0))

    def _unwind(self, stage: Unwind) -> None:
        items = self._read(stage.parts, strict=True)
        item = self._program.add(Op.UNWIND, items, first=bool(stage.preserve))
        position = self._program.add(Op.POSITION)
        self._positions.append(position)
        if len(stage.parts) > 1 and self._may_join is not None:
            self._assign(tuple(stage.parts), item)
        else:
            self._set(".".join(stage.parts), item)
        if stage.index is not None:
            self._set(".".join(stage.index), position)

    def _lookup(self, spec: Mapping[str, Any]) -> None:
        if spec.keys() != _JOIN_OPTIONS or self._may_join is None:
            raise UnsupportedError
        if not self._may_join(spec["from"], spec["foreignField"]):
            raise UnsupportedError
        local = self._read(spec["localField"].split("."), strict=True)
        found = self._program.add(Op.LOOKUP, local, first=len(self._joins))
        self._program.add(Op.REQUIRE, found)
        self._joins.append((spec["from"], encoded_path([spec["foreignField"]])))
        self._set(spec["as"], found)

    def _group(self, stage: Group, by_id: bool) -> tuple[Grouping, list[int]]:
        spec, compile = stage.key_spec, self._expressions.compile
        key: list[str] | bool
        if isinstance(spec, Mapping) and spec and not has_operators(spec):
            key, outputs = list(spec), [compile(part) for part in spec.values()]
        else:
            key, outputs = spec is not None, [] if spec is None else [compile(spec)]
        if len(outputs) + len(stage.fields) > GROUP_INPUTS_MAX:
            raise UnsupportedError
        operators, ranked = bytearray(), set()
        for field in stage.fields:
            [(operator, argument)] = field.spec.items()
            if operator not in ACCUMULATORS:
                raise UnsupportedError
            if isinstance(argument, (list, tuple)):
                [argument] = argument
            if operator == "$sum" and type(argument) is int and argument == 1:
                operator = "$count"
            if operator != "$count":
                outputs.append(compile(argument))
            if by_id and operator in _RANKED:
                rank = self._program.add(Op.ID), *self._positions
                outputs[-1] = self._program.add(Op.LIST, *rank, outputs[-1])
                operator = _RANKED[operator]
                ranked.add(field.name)
            operators.append(ACCUMULATORS.index(operator))
        names = [field.name for field in stage.fields]
        return Grouping(stage, key, names, bytes(operators), frozenset(ranked)), outputs
