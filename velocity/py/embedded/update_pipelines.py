"""Compiles update pipelines that only set and remove top-level fields, for the core's evaluator.

resolved_updates.pxi runs them. language/updates.py runs all other pipelines, and reports
the errors.
"""

from typing import Any

from velocity._core.engine import (
    DROP_FIELDS,
    SET_FIELD,
    CollectionBase,
    DeclinedError,
    Evaluator,
    pipeline_shape,
)
from velocity._core.errors import QueryError
from velocity.py.language.aggregate.registry import Context, compile_stages
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.id_field import ID
from velocity.py.language.native.program import UnsupportedError
from velocity.py.language.native.stages import NativeStages, Reshaping, compile_reshaping
from velocity.py.language.templates import TemplateCache, bind, template_of

# The evaluator, the fields that get its outputs, and the fields that are removed.
ResolverParts = tuple[Evaluator, list[tuple[str, int]], list[str]]


class _Compiled:
    """The program of one shape. Only the call that has taken it from the cache may use it."""

    def __init__(self, pipeline: list[Any]) -> None:
        (template, self._parameters), compiler = template_of(pipeline), Compiler("update")
        self._native: NativeStages | None = None
        stages = compile_stages(Context(compiler, None, within="an update"), template)
        native = compile_reshaping(stages, compiler.now, {}, False)
        if native is None or len(native.stages) < len(stages) or native.conditions:
            return
        assert isinstance(native.result, Reshaping)
        edits = native.result.edits
        self._assigned = [(name, output) for kind, name, output in edits if kind == SET_FIELD]
        self._removed = [name for kind, names, _ in edits if kind == DROP_FIELDS for name in names]
        names = [name for name, _ in self._assigned] + self._removed
        others = {kind for kind, _, _ in edits} - {SET_FIELD, DROP_FIELDS}
        paths = {name for name in names if name != ID and "." not in name}
        if native.result.wanted is None and not others and len(paths) == len(names):
            self._native = native

    def bound(self, collection: CollectionBase, values: list[Any]) -> ResolverParts | None:
        if (native := self._native) is None:
            return None
        if values:
            bind(self._parameters, values)
        evaluator = Evaluator(collection, native.program.code_to(native.ending), (), ())
        return evaluator, self._assigned, self._removed


_idle: TemplateCache[_Compiled] = TemplateCache()


def pipeline_resolver(collection: CollectionBase, pipeline: list[Any]) -> ResolverParts | None:
    """Return the parts of an update pipeline's resolver, or None if only Python can run it."""
    values: list[Any] = []
    if not pipeline or (shape := pipeline_shape(pipeline, values)) is None:
        return None
    try:
        try:
            compiled = _idle[shape].pop()
        except LookupError:
            compiled = _Compiled(pipeline)
        parts = compiled.bound(collection, values)
    except QueryError, DeclinedError, UnsupportedError, RecursionError:
        return None
    _idle.put_back(shape, compiled)
    return parts
