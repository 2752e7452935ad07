"""A collection's schema and index definitions, as the manifest stores them for the Python layer.

The encoding is a format version (1 to 3), the size of the name dictionary (u32, little-endian), the
dictionary, and a document body (docs/internals/formats.md), so it can hold any storable value:

    {"schema": {...}, "indexes": [{"name", "fields": [[path, 1 or -1], ...], "unique", "where"}]}

A missing key means that there is no schema or index. Unknown keys are preserved. A collection that
belongs on one shard has `"shard": False`.

Version 3 has the flag NATIVE_TYPES. The engine reads only the version, to tell that. The others are
those of legacy collections, and version 2 differs from 1 only in `"queue_rules": True`.
"""

from collections.abc import Callable
from typing import Any

from velocity._core.codec import Codec
from velocity._core.engine import CollectionBase
from velocity._core.errors import CorruptionError
from velocity.py.runtime.threads import native_lock

FORMAT, FORMAT_WITH_RULES, FORMAT_WITH_TYPES = 1, 2, 3
QUEUE_RULES, NATIVE_TYPES, SHARD = "queue_rules", "native_types", "shard"
_HEAD = 5  # bytes before the name dictionary

Metadata = dict[str, Any]

_metadata_lock = native_lock()  # held for each read-modify-write


def pack(metadata: Metadata, version: int = FORMAT) -> bytes:
    """Encode metadata. Empty metadata has no bytes."""
    if not metadata:
        return b""
    codec = Codec()
    body = codec.encode(metadata)
    names = codec.export_names()
    return bytes([version]) + len(names).to_bytes(4, "little") + names + body


def pack_definition(metadata: Metadata) -> bytes:
    """Encode the metadata of a collection, in the oldest version that can hold it."""
    if metadata.get(NATIVE_TYPES):
        return pack(metadata, FORMAT_WITH_TYPES)
    return pack(metadata, FORMAT_WITH_RULES if QUEUE_RULES in metadata else FORMAT)


def empty_definition() -> bytes:
    """Return the encoded metadata of a collection without a schema and indexes."""
    return pack_definition({NATIVE_TYPES: True})


def is_legacy(data: bytes) -> bool:
    """Whether this is the encoded metadata of a collection without native types."""
    return not data or data[0] != FORMAT_WITH_TYPES


def unpack(data: bytes) -> Metadata:
    """Decode metadata. Raises ValueError if it is malformed."""
    if not data:
        return {}
    if data[0] not in (FORMAT, FORMAT_WITH_RULES, FORMAT_WITH_TYPES):
        raise ValueError(
            f"unknown format version {data[0]}, written by a newer version of VelocityDB"
        )
    names_end = _HEAD + int.from_bytes(data[1:_HEAD], "little")
    codec = Codec()
    codec.import_names(data[_HEAD:names_end])
    codec.validate(data[names_end:])
    return codec.decode(data[names_end:])


def read_metadata(collection: CollectionBase) -> Metadata:
    """Return a new copy of a collection's metadata. Raises CorruptionError."""
    return unpack_stored(collection.name, collection._engine.metadata(collection))


def unpack_stored(collection: str, data: bytes) -> Metadata:
    """Decode the metadata of the collection with this name. Raises CorruptionError."""
    try:
        return unpack(data)
    except ValueError as error:
        text = f"cannot read the schema and indexes of collection {collection!r}: {error}"
        raise CorruptionError(text) from None


def change_metadata(collection: CollectionBase, change: Callable[[Metadata], object]) -> None:
    """Edit a collection's metadata with `change` and store it durably. Changes are serialized.

    Raises StorageError, in which case nothing was changed, or SchemaError above 1 MiB.
    """
    with _metadata_lock:
        metadata = read_metadata(collection)
        change(metadata)
        collection._engine.set_metadata(collection, pack_definition(metadata))


def mark_unsharded(collection: CollectionBase) -> None:
    change_metadata(collection, lambda metadata: metadata.update({SHARD: False}))
