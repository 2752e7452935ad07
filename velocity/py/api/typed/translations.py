"""Caches how the filters, sorts and updates of a model are translated to their stored form.

The shape of a filter or an update is its names and the classes of its operands. The plan for a
shape has the resolved paths, and converts only the operands that their fields could change.
"""

from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any

from velocity._core.instances import ByShape
from velocity.py.api.typed.filters import RANGES, stored_condition, stored_filter, stored_sort
from velocity.py.api.typed.harmless import is_harmless_shape
from velocity.py.api.typed.scope import PATHS_MAX, Scope, limits_depth
from velocity.py.api.typed.updates import stored_operand, stored_update
from velocity.py.language.arguments import BRANCHES, has_operators
from velocity.py.schema.binding import Binding
from velocity.py.schema.coercion import stored_value
from velocity.py.schema.field_rules import FieldRule, rule_of
from velocity.py.schema.places import Place

Plan = Callable[[Any], Any]
Step = tuple[str, str, Plan | None]  # a name, its stored name, and the plan for its value

_COMPARISONS = RANGES | {"$eq", "$ne"}
_ASSIGNMENTS = frozenset("$set $setOnInsert $inc $min $max $push $addToSet".split())


class Translations:
    """Gives the results of `stored_filter`, `stored_sort` and `stored_update` for one scope.

    Attributes:
        is_ready: Tests whether an update needs no translation, defaults or validation.
    """

    def __init__(self, scope: Scope, rule: FieldRule) -> None:
        self._scope, self._rule = scope, rule
        self._copy: Plan = scope.form.encode  # the plan for a value that is in its stored form
        self._filters, self._updates = ByShape(self._filter_plan), ByShape(self._update_plan)
        self._sort = lru_cache(PATHS_MAX)(partial(stored_sort, self._scope))
        self.filter = partial(self._filters.convert, partial(stored_filter, self._scope))
        self.is_ready = ByShape(self._is_ready).get

    def sort(self, sort: Any) -> Any:
        if type(sort) is str:
            return self._sort(sort)
        if type(sort) is list and {*map(type, sort)} == {str}:
            return list(self._sort(tuple(sort)))
        return stored_sort(self._scope, sort)

    def update(self, update: Any, id: str | None, exclude_unset: bool) -> Any:
        if (plan := self._updates.get(update)) is self._copy:
            return update  # unlike a filter, it is not used after the call
        return plan(update) if plan else stored_update(self._scope, update, id, exclude_unset)

    def _is_ready(self, update: dict[str, Any]) -> bool:
        is_stored = self._updates.get(update) is self._copy
        return is_stored and is_harmless_shape(self._rule, self._scope.root, update)

    def _filter_plan(self, filter: dict[str, Any]) -> Plan | None:
        return self._plan([self._condition(*each) for each in filter.items()])

    def _condition(self, name: str, value: Any) -> Step:
        if name in BRANCHES and type(value) is list:
            is_stored = all(self._filters.get(each) is self._copy for each in value)
            return name, name, self._copy if is_stored else lambda of: [*map(self.filter, of)]
        if name.startswith("$"):
            return name, name, None
        path, place = self._scope.locate(name)
        if not self._scope.root.has_serializers and _keeps_condition(place, value):
            return name, path, self._copy
        return name, path, partial(stored_condition, self._scope, name, place)

    def _update_plan(self, update: dict[str, Any]) -> Plan | None:
        step = self._operator if has_operators(update) else self._field
        return self._plan([step(*each) for each in update.items()])

    def _operator(self, operator: str, changes: Any) -> Step:
        if type(changes) is not dict:
            return operator, operator, None
        steps: list[Step] = []
        for name, value in changes.items():
            path, place = self._scope.locate(name)
            is_stored = operator in _ASSIGNMENTS and self._keeps_assigned(place, value)
            convert = partial(stored_operand, self._scope, operator, name, place)
            steps.append((name, path, self._copy if is_stored else convert))
        return operator, operator, self._plan(steps)

    def _field(self, name: str, value: Any) -> Step:
        if self._scope.is_special(name):
            return name, name, None
        own, place = self._scope.root.child(name)
        convert = partial(stored_value, place, assigned=True)
        return name, own, self._copy if self._keeps_assigned(place, value) else convert

    def _keeps_assigned(self, place: Place, value: Any) -> bool:
        root = self._scope.root
        is_plain = not root.has_serializers and not root.has_validators
        return is_plain and bool(place.hints) and place.keeps(value)

    def _plan(self, steps: list[Step]) -> Plan | None:
        """Return None if a step has no plan, or two names are those of one field."""
        plans = {path: (name, plan) for name, path, plan in steps if plan}
        if len(plans) < len(steps):
            return None
        if all(name == path and plan is self._copy for name, path, plan in steps):
            return self._copy
        return limits_depth(
            lambda of: {path: plan(of[name]) for path, (name, plan) in plans.items()}
        )


def translations_of(binding: Binding[Any], kind: type[Scope]) -> Translations:
    """Return the cache that all handles with this binding and this class of scope share."""
    if (translations := binding.translations.get(kind)) is None:
        scope = kind(binding.root, binding.form, binding)
        translations = binding.translations[kind] = Translations(scope, rule_of(binding.hint))
    return translations


def _keeps_condition(place: Place, condition: Any) -> bool:
    if type(condition) is not dict or not condition:
        return place.keeps(condition)
    return all(
        all(map(place.keeps, operand))
        if operator in ("$in", "$nin") and type(operand) is list
        else operator in _COMPARISONS and place.keeps(operand)
        for operator, operand in condition.items()
    )
