"""Regular expressions. The syntax is that of the `regex` package."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter_arguments import pattern_finder, pattern_parts
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import Fields, fail, is_nullish, kind_of

Finder = Callable[[str, int], Any]


def _finder(place: str, pattern: Any, options: Any) -> Finder:
    """Return a function that searches a string for the pattern, starting at a position."""
    if isinstance(pattern, re.Pattern) and pattern.flags & (re.I | re.M | re.S | re.X) and options:
        fail(place, "options stand in the pattern already")
    try:
        text, flags = pattern_parts(pattern, None if is_nullish(options) else options)
        return pattern_finder(text, flags, place)
    except QueryError as error:
        fail(place, f"regex: {error}")


def _nothing_in(place: str, input: Any, regex: Any) -> bool:
    if is_nullish(input) or is_nullish(regex):
        return True
    if not isinstance(input, str):
        fail(place, f"input: wants a string, not {kind_of(input)}")
    return False


def _described(match: Any) -> Fields:
    return {"match": match[0], "idx": match.start(), "captures": list(match.groups())}


@operator("$regexMatch", named=True, nulls=False)
def matches(place: str, input: Any, regex: Any, options: Any = None) -> bool:
    """Whether the string matches the pattern; false for null. Options: i m s x."""
    if _nothing_in(place, input, regex):
        return False
    return _finder(place, regex, options)(input, 0) is not None


@operator("$regexFind", named=True, nulls=False)
def find(place: str, input: Any, regex: Any, options: Any = None) -> Any:
    """{match, idx, captures} of the first match, or null."""
    if _nothing_in(place, input, regex):
        return None
    found = _finder(place, regex, options)(input, 0)
    return None if found is None else _described(found)


@operator("$regexFindAll", named=True, nulls=False)
def find_all(place: str, input: Any, regex: Any, options: Any = None) -> list[Fields]:
    """A list of {match, idx, captures} for all matches."""
    if _nothing_in(place, input, regex):
        return []
    finder, made, at = _finder(place, regex, options), [], 0
    while at < max(len(input), 1) and (found := finder(input, at)) is not None:
        made.append(_described(found))
        at = found.end() + (found.end() == found.start())
    return made
