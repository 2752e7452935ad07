"""Backups: the documents at one cluster time, staged in an embedded engine that writes the file.

The collections are read from a snapshot. If the server no longer has it, the scan continues with
current data, and the changes since the snapshot are replayed afterwards (replay.py).
"""

import hashlib
import math
import os
from collections.abc import Iterator
from typing import IO, NamedTuple

from bson import Timestamp
from pymongo.errors import OperationFailure

from velocity._core.engine import make_documents
from velocity._core.errors import BackupError, NotFoundError, UnavailableError
from velocity.py.backup.create import BackupReport, Progress, Summary, make_backup
from velocity.py.backup.staging import Staging, staging
from velocity.py.embedded.metadata import SHARD, empty_definition, pack_definition, unpack
from velocity.py.external.pending import FILLING, packed_definition
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.client.errors import SNAPSHOT_LOST, RejectedError
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.layout import Stored, decode_record
from velocity.py.mongodb.maintenance import replay

BATCH = 1000  # documents per reply, and per call of `progress`
CHECKPOINT_ATTEMPTS = 100


class _Checkpoint(NamedTuple):
    """A cluster time after all acknowledged writes, and the collections at that time."""

    time: Timestamp
    definitions: dict[str, Definition]  # by stored name


def backup(
    connection: Connection,
    catalog: Catalog,
    file: str | os.PathLike[str],
    since: str | os.PathLike[str] | None,
    progress: Progress | None,
) -> BackupReport:
    """Implement VelocityDB.backup. The result is always a full backup."""
    # Hosts and collections change during a database's life, so only its name identifies it.
    identity = hashlib.sha256(f"mongodb/{connection.database.name}".encode()).digest()[:16]

    def write(out: IO[bytes], path: str, before: Summary | None) -> Summary | None:
        with staging(out, identity, before) as stage:
            _Backup(connection, catalog, stage, progress).fill()
            return stage.write(path)

    return make_backup(file, since, write)


class _Backup:
    def __init__(
        self, connection: Connection, catalog: Catalog, stage: Staging, progress: Progress | None
    ) -> None:
        self._connection, self._catalog, self._stage = connection, catalog, stage
        self._progress = progress or (lambda _: None)
        self._has_snapshot = True
        self._count = 0

    def fill(self) -> None:
        state = start = self._checkpoint()
        self._progress(0)
        for definition in start.definitions.values():
            self._add(definition)
            self._copy(definition, start.time)
        end = self._checkpoint()
        # A collection that is being dropped can appear empty, even in a snapshot.
        if not self._has_snapshot or start.definitions.keys() - end.definitions.keys():
            self._catch_up(start, end)
            state = end
        for definition in state.definitions.values():
            self._stage.define(definition.number, _metadata(definition, self._connection))
        self._progress(self._count)

    def _add(self, definition: Definition) -> None:
        self._stage.add(definition.number, definition.name, definition.level, empty_definition())

    def _checkpoint(self) -> _Checkpoint:
        definitions = self._definitions()
        for _ in range(CHECKPOINT_ATTEMPTS):
            time = self._connection.cluster_time()
            earlier, definitions = definitions, self._definitions()
            if definitions == earlier:
                return _Checkpoint(time, definitions)
        raise UnavailableError(
            "the collections change faster than a backup can list them. Retry later", "not-applied"
        )

    def _definitions(self) -> dict[str, Definition]:
        definitions = sorted(self._catalog.all(), key=lambda each: each.name)
        return {each.stored_name: each for each in definitions}

    def _copy(self, definition: Definition, time: Timestamp) -> None:
        for stored in self._documents(definition, time):
            self._stage.load(definition.number, make_documents([decode_record(stored)]))
            self._count += 1
            if self._count % BATCH == 0:
                self._progress(self._count)

    def _documents(self, definition: Definition, time: Timestamp) -> Iterator[Stored]:
        """Yield a collection's documents. A failed scan is resumed as long as it makes progress."""
        last = None
        while True:
            after = last
            try:
                with self._catalog.using(definition), self._connection.call(math.inf):
                    try:
                        for stored in self._scan(definition, time, after):
                            yield stored
                            last = stored["_id"]
                        return
                    except OperationFailure as error:
                        if not self._has_snapshot or error.code not in SNAPSHOT_LOST:
                            raise
                        self._has_snapshot = False
            except NotFoundError:
                return
            except RejectedError, UnavailableError:
                if last == after:
                    raise

    def _scan(self, definition: Definition, time: Timestamp, after: str | None) -> Iterator[Stored]:
        snapshot = {"level": "snapshot", "atClusterTime": time}
        command = {
            "find": definition.stored_name,
            "filter": {} if after is None else {"_id": {"$gt": after}},
            "sort": {"_id": 1},
            "batchSize": BATCH,
            "readConcern": snapshot if self._has_snapshot else replay.not_before(time),
        }
        with self._connection.database.cursor_command(command) as cursor:
            yield from cursor.batch_size(BATCH)

    def _catch_up(self, start: _Checkpoint, end: _Checkpoint) -> None:
        # The replay would lack the documents of a replacement that were written before the start.
        copying = {each.replacement for each in start.definitions.values()}
        for name, new in end.definitions.items():
            if new.number in copying or start.definitions.get(name, new).number != new.number:
                raise BackupError(f"collection {new.name!r} was migrated during the backup. Retry")
        for name, definition in start.definitions.items():
            if name not in end.definitions:
                self._stage.remove(definition.number)
            elif end.definitions[name].name != definition.name:
                raise BackupError(
                    f"collection {definition.name!r} was renamed during the backup. Retry"
                )
        for name, definition in end.definitions.items():
            if name not in start.definitions:
                self._add(definition)
        try:
            self._replay(start, end)
        except RejectedError:
            if dropped := end.definitions.keys() - self._definitions().keys():
                name = end.definitions[min(dropped)].name
                raise BackupError(
                    f"collection {name!r} was dropped at the end of the backup. Retry"
                ) from None
            raise

    def _replay(self, start: _Checkpoint, end: _Checkpoint) -> None:
        names = list(end.definitions)
        for name, id, record in replay.changes(self._connection, names, start.time, end.time):
            if record is None:
                self._stage.delete(end.definitions[name].number, id)
            else:
                self._stage.load(end.definitions[name].number, make_documents([record]))


def _metadata(definition: Definition, connection: Connection) -> bytes:
    """If `evolve` was applying defaults, the restored database finishes that when it opens."""
    metadata = unpack(packed_definition(definition.unpacked))
    if connection.is_sharded and not definition.sharded:
        metadata[SHARD] = False
    if definition.unpacked.get(FILLING):
        metadata["filling"] = True
    return pack_definition(metadata)
