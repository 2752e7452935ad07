"""Stages that read other collections ($lookup, $graphLookup, $unionWith), and $facet."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, repeat
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity._core.limits import checked, held
from velocity.py.language.aggregate.equality_join import EqualityJoin, FieldKeys, foreign_keys
from velocity.py.language.aggregate.expression_join import ExpressionKeys, equalities_of
from velocity.py.language.aggregate.registry import (
    Context,
    Stage,
    compile_stages,
    run_stages,
    stage,
)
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
from velocity.py.values.ordering import order_key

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
        everything = list(held(documents))
        yield {
            name: list(held(run_stages(stages, everything))) for name, stages in pipelines.items()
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
    inner = context.querying(name).at("pipeline")._replace(within="$unionWith")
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
        if "localField" in fields:
            self._paths = (
                checked_path(f"{context.location}: localField", fields["localField"]),
                checked_path(f"{context.location}: foreignField", fields["foreignField"]),
            )
        self._outer = context.scope
        self._let = self._variables(context, fields.get("let", {}))
        self._scope: dict[str, Any] = {}
        inner = context.querying(self._name).at("pipeline")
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

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        rest = iter(documents)
        first = next(rest, None)
        if first is not None:  # without input, the other collection is not read
            for document, matches in checked(self._joined(chain([first], rest))):
                yield with_value(document, self._as, list(held(matches)))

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
        return zip(documents, repeat(list(held(found))))

    def _scope_of(self, document: Fields) -> Scope:
        own = {name: value(document, self._outer) for name, value in self._let.items()}
        return {**self._outer, **own}

    def _run(self, scope: Scope, documents: Iterable[Fields]) -> Iterable[Fields]:
        """Run the pipeline. Its results must be read before the next call."""
        self._scope.update(scope)
        return run_stages(self._stages, checked(documents))

    def _candidates(
        self, rows: Iterable[tuple[Fields, Scope]]
    ) -> Iterator[tuple[tuple[Fields, Scope], list[Fields]]]:
        """Pair each document and its variables with the foreign documents that may match."""
        database, name = self._database, self._name
        if not self._equalities:
            return zip(rows, repeat(list(held(database.documents(name, [])))))
        # An equality with a variable is more selective than one with a constant.
        by_use = sorted(self._equalities, key=lambda each: "$$" not in str(each[1]))
        path = next((path for path, _ in by_use if database.is_indexed(name, path)), by_use[0][0])
        keys = ExpressionKeys(self._compiler, self._equalities, path)
        return EqualityJoin(database, name, keys).joined(rows)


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
        inner = context.querying(self._name).at("restrictSearchWithMatch")
        restriction = checked_mapping(inner.location, fields.get(more[2], {}), "a filter")
        try:
            self._matches = Filter(restriction, inner.compiler.native_types).matches
        except QueryError as error:
            inner.fail(error)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        found: list[Fields] = []
        by_value: dict[bytes, list[int]] | None = None
        for document in checked(documents):
            if by_value is None:
                everything = self._database.documents(self._name, [])
                found = list(held(filter(self._matches, checked(everything))))
                by_value = {}
                for at, each in enumerate(found):
                    for key in foreign_keys(each, self._to, missing=False):
                        by_value.setdefault(key, []).append(at)
            yield with_value(document, self._as, self._reached(document, found, by_value))

    def _reached(
        self, document: Fields, found: list[Fields], by_value: dict[bytes, list[int]]
    ) -> list[Fields]:
        start = self._start(document, self._scope)
        values = start if isinstance(start, list) else [start]
        keys = {order_key(value) for value in values if value is not MISSING}
        depths: dict[int, int] = {}
        visited: set[bytes] = set()
        depth = 0
        while keys and (self._max_depth is None or depth <= self._max_depth):
            visited |= keys
            new = {at for key in keys for at in by_value.get(key, ()) if at not in depths}
            depths.update(dict.fromkeys(sorted(new), depth))
            keys = {
                order_key(value)
                for at in new
                for leaf in leaves(found[at], self._from)
                if leaf is not MISSING
                for value in (leaf if isinstance(leaf, list) else [leaf])
            } - visited
            depth += 1
        if self._depth is None:
            return [found[at] for at in depths]
        return [with_value(found[at], self._depth, level) for at, level in depths.items()]
