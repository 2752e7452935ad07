"""The usage checks (_core/usage.py) of each method, for calls that do not go straight to C."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, wraps
from typing import Any, ParamSpec, TypeVar

from velocity._core.usage import check_added, check_positional_sort, check_update, forwarder

P = ParamSpec("P")
T = TypeVar("T")


@forwarder
def _check_each_added(documents: Any) -> None:
    if isinstance(documents, (list, tuple)):  # an iterator can be read only once
        for fields in documents:
            check_added(fields)


# By method: the position and keyword of an argument, and its check.
CHECKS: dict[str, tuple[int, str | None, Callable[[Any], None]]] = {
    "add": (0, "fields", check_added),
    "add_many": (0, "documents", _check_each_added),
    "find": (1, None, partial(check_positional_sort, "find")),
    "find_one": (1, None, partial(check_positional_sort, "find_one")),
    "find_one_and_update": (1, "update", check_update),
    "update": (1, "fields", check_update),
    "update_where": (1, "fields", check_update),
}


@forwarder
def check_arguments(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    """Warn about the arguments of a call of this method of Collection."""
    if name in CHECKS:
        position, keyword, check = CHECKS[name]
        check(args[position] if position < len(args) else keyword and kwargs.get(keyword))


def checks_arguments(function: Callable[P, T]) -> Callable[P, T]:
    """Make a method warn like that of Collection. It may take a collection's name first."""
    name = function.__name__
    if name not in CHECKS:
        return function
    skipped = 2 if function.__code__.co_varnames[1] == "collection" else 1

    @wraps(function)
    @forwarder
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        check_arguments(name, args[skipped:], kwargs)
        return function(*args, **kwargs)

    return call
