"""Pending definitions: schemas and indexes that are being checked against a collection.

The check scans the collection while other processes write, and it holds no lock. So the new
definition is first added to the metadata as pending, which makes every write that began earlier
start again. A later write that violates it still succeeds, but records the violation in the same
commit, and the new definition is then rejected.

    metadata["pending"] = {token: {"definition": packed metadata, "violation": message or None}}

It also has `"leased": True`, unless release 0.2.0 stored it, which took no lease.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import validated_fields
from velocity._core.errors import SchemaError, UniqueError
from velocity.py.api.collection import Collection
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.metadata import (
    Metadata,
    empty_definition,
    is_legacy,
    pack,
    pack_definition,
    unpack,
    unpack_stored,
)
from velocity.py.external.primitives import CatalogEntry, Record
from velocity.py.external.stage import Stage

PENDING = "pending"
LEASE = "lease"  # of the running or abandoned job (leases.py)
MIGRATIONS = "migrations"  # their count (migration.py)
FILLING = "filling"  # a token for each new schema, while documents may still lack its defaults


def metadata_of(entry: CatalogEntry) -> Metadata:
    return unpack_stored(entry.name, entry.metadata)


def migrations_of(entry: CatalogEntry) -> int:
    count: int = 0 if is_legacy(entry.metadata) else metadata_of(entry).get(MIGRATIONS, 0)
    return count


def is_entry_of(entry: CatalogEntry, handle: Collection) -> bool:
    return entry.number == handle._number and migrations_of(entry) == handle._migrations


def packed_definition(metadata: Metadata) -> bytes:
    """Pack the schema and the indexes, without the state of changes that are in progress."""
    return pack_definition(
        {key: metadata[key] for key in sorted(metadata) if key not in (PENDING, FILLING, LEASE)}
    )


def definition_of(entry: CatalogEntry) -> bytes:
    return packed_definition(metadata_of(entry))


def has_same_schema(one: Metadata, other: Metadata) -> bool:
    return pack(one.get("schema", {})) == pack(other.get("schema", {}))


def awaited_defaults(entry: CatalogEntry) -> dict[str, Any]:
    """Return the defaults that an unfinished `evolve` may not have added to all documents."""
    if FILLING.encode() not in entry.metadata:  # cheaper than decoding it
        return {}
    metadata = metadata_of(entry)
    fields = metadata["schema"]["fields"] if metadata.get(FILLING) else {}
    return {name: each["default"] for name, each in fields.items() if "default" in each}


def with_defaults(fields: Any, old: Record | None, defaults: Mapping[str, Any]) -> Any:
    """Complete the rewrite of a record that still lacks defaults, which may be required."""
    if old is None:
        return fields
    present = {*fields, *old.fields}
    return {**fields, **{name: each for name, each in defaults.items() if name not in present}}


def filled(stage: Stage, entry: CatalogEntry, document: Document) -> dict[str, Any]:
    """Return a document's fields with the defaults and conversions that it awaited when read."""
    schema = evolve.stored_schema(metadata_of(entry)) or ()
    # The fill may have just ended. Only the lack of a required field then shows that it is awaited.
    required = {each.name: each.default for each in schema if each.required}
    fields = (awaited_defaults(entry) or required) | document.to_dict()
    staged = stage.collection(entry.name, definition_of(entry))
    return dict(validated_fields(staged, document.id, fields, False))


def violation(name: str, definition: bytes, records: Sequence[Record]) -> str | None:
    """Return the error message if a record violates the schema or cannot be indexed."""
    metadata = unpack(definition)
    with Stage() as stage:
        lasting = (each._replace(expires=0) for each in records)
        collection = stage.collection(name, empty_definition(), lasting)
        try:
            for index in metadata.get("indexes", ()):
                indexes.create(collection, indexes.definition_of(index))
            evolve.install(collection, evolve.stored_schema(metadata))
        except SchemaError as error:
            return str(error)
    return None


def with_violations(entry: CatalogEntry, records: Sequence[Record]) -> bytes | None:
    """Return the metadata to commit with these records, or None if it stays as it is."""
    if not records:
        return None
    metadata, violated = metadata_of(entry), False
    for token, pending in list(metadata.get(PENDING, {}).items()):
        if pending["violation"] is None:
            try:
                pending["violation"] = violation(entry.name, pending["definition"], records)
            except UniqueError:  # its owner starts again, and finds the duplicate
                del metadata[PENDING][token]
                violated = True
            violated = violated or pending["violation"] is not None
    return pack_definition(metadata) if violated else None
