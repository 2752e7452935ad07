"""Converts the results of a memoized function by their type, as a typed collection does."""

import dataclasses
import functools
import inspect
from annotationlib import Format
from collections.abc import Callable
from typing import Any

from velocity.py.schema.binding import Binding, binding_of
from velocity.py.schema.validated import Declarations


class ResultType:
    """Raises SchemaError if the hint is unsupported. `module` has the names in its strings."""

    def __init__(self, hint: Any, module: str | None) -> None:
        model = dataclasses.make_dataclass("result", [("result", hint)], module=module)
        self._binding: Binding[Any] = binding_of(model, (None, None, None), None)

    def stored(self, result: Any) -> Any:
        binding = self._binding
        fields = binding.fields("memoize", "", binding.model(result), Declarations(), new=True)
        return fields["result"]

    def read(self, stored: Any) -> Any:
        return self._binding.read("memoize", "", 1, {"result": stored}).result


def annotated_type(function: Callable[..., Any]) -> ResultType | None:
    """Return the type of a function's return annotation, if it has one."""
    hint = inspect.signature(function, annotation_format=Format.FORWARDREF).return_annotation
    if hint is inspect.Signature.empty:
        return None
    while isinstance(function := inspect.unwrap(function), functools.partial):
        function = function.func
    return ResultType(hint, getattr(function, "__module__", None))
