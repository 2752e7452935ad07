"""Templates: pipelines whose parameters can be replaced, so that they are compiled once per shape.

_core/bindings/query/pipeline_shape.pxi defines shapes and parameters.
"""

from datetime import datetime
from typing import Any

from velocity._core.engine import pipeline_shape
from velocity.py.language.expressions.values import Parameter
from velocity.py.values import clock
from velocity.py.values.equality import copied

SHAPES_MAX = 256  # in each cache
COPIES_MAX = 8  # of one shape, for concurrent calls
NOW = "$$NOW"


class TemplateCache[T](dict[bytes, list[T]]):
    """Compiled templates by shape. A call takes one out while it sets and uses its parameters:
    `cache[shape].pop()`, which raises LookupError if there is none. That is not a method, because
    Python calls dominate the cost of a small pipeline.
    """

    __slots__ = ()

    def put_back(self, shape: bytes, compiled: T) -> None:
        if (copies := self.get(shape)) is None:
            if len(self) >= SHAPES_MAX:
                self.clear()
            copies = self[shape] = []
        if len(copies) < COPIES_MAX:
            copies.append(compiled)


def template_of(pipeline: Any) -> tuple[Any, list[Parameter]]:
    """Return a copy of a pipeline with a Parameter for each of its parameters, and those."""
    template, parameters = copied(pipeline), []
    places: list[tuple[Any, Any]] = []
    pipeline_shape(template, [], places)
    for container, key in places:
        container[key] = parameter = Parameter(container[key])
        parameters.append(parameter)
    return template, parameters


def bind(parameters: list[Parameter], values: list[Any], now: datetime | None = None) -> None:
    """Set the parameters. $$NOW is `now`, by default the current time."""
    for parameter, value in zip(parameters, values):
        if value == NOW:
            value = now = now or clock.now()
        parameter.value = value
