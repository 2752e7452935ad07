"""Tries the documents of an import on a scratch database, before the first real write."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from velocity._core.plurals import counted
from velocity._core.usage import unchecked
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.records.index_info import IndexInfo
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.transfer.destination import Destination
from velocity.py.tools.transfer.generated_ids import IdGenerator
from velocity.py.tools.transfer.scratch import SeenIds
from velocity.py.tools.transfer.settings import Settings
from velocity.py.tools.transfer.spool import Spool
from velocity.py.tools.transfer.storing import Keys, existing_keys, operations
from velocity.py.tools.transfer.summary import ERRORS_SHOWN, InputDocument, InputPosition, Summary
from velocity.py.tools.transfer.target import Define, Target


class Validation(Destination):
    """Passes the valid documents to a spool.

    The scratch database has the target's schemas and indexes. Documents are written to it only if
    these may reject them.

    Attributes:
        definitions: The collections to create before the documents are stored.
        indexes: Likewise, the indexes.
    """

    def __init__(
        self,
        settings: Settings,
        target: Target,
        scratch: VelocityDB,
        summary: Summary,
        ids: IdGenerator | None,
        spool: Spool,
    ) -> None:
        super().__init__(settings, target, scratch, summary, ids, SeenIds(scratch))
        if (offered := target.capabilities()) is not None:  # it may have only legacy collections
            own = scratch.capabilities
            scratch._backend.capabilities = replace(own, native_types=offered.native_types)
        self._spool = spool
        self._originals: dict[str, Collection | None] = {}
        self.definitions: list[tuple[str, Define]] = []
        self.indexes: list[tuple[str, Callable[[Collection], object]]] = []

    def define(self, name: str, define: Define) -> None:
        self.flush()
        self._copy_definition(name)
        define(self._db)
        self.definitions.append((name, define))

    def expect(self, name: str) -> None:
        super().expect(name)
        self.collection(name)  # rejects an invalid name

    def define_index(self, name: str, create: Callable[[Collection], object]) -> None:
        create(self.collection(name))
        self.indexes.append((name, create))

    def reject(self, position: InputPosition, error: Exception) -> None:
        """Count an invalid document. Even if it stops the import, some more are searched."""
        self.flush()
        self._count_error(position, error)
        if self.summary.invalid > ERRORS_SHOWN:
            self.finish()

    def finish(self) -> None:
        """Raise InputError if an invalid document stops the import."""
        self.flush()
        count = self.summary.invalid
        if count and self._settings.on_error == "stop":
            found = counted(min(count, ERRORS_SHOWN), "errors")
            more = "more than " if count > ERRORS_SHOWN else ""
            raise InputError(
                f"{self.summary.errors[0]} (0 documents imported). Found {more}{found}. "
                f"Fix the input, or use {option('on_error', 'skip')}"
            )

    def replaces_all(self, name: str) -> bool:
        """Return whether the valid documents replace every document of a collection."""
        original, replaced = self._target.find(name), self.summary.replaced
        if original is None or self._settings.insert_only:
            return False
        if not self._settings.dry_run:
            replaced = sum(len(existing_keys({name: original}, batch)) for batch in self._spool)
        return replaced >= original._estimated_count()

    def _copy_definition(self, name: str) -> None:
        if name in self._originals:
            return
        original = self._target.find(name)
        if original is not None:
            create = self._db._create_legacy if original._is_legacy else self._db.create_collection
            copy = create(name, original.schema, consistency=original.consistency)
            declared = {index.name for index in copy.indexes}
            for index in original.indexes:
                if index.name not in declared:
                    arguments = list(index.fields), index.unique, index.where, index.name
                    unchecked(copy.create_index, *arguments)
        self._originals[name] = original

    def collection(self, name: str) -> Collection:
        self._copy_definition(name)
        if name not in self._db:
            self._db.create_collection(name)
        return self._db.collection(name)

    def _find(self, name: str) -> Collection | None:
        self._copy_definition(name)
        return self._db.collection(name) if name in self._db else None

    def _existing(self, handles: Mapping[str, Collection], batch: list[InputDocument]) -> Keys:
        """Return the keys that the target has, if they matter before the real write."""
        if not (self._settings.dry_run or self._settings.insert_only):
            return set()
        originals = {name: each for name in handles if (each := self._originals[name]) is not None}
        return existing_keys(originals, batch)

    def _apply(self, handles: Mapping[str, Collection], batch: list[InputDocument]) -> None:
        # A compound index rejects a document with two lists.
        indexes = [(name, index) for name, each in handles.items() for index in each.indexes]
        is_kept = any(index.unique or len(index.fields) > 1 for _, index in indexes)
        is_kept |= any(each.schema is not None for each in handles.values())
        existing = self._existing(handles, batch)
        if is_kept:
            unique = [each for each in indexes if each[1].unique]
            self._apply_among_rivals(handles, batch, existing, unique)
        else:
            validate_ops(self._db._backend, *operations(handles, batch))
            self.summary.count(len(batch), len(existing), self._settings.insert_only)
        if not self._settings.dry_run:
            self._spool.add(batch)

    def _apply_among_rivals(
        self,
        handles: Mapping[str, Collection],
        batch: list[InputDocument],
        existing: Keys,
        unique: list[tuple[str, IndexInfo]],
    ) -> None:
        """Apply a batch while the target's documents that share its unique keys are present."""
        rivals = {}
        for name, index in unique:
            if (original := self._originals[name]) is not None:
                documents = [each.fields for each in batch if each.collection == name]
                for rival in original.find(_sharing_keys(index, documents)):
                    if rival.id not in handles[name]:
                        handles[name].put(rival.id, rival.fields)
                        rivals[name, rival.id] = handles[name][rival.id].version
        try:
            self._write(handles, batch, existing)
        finally:
            for (name, id), version in rivals.items():
                if (kept := handles[name].get(id)) is not None and kept.version == version:
                    handles[name].delete(id)


def _sharing_keys(index: IndexInfo, documents: list[dict[str, Any]]) -> dict[str, Any]:
    """Return a filter for at least the documents that have the same keys in an index."""
    paths = [field.removeprefix("-") for field in index.fields]
    keys = {path: {"$in": list(_values_at(documents, path.split(".")))} for path in paths}
    return {"$and": [keys, index.where]} if index.where else keys


def _values_at(value: Any, path: list[str]) -> Iterator[Any]:
    if isinstance(value, list) and value:
        for item in value:
            yield from _values_at(item, path)
    elif path:
        yield from _values_at(value.get(path[0]) if isinstance(value, dict) else None, path[1:])
    else:
        yield value
