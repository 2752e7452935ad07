"""Parses the JSON that users type: filters, updates and documents.

They may write a value as MongoDB's tools do, such as {"$date": ...}, with the result of an import.
"""

from __future__ import annotations

from typing import Any

from velocity.py.formats.extended_json import extended_wrappers
from velocity.py.formats.json_text import NATIVE_WRAPPERS, Wrappers, load_fields, load_json
from velocity.py.formats.notes import Notes

_MONGODB = "$date", "$oid", "$uuid", "$binary", "$numberInt", "$numberLong", "$numberDouble"

ARGUMENT_WRAPPERS: Wrappers = {
    **{name: each for name, each in extended_wrappers(Notes([])).items() if name in _MONGODB},
    **NATIVE_WRAPPERS,
}


def load_argument(text: str) -> Any:
    """Parse any JSON value. Raises InputError."""
    return load_json(text, ARGUMENT_WRAPPERS)


def load_object(text: str, subject: str) -> dict[str, Any]:
    """Parse a JSON object. Raises InputError, which refers to the text as `subject`."""
    return load_fields(text, subject, ARGUMENT_WRAPPERS)
