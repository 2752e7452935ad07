"""Finds the parts of the core schema of a pydantic model."""

from collections.abc import Iterator
from typing import Any


def schema_nodes(schema: Any, seen: set[int]) -> Iterator[dict[str, Any]]:
    """Yield all nodes of a pydantic core schema."""
    if isinstance(schema, (dict, list, tuple)) and id(schema) not in seen:
        seen.add(id(schema))
        if isinstance(schema, dict) and isinstance(schema.get("type"), str):
            yield schema
        for each in schema.values() if isinstance(schema, dict) else schema:
            yield from schema_nodes(each, seen)


def field_schemas(part: Any) -> dict[str, Any]:
    """Return the fields of a model's node by their names."""
    while "fields" not in part:  # below the model's validators
        part = part["schema"]
    fields = part["fields"]
    return fields if isinstance(fields, dict) else {each["name"]: each for each in fields}


def field_validator(schema: Any, model: Any, name: str) -> Any:
    """Build a validator from a field's part of a core schema. Raises LookupError if it has none."""
    from pydantic_core import SchemaValidator

    own = [node for node in schema_nodes(schema, set()) if node.get("cls") is model][0]
    part = own["schema"]
    if not own.get("root_model"):
        part = field_schemas(part)[name]["schema"]
    whole = {**schema, "schema": part} if schema["type"] == "definitions" else part
    return SchemaValidator(whole, own.get("config"))
