"""The accumulators of $group, $bucket and $setWindowFields.

An accumulator's compile function turns its argument into an expression, which is evaluated for each
document, and a factory for the state to which the values are added.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.errors import QueryError
from velocity._core.suggestions import unknown_name_error
from velocity.py.language.decimal_math import inexact
from velocity.py.language.expressions.lists import checked_integer
from velocity.py.language.expressions.registry import Expression, Scope
from velocity.py.language.expressions.sort import Sort
from velocity.py.language.expressions.states import (
    AddToSet,
    Extremes,
    First,
    Flatten,
    Largest,
    Last,
    Merged,
    Only,
    Push,
    Smallest,
    State,
    TopN,
)
from velocity.py.language.expressions.totals import (
    Average,
    DecimalAverage,
    DecimalSum,
    Deviation,
    Percentiles,
    Sum,
)
from velocity.py.language.expressions.values import MISSING, Fields
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.ordering import is_number

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler


Start = Callable[[Fields, Scope], State]  # creates a group's state from its _id fields


class Accumulated(NamedTuple):
    """A compiled accumulator with its argument."""

    expression: Expression
    start: Start


Compile = Callable[["Compiler", Any], Accumulated]


class Accumulator(NamedTuple):
    """A registered accumulator: its documentation and its compile function."""

    arguments: str
    description: str
    compile: Compile


ACCUMULATORS: dict[str, Accumulator] = {}


def accumulator(name: str, arguments: str) -> Callable[[Compile], Compile]:
    """Register an accumulator that parses its own argument."""

    def declare(compile: Compile) -> Compile:
        description = (inspect.getdoc(compile) or "").replace("\n", " ")
        ACCUMULATORS[name] = Accumulator(arguments, description, compile)
        return compile

    return declare


_WITH_DECIMALS: dict[Any, type[DecimalSum]] = {Sum: DecimalSum, Average: DecimalAverage}


def state_factory(compiler: Compiler, make: Callable[[], State]) -> Callable[[], State]:
    """Return `make`, or its variant for decimals."""
    if make in _WITH_DECIMALS:
        return partial(_WITH_DECIMALS[make], compiler.location)
    return make


def _of_one(name: str, make: Callable[[], State], description: str) -> None:
    """Register an accumulator whose argument is a single expression."""

    def compile(compiler: Compiler, argument: Any) -> Accumulated:
        if isinstance(argument, (list, tuple)):
            if len(argument) != 1:
                compiler.fail(f"expected one expression, got a list of {len(argument)}")
            [argument] = argument
        start = state_factory(compiler, make)
        return Accumulated(compiler.expression(argument), lambda _id, _scope: start())

    compile.__doc__ = description
    accumulator(name, "value")(compile)


_of_one("$sum", Sum, "Sum of the numbers. Other values are ignored.")
_of_one("$avg", Average, "Mean of the numbers, or `None` if there are none.")
_of_one("$min", Smallest, "Minimum or maximum across types, ignoring `None`.")
_of_one("$max", Largest, "Minimum or maximum across types, ignoring `None`.")
_of_one("$first", First, "First or last value. Missing becomes `None`.")
_of_one("$last", Last, "First or last value. Missing becomes `None`.")
_of_one("$push", Push, "All values, except missing ones.")
_of_one("$addToSet", AddToSet, "Distinct values.")
_of_one("$stdDevPop", lambda: Deviation(False), "Population or sample standard deviation.")
_of_one("$stdDevSamp", lambda: Deviation(True), "Population or sample standard deviation.")


@accumulator("$count", "{}")
def _count(compiler: Compiler, argument: Any) -> Accumulated:
    """Number of documents."""
    if argument != {}:
        compiler.fail(f"expected an empty dict, got {argument!r:.80}")
    return Accumulated(lambda _document, _scope: 1, lambda _id, _scope: Sum())


@accumulator("$mergeObjects", "value")
def _merge(compiler: Compiler, argument: Any) -> Accumulated:
    """Merges dicts. The last value wins."""
    location = compiler.location
    return Accumulated(compiler.expression(argument), lambda _id, _scope: Merged(location))


@accumulator("$concatArrays", "value")
def _concatenate(compiler: Compiler, argument: Any) -> Accumulated:
    """Concatenates lists."""
    location = compiler.location
    return Accumulated(compiler.expression(argument), lambda _id, _scope: Flatten(location, Push()))


@accumulator("$setUnion", "value")
def _unite(compiler: Compiler, argument: Any) -> Accumulated:
    """Distinct elements of all lists."""
    location = compiler.location
    return Accumulated(
        compiler.expression(argument), lambda _id, _scope: Flatten(location, AddToSet())
    )


def _number_of(compiler: Compiler, spec: Any) -> Callable[[Fields, Scope], int]:
    """Compile an accumulator's `n`, which may refer to the fields of the group's _id."""
    expression, location = compiler.at("n").expression(spec), compiler.location
    return lambda id, scope: checked_integer(location, expression(id, scope), "n", 1)


def _several(name: str, description: str, reverse: bool) -> None:
    """Register $firstN or $lastN."""

    def compile(compiler: Compiler, argument: Any) -> Accumulated:
        spec = compiler.parts(argument, ("n", "input"))
        source, count = compiler.expression(spec["input"]), _number_of(compiler, spec["n"])

        def pair(document: Fields, scope: Scope) -> tuple[int, Any]:
            value = source(document, scope)
            return 0, None if value is MISSING else value

        return Accumulated(pair, lambda id, scope: TopN(count(id, scope), reverse))

    compile.__doc__ = description
    accumulator(name, "{n, input}")(compile)


_several("$firstN", "First or last `n` values. Missing becomes `None`.", False)
_several("$lastN", "First or last `n` values. Missing becomes `None`.", True)


def _extremes(name: str, description: str, descending: bool) -> None:
    """Register $minN or $maxN."""

    def compile(compiler: Compiler, argument: Any) -> Accumulated:
        spec = compiler.parts(argument, ("n", "input"))
        count = _number_of(compiler, spec["n"])
        return Accumulated(
            compiler.expression(spec["input"]),
            lambda id, scope: Extremes(count(id, scope), descending),
        )

    compile.__doc__ = description
    accumulator(name, "{n, input}")(compile)


_extremes("$minN", "The `n` smallest (ascending) or largest (descending), ignoring `None`.", False)
_extremes("$maxN", "The `n` smallest (ascending) or largest (descending), ignoring `None`.", True)


def _ranked(name: str, description: str, reverse: bool, one: bool) -> None:
    """Register $top, $bottom, $topN or $bottomN."""

    def compile(compiler: Compiler, argument: Any) -> Accumulated:
        names = ("sortBy", "output") if one else ("n", "sortBy", "output")
        spec = compiler.parts(argument, names)
        order = Sort(f"{compiler.location}: sortBy", spec["sortBy"])
        output = compiler.at("output").expression(spec["output"])

        def pair(document: Fields, scope: Scope) -> tuple[bytes, Any]:
            value = output(document, scope)
            return order.key(document), None if value is MISSING else value

        if one:
            return Accumulated(pair, lambda _id, _scope: Only(TopN(1, reverse)))
        count = _number_of(compiler, spec["n"])
        return Accumulated(pair, lambda id, scope: TopN(count(id, scope), reverse))

    compile.__doc__ = description
    accumulator(name, "{sortBy, output}" if one else "{n, sortBy, output}")(compile)


_ranked("$top", "`output` of the first or last document.", False, True)
_ranked("$bottom", "`output` of the first or last document.", True, True)
_ranked("$topN", "`output` of the first or last `n` documents.", False, False)
_ranked("$bottomN", "`output` of the first or last `n` documents.", True, False)

METHODS = ("approximate", "discrete", "continuous")


def percentiles(compiler: Compiler, argument: Any, median: bool) -> Accumulated:
    """Compile the argument of $median or $percentile."""
    spec = compiler.parts(argument, ("input", "method") if median else ("input", "p", "method"))
    method = spec["method"]
    if method not in METHODS:
        compiler.fail(unknown_name("method", method, METHODS))
    quantiles_of = compiler.at("p").expression([0.5] if median else spec["p"])

    def start(_id: Fields, scope: Scope) -> State:
        quantiles = quantiles_of({}, scope)
        if not isinstance(quantiles, list) or not quantiles:
            compiler.fail(
                f"p must be a non-empty list of numbers from 0 to 1, got {quantiles!r:.80}"
            )
        quantiles = list(map(inexact, quantiles))
        for quantile in quantiles:
            if not is_number(quantile) or not 0 <= quantile <= 1:
                compiler.fail(f"each value of p must be a number from 0 to 1, got {quantile!r:.80}")
        state = Percentiles(compiler.location, quantiles, method == "continuous")
        return Only(state) if median else state

    if not compiler.variables:
        start({}, {})  # rejects an invalid p even if there is no input
    return Accumulated(compiler.at("input").expression(spec["input"]), start)


@accumulator("$median", "{input, method}")
def _median(compiler: Compiler, argument: Any) -> Accumulated:
    """Median. `method` is `"approximate"` or `"discrete"` (an input value), or `"continuous"`
    (interpolated).
    """
    return percentiles(compiler, argument, True)


@accumulator("$percentile", "{input, p, method}")
def _percentile(compiler: Compiler, argument: Any) -> Accumulated:
    """One percentile per fraction (0 to 1) in the list `p`."""
    return percentiles(compiler, argument, False)


def compile_accumulator(compiler: Compiler, spec: Any) -> Accumulated:
    """Compile an object of the form {accumulator: argument}."""
    if not isinstance(spec, Mapping) or len(spec) != 1:
        compiler.fail(
            f"expected a dict with exactly one accumulator, such as {{'$sum': 1}}, got {spec!r:.80}"
        )
    [(name, argument)] = spec.items()
    if name not in ACCUMULATORS:
        compiler.fail(
            unknown_name_error(QueryError, f"{name}: unknown accumulator", name, ACCUMULATORS)
        )
    return ACCUMULATORS[name].compile(compiler.at(name), argument)
