"""The kinds of fields in JSON objects, and the code templates that read and write each.

json_object.py expands the templates. $value is the expression for the field's value and is
evaluated once, $where is the "Type.field" for error messages, $default is the field's default, and
$type is the nested class. The templates handle common values inline, by exact type. Other values go
to the functions in NAMES, which accept any valid value, replace None with the default, and raise
SchemaError with the field's name.
"""

import math
from collections.abc import ItemsView
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NoReturn, get_args, get_origin

from velocity._core.errors import SchemaError
from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.serialization.json_time import read_time, view_time, write_time
from velocity.py.colonyos.serialization.json_values import copy_json, digits, quote, write_json


@dataclass(frozen=True)
class Kind:
    """The expression templates of a kind. `own` in them means that the input need not be copied.

    `read` converts a value from json.loads to the field's value, and `write` converts that for
    to_dict. `text` encodes it as JSON, and may raise any exception for None or a wrong type.
    `view` is like `write` for a valid value, but copies nothing and puts times in `zone`.
    `missing` is the value of an absent key.
    """

    read: str
    write: str
    text: str
    view: str = "$value"
    missing: str = "None"


class Null(dict[str, Any]):
    """An empty dict that was read from null, and is written as null while it stays empty."""


_TYPE_NAMES: dict[type, str] = {
    str: "a string",
    int: "an integer",
    float: "a number",
    bool: "a boolean",
    list: "a list",
    dict: "a dict",
    datetime: "a datetime",
}


def wrong(where: str, expected: type, value: Any) -> NoReturn:
    """Raise SchemaError for a value of the wrong type."""
    name = _TYPE_NAMES.get(expected) or f"an instance of {expected.__name__}"
    raise SchemaError(f"{where} must be {name}, got {type(value).__name__}")


def _wrong_item(where: str, expected: type, item: Any) -> NoReturn:
    wrong(f"each item of {where}", expected, item)


def _text(value: Any, where: str, default: str) -> str:
    if value is None:
        return default
    return value if isinstance(value, str) else wrong(where, str, value)


def _whole(value: Any, where: str) -> int:
    if value is None:
        return 0
    if isinstance(value, bool) or not isinstance(value, int):
        wrong(where, int, value)
    return value


def _real(value: Any, where: str) -> float:
    if value is None:
        return 0.0
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        wrong(where, float, value)
    try:
        number = float(value)
    except OverflowError:
        number = math.inf
    if not math.isfinite(number):
        raise SchemaError(f"{where} must be a finite floating-point number, got {value!r:.80}")
    return number


def _flag(value: Any, where: str) -> bool:
    if value is None:
        return False
    return value if isinstance(value, bool) else wrong(where, bool, value)


def _array(value: Any, where: str) -> list[Any]:
    if value is None:
        return []
    if not isinstance(value, (list, tuple)):
        wrong(where, list, value)
    copy: list[Any] = copy_json(value, where)
    return copy


def _mapping(value: Any, where: str) -> dict[str, Any]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        wrong(where, dict, value)
    copy: dict[str, Any] = copy_json(value, where)
    return copy


def _texts(value: Any, where: str) -> list[str]:
    if value is None:
        return []
    if not isinstance(value, (list, tuple)):
        wrong(where, list, value)
    for each in value:
        if not isinstance(each, str):
            _wrong_item(where, str, each)
    return list(value)


def _text_map(value: Any, where: str) -> dict[str, str]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        wrong(where, dict, value)
    for key, each in value.items():
        if not isinstance(key, str):
            wrong(f"the key of {where}.{key}", str, key)
        if not isinstance(each, str):
            wrong(f"{where}.{key}", str, each)
    return dict(value)


def _object(value: Any, where: str, kind: Any, own: bool) -> Any:
    if value is None:
        return kind()
    return kind.read(value, own) if isinstance(value, dict) else wrong(where, dict, value)


def _maybe_object(value: Any, where: str, kind: Any, own: bool) -> Any:
    return None if value is None else _object(value, where, kind, own)


def _objects(value: Any, where: str, kind: Any, own: bool) -> list[Any]:
    return (
        []
        if value is None
        else [
            kind.read(each, own) if isinstance(each, dict) else _wrong_item(where, dict, each)
            for each in _sequence(value, where)
        ]
    )


def _object_map(value: Any, where: str, kind: Any, own: bool) -> dict[str, Any]:
    return (
        {}
        if value is None
        else {
            key: kind.read(each, own) if isinstance(each, dict) else _wrong_item(where, dict, each)
            for key, each in _pairs(value, where)
        }
    )


