"""The usage checks (_core/usage.py) of each method, for calls that do not go straight to C."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, wraps
from typing import TYPE_CHECKING, Any

from velocity._core.engine import doubtful_operands
from velocity._core.usage import (
    advisory,
    check_added,
    check_ids,
    check_index_fields,
    check_page,
    check_positional_sort,
    check_update,
    check_upsert,
    is_checked,
)
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.checks import operand_checks, sampling
    from velocity.py.api.typed import joins
else:
    joins = Deferred(globals(), "velocity.py.api.typed.joins")
    operand_checks = Deferred(globals(), "velocity.py.api.checks.operand_checks")
    sampling = Deferred(globals(), "velocity.py.api.checks.sampling")


Check = Callable[[tuple[Any, ...], dict[str, Any]], None]  # takes the arguments of a call


def _argument(position: int, keyword: str | None, check: Callable[[Any], None]) -> Check:
    """Return the check of one argument, if it is given. Without a keyword: only by position."""

    def run(args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        if position < len(args):
            check(args[position])
        elif keyword in kwargs:
            check(kwargs[keyword])

    return run


def _sort_at(position: int, method: str) -> Check:
    return _argument(position, None, partial(check_positional_sort, method))


def _check_each_added(documents: Any) -> None:
    if isinstance(documents, (list, tuple)):  # an iterator can be read only once
        for fields in documents:
            check_added(fields)


def _check_page(args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    if len(args) > 2 or "limit" in kwargs or "offset" in kwargs:
        given = dict(zip(_PAGE_PARAMETERS, args), **kwargs)
        check_page(*map(given.get, _PAGE_PARAMETERS))


def _check_query_object(query: Any) -> None:
    check_page(*(getattr(query, name, None) for name in _PAGE_PARAMETERS))


_PAGE_PARAMETERS = ("filter", "sort", "limit", "offset")

# The checks of each method.
CHECKS: dict[str, list[Check]] = {
    "add": [_argument(0, "fields", check_added)],
    "add_many": [_argument(0, "documents", _check_each_added)],
    "create_index": [_argument(0, "fields", check_index_fields)],
    "cursor": [_sort_at(1, "cursor"), _check_page],
    "delete_many": [_argument(0, "ids", partial(check_ids, "delete_many"))],
    "find": [_sort_at(1, "find"), _check_page],
    "find_one": [_sort_at(1, "find_one")],
    "find_one_and_delete": [_sort_at(1, "find_one_and_delete")],
    "find_one_and_update": [
        _argument(1, "update", check_update),
        _sort_at(2, "find_one_and_update"),
        _argument(3, "upsert", check_upsert),
    ],
    "get_many": [_argument(0, "ids", partial(check_ids, "get_many"))],
    "query": [_argument(0, "query", _check_query_object)],
    "update": [_argument(1, "fields", check_update)],
    "update_where": [_argument(1, "fields", check_update)],
}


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


def check_arguments(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """Warn about the arguments of a call of this method of Collection."""
    for check in CHECKS.get(name, ()):
        check(args, kwargs)


def _check_query_in(transaction: Any, collection: Any, filter: Any) -> None:
    """Like `check_query`, for the collection that has this name now."""
    if doubtful_operands(filter) and is_checked():
        # The call itself begins with these steps, so their errors are its own.
        transaction._check_active()
        check_query(transaction._handle(collection), filter)


def checks_arguments[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Make a method warn like that of Collection. It may take a collection's name first."""
    name = function.__name__
    skipped = 2 if function.__code__.co_varnames[1] == "collection" else 1
    queries_by_name = skipped == 2 and name in QUERIES  # of a transaction
    if name not in CHECKS and not queries_by_name:
        return function

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        check_arguments(name, args[skipped:], kwargs)
        if queries_by_name and len(args) > 1:
            _check_query_in(args[0], args[1], query_of(name, args[2:], kwargs))
        return function(*args, **kwargs)

    return call


def checks_position[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Warn of a projection in the position of `sort`, in a third of the time of `checks_arguments`.

    The method makes its other checks itself.
    """
    name, position = function.__name__, function.__code__.co_varnames.index("sort")

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if len(args) > position and type(args[position]) is not str:
            check_positional_sort(name, args[position])
        return function(*args, **kwargs)

    return call
