"""Installs a collection's schema at open, and changes it online.

The schema is part of the collection's metadata (metadata.py). The `filling` flag there means that
older documents may still lack the schema's defaults. If a crash interrupts the backfill, the next
open completes it.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.engine import (
    CollectionBase,
    Index,
    SchemaChange,
    fill_documents,
    find_index,
    set_schema,
)
from velocity._core.errors import MemoryLimitError, ReadOnlyError, SchemaError, UniqueError
from velocity.py.embedded import indexes
from velocity.py.embedded.metadata import (
    NATIVE_TYPES,
    SHARD,
    Metadata,
    change_metadata,
    pack,
    read_metadata,
)
from velocity.py.runtime.threads import native_lock
from velocity.py.runtime.uninterrupted import uninterrupted

if TYPE_CHECKING:
    from velocity.py.schema.definition import Field, Schema

# MongoDB's $type names for the field types that hold a single value, which excludes lists.
_TYPES = {
    "string": "string",
    "int": "number",
    "float": "number",
    "bool": "bool",
    "time": "date",
    "bytes": "binData",
    "object": "object",
    "decimal": "decimal",
    "date": "naive_date",
    "naive_time": "naive_time",
}

_schema_lock = native_lock()  # serializes schema installations and changes


def first_metadata(
    schema: Schema | None, native_types: bool = False, shard: bool = True
) -> Metadata:
    """Return the metadata of a new collection with this schema."""
    metadata: Metadata = {NATIVE_TYPES: True} if native_types else {}
    if not shard:
        metadata[SHARD] = False
    if schema is not None:
        metadata["schema"] = schema.to_dict()
        if indexes := list(_indexes(schema).values()):
            metadata["indexes"] = indexes
    return metadata


def make_ready(collection: CollectionBase) -> None:
    """Install the schema and indexes of a newly opened or created collection, before its use."""
    if collection._ready:
        return
    if read_metadata(collection):
        _prepare(collection)
    else:
        collection._set_ready()


@uninterrupted
def _prepare(collection: CollectionBase) -> None:
    with _schema_lock:
        if collection._ready:
            return
        metadata = read_metadata(collection)
        schema = stored_schema(metadata)
        if schema is not None:
            set_schema(collection, schema._compiled())
        indexes.build(collection)
        collection._set_ready()
        if metadata.get("filling") and not _has_peers(collection):
            try:
                _fill(collection)
            except MemoryLimitError, ReadOnlyError, SchemaError, UniqueError:
                pass  # left pending for `evolve` or the next open


def _has_peers(collection: CollectionBase) -> bool:
    """Whether other nodes write the collection too, so that a fill must use their protocol."""
    engine: Any = collection._engine.root
    settings = engine.config._engine_settings()
    return bool(settings.get("monotonic_stamps") or settings.get("deterministic"))


def stored_schema(metadata: Metadata) -> Schema | None:
    """Return the schema in the metadata, or None."""
    schema = metadata.get("schema")
    if schema is None:
        return None
    from velocity.py.schema.definition import Schema

    return Schema.from_dict(schema)


@uninterrupted
def evolve(collection: CollectionBase, schema: Schema | None) -> None:
    """Change the schema of a collection that is in use. If it is rejected, nothing changes.

    Raises SchemaError, listing the first documents that do not conform, or UniqueError.
    """
    with _schema_lock:
        replace_schema(collection, schema)
        if schema is not None:
            with filling():
                _fill(collection)


def replace_schema(
    collection: CollectionBase, schema: Schema | None, change: SchemaChange | None = None
) -> None:
    """Like `install`, for a collection that is in use."""
    collection._engine.check_changeable()
    with _schema_lock:
        install(collection, schema, change)


@contextmanager
def unchanging(collection: CollectionBase) -> Iterator[None]:
    """Wait for changes of the schema and the indexes, and admit no others.

    They could neither finish nor be reverted through a handle that has ended.
    """
    with _schema_lock, indexes.unchanging(collection):
        yield


@uninterrupted
def rename(collection: CollectionBase, new_name: str) -> bool:
    """Rename a collection. Return False if the new name exists."""
    with unchanging(collection):
        return collection._engine.rename_collection(collection.name, new_name)


class IndexChanges(NamedTuple):
    """What a new schema does to the indexes of the old one."""

    added: list[Metadata]
    changed: list[Metadata]  # the new definitions
    dropped: list[str]

    @property
    def interim(self) -> list[Metadata]:
        """An index whose definition changes is first built under a temporary name."""
        return [{**index, "name": index["name"] + "~"} for index in self.changed]

    def kept(self, collection: CollectionBase) -> list[Index | None]:
        """Return the collection's indexes that remain under the new schema."""
        obsolete = {*self.dropped, *(index["name"] for index in self.changed)}
        names = [index.name for index in indexes.infos(collection)]
        return [find_index(collection, name) for name in names if name not in obsolete]


