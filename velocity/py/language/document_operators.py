"""Document-level filter operators: $expr, $jsonSchema and $sampleRate.

The core calls these functions when it compiles a filter that has such an operator. It evaluates
most $expr conditions and schemas itself, and calls Python only for the documents that it declines.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.clock import random_fraction
from velocity.py.values.ordering import is_number

if TYPE_CHECKING:
    from velocity.py.language import expr_conditions
    from velocity.py.language.schema_tests import Test
else:
    expr_conditions = Deferred(globals(), "velocity.py.language.expr_conditions")

Condition = Callable[[dict[str, Any]], bool]


def _expr(spec: Any) -> Condition:
    """Compile an expression. A callable has already been compiled by a pipeline."""
    condition: Condition = spec if callable(spec) else expr_conditions.Condition(spec)
    return condition


class _Schema:
    """The condition of a $jsonSchema."""

    def __init__(self, spec: Any) -> None:
        from velocity.py.language.json_schema import compile_schema  # rarely used

        try:
            self._spec, self._check = spec, compile_schema(spec)
        except RecursionError:
            raise QueryError("the schema is nested too deeply") from None

    def __call__(self, fields: dict[str, Any]) -> bool:
        return self._check(fields)

    def tests(self) -> tuple[list[Test], bool]:
        """Return the tests for the core, and whether they decide every document."""
        from velocity.py.language.schema_tests import tests_of

        return tests_of(self._spec)


def _sample_rate(spec: Any) -> Condition:
    if not is_number(spec) or not 0 <= spec <= 1:
        raise QueryError(f"expected a number from 0 to 1, got {spec!r:.80}")
    return lambda _fields: random_fraction() < spec


COMPILERS: dict[str, Callable[[Any], Condition]] = {
    "$expr": _expr,
    "$jsonSchema": _Schema,
    "$sampleRate": _sample_rate,
}
