"""Secondary indexes: creating, dropping, listing, and building them at open.

The definitions are in the collection's metadata (metadata.py), and the entries in the core. At
open, the core adopts the entries from the runs or rebuilds them. See docs/reference/indexes.md.
"""

from __future__ import annotations

import weakref
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any

from velocity._core.engine import (
    CollectionBase,
    Engine,
    Index,
    TentativeIndex,
    clear_plan_cache,
    create_index,
    create_indexes,
    drop_index,
    find_index,
    index_matches,
    index_names,
    is_follower,
)
from velocity._core.errors import MemoryLimitError, NotFoundError, SchemaError
from velocity._core.limits import unlimited
from velocity._core.suggestions import similar
from velocity.py.api.writes.attempts import Attempts
from velocity.py.embedded.metadata import Metadata, change_metadata, pack, read_metadata, unpack
from velocity.py.runtime.threads import native_lock
from velocity.py.runtime.uninterrupted import stoppable, uninterrupted

if TYPE_CHECKING:
    from velocity.py.records.index_info import IndexDefinition, IndexInfo

# A lock for each index that is being created or dropped, by engine, collection and name.
_index_locks: weakref.WeakValueDictionary[tuple[int, int, str], Any] = weakref.WeakValueDictionary()
_index_locks_guard = native_lock()
_follow_lock = native_lock()  # held in follow_indexes


def _definitions(metadata: Metadata) -> list[dict[str, Any]]:
    definitions: list[dict[str, Any]] = metadata.get("indexes", [])
    return definitions


def _definition(collection: CollectionBase, name: str) -> dict[str, Any] | None:
    for stored in _definitions(read_metadata(collection)):
        if stored["name"] == name:
            return stored
    return None


def _lock_of(collection: CollectionBase, name: str) -> Any:
    """Return the lock of an index name, which all handles of the engine share."""
    key = id(collection._engine.root), collection._number, str(name)
    with _index_locks_guard:
        return _index_locks.setdefault(key, native_lock())


@contextmanager
def unchanging(collection: CollectionBase) -> Iterator[None]:
    """Wait until no index of a collection is being created or dropped, and keep it so."""
    own = id(collection._engine.root), collection._number
    with _index_locks_guard, ExitStack() as held:
        for key, lock in list(_index_locks.items()):
            if key[:2] == own:
                held.enter_context(lock)
        yield


@stoppable
def create(collection: CollectionBase, index: IndexDefinition) -> None:
    """Build an index and store its definition. A signal or a deadline stops only the build."""
    collection._engine.check_changeable()
    with _lock_of(collection, index.name):
        _create(collection, index._asdict())


def _create(collection: CollectionBase, definition: Metadata) -> None:
    def add(metadata: Metadata) -> None:
        metadata["indexes"] = [*_definitions(metadata), definition]

    name, where = definition["name"], definition["where"]
    if not create_index(collection, name, definition["fields"], definition["unique"], where):
        stored = _definition(collection, name)
        from velocity.py.values.equality import values_equal  # not on every start

        if values_equal(stored, unpack(pack(definition))):  # compare the stored forms
            return
        raise SchemaError(
            f"index {name!r} already exists in collection {collection.name!r} with a different "
            "definition. Drop it first, or choose another name"
        )
    try:
        with unlimited():
            change_metadata(collection, add)
    except BaseException:
        drop_index(collection, name)
        raise


def is_name_taken(collection: CollectionBase, name: str) -> bool:
    return _definition(collection, name) is not None


class Build:
    """Builds a tentative index in steps, so that `create` has little left to do."""

    def __init__(self, collection: CollectionBase, index: IndexDefinition) -> None:
        self._lock = _lock_of(collection, index.name)
        self._tentative = TentativeIndex(collection, *index)
        self.index = self._tentative.index

    @property
    def is_open(self) -> bool:
        """Whether the index is neither created nor discarded."""
        return self._tentative.is_open

    def advance(self, work: int) -> bool:
        """As TentativeIndex.advance."""
        with self._lock:
            return self._tentative.advance(work)

    def close(self) -> None:
        with self._lock:
            self._tentative.close()