def index_changes(collection: CollectionBase, schema: Schema | None) -> IndexChanges:
    old, new = _indexes(stored_schema(read_metadata(collection))), _indexes(schema)
    return IndexChanges(
        added=[new[name] for name in new if name not in old],
        changed=[new[name] for name in new if name in old and new[name] != old[name]],
        dropped=[name for name in old if name not in new],
    )


def begin_change(collection: CollectionBase, schema: Schema | None) -> SchemaChange:
    return SchemaChange(collection, None if schema is None else schema._compiled())


def install(
    collection: CollectionBase, schema: Schema | None, change: SchemaChange | None = None
) -> None:
    """The part of `evolve` that replaces the schema and its indexes, and changes no document.

    `change` is one that has begun ahead. Whether the indexes accept the documents with their
    defaults is then left to the fill.
    """
    changes = index_changes(collection, schema)
    created = _create_indexes(collection, changes.added + changes.interim)
    try:
        kept = changes.kept(collection) if change is None else []
        _switch_schema(collection, schema, change or begin_change(collection, schema), kept)
    except BaseException:
        _drop_indexes(collection, created)
        raise
    _drop_indexes(collection, changes.dropped)
    for index, interim in zip(changes.changed, changes.interim, strict=True):
        _drop_indexes(collection, [index["name"]])
        _create_indexes(collection, [index])
        _drop_indexes(collection, [interim["name"]])


@contextmanager
def filling() -> Iterator[None]:
    """Enclose the part of `evolve` that applies defaults and conversions, to explain its errors."""
    try:
        yield
    except (SchemaError, UniqueError) as error:
        raise error.amend(
            effect="The new schema is in effect, but its defaults and conversions have not been "
            "applied to all documents",
            remedy="Fix this document and call evolve() again",
        ) from None


def _switch_schema(
    collection: CollectionBase,
    schema: Schema | None,
    change: SchemaChange,
    kept: list[Index | None],
) -> None:
    """Validate the documents and store the schema. Raises SchemaError if any do not conform."""
    try:
        change.enforce(kept)
        store_schema(collection, schema)
        change.end(commits=True)
    finally:
        change.end()


def _indexes(schema: Schema | None) -> dict[str, Metadata]:
    """Return the indexes that a schema's fields require, by name, in their metadata form."""
    found = {}
    for field in schema or ():
        if field.indexed or field.unique:
            name = f"{field.name}_1_unique" if field.unique else f"{field.name}_1"
            found[name] = {
                "name": name,
                "fields": [[field.name, 1]],
                "unique": field.unique,
                "where": _where(field),
            }
    return found


def _where(field: Field) -> Metadata | None:
    """Return the partial index filter of a field. The index of an optional unique field holds only
    the documents that have it. Lists get no filter: their elements may have any type.
    """
    if not field.unique or field.required or field.type.value not in _TYPES:
        return None
    return {field.name: {"$type": _TYPES[field.type.value]}}


def _create_indexes(collection: CollectionBase, definitions: list[Metadata]) -> list[str]:
    """Create the missing indexes and return their names. On failure, drop them again."""
    existing = {index.name for index in indexes.infos(collection)}
    created: list[str] = []
    try:
        for index in definitions:
            indexes.create(collection, indexes.definition_of(index))
            if index["name"] not in existing:
                created.append(index["name"])
    except BaseException:
        _drop_indexes(collection, created)
        raise
    return created


def _drop_indexes(collection: CollectionBase, names: list[str]) -> None:
    existing = {index.name for index in indexes.infos(collection)}
    for name in names:
        if name in existing:
            indexes.drop(collection, name)


def check_not_of_schema(collection: str, schema: Schema | None, index: str) -> None:
    """Raise SchemaError if the schema requires the index, which then must not be dropped."""
    if index in _indexes(schema):
        raise SchemaError(
            f"cannot drop index {index!r}: the schema of collection {collection!r} requires it. "
            "Use evolve() to remove indexed=True or unique=True from the field"
        )


def store_schema(collection: CollectionBase, schema: Schema | None) -> None:
    """Store a schema in the metadata, and that its fill is pending."""

    def store(metadata: Metadata) -> None:
        metadata.pop("filling", None)
        metadata.pop("schema", None)
        if schema is not None:
            metadata.update(schema=schema.to_dict(), filling=True)

    change_metadata(collection, store)


def has_schema(collection: CollectionBase, schema: Schema | None) -> bool:
    """Whether this is the collection's schema already."""
    stored = stored_schema(read_metadata(collection))
    if schema is None or stored is None:
        return schema is stored
    return pack(schema.to_dict()) == pack(stored.to_dict())


def schema_to_fill(collection: CollectionBase) -> Schema | None:
    """Return the collection's schema if its fill is pending."""
    metadata = read_metadata(collection)
    return stored_schema(metadata) if metadata.get("filling") else None


def end_fill(collection: CollectionBase) -> None:
    change_metadata(collection, lambda m: m.pop("filling", None))


def _fill(collection: CollectionBase) -> None:
    fill_documents(collection)
    end_fill(collection)
