"""Validates the options of an import."""

import codecs
import re
from collections.abc import Callable, Mapping, Sequence
from datetime import tzinfo
from functools import partial, reduce
from typing import Any, NamedTuple

from velocity._core.errors import QueryError
from velocity._core.suggestions import suggest_or_list
from velocity.py.language.expressions.time_zones import zone_of
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ALL_COLUMNS, CellRange, ReadOptions
from velocity.py.tools.formats.readers import FORMATS
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import DATE_ORDERS
from velocity.py.tools.formats.tabular.converters import TYPES
from velocity.py.tools.formats.tabular.date_formats import checked_format

TYPE_ALIASES = {
    "str": "string", "text": "string", "integer": "int", "number": "float", "double": "float",
    "boolean": "bool", "time": "datetime",
}  # fmt: skip
_CORNER = r"\$?([A-Z]{0,3})\$?([1-9][0-9]{0,11})?"
_RANGE = re.compile(f"{_CORNER}(?::{_CORNER})?")


class Settings(NamedTuple):
    """The options of an import. Columns have the names that they have in the file."""

    reading: ReadOptions
    collection: str | None
    id_fields: tuple[str, ...]
    rename: Mapping[str, str]
    auto_id: bool = False
    nest: bool = False
    clean: bool = False
    insert_only: bool = False
    on_error: str = "stop"
    skip: int = 0
    dry_run: bool = False

    @property
    def is_plain(self) -> bool:
        """Whether the input has plain documents, and not export records."""
        return bool(self.id_fields) or self.auto_id


def settings_of(collection: str | None, options: Mapping[str, Any]) -> Settings:
    """Convert ImportOptions, in which None is a default. Raises InputError."""
    given = {}
    for name, value in options.items():
        try:
            if value is not None:
                given[name] = _CHECKS[name](value)
        except ValueError as error:
            raise InputError(f"{option(name)} {error}") from None
    rename = given.pop("rename", {})
    old = {new: name for name, new in rename.items() if new not in rename}
    ids = tuple(dict.fromkeys(old.get(name, name) for name in given.pop("id_field", ())))
    if ids and given.get("auto_id"):
        raise InputError(f"{option('id_field')} and {option('auto_id')} cannot be used together")
    if (ids or given.get("auto_id")) and not collection:
        raise InputError(
            f"{option('id_field')} and {option('auto_id')} require {option('collection')}"
        )
    if "header_row" in given and given.get("range", CellRange()).top not in (
        None,
        given["header_row"],
    ):
        raise InputError(f"{option('header_row')} must be the first row of {option('range')}")
    types, formats = (
        {old.get(name, name): each for name, each in given.pop(keyword, {}).items()}
        for keyword in ("types", "date_format")
    )
    reading = ReadOptions(
        types=types,
        date_formats=formats,
        nulls=frozenset(given.pop("null", ())),
        guess=not given.pop("no_guess", False),
        id_field=ids[0] if len(ids) == 1 else None,
        id_parts=ids if len(ids) > 1 else (),
        partial=given.get("on_error") == "skip",
        **{name: given.pop(name) for name in ReadOptions._fields if name in given},
    )
    return Settings(reading, collection, ids, rename, **given)


def _require(condition: object, expected: str, value: Any) -> None:
    if not condition:
        raise ValueError(f"must be {expected}, got {value!r:.80}")


def _text(value: Any) -> str:
    _require(isinstance(value, str), "a string", value)
    return str(value)


def _texts(value: Any) -> list[str]:
    _require(isinstance(value, (Sequence, set, frozenset)), "a string or a list of strings", value)
    return [value] if isinstance(value, str) else list(map(_text, value))


def _one_of(choices: Sequence[Any], value: Any) -> Any:
    _require(value in choices, " or ".join(map(repr, choices)), value)
    return value


def _count(minimum: int, value: Any) -> int:
    _require(type(value) is int and value < 1 << 63, "a 64-bit integer", value)
    _require(value >= minimum, f"at least {minimum}", value)
    return int(value)


def _by_column(check: Callable[[Any], str], value: Any) -> dict[str, str]:
    pairs = value.items() if isinstance(value, Mapping) else [(ALL_COLUMNS, value)]
    return {_text(name): check(each) for name, each in pairs}


def _type(value: Any) -> str:
    name = _text(value.__name__ if isinstance(value, type) else value).lower()
    if (name := TYPE_ALIASES.get(name, name)) not in TYPES:
        raise ValueError(f"has the unknown type {name!r}{suggest_or_list(name, TYPES)}")
    return name


def _rename(value: Any) -> dict[str, str]:
    _require(isinstance(value, Mapping) and all(value.values()), "pairs of names", value)
    return _by_column(_text, value)


def _quote(value: Any) -> str:
    character = "" if value == "none" else _text(value)
    _require(
        len(character) < 2 and not character.isspace(), "'none' or one visible character", value
    )
    return character


def _separator(value: Any) -> str:
    character = "\t" if value in ("tab", "\\t") else _text(value)
    expected = "'tab' or one character other than a quote or line break"
    _require(len(character) == 1 and character not in '"\r\n', expected, value)
    return character


def _encoding(value: Any) -> str:
    try:
        b"a".decode(_text(value), "replace")  # rejects codecs such as base64 and idna
        return codecs.lookup(value).name
    except LookupError, ValueError:
        raise ValueError(f"names the unknown encoding {value!r}. Example: windows-1252") from None


def _header(value: Any) -> list[str]:
    names = _texts(value)
    _require("" not in names and len(set(names)) == len(names), "unique names", value)
    return names


def _timezone(value: Any) -> tzinfo:
    try:
        return value if isinstance(value, tzinfo) else zone_of("", value)
    except QueryError:
        raise ValueError(
            f"must be a name such as 'Europe/Oslo' or an offset such as '+02:00', got {value!r:.80}"
        ) from None


def _range(value: Any) -> CellRange:
    found = _RANGE.fullmatch(_text(value).upper())
    corners = found.groups("") if found else ("",) * 4
    left, right = (reduce(lambda n, c: 26 * n + ord(c) - 64, each, 0) for each in corners[::2])
    top, bottom = (int(each or 0) for each in corners[1::2])
    is_valid = any(corners) and not 0 < right < left and not 0 < bottom < top
    _require(is_valid, "cells such as B3:F20, B3:F, B:F or 3:20", value)
    return CellRange(top or None, bottom or None, slice(max(left - 1, 0), right or None))


_CHECKS: dict[str, Callable[[Any], Any]] = {
    **dict.fromkeys(
        ("auto_id", "nest", "clean", "insert_only", "dry_run", "no_guess"),
        partial(_one_of, (True, False)),
    ),
    **dict.fromkeys(("table", "member"), _text),
    **dict.fromkeys(("id_field", "null"), _texts),
    **dict.fromkeys(("quote", "escape"), _quote),
    **dict.fromkeys(("skip", "skip_footer"), partial(_count, 0)),
    "header_row": partial(_count, 1),
    "types": partial(_by_column, _type),
    "date_format": partial(_by_column, lambda value: checked_format(_text(value))),
    "decimal": partial(_one_of, (",", ".")),
    "dates": partial(_one_of, DATE_ORDERS),
    "on_error": partial(_one_of, ("stop", "skip")),
    "format": partial(_one_of, FORMATS),
    "rename": _rename,
    "separator": _separator,
    "encoding": _encoding,
    "header": _header,
    "timezone": _timezone,
    "range": _range,
}