def _null_map(value: Any, where: str, kind: Any, own: bool) -> dict[str, Any]:
    return Null() if value is None else _object_map(value, where, kind, own)


def _write_object(value: Any, where: str, kind: Any) -> dict[str, Any]:
    if value is None:
        value = kind()
    if not isinstance(value, kind):
        wrong(where, kind, value)
    written: dict[str, Any] = value.to_dict()
    return written


def _write_maybe(value: Any, where: str, kind: Any) -> dict[str, Any] | None:
    return None if value is None else _write_object(value, where, kind)


def _write_objects(value: Any, where: str, kind: Any) -> list[Any]:
    return (
        []
        if value is None
        else [
            each.to_dict() if isinstance(each, kind) else _wrong_item(where, kind, each)
            for each in _sequence(value, where)
        ]
    )


def _write_object_map(value: Any, where: str, kind: Any) -> dict[str, Any]:
    return (
        {}
        if value is None
        else {
            key: each.to_dict() if isinstance(each, kind) else _wrong_item(where, kind, each)
            for key, each in _pairs(value, where)
        }
    )


def _write_null_map(value: Any, where: str, kind: Any) -> dict[str, Any] | None:
    return None if type(value) is Null and not value else _write_object_map(value, where, kind)


def _sequence(value: Any, where: str) -> list[Any] | tuple[Any, ...]:
    return value if isinstance(value, (list, tuple)) else wrong(where, list, value)


def _pairs(value: Any, where: str) -> ItemsView[str, Any]:
    if not isinstance(value, dict):
        wrong(where, dict, value)
    for key in value:
        if not isinstance(key, str):
            wrong(f"each key of {where}", str, key)
    return value.items()


def _texts_text(value: Any, where: str) -> str:
    return f"[{','.join(map(quote, _texts(value, where)))}]"


def _text_map_text(value: Any, where: str) -> str:
    pairs = [f"{quote(key)}:{quote(each)}" for key, each in _text_map(value, where).items()]
    return f"{{{','.join(pairs)}}}"


def _array_text(value: Any, where: str) -> str:
    return write_json(_sequence(value, where), where)


def _map_text(value: Any, where: str) -> str:
    _pairs(value, where)
    return write_json(value, where)


_TEXT = "v if type(v := $value) is str else AS_TEXT(v, $where, $default)"
_WHOLE = "v if type(v := $value) is int else AS_WHOLE(v, $where)"
_REAL = "AS_REAL($value, $where)"
_FLAG = "v if (v := $value) is True or v is False else AS_FLAG(v, $where)"
_READ = "$type.read(v, own) if type(v := $value) is dict else READ_OBJECT(v, $where, $type, own)"
_WRITE = "v.to_dict() if type(v := $value) is $type else WRITE_OBJECT(v, $where, $type)"

