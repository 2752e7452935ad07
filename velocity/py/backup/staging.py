"""Staging: writes the backup of a database that is stored elsewhere, through a temporary engine."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import IO

from velocity._core.codec import hash64
from velocity._core.document import Document
from velocity._core.engine import CollectionBase, Engine, make_directory, write_backup
from velocity._core.errors import BackupError
from velocity.py.backup.create import Summary

CACHE = 16 << 20  # bytes
# Fields of a backup's header (docs/internals/formats.md).
_DATABASE, _BASE, _CHECKSUM = slice(16, 32), slice(48, 64), slice(88, 96)


class Staging:
    """The collections of a backup, by the caller's numbers. No schema or index is enforced."""

    def __init__(self, engine: Engine, out: IO[bytes], database: bytes, base: bytes) -> None:
        self._engine, self._out, self._database, self._base = engine, out, database, base
        self._collections: dict[int, CollectionBase] = {}

    def add(self, number: int, name: str, level: int, metadata: bytes) -> None:
        self._engine.create_collection(name, level, metadata)
        self._collections[number] = CollectionBase(self._engine, name)

    def remove(self, number: int) -> None:
        self._engine.drop_collection(self._collections.pop(number).name)

    def define(self, number: int, metadata: bytes) -> None:
        self._engine.set_metadata(self._collections[number], metadata)

    def load(self, number: int, documents: Sequence[Document]) -> None:
        self._engine.load(self._collections[number], documents)

    def delete(self, number: int, id: str) -> None:
        self._engine.apply([("delete", self._collections[number], id, None, None, None)])

    def write(self, path: str) -> Summary | None:
        """Write a full backup, whose header names the original database and the base backup."""
        summary = write_backup(self._engine, self._out.fileno(), path)
        with open(self._out.name, "r+b") as file:
            header = bytearray(file.read(_CHECKSUM.stop))
            header[_DATABASE], header[_BASE] = self._database, self._base
            header[_CHECKSUM] = hash64(header[: _CHECKSUM.start]).to_bytes(8, "little")
            file.seek(0)
            file.write(header)
        return summary


@contextmanager
def staging(out: IO[bytes], database: bytes, before: Summary | None) -> Iterator[Staging]:
    """Yield an empty `Staging` for a file of `make_backup`. `database` has 16 bytes.

    Its directory is next to the file, whose lock protects it. That of a killed process is replaced.
    """
    if before is not None and before["database"] != database:
        raise BackupError("since is a backup of another database. Make a full backup")
    directory = f"{out.name}.staging"
    shutil.rmtree(directory, ignore_errors=True)
    try:
        make_directory(directory)
        with closing(Engine(directory, bounded=True, cache_size=CACHE)) as engine:
            yield Staging(engine, out, database, bytes(16) if before is None else before["id"])
    finally:
        shutil.rmtree(directory, ignore_errors=True)
