"""MongoJob: the steps of a change of a definition on MongoDB."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, cast

from velocity._core.errors import PermissionDeniedError
from velocity.py.api.collection import Collection
from velocity.py.api.writes.outcomes import preparing
from velocity.py.embedded.metadata import unpack
from velocity.py.external.backend import StorageBackend
from velocity.py.external.leases import State, Store
from velocity.py.external.schema_changes import SchemaChangeJob, Steps, after
from velocity.py.mongodb.definitions import ddl, positions
from velocity.py.mongodb.definitions.definition import indexes_of
from velocity.py.mongodb.definitions.indexes import identity, stored_index
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.schema_changes.check import Check
from velocity.py.mongodb.schema_changes.fill import Fill
from velocity.py.mongodb.schema_changes.ranges import Range, ranges
from velocity.py.mongodb.writes.unique import UniqueKeys
from velocity.py.records.index_info import IndexDefinition

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class MongoJob(SchemaChangeJob):
    backend: MongoBackend

    @staticmethod
    def lease_store(backend: StorageBackend, collection: Collection) -> Store:
        catalog = cast("MongoBackend", backend).definitions
        return catalog.lease_store(collection._number, collection.name)

    def acquire(self, is_needed: Callable[[State | None], bool]) -> bool:
        """A migration is awaited like any write, up to the database's timeout."""

        def has_work(lease: State | None) -> bool:
            if is_needed(lease) or self._missing_indexes():
                self.backend.source_of(self.collection).writable()
                return True
            # The change is stored, but its author may not have enforced it yet.
            self.backend.definitions.settle(self.backend.source_of(self.collection).definition)
            return False

        try:
            return super().acquire(has_work)
        except PermissionDeniedError:
            if is_needed(None):
                raise
            return False  # a reader may declare what exists, and leaves its repair to others

    def repair(self) -> None:
        if missing := self._missing_indexes():
            self._create_indexes(missing)
            self.backend.definitions.drop_unused_indexes(self._source().definition)  # substitutes

    def settle(self) -> None:
        catalog, definition = self.backend.definitions, self._source().definition
        if definition.replacement:  # its migration has lost the lease
            catalog.unblock(definition)
        else:
            catalog.settle(definition)

    def withdraw(self) -> None:
        with preparing():
            self.lease.confirm()
            self.backend.definitions.withdraw(self.collection._number)

    def clean_up(self) -> None:
        old = self.backend.definitions.current(self.collection._number)
        if len(old.key_tokens) > len(old.unique_indexes):
            self.backend.definitions.redefine(old, old.metadata)  # deletes the obsolete keys

    def _suspects(self, definition: bytes, low: bytes) -> Steps:
        return self._by_range(Check(self.metadata(), unpack(definition)).suspects, low)

    def _unfilled(self, low: bytes) -> Steps:
        try:
            yield from self._by_range(lambda each: Fill(each).run(), low)
        finally:
            self.backend.invalidate_scans()

    def _build(self, token: str, definition: bytes) -> None:
        source = self._source()
        current, indexes = source.definition, indexes_of(unpack(definition))
        self._create_indexes(indexes)
        new = {
            key_token: index
            for key_token, index in current.unique_indexes.items()
            if current.is_pending(index) and identity(index) in map(identity, indexes)
        }
        if not new:
            return
        keys = UniqueKeys(self.backend._stages, current, new)
        for page in Range(source, self._position("keys", token), None).pages(True, {"_id": 1}):
            keys.record(source, [each["_id"] for each in page])
            self._advance("keys", token, after(page[-1]["_id"]))
            if not self._is_undecided(token):
                return

    def _missing_indexes(self) -> list[IndexDefinition]:
        source = self.backend.source_of(self.collection)
        with source.catalog.using(source.definition):
            built = ddl.index_names(source.connection, source.definition.stored_name)
        declared = indexes_of(source.definition.unpacked)
        return [each for each in declared if stored_index(each).name not in built]

    def _create_indexes(self, indexes: list[IndexDefinition]) -> None:
        source = self.backend.source_of(self.collection)
        self.lease.confirm()
        with source.catalog.using(source.definition):
            positions.create_indexes(source.connection, source.definition, indexes)

    def _by_range(self, scan: Callable[[Range], Steps], low: bytes) -> Steps:
        for each in ranges(self._source, low):
            yield from scan(each)
            if each.high is not None:
                yield [], each.high

    def _source(self) -> Source:
        return self.backend.current_source(self.collection)
