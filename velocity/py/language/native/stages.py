"""Compiles the leading stages of a pipeline into one program.

No intermediate document is built. A stage only changes the registers that paths refer to, or drops
and multiplies rows. The program ends in a group, or else in the values of output documents.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from velocity._core.engine import DROP_FIELDS, ID_FIRST, KEEP_FIELDS, SET_FIELD, tests_any_value
from velocity._core.filter import Filter
from velocity.py.language.aggregate.expression_join import equalities_of
from velocity.py.language.aggregate.group import Group, SortByCount
from velocity.py.language.aggregate.lookup import Lookup
from velocity.py.language.aggregate.projection import flattened
from velocity.py.language.aggregate.registry import Stage
from velocity.py.language.aggregate.reshape import Reshape, Unwind
from velocity.py.language.aggregate.stages import Count, Match
from velocity.py.language.arguments import has_operators
from velocity.py.language.expressions.values import MISSING, Parameter
from velocity.py.language.id_field import ID
from velocity.py.language.native.expressions import Expressions
from velocity.py.language.native.program import (
    ACCUMULATORS,
    SELECT_LEAVES,
    SELECT_LEAVES_OF_OBJECTS,
    SELECT_OTHERS,
    STEPS_MAX,
    Ending,
    Op,
    Program,
    UnsupportedError,
    encoded_path,
    encoded_value,
)

GROUP_INPUTS_MAX = 256  # parts of the key and fields together
_ORDERED = frozenset({"$first", "$last", "$push", "$addToSet"})
_RANKED = {"$first": "$min", "$last": "$max"}
_JOIN_OPTIONS = frozenset({"from", "localField", "foreignField", "as"})
_EXPRESSION_JOIN_OPTIONS = frozenset({"from", "let", "pipeline", "as"})

Path = tuple[str, ...]
Tree = dict[str, Any]  # of a projection: a tree, the register of a computed field, or _FLAGGED
_FLAGGED = object()  # included or excluded


class Grouping(NamedTuple):
    """The group at the end of a program."""

    stage: Group | None  # None for $count
    key: list[str] | bool  # the names of a compound key, or whether there is a key
    fields: list[str]
    operators: bytes  # by field: its position in ACCUMULATORS
    is_ordered: bool  # whether the result depends on the order of the documents
    ranked: frozenset[str] = frozenset()  # the fields that accumulate [id, positions..., value]


class Reshaping(NamedTuple):
    """How an output document is made. Output 0 of the program is the position of its source."""

    wanted: frozenset[str] | None  # the stored fields that it starts with; None: all
    replaced: frozenset[str]  # those of them whose values are not needed
    edits: list[tuple[int, Any, int]]  # kind, name or names, output


class Join(NamedTuple):
    """A $lookup."""

    collection: str
    path: str  # in that collection
    exact: bool  # whether values are compared as by $eq, instead of by element
    probe: Ending  # of the program that outputs the local values


class NativeStages(NamedTuple):
    """Stages and their program."""

    stages: Sequence[Stage]
    program: Program
    ending: Ending
    conditions: list[Filter | tuple[Parameter, str]]  # constant, or a field of a varying filter
    joins: list[Join]
    result: Grouping | Reshaping

    def filters(self) -> list[Filter]:
        """Compile the conditions with their current values. Raises UnsupportedError."""
        return [
            each if isinstance(each, Filter) else _test(each[0].value[each[1]])
            for each in self.conditions
        ]


# The programs of one pipeline, by their first stage and the options of the compiler.
Programs = dict[tuple[Stage, str, bool], NativeStages | None]


def compile_group(
    stages: Sequence[Stage], now: datetime, programs: Programs, by_id: bool = False
) -> NativeStages | None:
    """Compile the stages up to the first that groups or counts, or else return None.

    With `by_id`, $first and $last refer to id order, in whichever order the documents arrive.
    """
    key = stages[0], "group", by_id
    if key not in programs:
        programs[key] = _group_program(stages, now, by_id)
    return programs[key]


def _group_program(stages: Sequence[Stage], now: datetime, by_id: bool) -> NativeStages | None:
    for at, stage in enumerate(stages):
        if isinstance(stage, (Group, SortByCount, Count)):
            try:
                return _Compiler(now, True, STEPS_MAX).grouped(stages[: at + 1], by_id)
            except UnsupportedError, RecursionError:
                break
        if not isinstance(stage, (Match, Reshape, Unwind, Lookup)):
            break
    return None


def compile_reshaping(
    stages: Sequence[Stage], now: datetime, programs: Programs, may_join: bool
) -> NativeStages | None:
    """Compile as many leading stages as possible that do not group, with at most one $lookup.
    Return None for none.
    """
    key = stages[0], "reshaping", may_join
    if key not in programs:
        programs[key] = _reshaping_program(stages, now, may_join)
    return programs[key]


def _reshaping_program(stages: Sequence[Stage], now: datetime, joins: int) -> NativeStages | None:
    while stages:
        compiler = _Compiler(now, False, joins)
        try:
            return compiler.reshaped(stages)
        except UnsupportedError, RecursionError:
            stages = stages[: min(compiler.compiled, len(stages) - 1)]
    return None


def _test(condition: Any) -> Filter:
    test = Filter({"v": condition})
    if not tests_any_value(test):
        raise UnsupportedError
    return test


def _only_equality(lookup: Mapping[str, Any]) -> tuple[str, Any]:
    """Return the foreign path and the local expression of a $lookup whose pipeline only compares
    them. Raises UnsupportedError for any other.
    """
    pipeline, variables = lookup["pipeline"], lookup["let"]
    if len(pipeline) == len(variables) == 1:
        [(name, expression)] = variables.items()
        for path, _ in equalities_of(pipeline, frozenset(variables)):
            sides = [f"${path}", f"$${name}"]
            if pipeline[0] in [{"$match": {"$expr": {"$eq": s}}} for s in (sides, sides[::-1])]:
                return path, expression
    raise UnsupportedError


def _tree(pairs: Iterable[tuple[str, Any]]) -> Tree:
    """Nest the paths of a valid projection."""
    root: Tree = {}
    for path, leaf in pairs:
        *parents, last = path.split(".")
        node = root
        for name in parents:
            node = node.setdefault(name, {})
        node[last] = leaf
    return root


def _selection(tree: Tree) -> Tree:
    """Return a tree without its computed fields."""
    return {
        name: True if each is _FLAGGED else _selection(each)
        for name, each in tree.items()
        if not isinstance(each, int)
    }


def _assignments(tree: Tree, prefix: Path = ()) -> Iterator[tuple[Path, int]]:
    """Yield the computed fields of a tree, in the order in which they are set."""
    for name, each in tree.items():
        if isinstance(each, int):
            yield (*prefix, name), each
    for name, each in tree.items():
        if isinstance(each, dict):
            yield from _assignments(each, (*prefix, name))


class _Compiler:
    """Unless it `groups`, it compiles only stages whose output documents can be built."""

    def __init__(self, now: datetime, groups: bool, joins_max: int) -> None:
        self.compiled = 0  # stages
        self._groups, self._joins_max = groups, joins_max
        self._program = Program()
        self._expressions = Expressions(self._program, self._read, now)
        self._wanted: frozenset[str] | None = None  # the stored fields that remain; None: all
        self._changed: dict[Path, int] = {}  # the registers that hide stored values
        self._edits: list[tuple[int, Any, int]] = []  # as in Reshaping, but with registers
        self._positions: list[int] = []  # the registers of each $unwind's index
        self._conditions: list[Filter | tuple[Parameter, str]] = []
        self._joins: list[Join] = []

    def grouped(self, stages: Sequence[Stage], by_id: bool) -> NativeStages:
        for stage in stages[:-1]:
            self._stage(stage)
        last = stages[-1].group if isinstance(stages[-1], SortByCount) else stages[-1]
        if isinstance(last, Group):
            return self._finished(stages, *self._group(last, by_id))
        return self._finished(stages, Grouping(None, False, ["count"], b"\0", False), [])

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
        return self._finished(stages, Reshaping(wanted, frozenset(replaced), edits), outputs)

    def _finished(
        self, stages: Sequence[Stage], result: Grouping | Reshaping, outputs: list[int]
    ) -> NativeStages:
        program, ending = self._program, self._program.ending(outputs)
        return NativeStages(tuple(stages), program, ending, self._conditions, self._joins, result)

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
            varying = stage.filter if stage.varies else None
            self._program.add(Op.KEEP, self._matches(stage.filter.value, varying))
        elif isinstance(stage, Reshape) and stage.project is not None:
            self._project(stage.project)
        elif isinstance(stage, Reshape) and stage.add is not None:
            self._put(_tree(self._computed(flattened("", stage.add)).items()))
        elif isinstance(stage, Unwind):
            self._unwind(stage)
        elif isinstance(stage, Lookup):
            self._lookup(stage.spec)
        else:
            raise UnsupportedError
        self.compiled += 1

    def _matches(self, spec: Mapping[str, Any], varying: Parameter | None = None) -> int:
        expressions, conditions = self._expressions, []
        for name, condition in spec.items():
            if name == "$expr":
                conditions.append(expressions.compile(condition))
            elif name in ("$and", "$or", "$nor"):
                combine = expressions.all if name == "$and" else expressions.any
                combined = combine([self._matches(branch) for branch in condition])
                conditions.append(expressions.negation(combined) if name == "$nor" else combined)
            elif not name.startswith("$"):
                test, value = _test(condition), self._read(name.split("."), strict=True)
                conditions.append(self._program.add(Op.MATCH, value, first=len(self._conditions)))
                self._conditions.append(test if varying is None else (varying, name))
            elif name != "$comment":
                raise UnsupportedError
        return conditions[0] if len(conditions) == 1 else expressions.all(conditions)

    def _computed(self, pairs: Iterable[tuple[str, Any]]) -> dict[str, int]:
        """Compile new fields. An error in one counts even if the field is never read."""
        computed = {path: self._expressions.compile(each) for path, each in pairs}
        self._program.add(Op.REQUIRE, *computed.values())
        return computed

    def _put(self, tree: Tree) -> None:
        """Set the computed fields of a tree."""
        for (name, *rest), register in _assignments(tree):
            if rest:
                old = self._read([name])
                register = self._program.add(Op.PUT, old, register, data=encoded_path(rest))
                self._program.add(Op.REQUIRE, register)
            self._set(name, register)

    def _select(self, tree: Tree, excludes: bool) -> None:
        """Apply the nested parts of a projection."""
        for name, branch in tree.items():
            if isinstance(branch, dict):
                mode = SELECT_OTHERS if excludes else SELECT_LEAVES
                if any(_assignments(branch)):  # Python keeps a place for each element of a list
                    mode = SELECT_LEAVES_OF_OBJECTS
                data = encoded_value(_selection(branch))
                register = self._program.add(Op.SELECT, self._read([name]), first=mode, data=data)
                self._program.add(Op.REQUIRE, register)
                self._set(name, register)

    def _project(self, spec: Mapping[str, Any]) -> None:
        pairs = dict(flattened("", spec))
        if any(path.startswith(f"{ID}.") or path.endswith("$") for path in pairs):
            raise UnsupportedError
        flags = {path: bool(each) for path, each in pairs.items() if isinstance(each, (int, float))}
        computed = self._computed(pair for pair in pairs.items() if pair[0] not in flags)
        tree = _tree((path, computed.get(path, _FLAGGED)) for path in pairs)
        deciding = [path for path in pairs if path != ID] or [ID]
        if flags.get(deciding[0]) is not False:
            self._include(tree, flags, computed)
        elif computed:
            raise UnsupportedError
        else:
            self._exclude(tree, flags)

    def _exclude(self, tree: Tree, flags: Mapping[str, bool]) -> None:
        """Apply a projection that drops fields."""
        dropped = frozenset(name for name in tree if flags.get(name) is False)
        for name in dropped:
            self._assign((name,), self._program.constant(MISSING))
        self._edits.append((DROP_FIELDS, dropped, 0))
        self._select(tree, True)

    def _include(self, tree: Tree, flags: Mapping[str, bool], computed: Mapping[str, int]) -> None:
        """Apply a projection that keeps and computes fields."""
        kept = frozenset(
            name for name in (ID, *tree) if name not in computed and flags.get(name, True)
        )
        self._wanted = kept if self._wanted is None else self._wanted & kept
        self._changed = {path: known for path, known in self._changed.items() if path[0] in kept}
        id_is_first = all(kind != SET_FIELD or name != ID for kind, name, _ in self._edits)
        self._edits.append((KEEP_FIELDS, kept, 0))
        self._select(tree, False)
        self._put(tree)
        if computed and (ID in computed or not id_is_first):
            self._edits.append((ID_FIRST, ID, 0))

    def _unwind(self, stage: Unwind) -> None:
        items = self._read(stage.parts, strict=True)
        item = self._program.add(Op.UNWIND, items, first=bool(stage.preserve))
        position = self._program.add(Op.POSITION)
        self._positions.append(position)
        if len(stage.parts) > 1 and self._groups:
            self._assign(tuple(stage.parts), item)
        else:
            self._set(".".join(stage.parts), item)
        if stage.index is not None:
            self._set(".".join(stage.index), position)

    def _lookup(self, spec: Mapping[str, Any]) -> None:
        exact = spec.keys() == _EXPRESSION_JOIN_OPTIONS
        if not (exact or spec.keys() == _JOIN_OPTIONS) or len(self._joins) == self._joins_max:
            raise UnsupportedError
        if exact:
            path, expression = _only_equality(spec)
            local = self._expressions.compile(expression)
        else:
            path, local = spec["foreignField"], self._read(spec["localField"].split("."), True)
        encoded_path([path])  # raises UnsupportedError
        join = Join(spec["from"], path, exact, self._program.ending([local]))
        found = self._program.add(Op.LOOKUP, local, first=len(self._joins))
        self._program.add(Op.REQUIRE, found)
        self._joins.append(join)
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
        ordered = any(ACCUMULATORS[operator] in _ORDERED for operator in operators)
        return Grouping(stage, key, names, bytes(operators), ordered, frozenset(ranked)), outputs
