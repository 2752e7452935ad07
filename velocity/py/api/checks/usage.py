"""The usage checks (_core/usage.py) of filters and pipelines, which may read documents."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any

from velocity._core.engine import doubtful_operands
from velocity._core.usage import advisory, is_checked
from velocity.py.api.checks.arguments import CHECKS
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.checks import operand_checks, sampling
    from velocity.py.api.typed import joins
else:
    joins = Deferred(globals(), "velocity.py.api.typed.joins")
    operand_checks = Deferred(globals(), "velocity.py.api.checks.operand_checks")
    sampling = Deferred(globals(), "velocity.py.api.checks.sampling")


# By method: the position and keyword of its filter or pipeline.
QUERIES: dict[str, tuple[int, str]] = {}
_JOINING = frozenset({"$lookup", "$unionWith", "$facet"})


def register_query(method: Callable[..., Any]) -> str | None:
    """Add a method of Collection to QUERIES if it has such a parameter, and return its name."""
    code = method.__code__
    for position, name in enumerate(code.co_varnames[1 : code.co_argcount]):
        if name in ("filter", "pipeline"):
            QUERIES[method.__name__] = position, name
            return name
    return None


def argument_checks(handle: Any, query: Any) -> list[sampling.Check]:
    """Return the open checks of a filter or a pipeline, without reading the database."""
    checks = []
    if isinstance(query, (list, tuple)) and query and isinstance(query[0], dict):
        if bindings := getattr(handle, "_bindings", None):
            stages = (each for each in query if isinstance(each, dict))
            if not all(map(_JOINING.isdisjoint, stages)) and is_checked():
                with advisory():
                    checks = joins.open_checks(bindings, query, handle._native_types)
        query = query[0].get("$match")
    if handle._native_types and (operands := doubtful_operands(query)) and is_checked():
        checks += operand_checks.open_checks(sampling.sampler_of(handle), operands)
    return checks


def query_of(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """Return the filter or the pipeline of a call of one of QUERIES."""
    position, keyword = QUERIES[name]
    return args[position] if position < len(args) else kwargs.get(keyword)


def check_query(handle: Any, query: Any) -> None:
    """Warn about a filter or a pipeline. This may read documents."""
    if checks := argument_checks(handle, query):
        sampling.sampler_of(handle).review(handle, checks)


def check_operands(handle: Any, operands: set[tuple[str, str]]) -> bool:
    """Like `check_query`, for the core's methods. Return True if these need no more checks."""
    checks = operand_checks.open_checks(sampling.sampler_of(handle), operands)
    if checks and is_checked():
        handle._sampler.review(handle, checks)
    return not checks


def _check_query_in(transaction: Any, collection: Any, filter: Any) -> None:
    """Like `check_query`, for the collection that has this name now."""
    if doubtful_operands(filter) and is_checked():
        # The call itself begins with these steps, so their errors are its own.
        transaction._check_active()
        check_query(transaction._handle(collection), filter)


def checks_arguments[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Give a transaction's query the checks of Collection's."""
    name = function.__name__
    check = CHECKS.get(name)

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if len(args) > 1:
            if check:
                check(*args[1:], **kwargs)
            _check_query_in(args[0], args[1], query_of(name, args[2:], kwargs))
        return function(*args, **kwargs)

    return call
