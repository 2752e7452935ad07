"""Strings. Positions start at 0. Operators ending in `CP` count code points, the others UTF-8
bytes.
"""

import math
from datetime import date
from decimal import Decimal
from typing import Any

from velocity.py.language.decimal_math import is_numeric
from velocity.py.language.expressions.conversions import number_text, time_text
from velocity.py.language.expressions.lists import checked_integer
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import MISSING, fail, is_nullish, kind_of

# The characters that $trim removes by default: whitespace and the null character.
_WHITESPACE = (
    "\0 \t\n\v\f\r\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
)


def checked_text(location: str, value: Any) -> str:
    if not isinstance(value, str):
        fail(location, f"expected a string, got {kind_of(value)}")
    return value


def _as_text(location: str, value: Any) -> str:
    """Coerce to a string. Numbers and datetimes are formatted; null becomes ""."""
    if is_nullish(value):
        return ""
    if is_numeric(value):
        return number_text(value)
    return time_text(value) if isinstance(value, date) else checked_text(location, value)


@operator("$concat")
def concatenate(location: str, *values: Any) -> Any:
    """Concatenation."""
    return "".join([checked_text(location, value) for value in values])


@operator("$toLower", nulls=False)
def lower(location: str, value: Any) -> str:
    """Converts ASCII letters only. `None` becomes `""`."""
    text = _as_text(location, value)
    return text.lower() if text.isascii() else "".join(c.lower() if c < "\x80" else c for c in text)


@operator("$toUpper", nulls=False)
def upper(location: str, value: Any) -> str:
    """Converts ASCII letters only. `None` becomes `""`."""
    text = _as_text(location, value)
    return text.upper() if text.isascii() else "".join(c.upper() if c < "\x80" else c for c in text)


@operator("$strcasecmp", nulls=False)
def compare_letters(location: str, first: Any, second: Any) -> int:
    """-1, 0 or 1, ignoring ASCII case."""
    a, b = upper(location, first).encode(), upper(location, second).encode()
    return int(a > b) - int(a < b)


@operator("$strLenCP", nulls=False)
def characters(location: str, value: Any) -> int:
    """Length."""
    return len(checked_text(location, value))


@operator("$strLenBytes", nulls=False)
def size(location: str, value: Any) -> int:
    """Length."""
    return len(checked_text(location, value).encode())


@operator("$substrCP", nulls=False)
def part(location: str, value: Any, start: Any, count: Any) -> str:
    """Substring."""
    start, count = (
        checked_integer(location, start, "start", 0),
        checked_integer(location, count, "count", 0),
    )
    return _as_text(location, value)[start : start + count]


def _cut(number: Any) -> Any:
    if isinstance(number, Decimal):
        return int(number)
    return math.modf(number)[1] if isinstance(number, float) else number


@operator("$substrBytes", nulls=False)
def part_of_bytes(location: str, value: Any, start: Any, count: Any) -> str:
    """Substring, to the end if `count` is negative. Cannot split a character."""
    start, count = (
        checked_integer(location, _cut(start), "start"),
        checked_integer(location, _cut(count), "count"),
    )
    data = _as_text(location, value).encode()
    if start < 0:
        return ""
    try:
        return data[start : len(data) if count < 0 else start + count].decode()
    except UnicodeDecodeError:
        fail(location, f"start {start} and count {count} split a UTF-8 character. Use $substrCP")


@operator("$substr", nulls=False)
def part_of_old(location: str, value: Any, start: Any, count: Any) -> str:
    """Substring, to the end if `count` is negative. Cannot split a character."""
    return str(part_of_bytes(location, value, start, count))


def _found_at(location: str, text: Any, needle: Any, start: Any, end: Any) -> Any:
    start = checked_integer(location, start, "start", 0)
    stop = len(text) if end is MISSING else min(checked_integer(location, end, "end", 0), len(text))
    return text.find(needle, start, stop) if start <= stop else -1


@operator("$indexOfCP", nulls=False)
def index_of(location: str, text: Any, part: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """First index of `part`, or -1."""
    if is_nullish(text):
        return None
    return _found_at(
        location, checked_text(location, text), checked_text(location, part), start, end
    )


@operator("$indexOfBytes", nulls=False)
def index_of_bytes(location: str, text: Any, part: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """First index of `part`, or -1."""
    if is_nullish(text):
        return None
    data, needle = checked_text(location, text).encode(), checked_text(location, part).encode()
    return _found_at(location, data, needle, start, end)


@operator("$split")
def split(location: str, text: Any, separator: Any) -> Any:
    """Splits into a list."""
    if not checked_text(location, separator):
        fail(location, "separator must not be empty")
    return checked_text(location, text).split(separator)


@operator("$trim", named=True)
def trim(location: str, input: Any, chars: Any = _WHITESPACE) -> str:
    """Strips whitespace or `chars`."""
    return checked_text(location, input).strip(checked_text(location, chars))


@operator("$ltrim", named=True)
def trim_left(location: str, input: Any, chars: Any = _WHITESPACE) -> str:
    """Strips whitespace or `chars`."""
    return checked_text(location, input).lstrip(checked_text(location, chars))


@operator("$rtrim", named=True)
def trim_right(location: str, input: Any, chars: Any = _WHITESPACE) -> str:
    """Strips whitespace or `chars`."""
    return checked_text(location, input).rstrip(checked_text(location, chars))


def _replaced(location: str, given: tuple[Any, Any, Any], count: int) -> str | None:
    """Replace occurrences. A non-string argument is an error even if another one is null."""
    texts = [checked_text(location, each) for each in given if not is_nullish(each)]
    return texts[0].replace(texts[1], texts[2], count) if len(texts) == len(given) else None


@operator("$replaceOne", named=True, nulls=False)
def replace_one(location: str, input: Any, find: Any, replacement: Any) -> str | None:
    """Replaces a substring."""
    return _replaced(location, (input, find, replacement), 1)


@operator("$replaceAll", named=True, nulls=False)
def replace_all(location: str, input: Any, find: Any, replacement: Any) -> str | None:
    """Replaces a substring."""
    return _replaced(location, (input, find, replacement), -1)
