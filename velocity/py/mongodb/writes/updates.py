"""Translates an update with operators into expressions for the new fields of a document.

The paths of an update are disjoint, so every expression refers to the old document.
"""

from functools import partial
from itertools import takewhile
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.language.id_field import ID
from velocity.py.language.operators import Update
from velocity.py.language.operators.paths import list_position
from velocity.py.language.operators.positional import is_positional
from velocity.py.mongodb.layout import Stored, encode_name, encode_value
from velocity.py.mongodb.writes.conditions import (
    CONTAINERS,
    DEPTH_MAX,
    Unsuitable,
    elements,
    has_type,
    is_missing,
    lacks_type,
    member,
)
from velocity.py.mongodb.writes.operators import OPERATORS, Target
from velocity.py.mongodb.writes.positional import ITEM, Selection, Selectors
from velocity.py.mongodb.writes.rules import Rules
from velocity.py.values import clock

_MAY_HAVE_TIMES = [*CONTAINERS, "timestamp"]


class Node:
    """A value that an update assigns, or inside which it makes changes.

    Attributes:
        old: The expression for the stored value.
        assigned: The expression for the new value, or None if only its members change.
        removed: Expressions for the stored names of the members to remove.
        is_created: Whether the update creates it if it is missing.
        selection: The elements that a positional operator changes, if it is a list.
    """

    def __init__(self, old: Any) -> None:
        self.old, self.is_created = old, False
        self.assigned: Any = None
        self.removed: list[Any] = []
        self.selection: Selection | None = None
        self._children: dict[str, Node] = {}

    def stored(self, name: str) -> Any:
        """Return the expression for a member's stored value."""
        if self.old == "$$ROOT":
            return "$" + encode_name(name)
        if is_positional(name):
            return ITEM
        if (position := list_position(name)) is None:
            return member(self.old, name)
        element = {"$arrayElemAt": ["$$parent", position]}
        either = {"$cond": [{"$isArray": "$$parent"}, element, member("$$parent", name)]}
        return {"$let": {"vars": {"parent": self.old}, "in": either}}

    def child(self, name: str, creates: bool) -> Node:
        child = self._children.setdefault(name, Node(self.stored(name)))
        if creates and not child.is_created:  # new fields follow in the order of their creation
            child.is_created = True
            self._children[name] = self._children.pop(name)
        return child

    def kept(self) -> Any:
        """Return the expression for the stored object without the removed members."""
        if not self.removed:
            return self.old
        stays = {"$not": [{"$in": ["$$this.k", self.removed]}]}
        pairs = {"$filter": {"input": {"$objectToArray": self.old}, "cond": stays}}
        return {"$arrayToObject": pairs}

    def changes(self) -> Stored:
        """Return an expression for each changed member. One without a value has no effect."""
        return {encode_name(name): each.new() for name, each in self._children.items()}

    def new(self) -> Any:
        if self.assigned is not None:
            return self.assigned
        old, changes = self.old, self.changes()
        if self.selection is not None:
            if len(changes) > 1:  # they may select the same element
                raise Unsuitable
            return self.selection.mapped(*changes.values())
        new: Stored = {"$mergeObjects": [self.kept(), changes]}
        if any(list_position(name) is not None for name in changes):
            branches = [
                {"case": {"$eq": ["$$this", list_position(name)]}, "then": each}
                for name, each in changes.items()
            ]
            item = {"$switch": {"branches": branches, "default": {"$arrayElemAt": [old, "$$this"]}}}
            items = {"$map": {"input": {"$range": [0, {"$size": old}]}, "in": item}}
            new = {"$cond": [{"$isArray": [old]}, items, new]}
        return new if self.is_created else {"$cond": [is_missing(old), "$$REMOVE", new]}


