"""Extracts equality and range conditions per path from a filter, for the planner.

Only conditions that an index can serve are extracted; `exact` is true if they are equivalent to the
filter. The filter has already been validated (filter.pyx), so nothing is rejected here.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from velocity._core.filter_arguments import DOCUMENT_OPERATORS, operand_of
from velocity.py.language.arguments import BRANCHES

_SPECIAL = set("\\.^$*+?{}[]|()")
_QUANTIFIERS = set("*?{")
_SCALARS = (type(None), bool, int, float, str, bytes, datetime)
_LAST_CODE_POINT = 0x10FFFF
_POSITION = re.compile(r"\.\d+(?:\.|$)")


@dataclass(frozen=True)
class Bound:
    """One end of a range, inclusive if `included`."""

    value: Any
    included: bool


@dataclass
class Limits:
    """The constraint on one path: a set of values (`equal`), or a range."""

    equal: list[Any] | None = None
    low: Bound | None = None
    high: Bound | None = None
    exact: bool = True
    all_types: bool = False  # $expr bounds: they span types, and lists are not expanded

    def intersect(self, other: Limits) -> None:
        """Intersect with `other`, in place. Clears `exact` if the result is only approximate."""
        if self.bounded and other.bounded and self.all_types is not other.all_types:
            if self.all_types:
                self.low, self.high, self.all_types = other.low, other.high, False
            self.exact = False
            return
        if self.equal is None and other.equal is not None:
            self.equal = other.equal
            self.exact = self.exact and other.exact and not self.bounded
            self.low = self.high = None
            return
        self.all_types |= other.all_types
        clash = other.equal is not None or (self.equal is not None and other.bounded)
        if self.equal is None:
            clash |= bool((self.low and other.low) or (self.high and other.high))
            self.low = self.low or other.low
            self.high = self.high or other.high
        self.exact = self.exact and other.exact and not clash

    @property
    def bounded(self) -> bool:
        return self.low is not None or self.high is not None

    @property
    def usable(self) -> bool:
        return self.equal is not None or self.bounded


class Term(NamedTuple):
    """One key of a filter with its condition. `nested` is true inside $and."""

    name: str
    condition: Any
    nested: bool


@dataclass
class Conditions:
    """The planner's view of a filter: limits per path, which must all hold, and the branches of
    each $or. `exact` is false if the filter has other conditions too. `terms` is the entire filter.
    """

    paths: dict[str, Limits] = field(default_factory=dict)
    alternatives: list[list[Conditions]] = field(default_factory=list)
    exact: bool = True
    terms: list[Term] = field(default_factory=list)

    def all_exact(self) -> bool:
        return (
            self.exact
            and not self.alternatives
            and all(limits.exact and limits.usable for limits in self.paths.values())
        )

    def constants(self) -> dict[str, Any]:
        """Return the paths that are constrained to a single value, with that value."""
        return {
            path: limits.equal[0]
            for path, limits in self.paths.items()
            if limits.equal is not None and len(limits.equal) == 1
        }


def conditions_of(filter: Mapping[str, Any]) -> Conditions:
    """Extract the conditions of a validated filter."""
    found = Conditions()
    _collect(filter, found)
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
    return _POSITION.search(path) is not None


def _collect(filter: Mapping[str, Any], found: Conditions, nested: bool = False) -> None:
    for name, condition in filter.items():
        if name == "$and":
            for each in condition:
                _collect(each, found, True)
            continue
        found.terms.append(Term(name, condition, nested))
        if name == "$or":
            found.alternatives.append([conditions_of(each) for each in condition])
        elif name == "$expr":
            found.exact = False
            _collect_expression(condition, found)
        elif name.startswith("$"):
            found.exact = False
        else:
            limits = _limits_of(condition)
            if limits.equal and None in limits.equal and has_position(name):
                limits = Limits(exact=False)
            _add(found, name, limits)


def _add(found: Conditions, path: str, limits: Limits) -> None:
    if path in found.paths:
        found.paths[path].intersect(limits)
    else:
        found.paths[path] = limits


_FLIPPED = {"$eq": "$eq", "$gt": "$lt", "$gte": "$lte", "$lt": "$gt", "$lte": "$gte"}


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
    if value is None or value != value or not isinstance(value, _SCALARS):
        return
    if operator == "$eq":
        _add(found, path, Limits(equal=[value], exact=False))
    elif path != "_id":
        bound = Bound(value, operator.endswith("e"))
        low, high = (bound, None) if operator.startswith("$gt") else (None, bound)
        _add(found, path, Limits(low=low, high=high, exact=False, all_types=True))


def _limits_of(condition: Any) -> Limits:
    if not isinstance(condition, Mapping) or not any(
        isinstance(key, str) and key.startswith("$") for key in condition
    ):
        return _one_of([condition])
    limits: Limits | None = None
    for operator, argument in condition.items():
        one = _limits_of_operator(operator, argument, condition)
        if limits is None:
            limits = one
        else:
            limits.intersect(one)
    return limits if limits is not None else Limits(exact=False)


def _limits_of_operator(operator: str, argument: Any, condition: Mapping[str, Any]) -> Limits:
    if operator == "$eq":
        return _one_of([argument])
    if operator == "$in":
        return _one_of(list(argument))
    if operator in ("$gt", "$gte", "$lt", "$lte"):
        return _range_of(operator, argument)
    if operator == "$regex" and isinstance(argument, str) and "$options" not in condition:
        return _prefix_of(argument)
    return Limits(exact=False)


def _one_of(values: list[Any]) -> Limits:
    """Return the limits for a set of scalars. Other values are left to the filter: lists match
    either as a whole or by element, and objects match regardless of field order.
    """
    if all(isinstance(value, _SCALARS) for value in values):
        return Limits(equal=values)
    return Limits(exact=False)


def _range_of(operator: str, argument: Any) -> Limits:
    if argument is None or not isinstance(argument, _SCALARS) or argument != argument:
        return Limits(exact=False)
    bound = Bound(argument, operator.endswith("e"))
    if operator.startswith("$gt"):
        return Limits(low=bound)
    return Limits(high=bound)  # the range excludes NaN, as the filter does


def _prefix_of(pattern: str) -> Limits:
    """Return the range for a pattern that starts with ^ and a literal prefix."""
    if not pattern.startswith("^") or "|" in pattern:
        return Limits(exact=False)
    literals: list[str] = []
    rest = iter(pattern[1:])
    for character in rest:
        if character == "\\":
            character = next(rest, "")
            if not character or character.isalnum():
                break  # a character class or a backreference
        elif character in _SPECIAL:
            if character in _QUANTIFIERS:
                del literals[-1:]
            break
        literals.append(character)
    prefix = "".join(literals)
    after = _after_prefix(prefix)
    if not prefix or after is None:
        return Limits(exact=False)
    return Limits(low=Bound(prefix, True), high=Bound(after, False), exact=False)


def _after_prefix(prefix: str) -> str | None:
    """Return the smallest string, in code point order, above all strings with this prefix."""
    while prefix:
        code = ord(prefix[-1])
        if code < _LAST_CODE_POINT:
            return prefix[:-1] + chr(0xE000 if code == 0xD7FF else code + 1)
        prefix = prefix[:-1]
    return None
