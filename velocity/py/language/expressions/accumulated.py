"""Accumulators as expressions. They take several values or one list."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity.py.language.expressions.accumulators import ACCUMULATORS, percentiles, state_factory
from velocity.py.language.expressions.lists import checked_integer, checked_list
from velocity.py.language.expressions.registry import Expression, Scope, form, operator
from velocity.py.language.expressions.states import Largest, Smallest, State
from velocity.py.language.expressions.totals import Average, Deviation, Sum
from velocity.py.language.expressions.values import MISSING, Fields, value_key

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

_DESCRIPTION = "Same as the accumulator."


def _accumulate(state: State, values: Any) -> Any:
    for value in values:
        state.add(value)
    return state.result()


def _declare(name: str, make: Callable[[], State]) -> None:
    def compile(compiler: Compiler, argument: Any) -> Expression:
        arguments, start = compiler.arguments(argument), state_factory(compiler, make)

        def accumulate(document: Fields, scope: Scope) -> Any:
            values = [item(document, scope) for item in arguments]
            if len(values) == 1 and isinstance(values[0], list):
                values = values[0]
            return _accumulate(start(), values)

        return accumulate

    compile.__doc__ = _DESCRIPTION
    form(name, "...")(compile)


_declare("$sum", Sum)
_declare("$avg", Average)
_declare("$min", Smallest)
_declare("$max", Largest)
_declare("$stdDevPop", lambda: Deviation(False))
_declare("$stdDevSamp", lambda: Deviation(True))


@operator("$first")
def first(location: str, items: Any) -> Any:
    """The element at that end of a list, or missing if it is empty."""
    return checked_list(location, items)[0] if items != [] else MISSING


@operator("$last")
def last(location: str, items: Any) -> Any:
    """The element at that end of a list, or missing if it is empty."""
    return checked_list(location, items)[-1] if items != [] else MISSING


@operator("$firstN", named=True, nulls=False)
def first_of(location: str, n: Any, input: Any) -> list[Any]:
    """Same as the accumulator."""
    return checked_list(location, input)[: checked_integer(location, n, "n", 1)]


@operator("$lastN", named=True, nulls=False)
def last_of(location: str, n: Any, input: Any) -> list[Any]:
    """Same as the accumulator."""
    return checked_list(location, input)[-checked_integer(location, n, "n", 1) :]


def _sorted(location: str, n: Any, input: Any, reverse: bool) -> list[Any]:
    items = [item for item in checked_list(location, input) if item is not None]
    return sorted(items, key=value_key, reverse=reverse)[: checked_integer(location, n, "n", 1)]


@operator("$minN", named=True, nulls=False)
def least_of(location: str, n: Any, input: Any) -> list[Any]:
    """Same as the accumulator."""
    return _sorted(location, n, input, False)


@operator("$maxN", named=True, nulls=False)
def greatest_of(location: str, n: Any, input: Any) -> list[Any]:
    """Same as the accumulator."""
    return _sorted(location, n, input, True)


def _declare_percentile(name: str, median: bool) -> None:
    def compile(compiler: Compiler, argument: Any) -> Expression:
        source, start = percentiles(compiler, argument, median)

        def accumulate(document: Fields, scope: Scope) -> Any:
            value = source(document, scope)
            return _accumulate(start({}, scope), value if isinstance(value, list) else [value])

        return accumulate

    compile.__doc__ = _DESCRIPTION
    form(name, ACCUMULATORS[name].arguments)(compile)


_declare_percentile("$median", True)
_declare_percentile("$percentile", False)
