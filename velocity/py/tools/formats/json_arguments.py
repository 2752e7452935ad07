"""Parses the JSON that users type: filters, updates and documents.

They may write a value as MongoDB's tools do, such as {"$date": ...}. The wrappers that apply depend
on the collection, so the text is parsed first, and unwrapped once the collection is known.
"""

from typing import Any

from velocity.py.tools.formats.extended_json import extended_wrappers
from velocity.py.tools.formats.json_text import (
    NATIVE_WRAPPERS,
    WRAPPERS,
    Wrappers,
    load_fields,
    load_json,
    parse_any_time,
)
from velocity.py.tools.formats.notes import Notes

_MONGODB = {
    name: decode
    for name, decode in extended_wrappers(Notes([])).items()
    if name in ("$date", "$oid", "$uuid", "$binary", "$numberInt", "$numberLong", "$numberDouble")
}
ALL_WRAPPERS: Wrappers = {**_MONGODB, **NATIVE_WRAPPERS}
# The collection's error has the remedy for a $time.
_NON_NATIVE: Wrappers = {**WRAPPERS, "$time": parse_any_time}


def document_wrappers(native_types: bool) -> Wrappers:
    """Return the wrappers of a document. Without native types, MongoDB's are ordinary objects."""
    return ALL_WRAPPERS if native_types else _NON_NATIVE


def query_wrappers(native_types: bool) -> Wrappers:
    """Return the wrappers of a filter, an update or a pipeline."""
    return {**_MONGODB, **document_wrappers(native_types)}


def load_argument(text: str) -> Any:
    """Parse any JSON value, and keep its wrappers. Raises InputError."""
    return load_json(text, {})


def load_object(text: str, subject: str) -> dict[str, Any]:
    """Like `load_argument`, for an object. An error refers to the text as `subject`."""
    return load_fields(text, subject, {})
