"""`migrate_types` on an engine: builds a converted copy, which then replaces the collection.

The copy is an ordinary collection with a reserved name (copies.py), so recovery, compaction and
read-only followers need no special case. One change of the manifest swaps it in.
"""

import secrets
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from itertools import islice

from velocity._core.document import Document
from velocity._core.engine import (
    CollectionBase,
    Scan,
    WriteLock,
    make_documents,
    records_of,
    set_schema,
)
from velocity._core.errors import (
    ConflictError,
    MemoryLimitError,
    SchemaError,
    UniqueError,
    VelocityError,
)
from velocity._core.limits import check, checked, unlimited
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.copies import COPY_PREFIX
from velocity.py.embedded.history_start import with_history_start
from velocity.py.embedded.metadata import Metadata, pack_definition, unpack_stored
from velocity.py.embedded.search.index import drop_index as drop_search_index
from velocity.py.runtime.uninterrupted import stoppable
from velocity.py.schema.migration import TypeMigration

ATTEMPTS_MAX = 5
CACHE_SHARE = 3 / 4  # of max_memory; a cache evicts nothing below that (write/cache_mode.c)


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


class Migration:
    """The steps of a migration, from the definition that the collection has now.

    Args:
        cache_limit: The max_memory of an engine that evicts documents.

    Attributes:
        before: The collection's metadata.
        after: Its metadata after the migration.
    """

    def __init__(
        self, collection: CollectionBase, types: Mapping[str, str], cache_limit: int | None = None
    ) -> None:
        self._cache_limit = cache_limit
        self._collection, self._engine = collection, collection._engine
        self.before = self._engine.metadata(collection)
        metadata = unpack_stored(collection.name, self.before)
        self._types = TypeMigration(collection.name, types, evolve.stored_schema(metadata))
        self.after = pack_definition(migrated_metadata(metadata, self._types))

    def is_needed(self) -> bool:
        """Also raises for invalid values, before writes wait and the directory's format changes."""
        documents = checked(Scan(self._collection, b"", None))
        changes = self._types.check((each.id, each.to_dict()) for each in documents)
        return changes or self.after != self.before

    def is_written_since(self, change_count: int) -> bool:
        try:
            self._engine.apply([("unwritten", self._collection, None, None, None, change_count)])
        except ConflictError:
            return True
        return False

    def create_copy(self, name: str) -> CollectionBase:
        self._check_space([])
        self._engine.create_collection(name, self._collection._level, self.after)
        return CollectionBase(self._engine, name)

    def has_definition_of(self, copy: CollectionBase) -> bool:
        """An interrupted swap may have left the start of the copy's history, which is ignored."""
        stored = self._engine.metadata(copy)
        return with_history_start(stored, 0) == with_history_start(self.after, 0)

    def fill(self, copy: CollectionBase) -> Iterator[bool]:
        """Give a copy the documents that it lacks, and its indexes.

        After each slice, yield whether it had such documents.
        """
        resumes = len(copy) > 0
        try:
            if self._cache_limit:  # so that _check_space counts them
                indexes.build(copy)
            for documents in slices(self._collection):
                missing = [each for each in documents if not (resumes and each.id in copy)]
                if records := records_of(missing):
                    self._check_space(missing)
                    for id, fields, *_ in records:
                        self._types.convert(id, fields)
                    self._engine.load(copy, make_documents(records))
                yield bool(missing)
            indexes.build(copy)
        except (SchemaError, UniqueError) as error:
            name = self._collection.name
            problem = error.problem.replace(repr(copy.name), repr(name)).replace(copy.name, name)
            raise error.amend(problem=problem, effect="Nothing was changed") from None

    def _check_space(self, documents: list[Document]) -> None:
        """A cache would make space for the copy by evicting the documents that it still lacks."""
        if self._cache_limit is None:
            return
        needed = self._engine.stats()["memory_usage"] + sum(map(sys.getsizeof, documents))
        if needed > CACHE_SHARE * self._cache_limit:
            raise MemoryLimitError(
                f"cannot migrate collection {self._collection.name!r}, because the cache has no "
                "space for its copy",
                effect="Nothing was changed",
                remedy="Delete documents first, or create it again",
            )

    def swap(self, copy: CollectionBase | None, sequence: int) -> None:
        """Replace the collection with a complete copy. Without one, only set the flag.

        `sequence` is the current sequence number of change streams.
        """
        if copy is None:
            self._engine.set_metadata(self._collection, self.after)
        else:
            if self._types.schema is not None:
                set_schema(copy, self._types.schema._compiled())
            copy._set_ready()
            self._engine.set_metadata(copy, with_history_start(self.after, sequence))
            self._engine.replace_collection(self._collection, copy)
        drop_search_index(self._engine, self._collection._number)  # the next search builds one


def migration_attempts() -> Attempts:
    return Attempts("migrate_types", most=ATTEMPTS_MAX, cause="changes of the definition")


@stoppable
def migrate(
    collection: CollectionBase,
    types: Mapping[str, str],
    last_sequence: Callable[[], int],
    cache_limit: int | None,
) -> None:
    """Migrate a collection. A concurrent change of its definition makes it start again."""
    collection._engine.check_changeable()
    attempts = migration_attempts()
    while attempts.begin() and not _attempt(collection, types, last_sequence, cache_limit):
        pass


def _attempt(
    collection: CollectionBase,
    types: Mapping[str, str],
    last_sequence: Callable[[], int],
    cache_limit: int | None,
) -> bool:
    engine, migration = collection._engine, Migration(collection, types, cache_limit)
    if not migration.is_needed():
        return True
    lock, name = WriteLock(engine, [collection]), COPY_PREFIX + secrets.token_hex(8)
    try:
        with lock:
            lock.make_strict()
            change_count, copy = collection.change_count, None
            if types:
                for _ in migration.fill(copy := migration.create_copy(name)):
                    check()
            with evolve.unchanging(collection), unlimited():  # the lock lets schema changes pass
                is_written = migration.is_written_since(change_count)
                if is_written or engine.metadata(collection) != migration.before:
                    return False
                migration.swap(copy, last_sequence())
                return True
    finally:
        with unlimited(), suppress(VelocityError):  # else the next open drops it
            engine.drop_collection(name)


def slices(collection: CollectionBase) -> Iterator[list[Document]]:
    """Yield the documents in the slices of a scan, whose size in bytes is limited."""
    scan = Scan(collection, b"", None)
    for first in scan:
        yield [first, *islice(scan, scan.buffered_count)]
