"""The checks that reject a call which is recognizably a mistake, and the remaining warnings.

A call is checked where the application makes it. The library repeats calls for clients and for the
Raft log, which may come from a release that accepted them, so it makes those through `unchecked`.
"""

import contextlib
import os
import warnings
from _contextvars import ContextVar  # threading has imported it, unlike contextvars
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, SupportsIndex

from velocity._core.arguments import is_absent
from velocity._core.errors import QueryError, SchemaError, UsageWarning, VelocityError

_LIBRARY_FILES = (os.path.dirname(os.path.dirname(__file__)) + os.sep, contextlib.__file__)

_is_checked = ContextVar("is_checked", default=True)
is_checked = _is_checked.get


def unchecked[**P, T](call: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Make a call that is not the application's, so that no usage check rejects it."""
    token = _is_checked.set(False)
    try:
        return call(*args, **kwargs)
    finally:
        _is_checked.reset(token)


def reject(mistake: Exception) -> None:
    """Raise the error of a usage check, unless the running call is `unchecked`."""
    if is_checked():
        raise mistake


def advisory() -> contextlib.suppress:
    """Return a context for work that only yields a warning or a hint, and must not fail a call.

    Any error of the database ends the block silently. If it also affects the call, the call raises
    it. Interrupts and warnings that a filter has turned into errors propagate. A signal handler
    can raise any class, so this does not catch all exceptions.
    """
    return contextlib.suppress(VelocityError, MemoryError)


def warn_application(message: str, category: type[Warning] = UsageWarning) -> None:
    """Issue a warning for the line that has called the library."""
    warnings.warn(message, category, skip_file_prefixes=_LIBRARY_FILES)


def misplaced_arguments() -> TypeError:
    return TypeError(
        "the arguments after the filter and the update must be passed by name, such as sort=..., "
        "limit=... or, for a projection, fields=..."
    )


def check_offset(filter: Any, sort: Any, offset: Any) -> None:
    """Reject a positive offset into the matches of a filter, unless they are sorted."""
    if is_absent(sort) and isinstance(filter, Mapping) and filter:
        if isinstance(offset, SupportsIndex) and offset.__index__() > 0:
            reject(
                QueryError(
                    "an offset with a filter requires a sort, or its pages can repeat and omit "
                    "documents. Sort every page, for example by '_id'"
                )
            )


def check_ids(method: str, ids: Any) -> None:
    """Reject a mapping, which a filter is, as the ids of `get_many` or `delete_many`."""
    if isinstance(ids, Mapping) and not isinstance(ids, PymongoRemedies):  # a collection
        by_filter = "delete_where" if method == "delete_many" else "find"
        remedy = f"Use {by_filter}(filter) for a filter, or {method}(list(mapping)) for its keys"
        reject(SchemaError(f"{method} requires an iterable of ids, got a mapping", remedy=remedy))


class Absent:
    """An attribute that users of other libraries expect. Its AttributeError has a remedy.

    A `__getattr__` would slow down the lookup of all other attributes.
    """

    def __init__(self, name: str, remedy: str) -> None:
        self._name, self._remedy = name, remedy

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:  # so that the class can be inspected
            return self
        raise AttributeError(
            f"{owner.__name__!r} object has no attribute {self._name!r}. Use {self._remedy}"
        )


def present_names(instance: object) -> list[str]:
    """The `__dir__` of a class with absent attributes, so that completion omits them."""
    members = (each for kind in type(instance).__mro__ for each in vars(kind).items())
    absent = {name for name, member in members if type(member) is Absent}
    return [name for name in object.__dir__(instance) if name not in absent]


class PymongoRemedies:
    """Gives a collection remedies for pymongo's methods."""

    __slots__ = ()
    __dir__ = present_names

    if not TYPE_CHECKING:
        insert_one = Absent("insert_one", "add(fields) or insert(id, fields)")
        update_one = Absent("update_one", "update(id, fields) or update_where(..., limit=1)")
        update_many = Absent("update_many", "update_where(filter, fields)")
        replace_one = Absent("replace_one", "replace(id, fields)")
        delete_one = Absent("delete_one", "delete(id) or delete_where(filter, limit=1)")
        count_documents = Absent("count_documents", "count(filter)")


SORT = Absent("sort", "find(filter, sort=...)")
LIMIT = Absent("limit", "find(filter, limit=...)")
SKIP = Absent("skip", "find(filter, offset=...)")
