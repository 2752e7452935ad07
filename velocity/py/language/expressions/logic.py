"""Logic. `False`, `None`, 0 and missing values are false. Everything else is true."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from velocity.py.language.expressions.registry import Compile, Expression, Scope, form, operator
from velocity.py.language.expressions.values import MISSING, Fields, fail, is_true

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler


@operator("$not", nulls=False)
def negation(_location: str, value: Any) -> bool:
    """Negation."""
    return not is_true(value)


def _short_circuit(stop_at: bool) -> Compile:
    """Compile $and or $or, which short-circuit at the first argument equal to `stop_at`."""

    def compile(compiler: Compiler, argument: Any) -> Expression:
        arguments = compiler.arguments(argument)

        def decide(document: Fields, scope: Scope) -> bool:
            for item in arguments:
                if is_true(item(document, scope)) is stop_at:
                    return stop_at
            return not stop_at

        return decide

    return compile


@form("$and", "...")
def conjunction(compiler: Compiler, argument: Any) -> Expression:
    """Short-circuit evaluation."""
    return _short_circuit(False)(compiler, argument)


@form("$or", "...")
def disjunction(compiler: Compiler, argument: Any) -> Expression:
    """Short-circuit evaluation."""
    return _short_circuit(True)(compiler, argument)


@form("$cond", "if, then, else")
def condition(compiler: Compiler, argument: Any) -> Expression:
    """Conditional. Also accepts `{if, then, else}`."""
    if isinstance(argument, (list, tuple)):
        if len(argument) != 3:
            compiler.fail(f"expected 3 arguments (if, then, else), got {len(argument)}")
        argument = dict(zip(("if", "then", "else"), argument))
    parts = compiler.named(argument, ("if", "then", "else"))
    holds, then, otherwise = parts["if"], parts["then"], parts["else"]
    return lambda document, scope: (then if is_true(holds(document, scope)) else otherwise)(
        document, scope
    )


@form("$switch", "{branches, default?}")
def switch(compiler: Compiler, argument: Any) -> Expression:
    """The first true `{case, then}` branch, else `default`, else an error."""
    spec = compiler.parts(argument, ("branches",), ("default",))
    branches = spec["branches"]
    if not isinstance(branches, (list, tuple)) or not branches:
        compiler.fail(f"branches must be a non-empty list, got {branches!r:.80}")
    inner = compiler.at("branches")
    compiled = [inner.named(item, ("case", "then")) for item in branches]
    default = compiler.expression(spec["default"]) if "default" in spec else None
    location = compiler.location

    def choose(document: Fields, scope: Scope) -> Any:
        for branch in compiled:
            if is_true(branch["case"](document, scope)):
                return branch["then"](document, scope)
        if default is None:
            fail(location, "no branch matched, and no default is given")
        return default(document, scope)

    return choose


@form("$ifNull", "...")
def if_null(compiler: Compiler, argument: Any) -> Expression:
    """The first argument that is not `None` or missing, else the last."""
    if not isinstance(argument, (list, tuple)) or len(argument) < 2:
        compiler.fail(f"expected a list of at least two arguments, got {argument!r:.80}")
    arguments = compiler.arguments(argument)

    def first_present(document: Fields, scope: Scope) -> Any:
        value = None
        for item in arguments:
            value = item(document, scope)
            if value is not None and value is not MISSING:
                break
        return value

    return first_present
