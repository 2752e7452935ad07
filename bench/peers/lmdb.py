"""LMDB through its Python binding: msgpack bytes by id, one transaction per call."""

from itertools import islice
from pathlib import Path

import lmdb

from bench.harness.data import Fields
from bench.harness.packing import pack, unpack
from bench.peers.interface import PackedPeer, Variant

MAP_SIZE = 16 << 30


class Lmdb(PackedPeer):
    def __init__(self, directory: Path, sync: bool) -> None:
        # A writable map makes commits faster without fsync, but slower with it.
        self.environment = lmdb.open(
            str(directory), map_size=MAP_SIZE, sync=sync, writemap=not sync
        )
        self.begin = self.environment.begin

    def get(self, id: str) -> Fields | None:
        # One transaction per read, so that it sees the latest write. The binding reuses them.
        with self.begin(buffers=True) as transaction:
            packed = transaction.get(id.encode())
            return None if packed is None else unpack(packed)

    def put(self, id: str, fields: Fields) -> None:
        with self.begin(write=True) as transaction:
            transaction.put(id.encode(), pack(fields))

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        with self.begin(write=True) as transaction:
            transaction.cursor().putmulti([(id.encode(), pack(fields)) for id, fields in pairs])

    def update(self, id: str, changes: Fields) -> None:
        key = id.encode()
        with self.begin(write=True, buffers=True) as transaction:
            fields = unpack(transaction.get(key))
            fields.update(changes)
            transaction.put(key, pack(fields))

    def delete(self, id: str) -> None:
        with self.begin(write=True) as transaction:
            transaction.delete(id.encode())

    def scan(self, start: str, limit: int) -> list[Fields]:
        with self.begin(buffers=True) as transaction, transaction.cursor() as cursor:
            cursor.set_range(start.encode())
            found = islice(cursor.iternext(keys=False), limit)
            return [unpack(packed) for packed in found]

    def count(self) -> int:
        return self.environment.stat()["entries"]

    def close(self) -> None:
        self.environment.close()


VARIANTS = [
    Variant(
        "LMDB",
        "os",
        "sync=False",
        lambda directory: Lmdb(directory, sync=False),
        open_tuned=lambda directory, _: Lmdb(directory, sync=False),
    ),
    Variant("LMDB", "fsync", "sync=True", lambda directory: Lmdb(directory, sync=True)),
]
