"""Strings. Positions are zero-based. They count code points for operators whose names end in CP,
and UTF-8 bytes for the others.
"""

from __future__ import annotations

import math
from datetime import datetime
from typing import Any

from velocity.py.language.expressions.conversions import number_text, time_text
from velocity.py.language.expressions.lists import whole
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import MISSING, fail, is_nullish, kind_of
from velocity.py.values.ordering import is_number

# The characters that $trim removes by default: whitespace and the null character.
_WHITE = (
    "\0 \t\n\v\f\r\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
)


def checked_text(place: str, value: Any) -> str:
    if not isinstance(value, str):
        fail(place, f"wants strings, not {kind_of(value)}")
    return value


def _as_text(place: str, value: Any) -> str:
    """Coerce to a string. Numbers and datetimes are formatted; null becomes ""."""
    if is_nullish(value):
        return ""
    if is_number(value):
        return number_text(value)
    return time_text(value) if isinstance(value, datetime) else checked_text(place, value)


@operator("$concat")
def concatenate(place: str, *values: Any) -> Any:
    """Concatenates strings."""
    return "".join([checked_text(place, value) for value in values])


@operator("$toLower", nulls=False)
def lower(place: str, value: Any) -> str:
    """Converts ASCII letters to lowercase. Null becomes an empty string."""
    text = _as_text(place, value)
    return text.lower() if text.isascii() else "".join(c.lower() if c < "\x80" else c for c in text)


@operator("$toUpper", nulls=False)
def upper(place: str, value: Any) -> str:
    """Converts ASCII letters to uppercase. Null becomes an empty string."""
    text = _as_text(place, value)
    return text.upper() if text.isascii() else "".join(c.upper() if c < "\x80" else c for c in text)


@operator("$strcasecmp", nulls=False)
def compare_letters(place: str, first: Any, second: Any) -> int:
    """Compares two strings, ignoring the case of ASCII letters: -1, 0 or 1."""
    a, b = upper(place, first).encode(), upper(place, second).encode()
    return int(a > b) - int(a < b)


@operator("$strLenCP", nulls=False)
def characters(place: str, value: Any) -> int:
    """The length in code points."""
    return len(checked_text(place, value))


@operator("$strLenBytes", nulls=False)
def size(place: str, value: Any) -> int:
    """The length in bytes."""
    return len(checked_text(place, value).encode())


@operator("$substrCP", nulls=False)
def part(place: str, value: Any, start: Any, count: Any) -> str:
    """`count` code points starting at `start`."""
    start, count = whole(place, start, "start", 0), whole(place, count, "count", 0)
    return _as_text(place, value)[start : start + count]


def _cut(number: Any) -> Any:
    return math.modf(number)[1] if isinstance(number, float) else number


@operator("$substrBytes", nulls=False)
def part_of_bytes(place: str, value: Any, start: Any, count: Any) -> str:
    """`count` bytes starting at `start`, or the rest if `count` is negative. Splitting a character
    is an error.
    """
    start, count = whole(place, _cut(start), "start"), whole(place, _cut(count), "count")
    data = _as_text(place, value).encode()
    if start < 0:
        return ""
    try:
        return data[start : len(data) if count < 0 else start + count].decode()
    except UnicodeDecodeError:
        fail(place, f"start {start} and count {count} cut a character in two")


@operator("$substr", nulls=False)
def part_of_old(place: str, value: Any, start: Any, count: Any) -> str:
    """A synonym for $substrBytes."""
    return str(part_of_bytes(place, value, start, count))


def _found_at(place: str, text: Any, wanted: Any, start: Any, end: Any) -> Any:
    start = whole(place, start, "start", 0)
    stop = len(text) if end is MISSING else min(whole(place, end, "end", 0), len(text))
    return text.find(wanted, start, stop) if start <= stop else -1


@operator("$indexOfCP", nulls=False)
def index_of(place: str, text: Any, part: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """The code point index of the first occurrence between `start` and `end`, or -1."""
    if is_nullish(text):
        return None
    return _found_at(place, checked_text(place, text), checked_text(place, part), start, end)


@operator("$indexOfBytes", nulls=False)
def index_of_bytes(place: str, text: Any, part: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """The byte index of the first occurrence between `start` and `end`, or -1."""
    if is_nullish(text):
        return None
    data, wanted = checked_text(place, text).encode(), checked_text(place, part).encode()
    return _found_at(place, data, wanted, start, end)


@operator("$split")
def split(place: str, text: Any, separator: Any) -> Any:
    """Splits a string at a separator."""
    if not checked_text(place, separator):
        fail(place, "wants a separator that is not empty")
    return checked_text(place, text).split(separator)


@operator("$trim", named=True)
def trim(place: str, input: Any, chars: Any = _WHITE) -> str:
    """Removes whitespace, or the characters in `chars`, from both ends."""
    return checked_text(place, input).strip(checked_text(place, chars))


@operator("$ltrim", named=True)
def trim_left(place: str, input: Any, chars: Any = _WHITE) -> str:
    """Like $trim, at the start only."""
    return checked_text(place, input).lstrip(checked_text(place, chars))


@operator("$rtrim", named=True)
def trim_right(place: str, input: Any, chars: Any = _WHITE) -> str:
    """Like $trim, at the end only."""
    return checked_text(place, input).rstrip(checked_text(place, chars))


def _replaced(place: str, given: tuple[Any, Any, Any], count: int) -> str | None:
    """Replace occurrences. A non-string argument is an error even if another one is null."""
    texts = [checked_text(place, each) for each in given if not is_nullish(each)]
    return texts[0].replace(texts[1], texts[2], count) if len(texts) == len(given) else None


@operator("$replaceOne", named=True, nulls=False)
def replace_one(place: str, input: Any, find: Any, replacement: Any) -> str | None:
    """Replaces the first occurrence of `find`."""
    return _replaced(place, (input, find, replacement), 1)


@operator("$replaceAll", named=True, nulls=False)
def replace_all(place: str, input: Any, find: Any, replacement: Any) -> str | None:
    """Replaces all occurrences of `find`."""
    return _replaced(place, (input, find, replacement), -1)
