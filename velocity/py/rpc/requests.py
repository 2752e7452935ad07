"""Decides which calls by id take the fast path, and converts their arguments for it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from velocity.py.api.methods import Access, method_names
from velocity.py.language.arguments import has_operators
from velocity.py.records.results import CASRequest

Arguments = tuple[tuple[Any, ...], dict[str, Any]]

WRITES = method_names(fast_path=True, access=Access.WRITE)
BY_ONE_ID = method_names(fast_path=True, by_id="one")


def fast_arguments(verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments | None:
    """The arguments for DocumentCalls.ask, or None if the method must run where the data is."""
    if verb in _CONVERTED:
        converted = _CONVERTED[verb](*args, **kwargs)
        return None if converted is None else (converted, {})
    if verb not in UNCHANGED or kwargs.get("consistency") is not None:
        return None
    unset = {name for name in ("consistency", "ttl") if kwargs.get(name) is None}
    return args, {name: value for name, value in kwargs.items() if name not in unset}


def method_arguments(verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments:
    """The inverse: the fast path's `update` takes the time to live by position."""
    if verb != "update":
        return args, kwargs
    return args[:2], {} if args[2] is None else {"ttl": args[2]}


def update(
    id: Any, fields: Any, *, ttl: Any = None, array_filters: Any = None, consistency: Any = None
) -> tuple[Any, ...] | None:
    computed = isinstance(fields, (list, tuple)) or has_operators(fields)
    if computed or array_filters is not None or consistency is not None:
        return None
    return id, fields, ttl


def edit_arguments(
    id: Any, fields: Any, *, ttl: Any = None, array_filters: Any = None, consistency: Any = None
) -> tuple[Any, ...] | None:
    """Convert the arguments of an update with operators for the verb "edit", or return None."""
    return (id, fields, ttl) if array_filters is None and consistency is None else None


def compare_and_swap(
    id: Any,
    expected: Any = None,
    value: Any = None,
    expected_version: Any = None,
    replace: Any = False,
    ttl: Any = None,
    consistency: Any = None,
) -> tuple[Any, ...] | None:
    wanted = (expected, value, expected_version, replace, ttl)
    if isinstance(id, CASRequest) and wanted[:3] == (None, None, None):
        wanted = (id.expected, id.value, id.expected_version, id.replace, id.ttl)
        id, value = id.key, id.value
    if consistency is not None or (value is None and type(id) is not str):
        return None
    return id, *wanted


_CONVERTED: dict[str, Callable[..., tuple[Any, ...] | None]] = {
    "update": update,
    "compare_and_swap": compare_and_swap,
}
# The fast path takes the same arguments as these methods, except for `consistency`.
UNCHANGED = method_names(fast_path=True).difference(_CONVERTED)
