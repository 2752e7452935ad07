"""The hidden collections in which migrations build their converted copies."""

from velocity._core.engine import Engine
from velocity._core.errors import SchemaError

COPY_PREFIX = "\x01migration "  # as in db/collection.h


def reject_copy_name(name: object) -> None:
    if isinstance(name, str) and name.startswith(COPY_PREFIX):
        raise SchemaError(f"the collection name {name!r} is reserved. Choose another name")


def drop_copies(engine: Engine) -> None:
    """Drop what failed or interrupted migrations have left. None may be running."""
    for name in engine.list_collections(copies=True):
        engine.drop_collection(name)
