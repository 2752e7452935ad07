"""The field "_id", which refers to a document's id in filters and expressions."""

from collections.abc import Mapping
from typing import Any

from velocity._core.filter_arguments import DOCUMENT_OPERATORS
from velocity.py.language.arguments import BRANCHES

ID = "_id"
DEPTH_MAX = 100  # maximum nesting of $and, $or and $nor in a filter
_WITH_ID = ("$_id", "$$ROOT", "$$CURRENT")


def names_id(filter: Mapping[str, Any], depth: int = 0) -> bool:
    """Return whether a filter refers to "_id". Excessive nesting is rejected at compile time."""
    if depth > DEPTH_MAX:
        return False
    for name, condition in filter.items():
        if isinstance(name, str) and name.partition(".")[0] == ID:
            return True
        if name in DOCUMENT_OPERATORS and _reads_id(condition):
            return True
        if name in BRANCHES and isinstance(condition, (list, tuple)):
            branches = (branch for branch in condition if isinstance(branch, Mapping))
            if any(names_id(branch, depth + 1) for branch in branches):
                return True
    return False


def _reads_id(spec: Any, depth: int = 0) -> bool:
    """Return whether an expression or a schema may need the document's id."""
    if isinstance(spec, str):
        return spec == ID or spec.partition(".")[0] in _WITH_ID
    if depth > DEPTH_MAX or not isinstance(spec, (Mapping, list, tuple)):
        return False
    inner = spec.values() if isinstance(spec, Mapping) else spec
    return ID in spec or any(_reads_id(each, depth + 1) for each in inner)
