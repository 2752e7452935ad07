"""The elements of a list that `$`, `$[]` or `$[name]` selects, as expressions."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.language.arguments import has_operators
from velocity.py.language.operators.positional import MATCHED, name_in
from velocity.py.mongodb.layout import Stored, has_position
from velocity.py.mongodb.writes.conditions import Unsuitable, element_test, elements
from velocity.py.mongodb.writes.rules import Rules, top_level

ITEM = "$$item"  # a selected element


class Selection(NamedTuple):
    """Expressions for a list, for whether each element is selected, and for the guard of both."""

    items: Any
    flags: Any
    guard: Any = True

    def mapped(self, selected: Any, other: Any = ITEM) -> Stored:
        """Return the list with one of two expressions in place of each element."""
        either = {"$cond": [{"$last": "$$this"}, selected, other]}
        each = {"$let": {"vars": {"item": {"$first": "$$this"}}, "in": either}}
        return {"$map": {"input": {"$zip": {"inputs": [self.items, self.flags]}}, "in": each}}


class Selectors(NamedTuple):
    """The arguments of a call to which positional operators refer."""

    filter: Mapping[str, Any] | None = None
    array_filters: Any = None

    def select(self, rules: Rules, path: str, old: Any, operator: str) -> Selection:
        """Apply an operator to `old`, the value at a path. The engine has validated the filters."""
        items = elements(old)
        if operator == MATCHED:
            condition = self._matched(path)
        elif (name := name_in(operator)) is not None:
            named = (each for each in self.array_filters if name in map(top_level, each))
            condition = _on_element(next(named, {}), name)
        else:
            return Selection(items, {"$map": {"input": items, "in": True}})
        test, guard = element_test(items, rules.operand(condition))
        flags: Stored = {"$map": {"input": items, "in": test}}
        if operator == MATCHED:
            guard = {"$and": [guard, {"$anyElementTrue": [flags]}]}
            positions = {"$range": [0, {"$size": items}]}
            is_first = {"$map": {"input": positions, "in": {"$eq": ["$$this", "$$first"]}}}
            flags = {"$let": {"vars": {"first": {"$indexOfArray": [flags, True]}}, "in": is_first}}
        return Selection(items, flags, guard)

    def _matched(self, path: str) -> Any:
        """Return the filter's only condition on a list, as one on an element."""
        filter = self.filter or {}
        about = {name: each for name, each in filter.items() if f"{name}.".startswith(f"{path}.")}
        if len(about) != 1 or any(name.startswith("$") for name in filter):
            raise Unsuitable
        [(name, condition)] = about.items()
        operators = set(condition) if has_operators(condition) else set()
        if has_position(name) or operators & {"$ne", "$nin"}:  # a negation selects no element
            raise Unsuitable
        if name == path and operators == {"$elemMatch"}:
            return condition["$elemMatch"]
        return _on_element(about, path)


def _on_element(filter: Mapping[str, Any], path: str) -> Any:
    """Return a filter on a path, or on its fields, in the form of `$elemMatch`."""
    if list(filter) == [path]:
        return filter[path] if has_operators(filter[path]) else {"$eq": filter[path]}
    if not filter or not all(name.startswith(f"{path}.") and "$" not in name for name in filter):
        raise Unsuitable
    return {name.removeprefix(f"{path}."): each for name, each in filter.items()}
