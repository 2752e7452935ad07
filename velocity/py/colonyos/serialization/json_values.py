"""Validates, copies, reads and writes the free-form JSON values of a process.

A value that JSON cannot represent (NaN, bytes, a set, a non-string key) raises SchemaError with its
path. Tuples are written as lists. Integers can have any size.
"""

import json
import json.encoder
import math
from collections.abc import Callable, Hashable, Iterable
from typing import Any

from velocity._core.errors import SchemaError

_PLAIN = frozenset({str, int, bool, type(None)})


def _refuse_constant(name: str) -> Any:
    raise ValueError(f"{name} is not a JSON value")


def _finite(text: str) -> float:
    number = float(text)
    if math.isinf(number):
        raise ValueError(f"{text} is out of range")
    return number


_DECODER = json.JSONDecoder(parse_constant=_refuse_constant, parse_float=_finite)

quote: Callable[[str], str] = json.encoder.encode_basestring_ascii
digits: Callable[[int], str] = int.__repr__


def _refuse(value: Any) -> Any:
    raise TypeError(f"{type(value).__name__} is not a JSON type")


# Created once, because JSONEncoder creates one per call, which takes longer than most encodings. It
# does not check for circular references, so those raise RecursionError.
_make_encoder: Callable[..., Any] = json.encoder.c_make_encoder  # type: ignore[attr-defined]
_encode = _make_encoder(None, _refuse, quote, None, ":", ",", False, False, False)
_scan: Callable[[str, int], tuple[Any, int]] = _DECODER.scan_once  # type: ignore[attr-defined]


def write_json(value: Any, where: str) -> str:
    """A value as JSON text, in ASCII and without spaces. Raises SchemaError."""
    try:
        text = "".join(_encode(value, 0))
        if "{" in text:
            _check_keys(value)
        return text
    except (TypeError, ValueError, RecursionError) as error:
        copy_json(value, where)  # raises an error with the value's path
        raise SchemaError(f"{where}: {error}") from error


def _check_keys(value: Any) -> None:
    """Reject non-string keys, which the encoder would convert to strings."""
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise TypeError("keys must be strings")
        value = value.values()
    elif not isinstance(value, (list, tuple)):
        return
    for each in value:
        if type(each) not in _PLAIN:
            _check_keys(each)


def to_hold(value: Any, where: str) -> Any:
    """Return the stored form of a list or dict. Raises SchemaError.

    That is the value itself if all its items are plain, which is faster to write and read, and a
    JSON string otherwise.
    """
    kind = type(value)
    if kind is list and _all_plain(value):
        return value
    if kind is dict and _all_plain(value.values()) and _all_text(value):
        return value
    return write_json(value, where)


def _all_plain(values: Iterable[Any]) -> bool:
    """Return True if a document is certain to store these values exactly as JSON would."""
    for each in values:
        kind = type(each)
        if kind is str:
            if not each.isascii():  # it may contain surrogates
                return False
        elif kind is int:
            if not -(2**63) <= each < 2**63:
                return False
        elif kind is float:
            if not math.isfinite(each):
                return False
        elif kind is not bool and each is not None:
            return False
    return True


def _all_text(keys: Iterable[Any]) -> bool:
    for each in keys:
        if type(each) is not str or not each.isascii():
            return False
    return True


def read_own_json(text: str) -> Any:
    """Decode the output of write_json."""
    return _scan(text, 0)[0]


def read_json(text: Any, what: str) -> Any:
    """Decode a JSON string or UTF-8 bytes. Raises SchemaError with the name `what`."""
    try:
        if isinstance(text, (bytes, bytearray)):
            text = text.decode()
        return _DECODER.decode(text)
    except (TypeError, ValueError, RecursionError) as error:
        raise SchemaError(f"invalid JSON for {what}: {error}") from error


def comparable(value: Any) -> Hashable:
    """Return a key that is equal for equal JSON values: 1 equals 1.0, but not true."""
    if isinstance(value, dict):
        return frozenset((key, comparable(each)) for key, each in value.items())
    if isinstance(value, (list, tuple)):
        return tuple(map(comparable, value))
    return (bool, value) if isinstance(value, bool) else value


def copy_json(value: Any, where: str) -> Any:
    """A copy that shares no list or dict with the value. Raises SchemaError."""
    try:
        return _copied(value, where)
    except RecursionError as error:
        raise SchemaError(f"{where} is nested too deeply or contains itself") from error


def _copied(value: Any, where: str) -> Any:
    if type(value) in _PLAIN:
        return value
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise SchemaError(f"each key of {where} must be a string, got {key!r:.80}")
        return {
            key: each if type(each) in _PLAIN else _copied(each, f"{where}.{key}")
            for key, each in value.items()
        }
    if isinstance(value, (list, tuple)):
        return [
            each if type(each) in _PLAIN else _copied(each, f"{where}[{at}]")
            for at, each in enumerate(value)
        ]
    if isinstance(value, float):
        if not math.isfinite(value):
            raise SchemaError(f"{where} must be a finite number, got {value!r}")
        return value
    if isinstance(value, (str, int)):
        return value
    raise SchemaError(f"{where} must be a JSON value, got {type(value).__name__}")
