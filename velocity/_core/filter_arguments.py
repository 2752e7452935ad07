"""Checks the arguments of filter operators, once, when a filter is compiled."""

import re
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter_errors import ArgumentError, LocatedError, on_field
from velocity._core.foreign import is_decimal_or_date
from velocity._core.suggestions import similar, unknown_name_error

FIELD_OPERATORS = (
    "$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$in", "$nin", "$exists", "$type", "$regex",
    "$options", "$mod", "$not", "$all", "$elemMatch", "$size", "$bitsAllSet", "$bitsAnySet",
    "$bitsAllClear", "$bitsAnyClear",
)  # fmt: skip
BITS = {  # name: (any one bit suffices, the bits must be set)
    "$bitsAllSet": (False, True),
    "$bitsAnySet": (True, True),
    "$bitsAllClear": (False, False),
    "$bitsAnyClear": (True, False),
}
BIT_MAX = 1 << 20  # limit of bit positions
DOCUMENT_OPERATORS = ("$expr", "$jsonSchema", "$sampleRate")  # the Python layer compiles them

TEXT_SECONDS_MAX = 1.0  # for one pattern on one string
TEXT_STEPS_MAX = 100_000  # steps that certainly take much less than that
PATTERN_MAX = 100_000  # parts; compiling that many takes 30 ms and 40 MB

# The kinds of value/value_parts.h, under every name and number that $type accepts.
_NULL, _BOOL, _INT, _FLOAT, _TIME, _BYTES, _STRING, _LIST, _OBJECT = (1 << n for n in range(9))
_DECIMAL, _DATE, _NAIVE_TIME = (1 << n for n in range(9, 12))
_TYPES: dict[Any, int] = {
    "null": _NULL, "bool": _BOOL, "int": _INT, "long": _INT, "float": _FLOAT, "double": _FLOAT,
    "number": _INT | _FLOAT | _DECIMAL, "time": _TIME, "date": _TIME, "bytes": _BYTES,
    "binData": _BYTES, "string": _STRING, "array": _LIST, "object": _OBJECT,
    "decimal": _DECIMAL, "naive_date": _DATE, "naive_time": _NAIVE_TIME,
    1: _FLOAT, 2: _STRING, 3: _OBJECT, 4: _LIST, 5: _BYTES, 8: _BOOL, 9: _TIME, 10: _NULL,
    16: _INT, 18: _INT, 19: _DECIMAL,
}  # fmt: skip
_FLAGS = {"i": re.I, "m": re.M, "s": re.S, "x": re.X, "u": re.U}
_SPECIAL = r"[.^$*+?{}\[\]\\|()]"
# A repetition count, a repeatable atom, or a parenthesis.
_PART = r"(?s)\{(\d+)(?:,\d*)?\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|."


def kind_of(value: Any) -> str:
    return "None" if value is None else type(value).__name__


def operators_in(value: Mapping[Any, Any]) -> bool:
    """Return whether an object holds operators, not fields. Raises QueryError if it holds both."""
    named = [isinstance(key, str) and key.startswith("$") for key in value]
    if any(named) and not all(named):
        both = ", ".join(str(key) for key in value)
        raise QueryError(
            f"cannot mix operators and field names in one dict ({both:.100})",
            remedy="Use $eq to compare with a dict",
        )
    return any(named)


def unknown_operator(op: str, field: str | None) -> LocatedError:
    """Return the error for an operator that is not valid in a condition on a field."""
    if op in _top_level_operators():
        return LocatedError(
            f"{op} is a top-level operator and cannot be used{on_field(field) or ' on a value'}"
        )
    problem = f"unknown query operator {op!r:.80}{on_field(field)}"
    return unknown_name_error(LocatedError, problem, op, FIELD_OPERATORS)


def unknown_top_level_operator(op: str) -> LocatedError:
    """Return the error for an operator that is not valid in place of a field name."""
    if op in FIELD_OPERATORS:
        return LocatedError(f"{op} must be applied to a field, as in {{'field': {{{op!r}: ...}}}}")
    problem = f"unknown top-level query operator {op!r:.80}"
    return unknown_name_error(LocatedError, problem, op, _top_level_operators())


