"""Plans queries on "_id", the document id, which is not among the encoded fields.

Equality and $in read the documents directly, and comparisons scan a range of ids, until an index
on the rest of the filter is cheaper. Any other condition on the id is evaluated per document, with
the id added to its fields, after the rest of the filter has been planned and run as usual.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from velocity.py.language.conditions import Bound, Limits, conditions_of
from velocity.py.language.id_field import ID, names_id


@dataclass(frozen=True)
class IdPlan:
    """The plan for a filter that refers to the id."""

    ids: list[str] | None  # exactly these ids, sorted
    low: bytes  # otherwise the range from this id
    high: bytes | None  # up to this one, exclusive; None for no bound
    limited: bool  # whether the ids or bounds restrict anything
    rest: Mapping[str, Any]  # the remaining conditions, on the encoded fields
    exact: bool  # ids, bounds and rest are equivalent to the filter

    @property
    def why(self) -> str:
        if self.ids is not None:
            return f"the filter selects documents by id ({len(self.ids)} read directly)"
        if self.limited:
            return "the filter restricts ids to a range, which is scanned in order"
        return "the id of each document is examined"


def plan_by_id(filter: Mapping[str, Any]) -> IdPlan:
    """Extract the conditions on the id from a validated filter."""
    limits = conditions_of(filter).paths.get(ID, Limits(exact=False))
    rest = {
        name: condition
        for name, condition in filter.items()
        if isinstance(name, str) and not names_id({name: condition})
    }
    exact = limits.exact and set(filter) - set(rest) <= {ID}
    ids, low, high = None, b"", None
    bounds = [bound for bound in (limits.low, limits.high) if bound is not None]
    if limits.equal is not None:
        wanted_ids = {id for id in limits.equal if isinstance(id, str)}
        ids = sorted(wanted_ids, key=id_bytes)
    elif not all(isinstance(bound.value, str) for bound in bounds):
        ids = []  # comparisons match only one type, and ids are strings
    else:
        if limits.low is not None:
            low = _end(limits.low, not limits.low.included)
        if limits.high is not None:
            high = _end(limits.high, limits.high.included)
    return IdPlan(ids, low, high, limits.usable, rest, exact)


def id_bytes(id: str) -> bytes:
    return id.encode("utf-8", "surrogatepass")


def _end(bound: Bound, after: bool) -> bytes:
    return id_bytes(bound.value) + (b"\0" if after else b"")
