"""Strings: their parts, their size and their case. Positions count from 0, in characters for
operators whose names end in CP, in bytes of UTF-8 for the others."""

from __future__ import annotations

import math
from datetime import datetime
from typing import Any

from velocity.py.language.expressions.conversions import number_text, time_text
from velocity.py.language.expressions.lists import whole
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import MISSING, fail, is_nullish, kind_of
from velocity.py.values.ordering import is_number

# What $trim takes off by itself: white space and the null character.
_WHITE = (
    "\0 \t\n\v\f\r\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
)


def checked_text(place: str, value: Any) -> str:
    if not isinstance(value, str):
        fail(place, f"wants strings, not {kind_of(value)}")
    return value


def _as_text(place: str, value: Any) -> str:
    """A string; numbers and times are written as one, and null as an empty one."""
    if is_nullish(value):
        return ""
    if is_number(value):
        return number_text(value)
    return time_text(value) if isinstance(value, datetime) else checked_text(place, value)


@operator("$concat")
def concatenate(place: str, *values: Any) -> Any:
    """One string of all."""
    return "".join([checked_text(place, value) for value in values])


@operator("$toLower", nulls=False)
def lower(place: str, value: Any) -> str:
    """With small letters; only those of ASCII change. Null gives an empty string."""
    text = _as_text(place, value)
    return text.lower() if text.isascii() else "".join(c.lower() if c < "\x80" else c for c in text)


@operator("$toUpper", nulls=False)
def upper(place: str, value: Any) -> str:
    """With capital letters; only those of ASCII change. Null gives an empty string."""
    text = _as_text(place, value)
    return text.upper() if text.isascii() else "".join(c.upper() if c < "\x80" else c for c in text)


@operator("$strcasecmp", nulls=False)
def compare_letters(place: str, first: Any, second: Any) -> int:
    """-1, 0 or 1: the order of two strings, whatever the case of letters of ASCII."""
    a, b = upper(place, first).encode(), upper(place, second).encode()
    return int(a > b) - int(a < b)


@operator("$strLenCP", nulls=False)
def characters(place: str, value: Any) -> int:
    """How many characters it has."""
    return len(checked_text(place, value))


@operator("$strLenBytes", nulls=False)
def size(place: str, value: Any) -> int:
    """How many bytes it has."""
    return len(checked_text(place, value).encode())


@operator("$substrCP", nulls=False)
def part(place: str, value: Any, start: Any, count: Any) -> str:
    """So many characters from a position on."""
    start, count = whole(place, start, "start", 0), whole(place, count, "count", 0)
    return _as_text(place, value)[start : start + count]


def _cut(number: Any) -> Any:
    return math.modf(number)[1] if isinstance(number, float) else number


@operator("$substrBytes", nulls=False)
def part_of_bytes(place: str, value: Any, start: Any, count: Any) -> str:
    """So many bytes from a position on, to the end with a count below 0. It is an error to cut a
    character in two."""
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
    """The same as $substrBytes."""
    return str(part_of_bytes(place, value, start, count))


def _found_at(place: str, text: Any, wanted: Any, start: Any, end: Any) -> Any:
    start = whole(place, start, "start", 0)
    stop = len(text) if end is MISSING else min(whole(place, end, "end", 0), len(text))
    return text.find(wanted, start, stop) if start <= stop else -1


@operator("$indexOfCP", nulls=False)
def index_of(place: str, text: Any, part: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """The first character at which the part is found from `start` to `end`, or -1."""
    if is_nullish(text):
        return None
    return _found_at(place, checked_text(place, text), checked_text(place, part), start, end)


@operator("$indexOfBytes", nulls=False)
def index_of_bytes(place: str, text: Any, part: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """The first byte at which the part is found from `start` to `end`, or -1."""
    if is_nullish(text):
        return None
    data, wanted = checked_text(place, text).encode(), checked_text(place, part).encode()
    return _found_at(place, data, wanted, start, end)


@operator("$split")
def split(place: str, text: Any, separator: Any) -> Any:
    """A list of the parts between the separators."""
    if not checked_text(place, separator):
        fail(place, "wants a separator that is not empty")
    return checked_text(place, text).split(separator)


@operator("$trim", named=True)
def trim(place: str, input: Any, chars: Any = _WHITE) -> str:
    """Without white space at both ends, or without any of the characters in `chars`."""
    return checked_text(place, input).strip(checked_text(place, chars))


@operator("$ltrim", named=True)
def trim_left(place: str, input: Any, chars: Any = _WHITE) -> str:
    """The same at the beginning only."""
    return checked_text(place, input).lstrip(checked_text(place, chars))


@operator("$rtrim", named=True)
def trim_right(place: str, input: Any, chars: Any = _WHITE) -> str:
    """The same at the end only."""
    return checked_text(place, input).rstrip(checked_text(place, chars))


def _replaced(place: str, given: tuple[Any, Any, Any], count: int) -> str | None:
    """What is no string is refused, also beside a null."""
    texts = [checked_text(place, each) for each in given if not is_nullish(each)]
    return texts[0].replace(texts[1], texts[2], count) if len(texts) == len(given) else None


@operator("$replaceOne", named=True, nulls=False)
def replace_one(place: str, input: Any, find: Any, replacement: Any) -> str | None:
    """With the first place at which `find` stands replaced."""
    return _replaced(place, (input, find, replacement), 1)


@operator("$replaceAll", named=True, nulls=False)
def replace_all(place: str, input: Any, find: Any, replacement: Any) -> str | None:
    """With all places at which `find` stands replaced."""
    return _replaced(place, (input, find, replacement), -1)
