"""Converts values, documents and collections to the JSON of a store's manifest.

The encoding distinguishes all types, and preserves the order of fields and every bit of a float.
"""

import base64
import hashlib
import json
import struct
from datetime import date, datetime
from decimal import Decimal
from typing import Any, NamedTuple

from velocity import Collection, Document, IndexInfo

LENGTH_MAX = 2000  # characters of JSON, above which a manifest has only the digest of a value
DEFINITION = ("consistency", "schema", "indexes", "native_types")


class Row(NamedTuple):
    """A document in a manifest."""

    id: str
    version: int
    created: str
    modified: str
    expires: str | None
    fields: Any


def encode(value: Any) -> Any:
    if value is None or isinstance(value, (bool, str)) or type(value) is int:
        return value
    if isinstance(value, float):
        return {"float": struct.pack(">d", value).hex()}
    if isinstance(value, bytes):
        return {"bytes": base64.b64encode(value).decode()}
    if isinstance(value, datetime):
        return {"time": value.isoformat()}
    if isinstance(value, date):
        return {"date": value.isoformat()}
    if isinstance(value, Decimal):
        return {"decimal": str(value)}
    if isinstance(value, (list, tuple)):
        return [encode(each) for each in value]
    if hasattr(value, "items"):
        return {"object": [[name, encode(each)] for name, each in value.items()]}
    raise TypeError(f"a document cannot contain a {type(value).__name__}")


def decode(encoded: Any) -> Any:
    if isinstance(encoded, list):
        return [decode(each) for each in encoded]
    if not isinstance(encoded, dict):
        return encoded
    [(kind, inner)] = encoded.items()
    if kind == "float":
        return struct.unpack(">d", bytes.fromhex(inner))[0]
    if kind == "bytes":
        return base64.b64decode(inner)
    if kind == "time":
        return datetime.fromisoformat(inner)
    if kind == "date":
        return date.fromisoformat(inner)
    if kind == "decimal":
        return Decimal(inner)
    if kind == "object":
        return {name: decode(each) for name, each in inner}
    raise ValueError(f"cannot decode a value of the kind {kind!r}")


def fingerprint(value: Any) -> Any:
    """Return the encoded value, or its length and digest if it is long."""
    encoded = encode(value)
    text = json.dumps(encoded, separators=(",", ":"), ensure_ascii=False)
    if len(text) <= LENGTH_MAX:
        return encoded
    return {"long": [len(text), hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()]}


def row_of(document: Document) -> Row:
    times = (
        each and each.isoformat()
        for each in (document.created, document.modified, document.expires)
    )
    return Row(document.id, document.version, *times, fingerprint(document.fields))


def describe_index(index: IndexInfo) -> list:
    where = None if index.where is None else encode(dict(index.where))
    return [index.name, list(index.fields), index.unique, where, index.multikey]


def state_of(collection: Collection) -> dict:
    """Return a collection's definition and documents. Options with their defaults are omitted."""
    schema = collection.schema
    state = {
        "consistency": collection.consistency.value,
        "schema": None if schema is None else encode(schema.to_dict()),
        "indexes": [describe_index(index) for index in collection.indexes],
        "documents": [row_of(document) for document in collection.scan()],
    }
    if collection.native_types:
        state["native_types"] = True
    if not collection.shard:
        state["shard"] = False
    return state


def definition_in(state: dict) -> dict:
    return {part: state.get(part) for part in DEFINITION}


def rows_in(state: dict) -> dict[str, Row]:
    return {row.id: row for row in map(Row._make, state["documents"])}


def assert_includes(actual: Any, expected: Any, path: str) -> None:
    """Compare JSON values and their types. Objects in `actual` may have additional keys."""
    assert type(actual) is type(expected), f"{path} is {actual!r}, expected {expected!r}"
    if isinstance(expected, dict):
        for key, value in expected.items():
            assert key in actual, f"{path}.{key} is missing"
            assert_includes(actual[key], value, f"{path}.{key}")
    elif isinstance(expected, list) and len(actual) == len(expected):
        for position, pair in enumerate(zip(actual, expected)):
            assert_includes(*pair, f"{path}[{position}]")
    else:
        assert actual == expected, f"{path} is {actual!r}, expected {expected!r}"
