"""Stages that read other collections ($lookup, $graphLookup, $unionWith), and $facet."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import chain, repeat
from math import inf
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity._core.limits import LongList, checked, fill, held_list
from velocity.py.language.aggregate.equality_join import EqualityJoin, FieldKeys, Key, foreign_keys
from velocity.py.language.aggregate.expression_join import ExpressionKeys, equalities_of
from velocity.py.language.aggregate.registry import (
    Context,
    Stage,
    compile_stages,
    run_stages,
    stage,
)
from velocity.py.language.aggregate.reshape import Unwind
from velocity.py.language.aggregate.stages import checked_count
from velocity.py.language.expressions.registry import Scope
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_name,
    checked_path,
    leaves,
    with_value,
)
from velocity.py.language.id_field import ID
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.ordering import order_key

if TYPE_CHECKING:
    from velocity.py.language.aggregate import spooling
else:
    spooling = Deferred(globals(), "velocity.py.language.aggregate.spooling")

Joined = Iterator[tuple[Fields, Iterable[Fields]]]  # each local document with its matches


@stage("$facet", "{name: pipeline, ...}")
def _facet(context: Context, spec: Any) -> Stage:
    """Runs several pipelines on the same input and outputs one document."""
    fields = checked_mapping(context.location, spec, "a dict of names and pipelines")
    if not fields:
        context.fail("at least one pipeline is required")
    pipelines = {
        checked_name(context.location, name): compile_stages(
            context.at(name)._replace(within="$facet"), stages
        )
        for name, stages in fields.items()
    }

    def facet(documents: Iterable[Fields]) -> Iterator[Fields]:
        everything = spooling.spooled(documents, context.workspace)
        yield {
            name: held_list(run_stages(stages, everything)) for name, stages in pipelines.items()
        }

    return facet


def other_collection(context: Context, name: Any, what: str) -> str:
    """Validate and return the name of a collection."""
    if not isinstance(name, str):
        context.fail(f"{what} must be a collection name, got {name!r:.80}")
    database = context.database
    assert database is not None  # this stage is not allowed in updates
    database.check(name)
    return name


@stage("$unionWith", "collection or {coll, pipeline?}")
def _union(context: Context, spec: Any) -> Stage:
    """Appends the documents of another collection."""
    if not isinstance(spec, Mapping):
        spec = {"coll": spec}
    spec = context.compiler.parts(spec, (), ("coll", "pipeline"))
    database, name = context.database, ""
    assert database is not None  # this stage is not allowed in updates
    if "coll" in spec:
        name = other_collection(context, spec["coll"], "coll")
    inner = context.at("pipeline")._replace(within="$unionWith")
    stages = compile_stages(inner, spec.get("pipeline", []))

    def union(documents: Iterable[Fields]) -> Iterator[Fields]:
        yield from documents
        yield from database.documents(name, stages)

    return union


@stage("$lookup", "{from, localField, foreignField, as, let?, pipeline?}")
class Lookup:
    """Left outer join. A list matches by element. An empty list or a missing value matches `None`.
    A missing collection counts as empty. With `pipeline`, the join fields are optional.
    """

    def __init__(self, context: Context, spec: Any) -> None:
        joins = not isinstance(spec, Mapping) or "pipeline" not in spec
        fields = context.compiler.parts(
            spec,
            ("from", "localField", "foreignField", "as") if joins else ("pipeline", "as"),
            ("let", "pipeline") if joins else ("from", "localField", "foreignField", "let"),
        )
        if ("localField" in fields) is not ("foreignField" in fields):
            context.fail("localField and foreignField must be given together")
        assert context.database is not None  # this stage is not allowed in updates
        self.spec = fields  # for pushdown
        self._database, self._name = context.database, ""
        if "from" in fields:
            self._name = other_collection(context, fields["from"], "from")
        self._as = checked_path(f"{context.location}: as", fields["as"])
        self._paths = None
        self._is_unwound = False
        if "localField" in fields:
            self._paths = (
                checked_path(f"{context.location}: localField", fields["localField"]),
                checked_path(f"{context.location}: foreignField", fields["foreignField"]),
            )
        self._outer = context.scope
        self._let = self._variables(context, fields.get("let", {}))
        self._scope: dict[str, Any] = {}
        inner = context.at("pipeline")
        inner = inner._replace(
            compiler=inner.compiler.with_variables(*self._let),
            scope=self._scope,
            within="$lookup",
        )
        pipeline = fields.get("pipeline", [])
        self._stages = compile_stages(inner, pipeline)
        self._compiler = inner.compiler
        self._equalities = equalities_of(pipeline, inner.compiler.variables) if self._name else []

    def _variables(self, context: Context, spec: Any) -> dict[str, Any]:
        inner = context.at("let").compiler
        names = checked_mapping(inner.location, spec, "a dict of names and expressions")
        return {inner.variable(name): inner.expression(value) for name, value in names.items()}

    def precede(self, following: Stage) -> None:
        """An $unwind of the matches has the same output if it gets them one at a time."""
        if isinstance(following, Unwind) and following.index is None and len(self._as) == 1:
            self._is_unwound = following.parts == self._as

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        rest = iter(documents)
        first = next(rest, None)
        if first is not None:  # without input, the other collection is not read
            for document, matches in checked(self._joined(chain([first], rest))):
                for some in _singly(matches) if self._is_unwound else [held_list(matches)]:
                    yield with_value(document, self._as, some)

    def _joined(self, documents: Iterable[Fields]) -> Joined:
        if self._paths is not None:
            join = EqualityJoin(self._database, self._name, FieldKeys(*self._paths))
            if not self._stages:
                return join.joined(documents)
            return (
                (document, self._run(self._scope_of(document), matches))
                for document, matches in join.joined(documents)
            )
        if self._let:
            rows = ((document, self._scope_of(document)) for document in documents)
            return (
                (document, self._run(scope, candidates))
                for (document, scope), candidates in self._candidates(rows)
            )
        if self._outer and self._equalities:  # one result for all documents
            [(_, candidates)] = self._candidates([({}, self._outer)])
            found = self._run(self._outer, candidates)
        else:
            self._scope.update(self._outer)
            found = self._database.documents(self._name, self._stages)
        kept = (
            spooling.spooled(found, self._database.workspace)
            if self._is_unwound
            else held_list(found)
        )
        return zip(documents, repeat(kept))

    def _scope_of(self, document: Fields) -> Scope:
        own = {name: value(document, self._outer) for name, value in self._let.items()}
        return {**self._outer, **own}

    def _run(self, scope: Scope, documents: Iterable[Fields]) -> Iterable[Fields]:
        """Run the pipeline. Its results must be read before the next call."""
        self._scope.update(scope)
        return run_stages(self._stages, checked(documents))

    def _candidates(
        self, rows: Iterable[tuple[Fields, Scope]]
    ) -> Iterator[tuple[tuple[Fields, Scope], Iterable[Fields]]]:
        """Pair each document and its variables with the foreign documents that may match."""
        database, name = self._database, self._name
        if not self._equalities:
            everything: list[Fields] = LongList()
            if fill(everything, database.documents(name, []), database.workspace.memory):
                return zip(rows, repeat(everything))
            return ((row, database.documents(name, [])) for row in rows)
        # An equality with a variable is more selective than one with a constant.
        by_use = sorted(self._equalities, key=lambda each: "$$" not in str(each[1]))
        path = next((path for path, _ in by_use if database.is_indexed(name, path)), by_use[0][0])
        keys = ExpressionKeys(self._compiler, self._equalities, path)
        return EqualityJoin(database, name, keys).joined(rows)


def _singly(matches: Iterable[Fields]) -> Iterator[list[Fields]]:
    """Yield a list for each match, or an empty one if there is none."""
    rest = iter(matches)
    first = next(rest, None)
    yield [] if first is None else [first]
    for match in rest:
        yield [match]


class _GraphKeys(FieldKeys):
    """The join keys of $graphLookup. A missing value has none, nor has an excluded document."""

    def __init__(self, connect_to: list[str], is_included: Callable[[Fields], bool]) -> None:
        super().__init__([], connect_to)
        self._is_included = is_included

    def foreign(self, document: Fields) -> Collection[Key]:
        return foreign_keys(document, self._foreign, False) if self._is_included(document) else ()


@stage(
    "$graphLookup",
    "{from, startWith, connectFromField, connectToField, as, maxDepth?, depthField?, "
    "restrictSearchWithMatch?}",
)
class GraphLookup:
    """Recursive join: matches `connectToField` against `startWith`, then against the
    `connectFromField` of each match.
    """

    def __init__(self, context: Context, spec: Any) -> None:
        names = ("from", "startWith", "connectFromField", "connectToField", "as")
        more = ("maxDepth", "depthField", "restrictSearchWithMatch")
        fields = context.compiler.parts(spec, names, more)
        self._scope = context.scope
        self._start = context.at("startWith").expression(fields["startWith"])
        self._from, self._to, self._as = (
            checked_path(f"{context.location}: {name}", fields[name]) for name in names[2:]
        )
        self._max_depth = None
        if "maxDepth" in fields:
            self._max_depth = checked_count(context.at("maxDepth"), fields["maxDepth"], 0)
        self._depth = None
        if "depthField" in fields:
            self._depth = checked_path(f"{context.location}: depthField", fields["depthField"])
        assert context.database is not None  # this stage is not allowed in updates
        self._database = context.database
        self._name = other_collection(context, fields["from"], "from")
        inner = context.at("restrictSearchWithMatch")
        restriction = checked_mapping(inner.location, fields.get(more[2], {}), "a filter")
        try:
            self._matches = Filter(restriction).matches
        except QueryError as error:
            inner.fail(error)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        join = None
        for document in checked(documents):
            if join is None:  # a database without a workspace may need a round trip for each lookup
                looks_up = self._database.workspace.memory != inf
                keys = _GraphKeys(self._to, self._matches)
                join = EqualityJoin(self._database, self._name, keys, looks_up)
            yield with_value(document, self._as, held_list(self._reached(document, join)))

    def _reached(self, document: Fields, join: EqualityJoin) -> Iterator[Fields]:
        """Yield the matches by depth, and those of one depth in id order."""
        start = self._start(document, self._scope)
        first = start if isinstance(start, list) else [start]
        values = {order_key(value): value for value in first if value is not MISSING}
        reached: set[str] = set()
        visited: set[Key] = set()
        depth = 0
        while values and (self._max_depth is None or depth <= self._max_depth):
            visited.update(values)
            matches, values = join.exact_matches(values), {}
            for match in matches:
                if match[ID] in reached:
                    continue
                reached.add(match[ID])
                for leaf in leaves(match, self._from):
                    for value in leaf if isinstance(leaf, list) else [leaf]:
                        if value is not MISSING and (key := order_key(value)) not in visited:
                            values[key] = value
                yield match if self._depth is None else with_value(match, self._depth, depth)
            depth += 1