class Translation:
    """An update as expressions. Raises Unsuitable or SchemaError.

    Attributes:
        fields: The changes of the document.
        zones: The changes of its `_v.z`.
        guards: Expressions that must be true before the others are evaluated.
        paths: The components of each path that may change, up to a positional operator.
    """

    def __init__(self, rules: Rules, id: str, update: dict[str, Any], selectors: Selectors) -> None:
        self._rules, self._id, self._selectors, self._now = rules, id, selectors, clock.now()
        self.fields, self.zones = Node("$$ROOT"), Node("$_v.z")
        self.guards: list[Any] = []
        self.paths: list[list[str]] = []
        update = rules.plain(id, {"update": update})["update"]
        try:
            Update(update, None, selectors.array_filters)
        except QueryError:
            raise Unsuitable from None
        for operator, arguments in update.items():
            for path, argument in arguments.items():
                translate = self._change_elements if ".$" in path else self._change
                translate(operator, path, argument)

    def _change(self, operator: str, path: str, argument: Any) -> None:
        if operator == "$unset":
            self._remove(self._parts(path))
        elif operator == "$rename":
            self._rename(self._parts(path), self._parts(argument))
        elif operator == "$currentDate":
            self._assign("$set", self._parts(path), self._now)
        elif operator != "$setOnInsert":
            self._assign(operator, self._parts(path), argument)

    def _change_elements(self, operator: str, path: str, argument: Any) -> None:
        """Translate a path with a positional operator. Its guards apply to each selected item."""
        prefix = path.partition(".$")[0]
        parts = self._parts(prefix)
        positional, *rest = path.split(".")[len(parts) :]
        if (
            path.count(".$") > 1
            or operator == "$setOnInsert"
            or (operator == "$unset" and not rest)
        ):
            raise Unsuitable
        node = self._parent(parts, len(parts)).child(parts[-1], False)
        node.selection = selection = self._selectors.select(
            self._rules, prefix, node.old, positional
        )
        outer, self.guards = [*self.guards, has_type(node.old, ["array"]), selection.guard], []
        self._change(operator, path, argument)
        self.guards = [
            *outer,
            {"$allElementsTrue": [selection.mapped({"$and": self.guards}, True)]},
        ]

    def _parts(self, path: str) -> list[str]:
        parts = path.split(".")
        if parts[0] == ID or len(parts) > DEPTH_MAX:
            raise Unsuitable
        self.paths.append(list(takewhile(lambda part: not is_positional(part), parts)))
        return parts

    def _parent(self, parts: list[str], positions: int) -> Node:
        """Return the container of a path, whose first `positions` components may index lists."""
        node = self.fields
        for at in range(1, len(parts)):
            node = node.child(parts[at - 1], False)
            if is_positional(parts[at]):
                continue
            may_be_new = at > 1 or self._rules.accepts(parts[0], "OBJECT")
            guard = has_type(node.old, ["object", "missing"] if may_be_new else ["object"])
            if at < positions and (position := list_position(parts[at])) is not None:
                guard = {"$or": [guard, {"$gt": [{"$size": elements(node.old)}, position]}]}
            self.guards.append(guard)
        return node

    def _node(self, parts: list[str], creates: bool) -> Node:
        node = self.fields
        for part in parts:
            node = node.child(part, creates)
        return node

    def _fit(self, parts: list[str], value: Any) -> Any:
        if len(parts) == 1:
            return self._rules.field(self._id, parts[0], value)
        nested = value
        for part in reversed(parts):
            nested = {part: nested}
        self._rules.plain(self._id, nested)  # checks its depth
        return value

    def _assign(self, operator: str, parts: list[str], argument: Any) -> None:
        old = self._parent(parts, len(parts)).stored(parts[-1])
        value = OPERATORS[operator](Target(old, partial(self._fit, parts)), argument)
        self._node(parts, value.creates).assigned = value.new
        if value.guard is not True:
            self.guards.append(value.guard)
        offsets: list[int] = []
        encode_value(value.added, offsets)
        if len(parts) == 1 and value.replaces is not None:
            if offsets:
                zone = {"$cond": [value.replaces, offsets if any(offsets) else None, "$$REMOVE"]}
                self.zones.child(parts[0], True).assigned = zone
        elif len(parts) == 1 and value.insertion and any(offsets):
            node = self.zones.child(parts[0], True)
            node.assigned, guard = value.insertion.offsets(node.old, offsets, value.new)
            self.guards.append(guard)
        elif any(offsets):  # their place among the field's other offsets is unknown
            raise Unsuitable
        elif offsets:
            self.guards.append(self._has_no_offsets(parts[0]))
        elif value.removed is not None:
            self._keep_offsets(parts[0], value.removed)

    def _remove(self, parts: list[str], through_lists: bool = True) -> Any:
        """Return the expression for the removed value."""
        parent, name = self._parent(parts, len(parts) - 1 if through_lists else 0), parts[-1]
        parent.removed.append(encode_name(name))
        if len(parts) > 1:
            self._keep_offsets(parts[0], parent.stored(name))
        elif name in self._rules.required:
            raise Unsuitable
        else:
            self.zones.removed.append(encode_name(name))
        return parent.stored(name)

    def _rename(self, source: list[str], target: list[str]) -> None:
        rules, name = self._rules, target[-1]
        kind = rules.types.get(source[0]) if len(source) == 1 else None
        if len(target) == 1 and (name in rules.required or not rules.accepts(name, kind)):
            raise Unsuitable
        value, parent = self._remove(source, through_lists=False), self._parent(target, 0)
        replaced = {"$cond": [is_missing(value), None, encode_name(name)]}
        parent.removed.append(replaced)
        self._node(target, True).assigned = value
        if len(source) == len(target) == 1:
            self.zones.removed.append(replaced)
            zone = {"$cond": [is_missing(value), "$$REMOVE", self.zones.stored(source[0])]}
            self.zones.child(name, True).assigned = zone
            return
        creates_in_vain = {"$and": [is_missing(value), is_missing(parent.old)]}
        self.guards.append({"$not": [creates_in_vain]})
        self.guards += [self._has_no_offsets(each[0]) for each in (source, target)]
        if len(target) > len(source):  # the document could become too deep
            self.guards.append(lacks_type(value, CONTAINERS))

    def _has_no_offsets(self, name: str) -> Stored:
        return lacks_type(self.zones.stored(name), ["array"])

    def _keep_offsets(self, name: str, removed: Any) -> None:
        """Require that the offsets of a field still hold without a value in it."""
        has_no_times = lacks_type(removed, _MAY_HAVE_TIMES)
        self.guards.append({"$or": [self._has_no_offsets(name), has_no_times]})
