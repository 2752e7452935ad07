"""Checks the arguments of filter operators, once, when a filter is compiled."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from importlib import import_module
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.interrupts import reraise_interrupt

OPERATORS = (
    "$eq $ne $gt $gte $lt $lte $in $nin $exists $type $regex $options $mod $not $all $elemMatch "
    "$size $bitsAllSet $bitsAnySet $bitsAllClear $bitsAnyClear"
)
BITS = {  # name: whether one of the bits is enough, and whether they are to be set
    "$bitsAllSet": (False, True),
    "$bitsAnySet": (True, True),
    "$bitsAllClear": (False, False),
    "$bitsAnyClear": (True, False),
}
BIT_MAX = 1 << 20  # position

# Operators on whole documents: each makes a function of the fields. The layers above add them.
DOCUMENT_OPERATORS: dict[str, Callable[[Any], Callable[[dict[str, Any]], Any]]] = {}

TEXT_SECONDS_MAX = 1.0  # that one pattern may take on one text
TEXT_STEPS_MAX = 100_000  # surely taken in much less than that
PATTERN_MAX = 100_000  # parts: 30 ms and 40 MB

# The kinds of value_parts.h, by every name and number that $type knows them by.
_NULL, _BOOL, _INT, _FLOAT, _TIME, _BYTES, _STRING, _LIST, _OBJECT = (1 << n for n in range(9))
_TYPES: dict[Any, int] = {
    "null": _NULL, "bool": _BOOL, "int": _INT, "long": _INT, "float": _FLOAT, "double": _FLOAT,
    "number": _INT | _FLOAT, "time": _TIME, "date": _TIME, "bytes": _BYTES, "binData": _BYTES,
    "string": _STRING, "array": _LIST, "object": _OBJECT,
    1: _FLOAT, 2: _STRING, 3: _OBJECT, 4: _LIST, 5: _BYTES, 8: _BOOL, 9: _TIME, 10: _NULL,
    16: _INT, 18: _INT,
}  # fmt: skip
_FLAGS = {"i": re.I, "m": re.M, "s": re.S, "x": re.X, "u": re.U}
_SPECIAL = re.compile(r"[.^$*+?{}\[\]\\|()]")
# A number of times, or one of what may be repeated, or a parenthesis.
_PART = re.compile(r"\{(\d+)(?:,\d*)?\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|.", re.S)


def kind_of(value: Any) -> str:
    return "None" if value is None else type(value).__name__


def operators_in(value: Mapping[Any, Any]) -> bool:
    """Whether an object holds operators instead of fields. Raises QueryError if it holds both."""
    named = [isinstance(key, str) and key.startswith("$") for key in value]
    if any(named) and not all(named):
        both = ", ".join(str(key) for key in value)
        raise QueryError(f"operators and fields in one object ({both:.100}): use $eq for an object")
    return any(named)


def type_bits(argument: Any) -> int:
    """The types that $type asks for, as bits."""
    wanted = argument if isinstance(argument, (list, tuple)) else [argument]
    if not wanted:
        raise QueryError("wants a type or a list of types, not an empty list")
    bits = 0
    for name in wanted:
        known = not isinstance(name, bool) and isinstance(name, (str, int, float))
        if not known or name not in _TYPES:
            names = " ".join(name for name in _TYPES if isinstance(name, str))
            raise QueryError(f"{name!r:.80} is no type; known: {names}")
        bits |= _TYPES[name]
    return bits


def integer_argument(value: Any, what: str) -> int:
    """A number cut to a whole one, of 64 bits."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise QueryError(f"{what} must be a number, not {kind_of(value)}")
    if value != value or not -(2**63) <= value < 2**63:
        raise QueryError(f"{what} must be a number that fits 64 bits")
    return int(value)


def size_argument(argument: Any) -> int:
    size = integer_argument(argument, "the size")
    if size != argument or size < 0:
        raise QueryError(f"the size must be a whole number, 0 or more, not {argument}")
    return size


def mod_argument(argument: Any) -> tuple[int, int]:
    """The divisor and the remainder of $mod."""
    if not isinstance(argument, (list, tuple)) or len(argument) != 2:
        raise QueryError("wants a list of two numbers, [divisor, remainder]")
    divisor = integer_argument(argument[0], "the divisor")
    if not divisor:
        raise QueryError("the divisor must not be 0")
    return divisor, integer_argument(argument[1], "the remainder")


