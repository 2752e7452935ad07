"""Converts the results of a memoized function by their type, as a typed collection does."""

import dataclasses
import functools
import inspect
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from velocity._core.foreign import fields_of
from velocity.py.api.memoized.fidelity import SIMPLE
from velocity.py.schema.binding import Binding, binding_of
from velocity.py.schema.hints import return_hint
from velocity.py.schema.validated import Declarations


class ResultType:
    """Raises SchemaError if the hint is unsupported. `module` has the names in its strings."""

    def __init__(self, hint: Any, module: str | None) -> None:
        model = dataclasses.make_dataclass("the function", [("result", hint)], module=module)
        self._binding: Binding[Any] = binding_of(model, (None, None, None), None)

    def stored(self, result: Any) -> list[Any]:
        """Return the stored value, and the set fields of its models if a read has others."""
        binding = self._binding
        fields = binding.fields("memoize", "", binding.model(result), Declarations(), new=True)
        stored, own = [fields["result"]], [*_set_fields(result)]
        is_restored = not own or own == [*_set_fields(self.read(stored))]
        return stored if is_restored else [*stored, *map(sorted, own)]

    def read(self, stored: list[Any]) -> Any:
        value, *own = stored
        result = self._binding.read("memoize", "", 1, {"result": value}).result
        for given, names in zip(own, _set_fields(result), strict=False):
            names.clear()
            names.update(given)
        return result


def _set_fields(value: Any) -> Iterator[set[str]]:
    """Yield the `model_fields_set` of the pydantic instances that have a fixed position."""
    if (names := getattr(value, "__pydantic_fields_set__", None)) is not None:
        yield names
        parts = [*map(vars(value).get, type(value).model_fields)]
        parts += (value.model_extra or {}).values()
    elif isinstance(value, (list, tuple)):
        parts = [*value]
    else:
        parts = [*(value if isinstance(value, Mapping) else fields_of(value) or {}).values()]
    for each in parts:
        if type(each) not in SIMPLE:
            yield from _set_fields(each)


def annotated_type(function: Callable[..., Any]) -> ResultType | None:
    """Return the type of a function's return annotation, if it has one."""
    while isinstance(function := inspect.unwrap(function), functools.partial):
        function = function.func
    hint = return_hint(function if inspect.isroutine(function) else type(function).__call__, ...)
    return None if hint is ... else ResultType(hint, getattr(function, "__module__", None))
