"""`migrate_types` on an engine: builds a converted copy, which then replaces the collection.

The copy is an ordinary collection with a reserved name (copies.py), so recovery, compaction and
read-only followers need no special case. One change of the manifest swaps it in.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from itertools import islice
from typing import Any

from velocity._core.engine import (
    CollectionBase,
    Engine,
    Scan,
    WriteLock,
    make_documents,
    records_of,
    set_schema,
)
from velocity._core.errors import ConflictError, SchemaError, UniqueError, VelocityError
from velocity._core.limits import check, checked, unlimited
from velocity.py.api.attempts import Attempts
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.copies import COPY_PREFIX
from velocity.py.embedded.metadata import Metadata, pack_definition, read_metadata
from velocity.py.embedded.search.index import drop_index as drop_search_index
from velocity.py.runtime.uninterrupted import stoppable
from velocity.py.schema.migration import TypeMigration

ATTEMPTS_MAX = 5

# Provides the name for a copy, and disposes of that copy after a failure.
CopyName = Callable[[Engine], AbstractContextManager[str]]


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


@contextmanager
def temporary_name(engine: Engine) -> Iterator[str]:
    name = COPY_PREFIX + secrets.token_hex(8)
    try:
        yield name
    except BaseException:
        with unlimited(), suppress(VelocityError):  # else the next open drops it
            engine.drop_collection(name)
        raise


@stoppable
def migrate(
    collection: CollectionBase, types: Mapping[str, str], copy_name: CopyName = temporary_name
) -> None:
    """Migrate a collection. A concurrent change of its definition makes it start again."""
    collection._engine.check_changeable()
    attempts = Attempts("migrate_types", most=ATTEMPTS_MAX, cause="changes of the definition")
    while attempts.begin():
        with suppress(ConflictError):
            return _attempt(collection, types, copy_name)


def _attempt(collection: CollectionBase, types: Mapping[str, str], copy_name: CopyName) -> None:
    engine = collection._engine
    with evolve.unchanging(collection):
        before, metadata = engine.metadata(collection), read_metadata(collection)
    migration = TypeMigration(collection.name, types, evolve.stored_schema(metadata))
    after = pack_definition(migrated_metadata(metadata, migration))
    # Invalid values are found before any write waits, and before the directory changes its format.
    documents = ((each.id, each.to_dict()) for each in checked(Scan(collection, b"", None)))
    if not migration.check(documents) and after == before:
        return
    lock = WriteLock(engine, [collection])
    with lock:
        lock.make_strict()
        unchanged = partial(_unchanged, collection, before, collection.change_count)
        if types:
            with copy_name(engine) as name:
                engine.create_collection(name, collection.level, after)
                copy = CollectionBase(engine, name)
                _fill(copy, collection, migration)
                with unchanged():
                    engine.replace_collection(collection, copy)
        else:
            with unchanged():
                engine.set_metadata(collection, after)
    drop_search_index(engine, collection._number)  # the next search builds one for the new number


@contextmanager
def _unchanged(collection: CollectionBase, metadata: bytes, change_count: int) -> Iterator[None]:
    """Enclose the swap. Raises ConflictError after a change that the write lock has let pass."""
    engine = collection._engine
    with evolve.unchanging(collection):
        engine.apply([("unwritten", collection, None, None, None, change_count)])
        if engine.metadata(collection) != metadata:
            raise ConflictError("the definition has changed")
        with unlimited():
            yield


def _fill(copy: CollectionBase, source: CollectionBase, migration: TypeMigration) -> None:
    """Give the copy its documents, its indexes and its schema."""
    try:
        for records in _slices(source):
            for id, fields, *_ in records:
                migration.convert(id, fields)
            copy._engine.load(copy, make_documents(records))
        indexes.build(copy)
    except (SchemaError, UniqueError) as error:
        problem = error.problem.replace(repr(copy.name), repr(source.name))
        problem = problem.replace(copy.name, source.name)
        raise error.amend(problem=problem, effect="Nothing was changed") from None
    if migration.schema is not None:
        set_schema(copy, migration.schema._compiled())
    copy._set_ready()


def _slices(collection: CollectionBase) -> Iterator[list[Any]]:
    """Yield the records in the slices of a scan, whose size in bytes is limited."""
    scan = Scan(collection, b"", None)
    for first in scan:
        check()
        yield records_of([first, *islice(scan, scan.buffered_count)])