def bits_argument(argument: Any) -> bytes:
    """The bits of $bitsAllSet and the like, least first: of a number, bytes or a list of
    positions."""
    if isinstance(argument, bytes):
        return argument
    if isinstance(argument, (list, tuple)):
        positions = [integer_argument(position, "a position") for position in argument]
        if any(not 0 <= position < BIT_MAX for position in positions):
            raise QueryError(f"positions must be 0 to {BIT_MAX - 1}, not {argument!r:.80}")
        mask = 0
        for position in positions:
            mask |= 1 << position
    else:
        mask = integer_argument(argument, "the bits")
        if mask != argument or mask < 0:
            raise QueryError(f"the bits must be a whole number, 0 or more, not {argument}")
    return mask.to_bytes((mask.bit_length() + 7) // 8, "little")


def operand_of(side: Any) -> tuple[bool, Any] | None:
    """A side of a comparison in an expression: whether it is a field, and its path or the value.
    None: something else."""
    if isinstance(side, str):
        if side.startswith("$$"):
            return None
        return (True, side[1:]) if side.startswith("$") else (False, side)
    if isinstance(side, Mapping) and list(side) == ["$literal"]:
        return False, side["$literal"]
    plain = side is None or isinstance(side, (bool, int, float, bytes, datetime))
    return (False, side) if plain else None


def truth(argument: Any) -> bool:
    if not isinstance(argument, (bool, int, float)):
        raise QueryError(f"wants True or False, not {kind_of(argument)}")
    return bool(argument)


# --- patterns ------------------------------------------------------------------------------------


def pattern_parts(pattern: Any, options: Any) -> tuple[str, int]:
    """A pattern's text and flags, from a str or a compiled one, and $options."""
    flags = 0
    if isinstance(pattern, re.Pattern):
        flags = pattern.flags & (re.I | re.M | re.S | re.X | re.A)
        pattern = pattern.pattern
    if not isinstance(pattern, str):
        raise QueryError(f"wants a pattern, as a str or compiled, not {kind_of(pattern)}")
    if options is not None:
        if not isinstance(options, str):
            raise QueryError(f"$options wants a str of i, m, s and x, not {kind_of(options)}")
        for letter in options:
            if letter not in _FLAGS:
                raise QueryError(f"$options: {letter!r} is no option; known: i, m, s, x")
            flags |= _FLAGS[letter]
    return pattern, flags


def literal_of(pattern: str, flags: int) -> tuple[bool, str] | None:
    """For a pattern that only asks for a literal text: whether it must be at the start, and the
    text."""
    if flags & (re.I | re.X):
        return None
    starts = pattern.startswith("^") and not flags & re.M
    text = pattern[1:].removesuffix(".*") if starts else pattern
    return None if _SPECIAL.search(text) else (starts, text)


def pattern_finder(pattern: str, flags: int, where: str) -> Callable[..., Any]:
    """A function that gives the first match in a text from a position on, or None. It raises
    QueryError when that takes too long; looking at the clock takes longer than most searches, so it
    does where it has to."""
    regex: Any = import_module("regex")  # not before it is needed: it takes a while

    if written_out(pattern) > PATTERN_MAX:
        raise QueryError(
            f"bad pattern {pattern!r:.100}: it has more than {PATTERN_MAX:,} parts when what is "
            "repeated a number of times is written out"
        )
    try:
        compiled = regex.compile(pattern, flags & ~re.A | (regex.A if flags & re.A else 0))
    except (regex.error, OverflowError, RecursionError) as error:
        raise QueryError(f"bad pattern {pattern!r:.100}: {error}") from None
    search = compiled.search
    quick = quick_length(pattern)

    def find(text: str, start: int = 0) -> Any:
        if len(text) <= quick:
            return search(text, start)
        try:
            return search(text, start, timeout=TEXT_SECONDS_MAX, concurrent=True)
        except MemoryError:  # (?R) alone
            raise QueryError(f"{where}: {pattern!r:.100} recurses without end") from None
        except TimeoutError as error:
            reraise_interrupt(error)
            raise QueryError(
                f"{where}: {pattern!r:.100} took longer than {TEXT_SECONDS_MAX:g} s on a "
                f"text of {len(text)} characters"
            ) from None

    return find


def written_out(pattern: str) -> int:
    """How many characters, sets and the like a pattern has when each {n} is written out. The time
    and memory to compile it depend on this number."""
    sizes, last = [0], 0  # of the open groups so far, and of the part before
    for part in _PART.finditer(pattern):
        if part[1]:
            times = int(part[1][:9])
            sizes[-1] += last * (times - 1)
            last *= times
        elif part[0] == "(":
            sizes.append(0)
        else:
            last = sizes.pop() if part[0] == ")" and len(sizes) > 1 else 1
            sizes[-1] += last
    return sum(sizes)


def quick_length(pattern: str) -> int:
    """The longest text on which a pattern is surely quick; -1: there is none.

    Without groups no repetition contains another one. So a search with n repetitions takes at
    most about length ** (n + 1) steps. Some characters, as in [*], are counted though they repeat
    nothing: then the answer is smaller than necessary.
    """
    repeats = sum(map(pattern.count, "*+{?"))
    if repeats and "(" in pattern:
        return -1
    return int(TEXT_STEPS_MAX ** (1 / (repeats + 1)))


def pattern_in(value: Any) -> tuple[Any, Any] | None:
    """The pattern and options of an element of $in or $all, if it is a pattern."""
    if isinstance(value, re.Pattern):
        return value, None
    if not isinstance(value, Mapping) or not operators_in(value):
        return None
    if "$regex" in value and not set(value) - {"$regex", "$options"}:
        return value["$regex"], value.get("$options")
    raise QueryError(f"{next(iter(value))}: no operator but $regex may stand here")


def listed(argument: Any) -> Iterable[Any]:
    if not isinstance(argument, (list, tuple)):
        raise QueryError(f"wants a list, not {kind_of(argument)}")
    return argument
