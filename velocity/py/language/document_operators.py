"""Document-level filter operators: $expr, $jsonSchema and $sampleRate.

The core calls these functions when it compiles a filter that has such an operator. It evaluates an
$expr that only compares fields without calling Python.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter_arguments import DOCUMENT_OPERATORS
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.values import Fields, is_true
from velocity.py.values.clock import random_fraction
from velocity.py.values.ordering import is_number

Condition = Callable[[Fields], bool]


def _expr(spec: Any) -> Condition:
    """Compile an expression. A callable has already been compiled by a pipeline."""
    if callable(spec):
        condition: Condition = spec
        return condition
    try:
        expression = Compiler("").expression(spec)
    except RecursionError:
        raise QueryError("the expression is nested too deeply") from None
    return lambda fields: is_true(expression(fields, {}))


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
