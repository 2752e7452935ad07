"""Extracts equality and range conditions per path from a filter, for the planner.

Only conditions that an index can serve are extracted; `exact` is true if they are equivalent to the
filter. The filter has already been validated (filter.pyx), so nothing is rejected here.
"""

import re
from collections.abc import Callable, Mapping
from datetime import date
from operator import ge, le
from typing import Any

from velocity._core.filter import pattern_prefix
from velocity._core.filter_arguments import DOCUMENT_OPERATORS, operand_of
from velocity.py.language.arguments import BRANCHES
from velocity.py.values.native import is_decimal

_SCALARS = (type(None), bool, int, float, str, bytes, date)
_LAST_CODE_POINT = 0x10FFFF

Origin = tuple[str | int, ...]  # the keys and indexes that lead to a value in a filter
Term = tuple[str, Any, bool]  # a key of a filter, its condition, and whether it is inside $and


class Bound:
    """One end of a range, inclusive if `included`. A derived value has no `origin`."""

    __slots__ = ("included", "origin", "value")

    def __init__(self, value: Any, included: bool, origin: Origin | None = None) -> None:
        self.value, self.included, self.origin = value, included, origin


def _tighter(
    first: Bound | None, second: Bound | None, is_within: Callable[[Any, Any], bool]
) -> Bound | None:
    """Return the bound that excludes more. Either is correct, since the filter checks both."""
    if first is None or second is None:
        return first or second
    if second.origin is None or type(first.value) is not type(second.value):
        return first  # a plan with a derived bound cannot be cached
    try:
        return second if is_within(second.value, first.value) else first
    except TypeError:  # a naive and an aware time
        return first


class Limits:
    """The constraint on one path: a set of values (`equal`), or a range.

    Attributes:
        origin: That of `equal`, or of the pattern whose prefix gives the range.
        all_types: The bounds are those of an $expr: they span types, and lists are not expanded.
        together: One element of a list must satisfy both bounds.
    """

    __slots__ = ("all_types", "equal", "exact", "high", "low", "origin", "together")

    def __init__(
        self,
        equal: list[Any] | None = None,
        low: Bound | None = None,
        high: Bound | None = None,
        exact: bool = True,
        origin: Origin | None = None,
        all_types: bool = False,
        together: bool = False,
    ) -> None:
        self.equal, self.low, self.high, self.exact = equal, low, high, exact
        self.origin, self.all_types, self.together = origin, all_types, together

    def intersection(self, other: Limits) -> Limits:
        """Return limits that hold if both do. They are inexact if they omit a part of either."""
        if self.equal is not None or not other.usable:
            return self._with(self.exact and other.exact and not other.usable)
        if other.equal is not None or not self.usable or (self.all_types and not other.all_types):
            return other._with(self.exact and other.exact and not self.usable)
        return self._range_intersection(other)

    def _range_intersection(self, other: Limits) -> Limits:
        """Like `intersection`, for two ranges."""
        is_indivisible = self.low and self.high and (self.together or other.together)
        if is_indivisible or self.all_types is not other.all_types:
            return self._with(False)
        clash = (self.low and other.low) or (self.high and other.high)
        exact = self.exact and other.exact and not clash
        low, high = _tighter(self.low, other.low, ge), _tighter(self.high, other.high, le)
        return Limits(None, low, high, exact, all_types=self.all_types)

    def _with(self, exact: bool) -> Limits:
        return Limits(
            self.equal, self.low, self.high, exact, self.origin, self.all_types, self.together
        )

    @property
    def bounded(self) -> bool:
        return self.low is not None or self.high is not None

    @property
    def usable(self) -> bool:
        return self.equal is not None or self.low is not None or self.high is not None


_UNUSABLE = Limits(exact=False)


