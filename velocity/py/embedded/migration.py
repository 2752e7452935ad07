"""`migrate_types` on an engine."""

from __future__ import annotations

from velocity.py.embedded import evolve
from velocity.py.embedded.metadata import Metadata
from velocity.py.schema.migration import TypeMigration


def migrated_metadata(metadata: Metadata, migration: TypeMigration) -> Metadata:
    """Return a collection's metadata with the flag, and with its schema and indexes converted."""
    new = evolve.first_metadata(migration.schema, True)
    of_schema = {index["name"]: index for index in new.get("indexes", ())}
    if "indexes" in metadata:
        new["indexes"] = [
            of_schema.get(index["name"])
            or index | {"where": migration.index_filter(index["name"], index["where"])}
            for index in metadata["indexes"]
        ]
    return metadata | new
