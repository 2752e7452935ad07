"""Documents and collections as the console and the command line show them in JSON."""

from typing import Any

from velocity._core.document import Document
from velocity.py.api.collection import Collection


def with_metadata(document: Document) -> dict[str, Any]:
    """Return a document's fields together with its metadata."""
    result = {
        "id": document.id,
        "version": document.version,
        "created": document.created,
        "modified": document.modified,
        "fields": document.fields,
    }
    if document.expires is not None:
        result["expires"] = document.expires
    return result


def describe_collection(collection: Collection) -> dict[str, Any]:
    """Return a collection's name, size, consistency level, types, placement, indexes and schema."""
    schema = collection.schema
    return {
        "name": collection.name,
        "documents": collection._estimated_count(),
        "consistency": collection.consistency.value,
        "native_types": collection.native_types,
        "shard": collection.shard,
        "indexes": [
            {"name": index.name, "fields": list(index.fields), "unique": index.unique}
            for index in collection.indexes
        ],
        "schema": None if schema is None else schema.to_dict(),
    }
