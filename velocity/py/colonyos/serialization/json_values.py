"""Free-form JSON: values that a program keeps in a process, checked, copied, read and written.

What JSON cannot hold as it is (NaN, bytes, sets, keys that are no text) is a SchemaError that
names the place. A tuple is written as a list. Integers have any size.
"""

from __future__ import annotations

import json
import json.encoder
import math
from collections.abc import Callable, Iterable
from typing import Any

from velocity._core.errors import SchemaError

_PLAIN = frozenset({str, int, bool, type(None)})


def _refuse_constant(name: str) -> Any:
    raise ValueError(f"{name} is no JSON")


def _finite(text: str) -> float:
    number = float(text)
    if math.isinf(number):
        raise ValueError(f"{text} is out of range")
    return number


_DECODER = json.JSONDecoder(parse_constant=_refuse_constant, parse_float=_finite)

quote: Callable[[str], str] = json.encoder.encode_basestring_ascii
digits: Callable[[int], str] = int.__repr__


def _refuse(value: Any) -> Any:
    raise TypeError(f"JSON cannot hold a {type(value).__name__}")


# Made once: a JSONEncoder makes one for every value, which takes longer than most of them. Without
# markers for what it is inside of: a value that holds itself ends in a RecursionError.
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
        copy_json(value, where)  # says what is wrong, and where
        raise SchemaError(f"{where}: {error}") from error


def _check_keys(value: Any) -> None:
    """Refuse keys that are no text, of which the encoder would make text."""
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise TypeError("a key has to be text")
        value = value.values()
    elif not isinstance(value, (list, tuple)):
        return
    for each in value:
        if type(each) not in _PLAIN:
            _check_keys(each)


def to_hold(value: Any, where: str) -> Any:
    """What a document is to hold for a list or dict: itself if all that is in it is plain, which is
    quicker both ways, else JSON text. Raises SchemaError."""
    kind = type(value)
    if kind is list and _all_plain(value):
        return value
    if kind is dict and _all_plain(value.values()) and _all_text(value):
        return value
    return write_json(value, where)


def _all_plain(values: Iterable[Any]) -> bool:
    """Whether a document surely has these values as JSON does."""
    for each in values:
        kind = type(each)
        if kind is str:
            if not each.isascii():  # it may be no Unicode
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
    """The value that write_json has written."""
    return _scan(text, 0)[0]


def read_json(text: Any, what: str) -> Any:
    """The value of JSON text (str, or bytes in UTF-8). Raises SchemaError, naming what."""
    try:
        if isinstance(text, (bytes, bytearray)):
            text = text.decode()
        return _DECODER.decode(text)
    except (TypeError, ValueError, RecursionError) as error:
        raise SchemaError(f"{what}: no JSON: {error}") from error


def copy_json(value: Any, where: str) -> Any:
    """A copy that shares no list or dict with the value. Raises SchemaError."""
    try:
        return _copied(value, where)
    except RecursionError as error:
        raise SchemaError(f"{where}: nested too deeply, or holds itself") from error


def _copied(value: Any, where: str) -> Any:
    if type(value) in _PLAIN:
        return value
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise SchemaError(f"{where}: a key has to be text, not {key!r}")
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
            raise SchemaError(f"{where}: JSON cannot hold {value!r}")
        return value
    if isinstance(value, (str, int)):
        return value
    raise SchemaError(f"{where}: JSON cannot hold a {type(value).__name__}")
