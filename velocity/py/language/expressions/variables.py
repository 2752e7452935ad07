"""Variables and iteration. The current element is `$$this`, or the name in `as`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from velocity._core.limits import Meter, checked, is_limited
from velocity.py.language.expressions.lists import checked_integer, checked_list
from velocity.py.language.expressions.registry import Expression, Scope, form
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    is_nullish,
    is_true,
)

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler


@form("$let", "{vars, in}")
def let(compiler: Compiler, argument: Any) -> Expression:
    """Binds each name in `vars` as `$$name`. Binding `CURRENT` changes the root of paths."""
    spec = compiler.parts(argument, ("vars", "in"))
    inner = compiler.at("vars")
    names = checked_mapping(inner.location, spec["vars"], "a dict of names and expressions")
    values = {
        name if name == "CURRENT" else inner.variable(name): inner.expression(value)
        for name, value in names.items()
    }
    body = compiler.with_variables(*values).at("in").expression(spec["in"])

    def call(document: Fields, scope: Scope) -> Any:
        made = {name: value(document, scope) for name, value in values.items()}
        return body(document, {**scope, **made})

    return call


@form("$map", "{input, as?, in}")
def each(compiler: Compiler, argument: Any) -> Expression:
    """Evaluates `in` for each element."""
    spec = compiler.parts(argument, ("input", "in"), ("as",))
    source = compiler.at("input").expression(spec["input"])
    name = compiler.at("as").variable(spec.get("as", "this"))
    body = compiler.with_variables(name).at("in").expression(spec["in"])
    location = compiler.location

    def call(document: Fields, scope: Scope) -> Any:
        items = source(document, scope)
        if is_nullish(items):
            return None
        inside, made, meter = dict(scope), [], Meter() if is_limited() else None
        for item in checked(checked_list(location, items)):
            inside[name] = item
            value = body(document, inside)
            made.append(None if value is MISSING else value)
            if meter is not None:
                meter.add(value)
        return made

    return call


@form("$filter", "{input, as?, cond, limit?}")
def choose(compiler: Compiler, argument: Any) -> Expression:
    """Elements for which `cond` is true."""
    spec = compiler.parts(argument, ("input", "cond"), ("as", "limit"))
    source = compiler.at("input").expression(spec["input"])
    name = compiler.at("as").variable(spec.get("as", "this"))
    holds = compiler.with_variables(name).at("cond").expression(spec["cond"])
    limit = compiler.at("limit").expression(spec.get("limit"))
    location = compiler.location

    def call(document: Fields, scope: Scope) -> Any:
        items = source(document, scope)
        if is_nullish(items):
            return None
        checked_list(location, items)
        most = limit(document, scope)
        most = len(items) if is_nullish(most) else checked_integer(location, most, "limit", 1)
        inside, found = dict(scope), []
        for item in checked(items):
            inside[name] = item
            if is_true(holds(document, inside)):
                found.append(item)
                if len(found) == most:
                    break
        return found

    return call


@form("$reduce", "{input, initialValue, in}")
def fold(compiler: Compiler, argument: Any) -> Expression:
    """Folds a list. `$$value` is the result so far."""
    spec = compiler.parts(argument, ("input", "initialValue", "in"))
    source = compiler.at("input").expression(spec["input"])
    start = compiler.at("initialValue").expression(spec["initialValue"])
    body = compiler.with_variables("value", "this").at("in").expression(spec["in"])
    location = compiler.location

    def call(document: Fields, scope: Scope) -> Any:
        items = source(document, scope)
        if is_nullish(items):
            return None
        inside = {**scope, "value": start(document, scope)}
        for item in checked(checked_list(location, items)):
            inside["this"] = item
            inside["value"] = body(document, inside)
        return inside["value"]

    return call
