"""The closed list of calls that every node evaluates when it applies the Raft log.

Their results depend only on their arguments, the entry's time and the replicated documents. Any
other write is evaluated once, by the node that received it (cluster/writes). Changing these lists,
or what one of their items does, requires a new protocol version.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from velocity.py.api.writes.revisions import expects_revision
from velocity.py.language.arguments import has_operators
from velocity.py.language.id_field import DEPTH_MAX
from velocity.py.records.operation import BatchOperation

DETERMINISTIC_CALLS = frozenset({
    "put", "put_many", "insert", "insert_many", "replace", "setdefault", "compare_and_swap",
    "delete", "delete_many", "pop", "popitem", "clear", "expire", "commit",
    "create_collection", "drop_collection", "create_index", "drop_index", "evolve",
    "rename_collection",
})  # fmt: skip
UPDATE_OPERATORS = frozenset({
    "$set", "$setOnInsert", "$unset", "$inc", "$min", "$max", "$push", "$addToSet", "$currentDate",
})  # fmt: skip
FILTER_OPERATORS = frozenset({
    "$and", "$or", "$nor", "$not", "$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$in", "$nin",
    "$exists", "$type", "$all", "$size", "$elemMatch",
})  # fmt: skip


def is_deterministic(method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
    """Whether the log may carry this call itself. `method` is its name in the method table."""
    if expects_revision(method, args, kwargs):
        return False
    if method == "update":
        update = args[1] if len(args) > 1 else kwargs.get("fields")
        return is_deterministic_update(update, kwargs.get("array_filters"))
    if method in ("batch", "transact"):
        return all(map(_is_deterministic_operation, operations_of(args, kwargs)))
    return method in DETERMINISTIC_CALLS


def operations_of(args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[BatchOperation]:
    """Return the operations in the arguments of `batch` or `transact`."""
    lists = (each for each in (*args, *kwargs.values()) if isinstance(each, (list, tuple)))
    return [item for each in lists for item in each if isinstance(item, BatchOperation)]


def _is_deterministic_operation(operation: BatchOperation) -> bool:
    return operation.filter is None and (
        operation.kind != "update"
        or is_deterministic_update(operation.fields, operation.array_filters)
    )


def is_deterministic_update(update: Any, array_filters: Any = None) -> bool:
    """Whether an update merges fields, or applies listed operators to fixed paths."""
    if array_filters is not None or isinstance(update, (list, tuple)):
        return False
    return not has_operators(update) or all(
        operator in UPDATE_OPERATORS
        and isinstance(paths, Mapping)
        and all(isinstance(path, str) and "$" not in path for path in paths)
        for operator, paths in update.items()
    )


def is_deterministic_filter(filter: Any, depth: int = 0) -> bool:
    """Whether a filter only compares stored values with constants."""
    if isinstance(filter, Mapping):
        if any(str(name)[:1] == "$" and name not in FILTER_OPERATORS for name in filter):
            return False
        filter = list(filter.values())
    if isinstance(filter, (list, tuple, set, frozenset)):
        return depth < DEPTH_MAX and all(
            is_deterministic_filter(each, depth + 1) for each in filter
        )
    return not isinstance(filter, re.Pattern)


def deterministic_part(filter: Mapping[str, Any]) -> dict[str, Any]:
    """Return a deterministic filter that matches at least all that a valid `filter` does."""
    part = {name: each for name, each in filter.items() if is_deterministic_filter({name: each})}
    if "$and" in filter:
        part["$and"] = [deterministic_part(each) for each in filter["$and"]]
    return part
