"""The registry of expression operators, with their arguments, functions and null handling.

A function's parameters are the operator's arguments. Its docstring describes the operator in
docs/reference/aggregation-operators.md, whose tables tools/language_page.py generates.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity.py.language.expressions.values import MISSING, Fields
from velocity.py.language.loading import load

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

Scope = Mapping[str, Any]  # variables bound by $let, $map and similar operators
Expression = Callable[[Fields, Scope], Any]
Compile = Callable[["Compiler", Any], Expression]

_CO_VARARGS = 4  # code flag for a parameter such as *values


class Operator(NamedTuple):
    """A registered operator: its documentation and its compile function."""

    name: str
    arguments: str  # as in the docs: "a, b?" or "{input, chars?}"
    description: str
    family: str  # the module that declares it
    compile: Compile


OPERATORS: dict[str, Operator] = {}  # those of the families that have been imported
# The modules that register them, the common and cheap ones first.
_FAMILIES = (
    "comparison", "logic", "arithmetic", "lists", "variables", "accumulated", "objects", "sets",
    "strings", "date_parts", "date_units", "conversions", "date_text", "date_parse", "patterns",
    "trigonometry",
)  # fmt: skip


def load_operator(name: str) -> bool:
    """Return whether an operator exists. If it does not, all families have been imported."""
    return load(name, OPERATORS, "velocity.py.language.expressions", _FAMILIES)


def all_operators() -> Mapping[str, Operator]:
    load_operator("")
    return OPERATORS


def _declare(name: str, arguments: str, function: Callable[..., Any], compile: Compile) -> None:
    description = (inspect.getdoc(function) or "").replace("\n", " ")
    family = function.__module__.rpartition(".")[2]
    OPERATORS[name] = Operator(name, arguments, description, family, compile)


def operator(name: str, *, nulls: bool = True, named: bool = False) -> Callable[[Any], Any]:
    """Register a function that takes the error location and the values of the arguments.

    Args:
        name: The operator's name.
        nulls: Return null if any argument is null or missing. If false, the function receives such
            arguments as None or MISSING.
        named: The arguments are the fields of one object. Omitted ones use the parameter's default.
    """

    def declare(function: Callable[..., Any]) -> Callable[..., Any]:
        code = function.__code__
        _location, *names = code.co_varnames[: code.co_argcount]
        required = names[: len(names) - len(function.__defaults__ or ())]
        optional = names[len(required) :]
        shown = ["{}" if each.startswith("_") else each for each in required]  # unused: pass {}
        shown += [f"{each}?" for each in optional]
        if named:
            compile = _with_names(function, required, optional, nulls)
            _declare(name, f"{{{', '.join(shown)}}}", function, compile)
            return function
        most: int | None = len(names)
        if code.co_flags & _CO_VARARGS:
            shown.append("...")
            most = None
        _declare(name, ", ".join(shown), function, _in_order(function, len(required), most, nulls))
        return function

    return declare


def form(name: str, arguments: str) -> Callable[[Compile], Compile]:
    """Register a special form, which compiles its own argument and so controls evaluation."""

    def declare(compile: Compile) -> Compile:
        _declare(name, arguments, compile, compile)
        return compile

    return declare


def _in_order(function: Callable[..., Any], least: int, most: int | None, nulls: bool) -> Compile:
    def compile(compiler: Compiler, argument: Any) -> Expression:
        arguments = compiler.arguments(argument, least, most)
        location = compiler.location
        if len(arguments) == 1:
            return of_one(function, location, arguments[0], nulls)
        if len(arguments) == 2:
            return _of_two(function, location, arguments[0], arguments[1], nulls)

        def call(document: Fields, scope: Scope) -> Any:
            values = [item(document, scope) for item in arguments]
            if nulls:
                for value in values:
                    if value is None or value is MISSING:
                        return None
            return function(location, *values)

        return call

    return compile


def of_one(
    function: Callable[..., Any], location: str, only: Expression, nulls: bool
) -> Expression:
    if not nulls:
        return lambda document, scope: function(location, only(document, scope))

    def call(document: Fields, scope: Scope) -> Any:
        value = only(document, scope)
        return None if value is None or value is MISSING else function(location, value)

    return call


def _of_two(
    function: Callable[..., Any], location: str, left: Expression, right: Expression, nulls: bool
) -> Expression:
    if not nulls:
        return lambda document, scope: function(
            location, left(document, scope), right(document, scope)
        )

    def call(document: Fields, scope: Scope) -> Any:
        a, b = left(document, scope), right(document, scope)
        if a is None or a is MISSING or b is None or b is MISSING:
            return None
        return function(location, a, b)

    return call


def _with_names(
    function: Callable[..., Any], required: list[str], optional: list[str], nulls: bool
) -> Compile:
    def compile(compiler: Compiler, argument: Any) -> Expression:
        parts = compiler.named(argument, required, optional)
        location = compiler.location

        def call(document: Fields, scope: Scope) -> Any:
            values = {name: part(document, scope) for name, part in parts.items()}
            if nulls:
                for value in values.values():
                    if value is None or value is MISSING:
                        return None
            return function(location, **values)

        return call

    return compile
