"""The usage checks (_core/usage.py) that need only a call's arguments. The core has its own.

Each has the name of its method, and takes the same arguments. It leaves missing and unknown ones to
the method.
"""

from collections.abc import Callable
from functools import wraps
from typing import Any

from velocity._core.engine import (
    check_filtered_write,
    check_pairs,
    check_replacement,
    check_swap,
    check_update,
)
from velocity._core.usage import check_ids, check_offset, misplaced_arguments

CHECKS: dict[str, Callable[..., None]] = {}
_ABSENT: Any = {}  # a filter that the call lacks


def _checks[F: Callable[..., None]](*others: str) -> Callable[[F], F]:
    """Register a check for the method of its name, and for these."""

    def register(check: F) -> F:
        CHECKS.update(dict.fromkeys([check.__name__, *others], check))
        return check

    return register


@_checks()
def get_many(handle: Any, ids: Any = None, *_: Any, **options: Any) -> None:
    check_ids("get_many", ids)


@_checks()
def delete_many(handle: Any, ids: Any = None, *_: Any, **options: Any) -> None:
    check_ids("delete_many", ids)


@_checks("insert", "replace")
def put(handle: Any, id: Any = None, fields: Any = None, *_: Any, **options: Any) -> None:
    check_replacement(handle.name, id, fields)


@_checks("insert_many")
def put_many(handle: Any, pairs: Any = None, *_: Any, **options: Any) -> None:
    check_pairs(handle.name, pairs)


@_checks()
def setdefault(handle: Any, id: Any = None, default: Any = None, *_: Any, **kw: Any) -> None:
    check_replacement(handle.name, id, default)


@_checks()
def update(handle: Any, id: Any = None, fields: Any = None, *_: Any, **options: Any) -> None:
    check_update(fields, id)


@_checks()
def compare_and_swap(
    handle: Any,
    id: Any = None,
    expected: Any = None,
    value: Any = None,
    expected_version: Any = None,
    replace: Any = False,
    *_: Any,
    expected_revision: Any = None,
    **options: Any,
) -> None:
    if type(id) is not str and hasattr(id, "expected_revision"):  # a CASRequest
        id, expected, value, expected_version, replace, _, expected_revision = vars(id).values()
    check_swap(handle.name, id, expected, value, expected_version, replace, expected_revision)


@_checks("cursor", "explain")
def find(handle: Any, filter: Any = None, *misplaced: Any, **options: Any) -> None:
    if misplaced:
        raise misplaced_arguments()
    if "offset" in options:
        check_offset(filter, options.get("sort"), options["offset"])


@_checks()
def find_one(handle: Any, filter: Any = None, *misplaced: Any, **options: Any) -> None:
    if misplaced:
        raise misplaced_arguments()


@_checks("delete_where")
def find_one_and_delete(
    handle: Any, filter: Any = _ABSENT, *misplaced: Any, **options: Any
) -> None:
    if misplaced:
        raise misplaced_arguments()
    check_filtered_write(filter)


@_checks()
def find_one_and_update(
    handle: Any, filter: Any = _ABSENT, update: Any = None, *misplaced: Any, **options: Any
) -> None:
    if misplaced:
        raise misplaced_arguments()
    check_filtered_write(filter, update)


@_checks()
def update_where(
    handle: Any, filter: Any = _ABSENT, fields: Any = None, *_: Any, **options: Any
) -> None:
    check_filtered_write(filter, fields)


def takes_keywords[**P, T](method: Callable[P, T]) -> Callable[P, T]:
    """Give a query the remedy for an argument that it takes only by name."""
    most = method.__code__.co_argcount

    @wraps(method)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if len(args) > most:
            raise misplaced_arguments()
        return method(*args, **kwargs)

    return call
