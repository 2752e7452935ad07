"""The argument `expected_revision` in calls that are passed on."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from velocity._core.errors import SchemaError
from velocity.py.records.results import CASRequest, Compare

EXPECTED_REVISION = "expected_revision"


def check_request_alone(revision: str | None) -> None:
    """Raise SchemaError for a revision next to a CASRequest, which would be ignored."""
    if revision is not None:
        raise SchemaError("expected_revision must be in the CASRequest, got a separate argument")


def expects_revision(method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
    """Whether a call uses the argument. An iterator of conditions is not read."""
    if method == "compare_and_swap":
        return EXPECTED_REVISION in kwargs or _has_revision(args[0] if args else kwargs.get("id"))
    if method != "transact":
        return False
    compare = args[0] if args else kwargs.get("compare")
    if not isinstance(compare, Iterable) or isinstance(compare, Iterator):
        return False
    return any(map(_has_revision, compare))


def _has_revision(condition: Any) -> bool:
    if isinstance(condition, (CASRequest, Compare)):
        return condition.expected_revision is not None
    return isinstance(condition, Mapping) and EXPECTED_REVISION in condition