TEXT = Kind(_TEXT, _TEXT, "QUOTE($value)", missing="$default")
WHOLE = Kind(_WHOLE, _WHOLE, "DIGITS($value)", missing="0")
REAL = Kind(_REAL, _REAL, f"REAL_TEXT({_REAL})", view=_REAL)
FLAG = Kind(_FLAG, _FLAG, "FLAGS[$value]", missing="False")
TIME = Kind(
    "READ_TIME($value, $where)",
    "WRITE_TIME($value, $where)",
    "QUOTE(WRITE_TIME($value, $where))",
    view="ZERO_TEXT if (v := $value) == ZERO_TIME else VIEW_TIME(v, $where, zone)",
)
ANY = Kind(
    "$value if own else COPY($value, $where)", "COPY($value, $where)", "JSON($value, $where)"
)
ARRAY = Kind(
    "v if type(v := $value) is list and own else AS_ARRAY(v, $where)",
    "AS_ARRAY($value, $where)",
    "NO_ARRAY if (v := $value) == EMPTY_LIST else ARRAY_TEXT(v, $where)",
    missing="[]",
)
MAPPING = Kind(
    "v if type(v := $value) is dict and own else AS_MAPPING(v, $where)",
    "AS_MAPPING($value, $where)",
    "NO_MAPPING if (v := $value) == EMPTY_DICT else MAP_TEXT(v, $where)",
    missing="{}",
)
TEXTS = Kind(
    "[] if (v := $value) is None else AS_TEXTS(v, $where)",
    "AS_TEXTS($value, $where)",
    "NO_ARRAY if (v := $value) == EMPTY_LIST else TEXTS_TEXT(v, $where)",
)
TEXT_MAP = Kind(
    "{} if (v := $value) is None else AS_TEXT_MAP(v, $where)",
    "AS_TEXT_MAP($value, $where)",
    "NO_MAPPING if (v := $value) == EMPTY_DICT else TEXT_MAP_TEXT(v, $where)",
)
_TEXT = (
    "v.to_json() if type(v := $value) is $type else JSON(WRITE_OBJECT(v, $where, $type), $where)"
)
OBJECT = Kind(_READ, _WRITE, _TEXT, view="$type._codec.view($value, zone)")
MAYBE_OBJECT = Kind(
    "READ_MAYBE($value, $where, $type, own)",
    "WRITE_MAYBE($value, $where, $type)",
    "JSON(WRITE_MAYBE($value, $where, $type), $where)",
    view="(v := $value) and v._codec.view(v, zone)",
)
OBJECTS = Kind(
    "READ_OBJECTS($value, $where, $type, own)",
    "WRITE_OBJECTS($value, $where, $type)",
    "NO_ARRAY if (v := $value) == EMPTY_LIST else JSON(WRITE_OBJECTS(v, $where, $type), $where)",
    view="(v := $value) and [each._codec.view(each, zone) for each in v]",
)
OBJECT_MAP = Kind(
    "READ_OBJECT_MAP($value, $where, $type, own)",
    "WRITE_OBJECT_MAP($value, $where, $type)",
    "JSON(WRITE_OBJECT_MAP($value, $where, $type), $where)",
    view="{key: each._codec.view(each, zone) for key, each in $value.items()}",
)
# A null is preserved, but a missing key becomes an empty object.
NULL_MAP = Kind(
    "READ_NULL_MAP($value, $where, $type, own)",
    "WRITE_NULL_MAP($value, $where, $type)",
    "JSON(WRITE_NULL_MAP($value, $where, $type), $where)",
    view="WRITE_NULL_MAP($value, $where, $type)",
    missing="EMPTY_DICT",
)

NAMES: dict[str, Any] = {
    "AS_TEXT": _text,
    "AS_WHOLE": _whole,
    "AS_REAL": _real,
    "AS_FLAG": _flag,
    "AS_ARRAY": _array,
    "AS_MAPPING": _mapping,
    "AS_TEXTS": _texts,
    "AS_TEXT_MAP": _text_map,
    "READ_TIME": read_time,
    "READ_OBJECT": _object,
    "READ_MAYBE": _maybe_object,
    "READ_OBJECTS": _objects,
    "READ_OBJECT_MAP": _object_map,
    "WRITE_TIME": write_time,
    "WRITE_OBJECT": _write_object,
    "WRITE_MAYBE": _write_maybe,
    "WRITE_OBJECTS": _write_objects,
    "WRITE_OBJECT_MAP": _write_object_map,
    "READ_NULL_MAP": _null_map,
    "WRITE_NULL_MAP": _write_null_map,
    "VIEW_TIME": view_time,
    "QUOTE": quote,
    "DIGITS": digits,
    "REAL_TEXT": float.__repr__,
    "FLAGS": {True: "true", False: "false"},
    "ZERO_TIME": ZERO_TIME,
    "ZERO_TEXT": write_time(ZERO_TIME, "ZERO_TIME"),
    "NO_ARRAY": "[]",
    "NO_MAPPING": "{}",
    "EMPTY_LIST": [],
    "EMPTY_DICT": {},
    "ARRAY_TEXT": _array_text,
    "MAP_TEXT": _map_text,
    "TEXTS_TEXT": _texts_text,
    "TEXT_MAP_TEXT": _text_map_text,
    "COPY": copy_json,
    "JSON": write_json,
}


def kind_of(hint: Any, object_type: type) -> tuple[Kind, type | None]:
    """Return the kind for a type hint, and the class of its nested objects, if any."""
    plain = {str: TEXT, int: WHOLE, float: REAL, bool: FLAG, datetime: TIME, Any: ANY}
    if hint in plain:
        return plain[hint], None
    if isinstance(hint, type) and issubclass(hint, object_type):
        return OBJECT, hint
    origin, inner = get_origin(hint), get_args(hint)
    if origin is list:
        kinds = {str: TEXTS, Any: ARRAY}
        return (kinds[inner[0]], None) if inner[0] in kinds else (OBJECTS, inner[0])
    if origin is dict:
        kinds = {str: TEXT_MAP, Any: MAPPING}
        return (kinds[inner[1]], None) if inner[1] in kinds else (OBJECT_MAP, inner[1])
    assert inner[1] is type(None), hint
    return MAYBE_OBJECT, inner[0]