def _top_level_operators() -> list[str]:
    return ["$and", "$or", "$nor", "$comment", *DOCUMENT_OPERATORS]


def type_bits(argument: Any) -> int:
    """Return the types of a $type argument as a bit mask."""
    requested = argument if isinstance(argument, (list, tuple)) else [argument]
    if not requested:
        raise ArgumentError("requires a type or a list of types, got an empty list")
    bits = 0
    for name in requested:
        known = not isinstance(name, bool) and isinstance(name, (str, int, float))
        if not known or name not in _TYPES:
            names = [name for name in _TYPES if isinstance(name, str)]
            found = similar(name, names)
            expected = "" if found else f" (expected one of {', '.join(names)})"
            raise QueryError(f"unknown type {name!r:.80}{expected}", suggestions=found)
        bits |= _TYPES[name]
    return bits


def integer_argument(value: Any, what: str) -> int:
    """Truncate a number to a 64-bit integer."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise QueryError(f"{what} must be a number, got {kind_of(value)}")
    if value != value or not -(2**63) <= value < 2**63:
        raise QueryError(f"{what} must be between -2**63 and 2**63-1")
    return int(value)


def size_argument(argument: Any) -> int:
    size = integer_argument(argument, "the size")
    if size != argument or size < 0:
        raise QueryError(f"the size must be a non-negative integer, got {argument}")
    return size


def mod_argument(argument: Any) -> tuple[int, int]:
    """Return the divisor and the remainder of $mod."""
    if not isinstance(argument, (list, tuple)) or len(argument) != 2:
        raise ArgumentError("requires a list of two numbers, [divisor, remainder]")
    divisor = integer_argument(argument[0], "the divisor")
    if not divisor:
        raise QueryError("the divisor must not be 0")
    return divisor, integer_argument(argument[1], "the remainder")


def bits_argument(argument: Any) -> bytes:
    """Convert the number, bytes or positions of a $bits operator to a little-endian mask."""
    if isinstance(argument, bytes):
        return argument
    if isinstance(argument, (list, tuple)):
        positions = [integer_argument(position, "a bit position") for position in argument]
        if any(not 0 <= position < BIT_MAX for position in positions):
            raise QueryError(
                f"bit positions must be between 0 and {BIT_MAX - 1}, got {argument!r:.80}"
            )
        mask = 0
        for position in positions:
            mask |= 1 << position
    else:
        mask = integer_argument(argument, "the bit mask")
        if mask != argument or mask < 0:
            raise QueryError(f"the bit mask must be a non-negative integer, got {argument}")
    return mask.to_bytes((mask.bit_length() + 7) // 8, "little")


def operand_of(side: Any) -> tuple[bool, Any] | None:
    """Classify an operand of a comparison as (True, path) or (False, constant), else None."""
    if isinstance(side, str):
        if side.startswith("$$"):
            return None
        return (True, side[1:]) if side.startswith("$") else (False, side)
    if isinstance(side, Mapping) and list(side) == ["$literal"]:
        return False, side["$literal"]
    plain = side is None or isinstance(side, (bool, int, float, bytes, datetime))
    return (False, side) if plain or is_decimal_or_date(side) else None


def truth(argument: Any) -> bool:
    if not isinstance(argument, (bool, int, float)):
        raise ArgumentError(f"requires a boolean, got {kind_of(argument)}")
    return bool(argument)


# --- patterns ------------------------------------------------------------------------------------


def pattern_parts(pattern: Any, options: Any) -> tuple[str, int]:
    """Return (text, flags) for a str or compiled pattern and its $options."""
    flags = 0
    if isinstance(pattern, re.Pattern):
        flags = pattern.flags & (re.I | re.M | re.S | re.X | re.A)
        pattern = pattern.pattern
    if not isinstance(pattern, str):
        raise QueryError(
            f"the pattern must be a string or a compiled pattern, got {kind_of(pattern)}"
        )
    if options is not None:
        if not isinstance(options, str):
            raise QueryError(
                f"$options must be a string of the letters i, m, s and x, got {kind_of(options)}"
            )
        for letter in options:
            if letter not in _FLAGS:
                raise QueryError(f"unknown flag {letter!r} in $options (expected i, m, s or x)")
            flags |= _FLAGS[letter]
    return pattern, flags


def literal_of(pattern: str, flags: int) -> tuple[bool, str] | None:
    """If a pattern is a literal, return (whether it is anchored at the start, the literal)."""
    if flags & (re.I | re.X):
        return None
    starts = pattern.startswith("^") and not flags & re.M
    text = pattern[1:].removesuffix(".*") if starts else pattern
    return None if re.search(_SPECIAL, text) else (starts, text)


def native_source(pattern: str) -> bytes | None:
    """Encode a pattern for eval/pattern.h, or return None if only Python may evaluate it."""
    import regex

    if regex.DEFAULT_VERSION != regex.VERSION0:  # version 1 has other sets and case folding
        return None
    try:
        return pattern.encode()
    except UnicodeEncodeError:
        return None


def pattern_finder(pattern: str, flags: int, where: str) -> Callable[..., Any]:
    """Return a function that finds the first match in a string from a position on, or None.

    The function raises QueryError on timeout. Reading the clock costs more than most searches, so
    the timeout is set only for strings that may be slow.
    """
    import regex  # imported lazily, because that is slow

    if expanded_size(pattern) > PATTERN_MAX:
        raise QueryError(
            f"pattern {pattern!r:.100} is too large: it has more than {PATTERN_MAX:,} elements "
            "once its {n} repetitions are expanded"
        )
    try:
        compiled = regex.compile(pattern, flags & ~re.A | (regex.A if flags & re.A else 0))
    except (regex.error, OverflowError, RecursionError) as error:
        raise QueryError(f"invalid pattern {pattern!r:.100} ({error})") from None
    search = compiled.search
    length_max = safe_length(pattern)

    def find(text: str, start: int = 0) -> Any:
        if len(text) <= length_max:
            return search(text, start)
        try:
            return search(text, start, timeout=TEXT_SECONDS_MAX, concurrent=True)
        except MemoryError:  # such as a bare (?R)
            raise QueryError(f"{where}: pattern {pattern!r:.100} recurses infinitely") from None
        except TimeoutError as error:
            if error.args != ("regex timed out",):  # a signal handler has raised it
                raise
            raise QueryError(
                f"{where}: pattern {pattern!r:.100} timed out after {TEXT_SECONDS_MAX:g} s on a "
                f"string of {len(text)} characters"
            ) from None

    return find


def expanded_size(pattern: str) -> int:
    """Return the number of atoms in a pattern once each {n} is expanded. The time and memory needed
    to compile it depend on this number.
    """
    sizes, last = [0], 0  # sizes of the open groups, and of the previous part
    for part in re.finditer(_PART, pattern):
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


def safe_length(pattern: str) -> int:
    """Return the maximum string length for which a search is certainly fast, or -1 if none is.

    Without groups, repetitions cannot nest, so a search with n repetitions takes at most about
    length ** (n + 1) steps. Characters that repeat nothing, as in [*], are also counted, which only
    makes the result conservative.
    """
    repeats = sum(map(pattern.count, "*+{?"))
    if repeats and "(" in pattern:
        return -1
    return int(TEXT_STEPS_MAX ** (1 / (repeats + 1)))


def pattern_in(value: Any) -> tuple[Any, Any] | None:
    """Return (pattern, options) if an element of $in or $all is a pattern, else None."""
    if isinstance(value, re.Pattern):
        return value, None
    if not isinstance(value, Mapping) or not operators_in(value):
        return None
    if "$regex" in value and not set(value) - {"$regex", "$options"}:
        return value["$regex"], value.get("$options")
    raise ArgumentError(f"accepts only values and $regex in its list, got {list(value)!r:.80}")


def listed(argument: Any) -> Iterable[Any]:
    if not isinstance(argument, (list, tuple)):
        raise ArgumentError(f"requires a list, got {kind_of(argument)}")
    return argument