@uninterrupted
def drop(collection: CollectionBase, name: str) -> None:
    """Drop an index and its definition. Raises NotFoundError."""

    def remove(metadata: Metadata) -> None:
        kept = [stored for stored in _definitions(metadata) if stored["name"] != name]
        if len(kept) == len(_definitions(metadata)):
            names = [stored["name"] for stored in kept]
            found = similar(name, names)
            existing = f". Existing indexes: {', '.join(names)}" if names and not found else ""
            problem = f"collection {collection.name!r} has no index {name!r}{existing}"
            raise NotFoundError(problem, code="index_not_found", suggestions=found)
        if kept:
            metadata["indexes"] = kept
        else:
            del metadata["indexes"]

    remove(read_metadata(collection))  # raises without waiting for an index that is being built
    with _lock_of(collection, name):
        change_metadata(collection, remove)
        drop_index(collection, name)


def definition_of(stored: Metadata) -> IndexDefinition:
    """Convert an index's entry in the metadata to an IndexDefinition."""
    from velocity.py.records.index_info import IndexDefinition

    return IndexDefinition(*_as_tuple(stored))


def _as_tuple(stored: Metadata) -> tuple[str, list[tuple[str, int]], bool, Any]:
    """The fields of an IndexDefinition, whose module opening a database does not import."""
    fields = [(path, direction) for path, direction in stored["fields"]]
    return stored["name"], fields, stored["unique"], stored["where"]


def _find(collection: CollectionBase, stored: Metadata) -> Index | None:
    """Return the index with this definition, if it is ready. A read-only process may still have an
    earlier one of the same name.
    """
    index = find_index(collection, stored["name"])
    if index is None or not is_follower(collection._engine):
        return index
    return index if index_matches(index, *_as_tuple(stored)[1:]) else None


def ready_indexes(collection: CollectionBase, build: bool = False) -> list[tuple[Index, Any]]:
    """Return the ready indexes and their filters, in order of creation.

    With `build`, a read-only process first builds those that it lacks.
    """
    failed, attempts = None, Attempts("building the indexes", cause="changes of their definitions")
    while attempts.begin():
        definitions = _definitions(read_metadata(collection))
        found = [(_find(collection, stored), stored["where"]) for stored in definitions]
        ready = [(index, where) for index, where in found if index is not None]
        incomplete = len(ready) < len(found) and is_follower(collection._engine)
        if not (build and incomplete) or repr(definitions) == failed:
            return ready
        failed = None if follow_indexes(collection) else repr(definitions)


def infos(collection: CollectionBase) -> list[IndexInfo]:
    """Describe the ready indexes, in order of creation."""
    from velocity.py.records.index_info import IndexInfo, signed_fields

    return [
        IndexInfo(
            name=index.name,
            fields=signed_fields(index.fields),
            unique=index.unique,
            where=where,
            multikey=index.multikey,
            entries=index.entries,
            memory=index.memory,
        )
        for index, where in ready_indexes(collection, build=True)
    ]


def stored_indexes(collection: CollectionBase) -> list[IndexDefinition]:
    """Return the index definitions in a collection's metadata."""
    return [definition_of(stored) for stored in _definitions(read_metadata(collection))]


def build(collection: CollectionBase) -> None:
    """Build the indexes that are defined in a collection's metadata and do not exist yet."""
    if is_follower(collection._engine):
        ready_indexes(collection, build=True)
        return
    for stored in _definitions(read_metadata(collection)):
        create_index(collection, *_as_tuple(stored))


def follow_indexes(collection: CollectionBase) -> bool:
    """In a read-only process, build and drop indexes to match the metadata. Return False if one
    could not be built, for lack of memory or because the owner has since dropped it.
    """
    complete = True
    with _follow_lock:
        collection = CollectionBase(collection._engine.root, collection.name)  # accepts writes
        definitions = _definitions(read_metadata(collection))
        kept = {stored["name"] for stored in definitions if _find(collection, stored)}
        obsolete = set(index_names(collection)) - kept
        for name in obsolete:
            drop_index(collection, name)
        for stored in definitions:
            try:
                if stored["name"] not in kept:
                    create_index(collection, *definition_of(stored))
            except MemoryLimitError, NotFoundError, SchemaError:
                complete = False
        if obsolete or len(kept) < len(definitions):
            clear_plan_cache(collection)
    return complete


def build_all(engine: Engine) -> None:
    """Build the indexes of all collections. The engine must not be in use yet."""
    for name in engine.list_collections():
        collection = CollectionBase(engine, name)
        create_indexes(collection, list(map(_as_tuple, _definitions(read_metadata(collection)))))
    for name in engine.list_collections(copies=True):  # recovery ends with the last collection
        create_indexes(CollectionBase(engine, name), [])
