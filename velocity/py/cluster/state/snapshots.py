"""Snapshot files: backups of a node's engines, which are sent in chunks."""

from __future__ import annotations

import contextlib
import os
import shutil
import struct
import threading
from collections.abc import Sequence
from typing import Any

from velocity._core.loggers import logger
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import open_backup
from velocity.py.cluster.raft.members import APPLIED
from velocity.py.embedded.backend import engine_of
from velocity.py.embedded.collection import direct
from velocity.py.runtime.files import retry_interrupted

CHUNK_SIZE = 1 << 20  # bytes
_SIZE = struct.Struct("<Q")  # the size that precedes each backup


def _read_applied(path: str, meta: str) -> tuple[int, int]:
    """Return the applied index and term that are stored in a backup."""
    with open_backup(path) as reader, VelocityDB() as memory:
        found = memory.create_collection(meta)
        numbers = [number for number, name, *_ in reader.collections() if name == meta]
        reader.load(engine_of(memory), {numbers[0]: direct(found)})
        at = found[APPLIED]
        return at["index"], at["term"]


class Snapshot(Sequence[bytes]):
    """Concatenated backups, which a background thread creates.

    Each of `parts` is a database, and the collection with its applied index.
    """

    def __init__(self, parts: Sequence[tuple[VelocityDB, str]], path: str) -> None:
        self._parts, self._path = parts, path
        self.at: tuple[int, int] | None = None  # index and term; None until it is complete
        self.failed = False
        self.obsolete = False  # the state that it is of has been replaced
        self._size = 0
        threading.Thread(target=self._run, name="velocity-snapshot", daemon=True).start()

    def _run(self) -> None:
        try:
            self._write()
        except Exception as error:  # a full disk, or a closed database
            self.failed = True
            logger.warning(
                "%s: cannot create the snapshot that another node needs to catch up: %s",
                self._path,
                error,
            )

    def _write(self) -> None:
        positions = []
        part = f"{self._path}.part"
        with open(self._path, "wb") as file:
            for db, meta in self._parts:
                db.backup(part)
                db.flush()  # local writes that another node receives must not be lost here
                positions.append(_read_applied(part, meta))
                file.write(_SIZE.pack(os.path.getsize(part)))
                with open(part, "rb") as backup:
                    shutil.copyfileobj(backup, file)
                retry_interrupted(os.unlink, part)
            self._size = file.tell()
        self.at = min(positions)  # a part that is further ahead skips the entries it already has

    def __len__(self) -> int:
        return max(1, -(-self._size // CHUNK_SIZE))

    def __getitem__(self, part: Any) -> Any:
        with open(self._path, "rb") as file:
            file.seek(part * CHUNK_SIZE)
            return file.read(CHUNK_SIZE)


class SnapshotSink:
    """Stores the chunks of an incoming snapshot."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._count = 0
        with contextlib.suppress(FileNotFoundError):
            retry_interrupted(os.unlink, path)

    def __len__(self) -> int:
        return self._count

    def parts(self) -> list[str]:
        """Split the snapshot into one file per backup, and return their paths."""
        paths: list[str] = []
        with open(self.path, "rb") as file:
            while head := file.read(_SIZE.size):
                paths.append(f"{self.path}.{len(paths)}")
                (remaining,) = _SIZE.unpack(head)
                with open(paths[-1], "wb") as part:
                    while remaining:
                        remaining -= part.write(file.read(min(remaining, CHUNK_SIZE)))
        return paths

    def append(self, chunk: bytes) -> None:
        with open(self.path, "ab") as file:
            file.write(chunk)
        self._count += 1
