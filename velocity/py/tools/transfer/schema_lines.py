"""The lines of `export --schemas`: a collection's schema, consistency level and indexes.

A field's "default" is always literal, even if it looks like {"$time": ...}. A default that the
format cannot represent literally is written as "encoded_default", in the notation of documents.

The key `_NATIVE` is false or absent for a legacy collection. Unless such a line has set it, a short
line with only that key and the name precedes the first record with a decimal (record_wrappers.py).
"""

import json
from typing import Any

from velocity._core.usage import unchecked
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.definition import Definition
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import (
    WRAPPERS,
    Wrappers,
    from_plain,
    to_plain,
    without_decimals,
)

_KEYS = {"collection", "consistency", "schema", "indexes"}
_NATIVE = "native_types"
_SHORT_KEYS = {"collection", _NATIVE}
_INDEX_KEYS = {"fields", "unique", "where", "name"}


def decimals_line(name: str) -> dict[str, Any]:
    return {"collection": name, _NATIVE: True}


def schema_line(collection: Collection, binary: bool) -> dict[str, Any]:
    """Describe a collection. binary: the format has bytes and all floats, as msgpack does."""
    definition = Definition.of(collection)
    schema = None if definition.schema is None else definition.schema.to_dict()
    for field in schema["fields"].values() if schema else ():
        if "default" in field and to_plain(field["default"], binary) != field["default"]:
            field["encoded_default"] = to_plain(field.pop("default"), binary)
    return {
        "collection": collection.name,
        "consistency": definition.level.value,
        "schema": schema,
        "indexes": [
            {
                "fields": list(each.fields),
                "unique": each.unique,
                "where": to_plain(each.where, binary),
                "name": each.name,
            }
            for each in definition.indexes
        ],
        **({} if definition.sharded else {"shard": False}),
        _NATIVE: not collection._rejects_native,
    }


def is_schema_line(value: Any) -> bool:
    keys = value.keys() if isinstance(value, dict) else set()
    return keys - {"shard", _NATIVE} == _KEYS or keys == _SHORT_KEYS


def is_native_line(value: Any) -> bool:
    """Return whether a value describes a collection that is not a legacy one."""
    return is_schema_line(value) and bool(value.get(_NATIVE))


def only_names_collection(line: dict[str, Any]) -> bool:
    """Return whether a line asks for no more than a document of its collection would."""
    return line.keys() == _SHORT_KEYS and line[_NATIVE] is True


def wrappers_after(line: dict[str, Any]) -> Wrappers:
    """Return the notation of a line's values, and of the records of its collection."""
    return WRAPPERS if line.get(_NATIVE) else without_decimals()


def missing_line(name: str) -> str:
    """Describe how to resolve a $numberDecimal in the records of a collection without a line."""
    line = json.dumps(decimals_line(name), ensure_ascii=False)
    return f"For decimals, put the line {line} before the records. For objects, put it with false"


def create_collection(db: VelocityDB, name: str, line: dict[str, Any], shard: bool) -> None:
    """Create the collection that a line describes, under `name`, and its missing indexes."""
    schema, indexes = line.get("schema"), line.get("indexes", [])
    wrappers, is_native = wrappers_after(line), line.get(_NATIVE, False)
    if not isinstance(is_native, bool):
        raise InputError(f"{_NATIVE} must be true or false, got {is_native!r:.80}")
    if not isinstance(indexes, list) or not all(map(_is_index, indexes)):
        raise InputError(f"indexes must be a list of index definitions, got {indexes!r}")
    if isinstance(schema, dict) and isinstance(schema.get("fields"), dict):
        schema["fields"] = {
            key: _decoded(field, wrappers) for key, field in schema["fields"].items()
        }
        if name != line["collection"]:
            schema["name"] = name
    shard, level = shard and line.get("shard", True), line.get("consistency")
    create = db.create_collection if is_native else db._create_legacy
    collection = create(
        name,
        schema,
        consistency=None if level == "local" else level,  # a cluster must replicate it
        if_not_exists=True,
        shard=shard,
    )
    existing = [index.name for index in collection.indexes]
    for index in indexes:
        if index.get("name") not in existing:
            where = from_plain(index.get("where"), wrappers)
            unchecked(collection.create_index, **{**index, "where": where})


def _is_index(value: Any) -> bool:
    return isinstance(value, dict) and "fields" in value and _INDEX_KEYS.issuperset(value)


def _decoded(field: Any, wrappers: Wrappers) -> Any:
    if isinstance(field, dict) and "encoded_default" in field:
        field["default"] = from_plain(field.pop("encoded_default"), wrappers)
    return field
