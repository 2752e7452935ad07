"""What can be called over the wire: the public methods of the database and its collections.

Both sides read the list here, so that a new method is served as soon as it is there. What keeps
something open between calls (scans, watches, transactions) has calls of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.embedded.collection import Collection

# Each side has these of its own.
_OWN = {
    "backup", "close", "closed", "cluster", "collection", "config", "create_collection",
    "memoize", "metrics", "transaction",
}  # fmt: skip
_OWN_OF_COLLECTION = {
    "column", "items", "keys", "name", "scan", "to_arrow", "to_pandas", "values", "watch",
}  # fmt: skip
_MAPPING = ("__contains__", "__delitem__", "__getitem__", "__len__", "__setitem__")


def _public(cls: type, own: set[str]) -> dict[str, Any]:
    return {
        name: getattr(cls, name)
        for name in dir(cls)
        if not name.startswith("_") and name not in own
    }


def _asked(attribute: Any) -> Callable[..., Any]:
    """The attribute as a method: a property is asked for."""
    return attribute if callable(attribute) else lambda owner: attribute.__get__(owner)


COLLECTION = _public(Collection, _OWN_OF_COLLECTION)
COLLECTION_CALLS: dict[str, Callable[..., Any]] = {
    name: _asked(attribute) for name, attribute in COLLECTION.items()
} | {name: getattr(Collection, name) for name in _MAPPING}

DATABASE = {
    name: attribute
    for name, attribute in _public(VelocityDB, _OWN).items()
    if name not in dir(Collection)
}
DATABASE_CALLS: dict[str, Callable[..., Any]] = {
    name: _asked(attribute) for name, attribute in DATABASE.items()
}

# These change nothing, so a client may ask again when a connection has ended.
READS = {
    "_begin_scan", "_changes", "_collection", "_config", "_fitted", "_page",
    "__contains__", "__getitem__", "__len__", "aggregate", "change_count", "collection",
    "consistency", "count", "distinct", "explain", "find", "find_one", "get", "get_many", "health",
    "indexes", "level", "list_collections", "owner", "query", "schema", "search",
    "calls", "slow_queries", "stats",
}  # fmt: skip


def only_reads(method: str, arguments: Iterable[Any]) -> bool:
    """Whether a call changes nothing: a pipeline only if it visibly has no $out or $merge."""
    if method != "aggregate":
        return method in READS
    pipelines = [each for each in arguments if isinstance(each, (list, tuple))]
    return bool(pipelines) and all(
        isinstance(stage, Mapping) and "$out" not in stage and "$merge" not in stage
        for pipeline in pipelines
        for stage in pipeline
    )
