"""Expressions that select the documents which a schema or an index may reject or change.

They may select more. The embedded engine decides on those that they select.
"""

from collections.abc import Iterable
from itertools import takewhile
from typing import Any

from velocity._core.engine import validated_fields
from velocity.py.embedded.metadata import NATIVE_TYPES, Metadata, pack_definition
from velocity.py.external.stage import Stage
from velocity.py.mongodb.layout import BETWEEN_TIMES, Stored, encode_name
from velocity.py.mongodb.writes.edits import KEY_FIELDS_MAX, field, has_type
from velocity.py.records.index_info import IndexDefinition

IS_LARGE = {"$gt": [{"$bsonSize": "$$ROOT"}, 4 << 20]}  # smaller ones have space for any defaults

_BSON_TYPES = {
    "STRING": ["string"],
    "INT": ["int", "long"],
    "FLOAT": ["double"],
    "BOOL": ["bool"],
    "BYTES": ["binData"],
    "ARRAY": ["array"],
    "OBJECT": ["object"],
    "DECIMAL": ["decimal"],
}


def fields_of(metadata: Metadata) -> dict[str, Metadata]:
    fields: dict[str, Metadata] = metadata.get("schema", {}).get("fields", {})
    return fields


def with_fields(metadata: Metadata, fields: dict[str, Metadata]) -> Metadata:
    """Return a definition without indexes, whose schema has these fields and allows others."""
    rules = {
        name: {key: each[key] for key in ("type", "required", "default") if key in each}
        for name, each in fields.items()
    }
    schema = {**metadata.get("schema", {}), "fields": rules, "strict": False}
    return {NATIVE_TYPES: metadata.get(NATIVE_TYPES, False), "schema": schema}


def defaults_of(metadata: Metadata) -> dict[str, Any]:
    """Return a schema's defaults as they are stored."""
    optional = {name: each | {"required": False} for name, each in fields_of(metadata).items()}
    with Stage() as stage:
        staged = stage.collection("defaults", pack_definition(with_fields(metadata, optional)))
        return dict(validated_fields(staged, "-", {}, True))


def any_of(conditions: Iterable[Any]) -> Stored:
    return {"$or": list(conditions)}


def is_missing(name: str) -> Stored:
    return has_type(field(name), ["missing"])


def or_default(name: str, defaults: Stored) -> Any:
    """Return a field's value after the fill. `defaults` are encoded."""
    if (stored := encode_name(name)) not in defaults:
        return field(name)
    return {"$cond": [is_missing(name), {"$literal": defaults[stored]}, field(name)]}


def is_mistyped(name: str, rules: Metadata) -> Stored:
    """Whether a field is invalid or must be converted."""
    allowed = [] if rules.get("required") else ["null"]
    if not rules.get("required") or rules.get("default") is not None:
        allowed.append("missing")
    if rules["type"] in _BSON_TYPES:
        return {"$not": [has_type(field(name), allowed + _BSON_TYPES[rules["type"]])]}
    return {"$not": [any_of([has_type(field(name), allowed), _is_time(name, rules["type"])])]}


def _is_time(name: str, kind: str) -> Stored:
    is_timestamp = has_type(field(name), ["timestamp"])
    if kind == "TIME":
        return {"$and": [is_timestamp, {"$lt": [field(name), BETWEEN_TIMES]}]}
    is_of_kind = {"$eq" if kind == "DATE" else "$ne": [f"$_v.z.{encode_name(name)}", [1]]}
    return {"$and": [is_timestamp, {"$gt": [field(name), BETWEEN_TIMES]}, is_of_kind]}


def has_other_fields(names: Iterable[str]) -> Stored:
    present = {"$map": {"input": {"$objectToArray": "$$ROOT"}, "in": "$$this.k"}}
    return {"$not": [{"$setIsSubset": [present, ["_id", "_v", *map(encode_name, names)]]}]}


def may_be_unindexable(index: IndexDefinition, defaults: Stored) -> Stored:
    """Whether a key may be too long, or have lists in two fields, once defaults are filled in."""
    sizes, lists = [], []
    for path, _ in index.fields:
        name, *rest = path.split(".")
        known = list(takewhile(lambda part: not part.isdigit(), rest))  # MongoDB has no positions
        below = ".".join(["$$top", *map(encode_name, known)])
        value = {"$let": {"vars": {"top": or_default(name, defaults)}, "in": below}}
        items = {"$cond": [{"$isArray": [value]}, value, [value]]}
        padded = {"$concatArrays": [items, [None]]}  # an empty list also has a key
        sizes.append({"$max": {"$map": {"input": padded, "in": {"$bsonSize": {"v": "$$this"}}}}})
        kinds = ["array"] if known == rest else ["array", "object"]
        lists.append({"$toInt": has_type(value, kinds)})
    return any_of([{"$gt": [{"$add": sizes}, KEY_FIELDS_MAX]}, {"$gt": [{"$add": lists}, 1]}])
