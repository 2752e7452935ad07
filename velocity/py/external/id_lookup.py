"""Finds the ids, or the range of ids, that a filter's conditions on "_id" allow."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.language.conditions import Bound, Limits, conditions_of
from velocity.py.language.id_field import ID


class IdPlan(NamedTuple):
    """The plan for a filter that refers to the id."""

    ids: list[str] | None  # exactly these ids, sorted
    low: bytes  # otherwise the range from this id
    high: bytes | None  # up to this one, exclusive; None for no bound
    limited: bool  # whether the ids or bounds restrict anything


def plan_by_id(filter: Mapping[str, Any]) -> IdPlan:
    """Extract the conditions on the id from a validated filter."""
    limits = conditions_of(filter).paths.get(ID, Limits(exact=False))
    ids, low, high = None, b"", None
    bounds = [bound for bound in (limits.low, limits.high) if bound is not None]
    if limits.equal is not None:
        wanted_ids = {id for id in limits.equal if isinstance(id, str)}
        ids = sorted(wanted_ids, key=_id_bytes)
    elif not all(isinstance(bound.value, str) for bound in bounds):
        ids = []  # comparisons match only one type, and ids are strings
    else:
        if limits.low is not None:
            low = _end(limits.low, not limits.low.included)
        if limits.high is not None:
            high = _end(limits.high, limits.high.included)
    return IdPlan(ids, low, high, limits.usable)


def _id_bytes(id: str) -> bytes:
    return id.encode("utf-8", "surrogatepass")


def _end(bound: Bound, after: bool) -> bytes:
    return _id_bytes(bound.value) + (b"\0" if after else b"")
