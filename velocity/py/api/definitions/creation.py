"""Creates a collection through the method of a backend that suits it."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from velocity.py.api.backend import Backend
    from velocity.py.records.enums import Consistency
    from velocity.py.schema.definition import Schema


def create_collection(
    backend: Backend,
    name: str,
    schema: Schema | None,
    level: Consistency | None,
    shard: bool = True,
    is_legacy: bool = False,
) -> bool:
    """Return False if it exists. A backend without native types has only legacy collections."""
    if backend.capabilities.native_types and not is_legacy:
        return backend.create_native_collection(name, schema, level, shard)
    if schema is not None:
        schema._reject_native_fields()
    create = backend.create_collection if shard else backend.create_unsharded_collection
    return create(name, schema, level)