class Conditions:
    """The planner's view of a filter: limits per path, which must all hold, and the branches of
    each $or. `exact` is false if the filter has other conditions too. `terms` is the entire filter,
    and `origin` is where it is in the outermost one.
    """

    __slots__ = ("alternatives", "exact", "origin", "paths", "terms")

    def __init__(self, origin: Origin) -> None:
        self.origin, self.exact = origin, True
        self.paths: dict[str, Limits] = {}
        self.alternatives: list[list[Conditions]] = []
        self.terms: list[Term] = []

    def add(self, path: str, limits: Limits) -> None:
        known = self.paths.get(path)
        self.paths[path] = limits if known is None else known.intersection(limits)

    def with_branch(self, branch: Conditions) -> Conditions:
        """Return the limits of the matches of one branch of an $or."""
        both = Conditions(self.origin)
        both.paths, both.exact = dict(self.paths), False
        for path, limits in branch.paths.items():
            both.add(path, limits)
        return both

    def names(self) -> set[str]:
        """Return the keys of the filter, including those in its $and and $or."""
        nested = (branch.names() for branches in self.alternatives for branch in branches)
        return {name for name, _, _ in self.terms}.union(*nested)

    def constants(self) -> dict[str, Any]:
        """Return the paths that are constrained to a single value, with that value."""
        return {
            path: limits.equal[0]
            for path, limits in self.paths.items()
            if limits.equal is not None and len(limits.equal) == 1
        }


def conditions_of(filter: Mapping[str, Any], origin: Origin = ()) -> Conditions:
    """Extract the conditions of a validated filter."""
    found = Conditions(origin)
    _collect(filter, origin, found)
    return found


def has_document_operator(filter: Mapping[str, Any]) -> bool:
    """Whether a validated filter has a document-level operator, such as $expr."""
    return any(
        name in DOCUMENT_OPERATORS
        or name == "$comment"
        or (name in BRANCHES and any(map(has_document_operator, condition)))
        for name, condition in filter.items()
    )


def has_position(path: str) -> bool:
    """Whether a path component may be a list position.

    An index then holds only the value at that position, whereas a filter for null also matches
    other elements that lack the field.
    """
    return "." in path and any(part.isdigit() for part in path.split(".")[1:])


def _collect(filter: Mapping[str, Any], origin: Origin, found: Conditions) -> None:
    for name, condition in filter.items():
        if name == "$and":
            for at, each in enumerate(condition):
                _collect(each, (*origin, name, at), found)
            continue
        found.terms.append((name, condition, origin != found.origin))
        if name == "$or":
            found.alternatives.append(
                [conditions_of(each, (*origin, name, at)) for at, each in enumerate(condition)]
            )
        elif name == "$expr":
            found.exact = False
            _collect_expression(condition, found)
        elif name.startswith("$"):
            found.exact = False
        else:
            limits = _limits_of(condition, (*origin, name))
            if limits.equal and None in limits.equal and has_position(name):
                limits = _UNUSABLE
            found.add(name, limits)
            if _has_operators(condition) and "$elemMatch" in condition:
                _collect_element(
                    name, condition["$elemMatch"], (*origin, name, "$elemMatch"), found
                )


def _collect_element(path: str, spec: Mapping[str, Any], origin: Origin, found: Conditions) -> None:
    """Collect the limits that an $elemMatch puts on a list's elements, or on their fields."""
    if all(name.startswith("$") for name in spec):
        comparisons = {name: each for name, each in spec.items() if name in _COMPARISONS}
        parts = [(path, comparisons, origin)] if comparisons else []
    else:
        parts = [
            (f"{path}.{name}", each, (*origin, name))
            for name, each in spec.items()
            if not name.startswith("$")
        ]
    for inner, condition, at in parts:
        limits = _limits_of(condition, at)._with(False)
        if limits.usable and None not in (limits.equal or ()) and not has_position(inner):
            limits.together |= inner == path
            found.add(inner, limits)


_FLIPPED = {"$eq": "$eq", "$gt": "$lt", "$gte": "$lte", "$lt": "$gt", "$lte": "$gte"}
_COMPARISONS = {*_FLIPPED, "$in"}


