"""Logic. False, null, a missing value and 0 are false; everything else is true."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from velocity.py.language.expressions.registry import Compile, Expression, Scope, form, operator
from velocity.py.language.expressions.values import MISSING, Fields, fail, is_true

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler


@operator("$not", nulls=False)
def negation(_location: str, value: Any) -> bool:
    """Whether the value is false."""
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
    """Whether all arguments are true. Short-circuits."""
    return _short_circuit(False)(compiler, argument)


@form("$or", "...")
def disjunction(compiler: Compiler, argument: Any) -> Expression:
    """Whether any argument is true. Short-circuits."""
    return _short_circuit(True)(compiler, argument)


@form("$cond", "if, then, else")
def condition(compiler: Compiler, argument: Any) -> Expression:
    """`then` if `if` is true, otherwise `else`. Also accepts {if, then, else}."""
    if isinstance(argument, (list, tuple)):
        if len(argument) != 3:
            compiler.fail(f"wants 3 arguments (if, then, else), not {len(argument)}")
        argument = dict(zip(("if", "then", "else"), argument))
    parts = compiler.named(argument, ("if", "then", "else"))
    holds, then, otherwise = parts["if"], parts["then"], parts["else"]
    return lambda document, scope: (then if is_true(holds(document, scope)) else otherwise)(
        document, scope
    )


@form("$switch", "{branches, default?}")
def switch(compiler: Compiler, argument: Any) -> Expression:
    """The `then` of the first {case, then} branch whose case is true. If there is none, `default`,
    or an error without a default.
    """
    spec = compiler.parts(argument, ("branches",), ("default",))
    branches = spec["branches"]
    if not isinstance(branches, (list, tuple)) or not branches:
        compiler.fail("branches wants a list of one or more")
    inner = compiler.at("branches")
    compiled = [inner.named(item, ("case", "then")) for item in branches]
    default = compiler.expression(spec["default"]) if "default" in spec else None
    location = compiler.location

    def choose(document: Fields, scope: Scope) -> Any:
        for branch in compiled:
            if is_true(branch["case"](document, scope)):
                return branch["then"](document, scope)
        if default is None:
            fail(location, "no branch's case was true, and there is no default")
        return default(document, scope)

    return choose


@form("$ifNull", "...")
def if_null(compiler: Compiler, argument: Any) -> Expression:
    """The first argument that is neither null nor missing, otherwise the last."""
    if not isinstance(argument, (list, tuple)) or len(argument) < 2:
        compiler.fail("wants a list of two or more arguments")
    arguments = compiler.arguments(argument)

    def first_present(document: Fields, scope: Scope) -> Any:
        value = None
        for item in arguments:
            value = item(document, scope)
            if value is not None and value is not MISSING:
                break
        return value

    return first_present
