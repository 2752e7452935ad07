"""The conditions of $expr. Expressions of one shape are validated and compiled only once."""

from datetime import datetime
from typing import Any

from velocity._core.engine import pipeline_shape, unshared
from velocity._core.errors import QueryError
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.registry import Expression
from velocity.py.language.expressions.values import Fields, Parameter, is_true
from velocity.py.language.templates import SHAPES_MAX, TemplateCache, bind, template_of
from velocity.py.values import clock
from velocity.py.values.equality import copied


def _as_pipeline(spec: Any) -> list[dict[str, Any]]:
    return [{"$set": {"": spec}}]


class _Program:
    """The core's program for a shape. Only the call that has taken it from the cache may use it."""

    def __init__(self, spec: Any, has_shape: bool, now: datetime) -> None:
        from velocity.py.language.native.expressions import condition_program  # often unused

        self._parameters: list[Parameter] = []
        if has_shape:
            [stage], self._parameters = template_of(_as_pipeline(spec))
            spec = stage["$set"][""]
        self._code = condition_program(spec, now)

    def code(self, values: list[Any], now: datetime) -> bytes | None:
        bind(self._parameters, values, now)
        return self._code()


_valid: set[bytes] = set()  # shapes
_idle: TemplateCache[_Program] = TemplateCache()


class Condition:
    """Whether an expression is true for a document. Raises QueryError if it is invalid."""

    __slots__ = ("_expression", "_now", "_shape", "_spec", "_values")

    def __init__(self, spec: Any) -> None:
        self._values: list[Any] = []
        self._shape = shape = pipeline_shape(_as_pipeline(spec), self._values)
        self._spec, self._now = spec if shape is None else unshared(copied, spec), clock.now()
        self._expression = None if shape in _valid else self._compile()

    def _compile(self) -> Expression:
        try:
            expression = Compiler("", (), self._now).expression(self._spec)
        except RecursionError:
            raise QueryError("the expression is nested too deeply") from None
        if self._shape is not None:
            if len(_valid) >= SHAPES_MAX:
                _valid.clear()
            _valid.add(self._shape)
        return expression

    def __call__(self, fields: Fields) -> bool:
        if self._expression is None:  # the core decides most documents
            self._expression = self._compile()
        return is_true(self._expression(fields, {}))

    def code(self) -> bytes | None:
        """Return its program for the core, if there is one."""
        if (shape := self._shape) is None:
            return _Program(self._spec, False, self._now).code([], self._now)
        try:
            program = _idle[shape].pop()
        except LookupError:
            program = _Program(self._spec, True, self._now)
        code = program.code(self._values, self._now)
        _idle.put_back(shape, program)
        return code
