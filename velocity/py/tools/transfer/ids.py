"""Takes the ids of imported documents from one or more of their fields."""

import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from decimal import Decimal
from typing import Any

from velocity._core.suggestions import did_you_mean
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import types_option
from velocity.py.tools.formats.spelling import option
from velocity.py.values.native import is_naive

FIELDS_SHOWN = 10  # in an error message

_DIGITS_MAX = 38  # of a decimal that becomes an id, as in SQL's NUMBER(38)
_OBJECT_ID = re.compile("[0-9a-f]{24}")  # MongoDB mixes these with ids of other types


class IdFields:
    def __init__(self, names: Sequence[str]) -> None:
        self._names = names
        # Ids must have one type: a number among strings may have lost its leading zeros.
        self._kinds: dict[str, type] = {}

    def of_columns(self, columns: Mapping[str, Sequence[Any]]) -> list[str] | None:
        """Return the ids of a table's rows, or None if one may be invalid."""
        parts = [columns.get(name, ()) for name in self._names]
        if any(set(map(type, values)) not in ({str}, {int}) for values in parts):
            return None
        return list(map(str, parts[0]) if len(parts) == 1 else map(_joined, zip(*parts)))

    def of_document(self, plain: dict[str, Any], fields: dict[str, Any]) -> str:
        """`plain` is the document before its conversion. Raises InputError."""
        if len(self._names) == 1:
            return self._part(self._names[0], plain, fields)
        return _joined([self._part(name, plain, fields) for name in self._names])

    def _part(self, name: str, plain: dict[str, Any], fields: dict[str, Any]) -> str:
        if name not in fields:
            matches = [each for each in fields if each.lower() == name.lower()]
            if len(matches) != 1:
                raise InputError(_missing_id_field(name, plain))
            name = matches[0]
        id = _id_value(fields[name])
        if isinstance(id, datetime) and len(self._names) > 1:
            return id.isoformat()
        kind = dict if isinstance(plain.get(name), dict) else type(id)  # a wrapper has any type
        if kind is float and id.is_integer():  # spreadsheets store integers as floats
            id, kind = int(id), int
        if type(id) not in (str, int):
            raise InputError(f"id field {name!r} must be a string or an integer, got {id!r:.80}")
        if kind is int or (kind is str and not _OBJECT_ID.fullmatch(id)):
            if kind is not self._kinds.setdefault(name, kind):
                other = "a string" if kind is int else "an integer"
                raise InputError(
                    f"id field {name!r} must be {other}, as in earlier documents, got {id!r}. "
                    f"Convert all ids to strings with {types_option(name, 'string')}, or with "
                    f"jq -c '.{name} |= tostring'"
                )
        return str(id)


def _id_value(value: Any) -> Any:
    """Return the string for a date or a naive datetime, and the integer that a decimal equals."""
    if isinstance(value, Decimal) and value.adjusted() < _DIGITS_MAX and value == int(value):
        return int(value)
    return str(value) if is_naive(value) else value


def _joined(parts: Sequence[object]) -> str:
    """Join the parts of a compound id, so that different parts give different ids."""
    return ":".join(str(part).replace("\\", "\\\\").replace(":", "\\:") for part in parts)


def field_list(fields: dict[str, Any]) -> str:
    names = [*map(repr, list(fields)[:FIELDS_SHOWN])]
    return ", ".join([*names, "..."] if len(fields) > FIELDS_SHOWN else names)


def _missing_id_field(name: str, fields: dict[str, Any]) -> str:
    """Describe a document that lacks the field of --id-field."""
    message = f"id field {name!r} not found"
    if suggestion := did_you_mean(name, fields):
        return message + suggestion
    message += f". The document's fields are: {field_list(fields) or 'none'}"
    if lists := _lists_in(fields):
        message += f". Use {option('table', lists[0])} to import that list"
    return message


def _lists_in(fields: dict[Any, Any]) -> list[Any]:
    """Return the names of the fields that look like lists of documents."""
    return [
        name
        for name, value in fields.items()
        if isinstance(value, list) and value and isinstance(value[0], dict)
    ]
