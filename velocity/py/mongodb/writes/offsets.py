"""Maintains the item of `_v.z` for a list to which times are added (layout.py).

The stored item may be missing, or left over from an earlier value. So the times are counted.
"""

from typing import Any, NamedTuple

from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.writes.conditions import CONTAINERS, elements, has_type

LENGTH_MAX = 2**30  # exceeds the length of any list
LEVELS = 4  # of lists and objects in which times are counted


class Insertion(NamedTuple):
    """Expressions for the old elements and for those before the new ones, and the `$slice`."""

    old: Any
    head: Any
    kept: int | None

    def offsets(self, stored: Any, added: list[int], new: Any) -> tuple[Stored, Stored]:
        """Return expressions for the offsets of the `new` list, and for their guard."""
        count = _times_in(self.old)
        offset = {"$ifNull": [{"$arrayElemAt": [elements(stored), "$$this"]}, 0]}
        old = {"$map": {"input": {"$range": [0, count]}, "in": offset}}
        at = LENGTH_MAX if self.head is self.old else _times_in(self.head)
        pieces = [{"$slice": ["$$old", "$$at"]}, added, {"$slice": ["$$old", "$$at", LENGTH_MAX]}]
        result: Stored = {"$let": {"vars": {"old": old, "at": at}, "in": {"$concatArrays": pieces}}}
        if self.kept is not None:
            remaining = _times_in(new)
            result = {"$slice": [result, {"$multiply": [remaining, -1 if self.kept < 0 else 1]}]}
            count = {"$min": [count, remaining]}
        unless_utc = {"$cond": [{"$anyElementTrue": ["$$all"]}, "$$all", None]}
        return {"$let": {"vars": {"all": result}, "in": unless_utc}}, {"$gte": [count, 0]}


def _times_in(items: Any, levels: int = LEVELS) -> Any:
    """Return the expression for the number of times in a list. It is negative if it is too deep."""
    if not levels:
        return -LENGTH_MAX
    values = {"$map": {"input": {"$objectToArray": "$$this"}, "in": "$$this.v"}}
    inside = _times_in({"$cond": [{"$isArray": "$$this"}, "$$this", values]}, levels - 1)
    is_time = {"$toInt": has_type("$$this", ["timestamp"])}
    each = {"$cond": [has_type("$$this", CONTAINERS), inside, is_time]}
    return {"$sum": {"$map": {"input": items, "in": each}}}
