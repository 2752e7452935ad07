"""TimedCollection: a handle whose calls appear in `VelocityDB.calls`."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any

from velocity.py.mongodb.handle import MongoCollection

# The methods by the kind of call under which the embedded engine counts them.
_METHODS = {
    "get": ("get", "__getitem__", "__contains__"),
    "get_many": ("get_many",),
    "put": ("add", "insert", "put", "replace"),
    "update": ("update", "update_where"),
    "delete": ("delete", "delete_where"),
    "compare_and_swap": ("compare_and_swap",),
    "batch": ("insert_many", "put_many", "delete_many"),
    "find": ("find", "find_one"),
    "find_one_and_update": ("find_one_and_update", "find_one_and_delete"),
    "count": ("count",),
    "aggregate": ("aggregate",),
}


def _timed(call: str, method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def timed(self: TimedCollection, /, *args: Any, **kwargs: Any) -> Any:
        with self._backend.admin.log.timing(call):
            return method(self, *args, **kwargs)

    return timed


class TimedCollection(MongoCollection):
    """The handle that users get. Each of `_METHODS` is timed."""


for _call, _names in _METHODS.items():
    for _name in _names:
        setattr(TimedCollection, _name, _timed(_call, getattr(MongoCollection, _name)))
