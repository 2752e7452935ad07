"""Flow: a MongoDB pipeline under construction, and what is known about its rows.

A row has the layout of a stored document. Its `_v` holds the zones of its fields in `z`, and the
keys of the order in which our engine would produce it. Rows are sorted only where that matters.
"""

import copy
from collections.abc import Callable, Mapping

from velocity.py.language.id_field import ID
from velocity.py.mongodb.expressions.code import Code
from velocity.py.mongodb.expressions.terms import Term
from velocity.py.mongodb.expressions.translator import Translator
from velocity.py.mongodb.layout import Stored, encode_name, encode_path
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.source import Source

Order = dict[str, int]  # directions by stored path

# MongoDB's optimizer moves $match and $skip before a stage that would fail. It cannot if they
# depend on this field, which that stage sets.
_FENCE = "_v.fence"


class Flow:
    """The stages so far.

    Attributes:
        query: Selects the documents of the source.
        find: Returns another collection, or None if it does not exist.
        joined: The other collections that the stages read.
        needs_snapshot: Whether one of those must be read at a snapshot.
        order: The keys by which the rows are in our engine's order.
        is_sorted: Whether they already arrive in that order.
        source_order: A sort of the source that would make them, and that can use an index.
        needs_order: Whether the order of the current stage's output matters.
        feeds_group: Whether the next stage groups that output, and reads only fields that it names.
        unwound: The field that the last stage unwinds for such a group, if it changes no other.
        has_unwound: Whether there can be more rows than documents.
        rows_max: An upper bound of the number of rows, if one is known.
    """

    def __init__(
        self, query: Query, translator: Translator, find: Callable[[str], Source | None]
    ) -> None:
        self.query, self.translator, self.find = query, translator, find
        self.stages: list[Stored] = []
        self.joined: list[Source] = []
        self.order: Order = {ID: 1}
        self.is_sorted, self.needs_order = False, True
        self.source_order: Order | None = None
        self.unwound: str | None = None
        self.rows_max: int | None = None
        self.has_unwound = self.needs_snapshot = self.feeds_group = self._is_fenced = False

    def branch(self) -> Flow:
        """Return the flow of a nested pipeline on the same rows."""
        inner = copy.copy(self)
        inner.translator, inner.stages, inner.source_order = copy.copy(self.translator), [], None
        return inner

    def new_path(self) -> str:
        return f"_v.{self.translator.new_name()}"

    def new_field(self) -> str:
        """Return a name that no escaped one equals. It is faster than a path, but in $$ROOT."""
        return f"~{self.translator.new_name()}"

    def compute(self, fields: Stored, stage: str = "$set") -> None:
        """Add a stage that can fail. MongoDB must not drop rows before it that we drop after it."""
        self.stages.append({stage: {**fields, _FENCE: {"$literal": False}}})
        self._is_fenced = True

    def match(self, query: Stored) -> None:
        self.stages.append(
            {"$match": {"$or": [query, {_FENCE: True}]} if self._is_fenced else query}
        )

    def skip(self, count: int) -> None:
        self.sort()
        if self._is_fenced:
            self.stages.append({"$match": {_FENCE: {"$ne": True}}})
        self.stages.append({"$skip": count})

    def limit(self, count: int) -> None:
        self.sort()
        self.stages.append({"$limit": count})
        self.rows_max = count

    def reorder(self, order: Order) -> None:
        self.order, self.is_sorted, self.source_order = order, not order, None

    def sort(self) -> None:
        if self.source_order is not None:
            self.stages.insert(1, {"$sort": self.source_order})
        elif not self.is_sorted:
            self.stages.append({"$sort": self.order})
        self.is_sorted, self.source_order = True, None

    def release(self, name: str) -> None:
        """Prepare for a stage that changes a field, which the order must then not depend on."""
        if name == ID and ID in self.order:
            path = self.new_path()
            self.stages.append({"$set": {path: "$_id"}})
            self.order = {path if key == ID else key: way for key, way in self.order.items()}

    def reshape(self, terms: Mapping[str, Term]) -> None:
        shapes = {name: term.shape for name, term in terms.items()}
        self.translator.root = self.translator.root.with_fields(shapes)


def zone_path(name: str) -> str:
    return f"_v.z.{encode_name(name)}"


def assignments(terms: Mapping[str, Term]) -> dict[str, Code]:
    """Return the argument of a $set or $project that gives top-level fields these values."""
    zones = {
        zone_path(name): term.zone or "$$REMOVE"
        for name, term in terms.items()
        if term.shape.has_times
    }
    return {encode_path(name): term.code for name, term in terms.items()} | zones
