"""Baselines without a database: dicts, and a dict of msgpack bytes with an append-only file."""

import os
from pathlib import Path

import msgpack

from bench.harness.data import Fields
from bench.harness.packing import pack, unpack
from bench.peers.interface import PackedPeer, Variant


class DictOfDicts:
    """Stores a copy of each document."""

    def __init__(self) -> None:
        self.documents: dict[str, Fields] = {}

    def get(self, id: str) -> Fields | None:
        return self.documents.get(id)

    def read(self, id: str) -> Fields:
        return self.documents[id].copy()

    def put(self, id: str, fields: Fields) -> None:
        self.documents[id] = fields.copy()

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        self.documents.update((id, fields.copy()) for id, fields in pairs)

    def update(self, id: str, changes: Fields) -> None:
        self.documents[id].update(changes)

    def delete(self, id: str) -> None:
        del self.documents[id]

    def count(self) -> int:
        return len(self.documents)

    def flush(self) -> None:
        pass

    def close(self) -> None:
        pass


class DictOfPacked(PackedPeer):
    """A dict of msgpack bytes. With a path, each write is also appended to that file.

    The file has no checksums, no detection of a torn tail and no compaction. It shows the speed of
    a minimal implementation, not of a safe one.
    """

    def __init__(self, path: Path | None = None, sync: bool = False) -> None:
        self.documents: dict[str, bytes] = {}
        self.file = None
        self.sync = sync
        if path is not None:
            if path.exists():
                self._replay(path)
            self.file = path.open("ab", buffering=0)

    def _replay(self, path: Path) -> None:
        with path.open("rb") as file:
            for id, packed in msgpack.Unpacker(file):
                if packed is None:
                    del self.documents[id]
                else:
                    self.documents[id] = packed

    def get(self, id: str) -> Fields | None:
        packed = self.documents.get(id)
        return None if packed is None else unpack(packed)

    def put(self, id: str, fields: Fields) -> None:
        packed = pack(fields)
        if self.file is not None:
            self._append(pack((id, packed)))
        self.documents[id] = packed

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        packed_pairs = [(id, pack(fields)) for id, fields in pairs]
        if self.file is not None:
            self._append(b"".join(map(pack, packed_pairs)))
        self.documents.update(packed_pairs)

    def delete(self, id: str) -> None:
        if self.file is not None:
            self._append(pack((id, None)))
        del self.documents[id]

    def _append(self, frames: bytes) -> None:
        self.file.write(frames)
        if self.sync:
            os.fdatasync(self.file.fileno())

    def count(self) -> int:
        return len(self.documents)

    def close(self) -> None:
        if self.file is not None:
            self.file.close()


VARIANTS = [
    Variant("dict of dicts", "none", "", lambda _: DictOfDicts(), persistent=False),
    Variant("dict + msgpack", "none", "", lambda _: DictOfPacked(), persistent=False),
    Variant(
        "dict + msgpack + file",
        "os",
        "write",
        lambda directory: DictOfPacked(directory / "log"),
    ),
    Variant(
        "dict + msgpack + file",
        "fsync",
        "fdatasync",
        lambda directory: DictOfPacked(directory / "log", sync=True),
    ),
]
