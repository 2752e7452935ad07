"""Parses the JSON that users type: filters, updates and documents.

They may write a value as MongoDB's tools do, such as {"$date": ...}. The type of a number depends
on the collection, so the text is parsed first, and unwrapped once the collection is known.
"""

from typing import Any

from velocity.py.tools.formats.extended_json import extended_wrappers
from velocity.py.tools.formats.json_text import WRAPPERS, Wrappers, load_fields, load_json
from velocity.py.tools.formats.notes import Notes

_MONGODB = {
    name: decode
    for name, decode in extended_wrappers(Notes([])).items()
    if name in ("$date", "$oid", "$uuid", "$binary", "$numberInt", "$numberLong", "$numberDouble")
}
ALL_WRAPPERS: Wrappers = {**_MONGODB, **WRAPPERS}


def load_argument(text: str) -> Any:
    """Parse any JSON value, and keep its wrappers. Raises InputError."""
    return load_json(text, {})


def load_object(text: str, subject: str) -> dict[str, Any]:
    """Like `load_argument`, for an object. An error refers to the text as `subject`."""
    return load_fields(text, subject, {})
