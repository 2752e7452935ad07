"""Selection: the changes of a collection that a watch needs, as a query on MongoDB's events."""

from collections.abc import Iterable, Mapping
from typing import Any

import bson

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity.py.language.arguments import BRANCHES
from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.conditions import translate_condition
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.filters import translate_filter
from velocity.py.records.change_event import ChangeEvent

WRITES = ["insert", "update", "replace", "delete"]
NEED_PRE_IMAGE = ["update", "delete"]
_IMAGE_LOST = {"operationType": "update", "fullDocument": None}  # the watch must raise an error


class Selection:
    """At least the changes whose document matches one filter, and the removals whose id matches
    another. Raises QueryError.

    Attributes:
        query: For MongoDB's events of writes. It is empty if they are all needed.
        key: Equal for equal queries.
    """

    def __init__(self, documents: Mapping[str, Any], removals: Mapping[str, Any]) -> None:
        self._documents = Filter(documents)
        self._removals = Filter(removals)
        translated, self._is_exact = translate_filter(documents, condition=_condition)
        written = _within("fullDocument", translated)
        removed = _within("documentKey", translate_filter(removals).query)
        # MongoDB checks this in the oplog, before it looks up a document.
        by_id = {"documentKey._id": translated[ID]} if ID in translated else {}
        self.query: Stored = {}
        if removed == by_id and translated.keys() <= {ID}:
            self.query = by_id
        elif written or removed:
            writes = {"operationType": {"$ne": "delete"}, **by_id, "$or": [written, _IMAGE_LOST]}
            self.query = {"$or": [writes, {"operationType": "delete", **removed}]}
        self.key = bson.encode(self.query)

    def admits(self, event: ChangeEvent) -> bool:
        """Whether to wake the watch for an event, which may have been selected for another.

        A filter that MongoDB cannot evaluate may be slow, and is left to the watch's own thread.
        """
        if not self.query or not self._is_exact:
            return True
        try:
            if event.document is None:
                return self._removals.matches({ID: event.id})
            return self._documents.matches({**event.document.fields, ID: event.id})
        except QueryError:
            return True  # the watch raises it


def union(selections: Iterable[Selection], size_max: int) -> dict[bytes, Stored] | None:
    """Return the distinct queries by key, or None if all changes must be read."""
    queries = {each.key: each.query for each in selections}
    return queries if all(queries.values()) and sum(map(len, queries)) <= size_max else None


def _condition(spec: Any) -> tuple[Stored, bool]:
    """Translate a $expr for the document of an event. $$ROOT and $$NOW would have other values."""
    query, exact = translate_condition(spec)
    if not query or "$$" in repr(spec) or "$$ROOT" in repr(query):
        return {}, False
    bound = {"$let": {"vars": {"CURRENT": "$fullDocument"}, "in": query["$expr"]}}
    return {"$expr": {"$cond": ["$fullDocument._v.v", bound, False]}}, exact


def _within(field: str, query: Stored) -> Stored:
    """Apply the paths of a query to a field of an event."""
    moved: Stored = {}
    for name, condition in query.items():
        if name in BRANCHES:
            moved[name] = [_within(field, each) for each in condition]
        else:
            moved[name if name == "$expr" else f"{field}.{name}"] = condition
    return moved
