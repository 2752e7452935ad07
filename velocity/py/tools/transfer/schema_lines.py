"""The lines of `export --schemas`: a collection's schema, consistency level and indexes.

A field's "default" is always literal, even if it looks like {"$time": ...}. A default that the
format cannot represent literally is written as "encoded_default", in the notation of documents.

A native collection's line has "native_types". Without `--schemas`, it has only that and the name.
"""

from typing import Any

from velocity._core.usage import unchecked
from velocity.py.api.database import VelocityDB
from velocity.py.api.definitions.definition import Definition
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import Wrappers, from_plain, to_plain, wrappers_of

_KEYS = {"collection", "consistency", "schema", "indexes"}
_FLAG_KEYS = {"collection", "native_types"}
_INDEX_KEYS = {"fields", "unique", "where", "name"}


def flag_line(name: str) -> dict[str, Any]:
    """Describe a collection only as having native types."""
    return {"collection": name, "native_types": True}


def schema_line(name: str, definition: Definition, binary: bool) -> dict[str, Any]:
    """Describe a collection. binary: the format has bytes and all floats, as msgpack does."""
    taken = wrappers_of(definition.native_types)
    schema = None if definition.schema is None else definition.schema.to_dict()
    for field in schema["fields"].values() if schema else ():
        if "default" in field and to_plain(field["default"], binary, taken) != field["default"]:
            field["encoded_default"] = to_plain(field.pop("default"), binary, taken)
    return {
        "collection": name,
        "consistency": definition.level.value,
        "schema": schema,
        "indexes": [
            {
                "fields": list(each.fields),
                "unique": each.unique,
                "where": to_plain(each.where, binary, taken),
                "name": each.name,
            }
            for each in definition.indexes
        ],
        **({} if definition.sharded else {"shard": False}),
        **(flag_line(name) if definition.native_types else {}),
    }


def is_schema_line(value: Any) -> bool:
    keys = value.keys() if isinstance(value, dict) else set()
    return keys - {"shard", "native_types"} == _KEYS or keys == _FLAG_KEYS


def is_flag_line(value: Any) -> bool:
    if not isinstance(value, dict) or value.keys() != _FLAG_KEYS:
        return False
    return isinstance(value["collection"], str) and value["native_types"] is True


def create_collection(db: VelocityDB, name: str, line: dict[str, Any], shard: bool) -> None:
    """Create the collection that a line describes, under `name`, and its missing indexes."""
    schema, indexes = line.get("schema"), line.get("indexes", [])
    wrappers = wrappers_of(bool(line.get("native_types")))
    if not isinstance(indexes, list) or not all(map(_is_index, indexes)):
        raise InputError(f"indexes must be a list of index definitions, got {indexes!r}")
    if isinstance(schema, dict) and isinstance(schema.get("fields"), dict):
        schema["fields"] = {
            key: _decoded(field, wrappers) for key, field in schema["fields"].items()
        }
        if name != line["collection"]:
            schema["name"] = name
    shard, level = shard and line.get("shard", True), line.get("consistency")
    collection = db.create_collection(
        name,
        schema,
        consistency=None if level == "local" else level,  # a cluster must replicate it
        if_not_exists=True,
        shard=shard,
        native_types=line.get("native_types"),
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
