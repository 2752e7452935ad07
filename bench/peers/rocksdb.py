"""RocksDB through rocksdict: msgpack bytes by id, in raw mode."""

from collections.abc import Callable
from contextlib import closing
from itertools import islice
from pathlib import Path

from bench.harness.data import Fields, pairs
from bench.harness.packing import pack, unpack
from bench.harness.sizes import disk_bytes
from bench.peers.interface import CACHE_MB, PackedPeer, Tuning, Variant


class RocksDb(PackedPeer):
    def __init__(self, directory: Path, log: bool, sync: bool, cache_mb: int = CACHE_MB) -> None:
        from rocksdict import DBCompressionType, Options, Rdict, WriteBatch, WriteOptions

        options = Options(raw_mode=True)
        options.optimize_for_point_lookup(cache_mb)  # block cache, Bloom filters, hash index
        options.set_compression_type(DBCompressionType.none())
        self.database = Rdict(str(directory), options)
        write_options = WriteOptions()
        write_options.disable_wal = not log
        write_options.sync = sync
        self.database.set_write_options(write_options)
        self.find, self.set, self.new_batch = self.database.get, self.database.put, WriteBatch

    def get(self, id: str) -> Fields | None:
        packed = self.find(id.encode())
        return None if packed is None else unpack(packed)

    def put(self, id: str, fields: Fields) -> None:
        self.set(id.encode(), pack(fields))

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        batch = self.new_batch(raw_mode=True)
        for id, fields in pairs:
            batch[id.encode()] = pack(fields)
        self.database.write(batch)

    def delete(self, id: str) -> None:
        self.database.delete(id.encode())

    def scan(self, start: str, limit: int) -> list[Fields]:
        found = islice(self.database.values(from_key=start.encode()), limit)
        return [unpack(packed) for packed in found]

    def count(self) -> int:
        return sum(1 for _ in self.database.keys())

    def close(self) -> None:
        self.database.close()


def compacted_size(folder: Path, count: int) -> int:
    """Load documents with compression, and return the bytes on disk after a compaction."""
    from rocksdict import DBCompressionType, Options, Rdict

    options = Options(raw_mode=True)
    options.set_compression_type(DBCompressionType.lz4())
    with closing(Rdict(str(folder), options)) as db:
        for id, fields in pairs(range(count)):
            db.put(id.encode(), pack(fields))
        db.flush()
        db.compact_range(None, None)
    return disk_bytes(folder)


def _opener(log: bool, sync: bool) -> Callable[[Path], RocksDb]:
    return lambda directory: RocksDb(directory, log, sync)


def _tuned(directory: Path, tuning: Tuning) -> RocksDb:
    return RocksDb(directory, log=True, sync=False, cache_mb=tuning.cache_mb)


VARIANTS = [
    Variant("RocksDB", "none", "disable_wal", _opener(log=False, sync=False), persistent=False),
    Variant("RocksDB", "os", "sync=False", _opener(log=True, sync=False), open_tuned=_tuned),
    Variant("RocksDB", "fsync", "sync=True", _opener(log=True, sync=True)),
]
