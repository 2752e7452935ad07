"""Decodes the JSON that clients send into values that every other client can read back."""

import json
import math
import re
from itertools import accumulate
from typing import Any

import msgspec

from velocity._core.errors import SchemaError
from velocity.py.colonyos.serialization.json_kinds import wrong

NESTING_MAX = 100  # levels of arrays and objects

# An escaped backslash, a surrogate pair or a lone surrogate.
_ESCAPE = re.compile(r"\\(?:\\|ud[89ab]..\\ud[c-f]..|(ud[89a-f][0-9a-f]{2}))", re.IGNORECASE)
# Maps all digits to one character, and both opening brackets to another, for fast searches.
_SHAPES = bytes.maketrans(b"123456789{", b"000000000[")
_LONG_NUMBER = b"0" * len(str(2**63))
# Maps each bracket to its change of the depth, as a signed byte.
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_NOT_STRUCTURE = bytes(set(range(256)) - set(b'[{]}"'))


def _real(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise ValueError(f"{text:.40} is not a finite 64-bit number")
    return number


def _integer(text: str) -> int | float:
    if len(text) <= 20 and -(2**63) <= (number := int(text)) < 2**63:
        return number
    return _real(text)


_DECODER = json.JSONDecoder(parse_constant=_real, parse_float=_real, parse_int=_integer)


def without_lone_surrogates(text: str) -> str:
    """Replace the escapes of lone surrogates in JSON text with U+FFFD, as Go does."""
    if "\\ud" not in text and "\\uD" not in text:
        return text
    return _ESCAPE.sub(lambda escape: r"\ufffd" if escape[1] else escape[0], text)


def decode_object(data: bytes, what: str) -> dict[str, Any]:
    """Decode a JSON object. Raises SchemaError.

    As in Go, an integer beyond 64 bits becomes a float, so only free-form fields accept it.
    """
    shape = data.translate(_SHAPES)
    # Checked before decoding: at the recursion limit, the garbage collector's callbacks would fail.
    if shape.count(b"[") > NESTING_MAX and _depth_of(data) > NESTING_MAX:
        raise SchemaError(f"{what} must not be nested more than {NESTING_MAX} levels deep")
    values = _decode_as_go(data, what) if shape.find(_LONG_NUMBER) >= 0 else _decode(data, what)
    if type(values) is not dict:
        wrong(what, dict, values)
    return values


def _decode(data: bytes, what: str) -> Any:
    try:
        return msgspec.json.decode(data)
    except msgspec.DecodeError, UnicodeDecodeError:
        return _decode_as_go(data, what)


def _decode_as_go(data: bytes, what: str) -> Any:
    """Handle what msgspec does not: large integers, lone surrogates and explaining an error."""
    try:
        return _DECODER.decode(without_lone_surrogates(data.decode()))
    except ValueError as error:
        raise SchemaError(f"invalid JSON for {what}: {error}") from None


def _depth_of(data: bytes) -> int:
    """Return the most arrays and objects that are open at once in JSON text."""
    without_escapes = data.replace(b"\\\\", b"").replace(b'\\"', b"")
    # Two adjacent quotes enclose no bracket, and removing them keeps the others paired.
    structure = without_escapes.translate(_STEPS, _NOT_STRUCTURE).replace(b'""', b"")
    steps = b"".join(structure.split(b'"')[::2])
    return max(accumulate(memoryview(steps).cast("b")), default=0)
