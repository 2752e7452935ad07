"""Raft snapshots before STREAMED_SNAPSHOTS: a backup of each engine, preceded by its size.

That size is known only at the end, and so are the collections, so both nodes need files.
"""

import os
import shutil
import struct
from collections.abc import Callable, Sequence
from contextlib import closing, suppress

from velocity._core.errors import CorruptionError
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import open_backup
from velocity.py.backup.restore import restore
from velocity.py.cluster.raft.members import APPLIED
from velocity.py.cluster.state.eventual import EventualDatabase
from velocity.py.cluster.state.eventual_snapshot import install, records_of
from velocity.py.cluster.state.last_write_wins import Merger
from velocity.py.cluster.state.replica import Replica
from velocity.py.cluster.state.snapshot_source import CHUNK_SIZE, SnapshotSource
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.collection import direct
from velocity.py.runtime.files import retry_interrupted

_SIZE = struct.Struct("<Q")


def _read_applied(path: str, meta: str) -> tuple[int, int]:
    """Return the applied index and term that are stored in a backup."""
    with open_backup(path) as reader, VelocityDB() as memory:
        found = memory.create_collection(meta)
        numbers = [number for number, name, *_ in reader.collections() if name == meta]
        reader.load(engine_of(memory), {numbers[0]: direct(found)})
        at = found[APPLIED]
        return at["index"], at["term"]


def _remove(paths: Sequence[str]) -> None:
    for path in paths:
        with suppress(FileNotFoundError):
            retry_interrupted(os.unlink, path)


def write_backups(out: SnapshotSource, parts: Sequence[tuple[VelocityDB, str]], path: str) -> None:
    """Write a snapshot. Each of `parts` is a database and the collection with its applied index."""
    paths = [f"{path}.{number}" for number in range(len(parts))]
    try:
        for (db, _), each in zip(parts, paths):
            db.backup(each, progress=lambda _: out.check_open())
        out.at = min(_read_applied(each, meta) for (_, meta), each in zip(parts, paths))
        for each in paths:
            out.write(_SIZE.pack(os.path.getsize(each)))
            with open(each, "rb") as file:
                while data := file.read(CHUNK_SIZE):
                    out.write(data)
    finally:
        _remove(paths)


class FileSink:
    """Stores the backups of a snapshot next to `directory`, that of the eventual collections."""

    def __init__(
        self,
        replica: Replica,
        merger: Merger,
        directory: str,
        open_eventual: Callable[[str], EventualDatabase],
    ) -> None:
        self._replica, self._merger, self._directory = replica, merger, directory
        self._open_eventual = open_eventual
        self._paths: list[str] = []
        self._remaining = 0  # bytes of the last backup
        self._rest = b""  # the start of a size

    def append(self, chunk: bytes) -> None:
        data = self._rest + chunk
        while data and (self._remaining or len(data) >= _SIZE.size):
            if not self._remaining:
                self._paths.append(f"{self._directory}.coming.{len(self._paths)}")
                (self._remaining,), data = _SIZE.unpack_from(data), data[_SIZE.size :]
            with open(self._paths[-1], "ab") as file:
                size = file.write(data[: self._remaining])
            self._remaining, data = self._remaining - size, data[size:]
        self._rest = data

    def install(self) -> None:
        if self._remaining or len(self._paths) != 2:
            raise CorruptionError("the snapshot from the leader is truncated")
        replicated, eventual = self._paths
        staging = f"{self._directory}.new"
        shutil.rmtree(staging, ignore_errors=True)
        restore(eventual, staging)
        _remove([eventual])
        with closing(self._open_eventual(staging)) as source:
            install(self._merger, records_of(source))
        shutil.rmtree(staging)
        self._merger.db.flush()
        self._replica.install(replicated)

    def close(self) -> None:
        _remove(self._paths)
