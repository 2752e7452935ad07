"""Index definitions, from the arguments of Collection.create_index."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError, SchemaError
from velocity._core.usage import reject
from velocity.py.api.collection.definition import IndexFields
from velocity.py.language.id_field import names_id

if TYPE_CHECKING:
    from velocity.py.records.index_info import IndexDefinition

FIELDS_MAX = 32


def parse_fields(fields: IndexFields) -> list[tuple[str, int]]:
    """Normalize "state", ["-priority"], [("priority", -1)] or {"priority": -1} to such pairs."""
    if isinstance(fields, str):
        fields = [fields]
    try:
        named = list(fields.items() if isinstance(fields, Mapping) else fields)
    except TypeError:
        kind = type(fields).__name__
        raise SchemaError(f"fields must be a string or a list of strings, got {kind}") from None
    parsed = []
    for field in named:
        if isinstance(field, (tuple, list)) and len(field) == 2 and isinstance(field[0], str):
            path, direction = field
            field = {1: path, -1: f"-{path}"}.get(direction, field)
        if not isinstance(field, str):
            raise SchemaError(
                f"an index field must be a string or a (path, 1 or -1) pair, got {field!r:.80}"
            )
        path = field.removeprefix("-")
        try:
            path.encode()
        except UnicodeEncodeError:
            raise SchemaError(
                f"an index field must be encodable in UTF-8, got {field!r:.80}"
            ) from None
        if path.partition(".")[0] == "_id":
            raise SchemaError(f"cannot index {field!r:.80}: lookups and sorts by id need no index")
        if path.endswith("$**"):
            remedy = "Create an index for each field that queries use"
            reject(
                SchemaError(
                    f"an index field cannot be a wildcard, got {field!r:.80}", remedy=remedy
                )
            )
        parsed.append((path, -1 if field.startswith("-") else 1))
    if not 1 <= len(parsed) <= FIELDS_MAX:
        raise SchemaError(f"an index must have 1 to {FIELDS_MAX} fields, got {len(parsed)}")
    return parsed


def default_name(fields: list[tuple[str, int]]) -> str:
    """Return the name that MongoDB would use, such as state_1_priority_-1."""
    return "_".join(f"{path}_{direction}" for path, direction in fields)


def index_definition(
    fields: IndexFields, unique: bool, where: Mapping[str, Any] | None, name: str | None
) -> IndexDefinition:
    """Check the arguments of Collection.create_index."""
    from velocity.py.records.index_info import IndexDefinition

    parsed = parse_fields(fields)
    if not isinstance(unique, bool):
        raise SchemaError(f"unique must be a boolean, got {type(unique).__name__}")
    if where is not None and not isinstance(where, Mapping):
        raise QueryError(f"where must be a filter (a dict), got {type(where).__name__}")
    if where is not None and names_id(where):
        raise QueryError("where: the filter of a partial index cannot refer to '_id'")
    name = default_name(parsed) if name is None else name
    return IndexDefinition(name, parsed, unique, where or None)
