"""Regular expressions. The syntax is that of the `regex` package. `options` can contain `i m s
x`.
"""

import re
from collections.abc import Callable
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter_arguments import pattern_finder, pattern_parts
from velocity._core.limits import check
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import Fields, fail, is_nullish, kind_of

Finder = Callable[[str, int], Any]


def _finder(location: str, pattern: Any, options: Any) -> Finder:
    """Return a function that searches a string for the pattern, starting at a position."""
    if isinstance(pattern, re.Pattern) and pattern.flags & (re.I | re.M | re.S | re.X) and options:
        fail(location, "options cannot be combined with a compiled pattern that has flags")
    try:
        text, flags = pattern_parts(pattern, None if is_nullish(options) else options)
        return pattern_finder(text, flags, location)
    except QueryError as error:
        fail(location, f"regex: {error}")


def _has_null_argument(location: str, input: Any, regex: Any) -> bool:
    if is_nullish(input) or is_nullish(regex):
        return True
    if not isinstance(input, str):
        fail(location, f"input must be a string, got {kind_of(input)}")
    return False


def _match_result(match: Any) -> Fields:
    return {"match": match[0], "idx": match.start(), "captures": list(match.groups())}


@operator("$regexMatch", named=True, nulls=False)
def matches(location: str, input: Any, regex: Any, options: Any = None) -> bool:
    """Whether the pattern matches. False for `None`."""
    if _has_null_argument(location, input, regex):
        return False
    return _finder(location, regex, options)(input, 0) is not None


@operator("$regexFind", named=True, nulls=False)
def find(location: str, input: Any, regex: Any, options: Any = None) -> Any:
    """`{match, idx, captures}` of the first match, or `None`."""
    if _has_null_argument(location, input, regex):
        return None
    found = _finder(location, regex, options)(input, 0)
    return None if found is None else _match_result(found)


@operator("$regexFindAll", named=True, nulls=False)
def find_all(location: str, input: Any, regex: Any, options: Any = None) -> list[Fields]:
    """A list of all matches."""
    if _has_null_argument(location, input, regex):
        return []
    finder, made, at = _finder(location, regex, options), [], 0
    while at < max(len(input), 1) and (found := finder(input, at)) is not None:
        check()
        made.append(_match_result(found))
        at = found.end() + (found.end() == found.start())
    return made
