"""Gives the pages of a query one order, which writes to other documents do not change.

Sorting by the id last does that for any query, but no index provides such a sort, so each page
reads all matches. An index that is read in order is stable too, because its entries with equal keys
have a fixed order, and it stops at the end of the page.
"""

from __future__ import annotations

from typing import Any

from velocity.py.language.id_field import ID

Plan = dict[str, Any]

SORTED_MAX = 5_000  # index entries that are cheap to sort for each page


def with_id(sort: list[str]) -> list[str]:
    """Return the sort with the id as its tiebreaker."""
    return sort if ID in sort or f"-{ID}" in sort else [*sort, ID]


def follows_index(plan: Plan) -> bool:
    """Return whether a query with this plan returns its documents in the order of an index.

    Writes can change the planner's choice among several indexes, so their order is used only where
    sorting is expensive.
    """
    if plan["plan"] != "index" or plan["order"] == "sort":
        return False
    entries = [each["entries"] for each in plan["candidates"] if each["plan"] == "index"]
    return len(entries) == 1 or min(entries) > SORTED_MAX
