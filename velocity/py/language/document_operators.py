"""Document-level filter operators: $expr, $jsonSchema and $sampleRate.

The core calls these functions when it compiles a filter that has such an operator. It evaluates
most $expr conditions itself, and calls Python only for the documents that it declines.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError
from velocity._core.filter_arguments import DOCUMENT_OPERATORS
from velocity.py.values.clock import random_fraction
from velocity.py.values.ordering import is_number

if TYPE_CHECKING:
    from velocity.py.language.expressions.values import Fields

Condition = Callable[[dict[str, Any]], bool]


class _Expression:
    """The condition of an $expr."""

    def __init__(self, spec: Any) -> None:
        from velocity.py.language.expressions.compiler import Compiler

        self._spec, self._compiler = spec, Compiler("")
        self._expression = self._compiler.expression(spec)

    def __call__(self, fields: Fields) -> bool:
        from velocity.py.language.expressions.values import is_true

        return is_true(self._expression(fields, {}))

    def code(self) -> bytes | None:
        """Return its program for the core, if there is one."""
        from velocity.py.language.native.expressions import condition_code  # deferred: often unused

        return condition_code(self._spec, self._compiler.now)


def _expr(spec: Any) -> Condition:
    """Compile an expression. A callable has already been compiled by a pipeline."""
    if callable(spec):
        condition: Condition = spec
        return condition
    try:
        return _Expression(spec)
    except RecursionError:
        raise QueryError("the expression is nested too deeply") from None


def _json_schema(spec: Any) -> Condition:
    from velocity.py.language.json_schema import compile_schema  # deferred: rarely used

    try:
        return compile_schema(spec)
    except RecursionError:
        raise QueryError("the schema is nested too deeply") from None


def _sample_rate(spec: Any) -> Condition:
    if not is_number(spec) or not 0 <= spec <= 1:
        raise QueryError(f"expected a number from 0 to 1, got {spec!r:.80}")
    return lambda _fields: random_fraction() < spec


DOCUMENT_OPERATORS.update(
    {"$expr": _expr, "$jsonSchema": _json_schema, "$sampleRate": _sample_rate}
)