def _collect_expression(spec: Any, found: Conditions) -> None:
    """Collect the field-to-constant comparisons that must hold for an $expr to be true."""
    if not isinstance(spec, Mapping) or len(spec) != 1:
        return
    [(operator, sides)] = spec.items()
    if not isinstance(sides, (list, tuple)):
        return
    if operator == "$and":
        for each in sides:
            _collect_expression(each, found)
    elif operator in _FLIPPED and len(sides) == 2:
        left, right = map(operand_of, sides)
        if left is not None and right is not None and left[0] is not right[0]:
            if right[0]:
                left, right, operator = right, left, _FLIPPED[operator]
            _add_comparison(left[1], operator, right[1], found)


def _add_comparison(path: str, operator: str, value: Any, found: Conditions) -> None:
    if value is None or value != value or not _is_scalar(value):
        return
    if operator == "$eq":
        found.add(path, Limits(equal=[value], exact=False))
    elif path != "_id":
        bound = Bound(value, operator.endswith("e"))
        low, high = (bound, None) if operator.startswith("$gt") else (None, bound)
        found.add(path, Limits(low=low, high=high, exact=False, all_types=True))


def _is_scalar(value: Any) -> bool:
    return isinstance(value, _SCALARS) or is_decimal(value)


def _has_operators(condition: Any) -> bool:
    return isinstance(condition, Mapping) and any(
        isinstance(key, str) and key.startswith("$") for key in condition
    )


def _limits_of(condition: Any, origin: Origin) -> Limits:
    if isinstance(condition, re.Pattern):
        return _prefix_of(condition, origin)
    if not _has_operators(condition):
        return _one_of([condition], origin)
    limits = Limits()
    for operator, argument in condition.items():
        one = _limits_of_operator(operator, argument, condition, (*origin, operator))
        limits = limits.intersection(one)
    return limits


def _limits_of_operator(
    operator: str, argument: Any, condition: Mapping[str, Any], origin: Origin
) -> Limits:
    if operator == "$eq":
        return _one_of([argument], origin)
    if operator == "$in":
        return _one_of(list(argument), origin)
    if operator in _FLIPPED:
        return _range_of(operator, argument, origin)
    if operator == "$regex" and "$options" not in condition:
        return _prefix_of(argument, origin)
    if operator == "$all" and argument:
        return _one_of([argument[0]], (*origin, 0))._with(False)
    return _UNUSABLE


def _one_of(values: list[Any], origin: Origin) -> Limits:
    """Return the limits for a set of scalars. Other values are left to the filter: lists match
    either as a whole or by element, and objects match regardless of field order.
    """
    if all(map(_is_scalar, values)):
        return Limits(equal=values, origin=origin)
    return _UNUSABLE


def _range_of(operator: str, argument: Any, origin: Origin) -> Limits:
    if argument is None or not _is_scalar(argument) or argument != argument:
        return _UNUSABLE
    bound = Bound(argument, operator.endswith("e"), origin)
    if operator.startswith("$gt"):
        return Limits(low=bound)
    return Limits(high=bound)  # the range excludes NaN, as the filter does


def _prefix_of(pattern: str | re.Pattern[str], origin: Origin) -> Limits:
    """Return the range for a pattern that starts with ^ and a literal prefix."""
    prefix = pattern_prefix(pattern)
    after = after_prefix(prefix)
    if after is None:
        return _UNUSABLE
    low, high = Bound(prefix, True), Bound(after, False)
    return Limits(low=low, high=high, exact=False, origin=origin, together=True)


def after_prefix(prefix: str) -> str | None:
    """Return the smallest string, in code point order, above all strings with this prefix."""
    while prefix:
        code = ord(prefix[-1])
        if code < _LAST_CODE_POINT:
            return prefix[:-1] + chr(0xE000 if code == 0xD7FF else code + 1)
        prefix = prefix[:-1]
    return None
