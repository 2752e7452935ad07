"""IdSpool: sorts any number of ids and removes duplicates, in bounded memory."""

import heapq
import marshal
import zlib
from collections.abc import Iterable, Iterator
from itertools import groupby, islice
from operator import itemgetter
from typing import IO

from velocity._core.errors import NOTHING_CHANGED, StorageError
from velocity._core.limits import checked
from velocity.py.runtime.files import read_at
from velocity.py.values.sorting import in_order

RUN_BYTES = 16 << 20  # of ids in memory
BLOCK_IDS = 256  # a merge holds one block of each run
MERGED_MAX = 128  # runs that are merged at once
ID_OVERHEAD = 64  # bytes that an id needs in addition to its characters


class IdSpool:
    """An external merge sort. The runs are compressed, and share one unnamed temporary file.

    A table in SQLite, like the IdTable of MongoDB cursors, takes longer for an id than its write.
    """

    def __init__(self) -> None:
        self._ids: list[str] = []
        self._size = 0
        self._file: IO[bytes] | None = None
        self._runs: list[tuple[int, int]] = []  # their offsets, from and to

    def close(self) -> None:
        if self._file is not None:
            self._file.close()

    def add(self, ids: Iterable[str]) -> None:
        rest = iter(ids)
        while some := list(islice(rest, BLOCK_IDS)):
            self._ids += some
            self._size += sum(map(len, some)) + ID_OVERHEAD * len(some)
            if self._size > RUN_BYTES:
                self._write_run(iter(in_order(self._ids)))
                self._ids, self._size = [], 0

    def distinct(self) -> Iterator[str]:
        """Return the ids in order. Call it once, after the last `add`."""
        while len(self._runs) > MERGED_MAX:
            some, self._runs = self._runs[:MERGED_MAX], self._runs[MERGED_MAX:]
            self._write_run(iter(checked(heapq.merge(*map(self._read_run, some)))))
        merged = heapq.merge(in_order(self._ids), *map(self._read_run, self._runs))
        return map(itemgetter(0), groupby(merged))

    def _write_run(self, ids: Iterator[str]) -> None:
        import tempfile

        from velocity.py.platform.temporary import temporary_directory

        try:
            if self._file is None:
                directory = temporary_directory()
                self._file = tempfile.TemporaryFile(buffering=0, dir=directory)  # noqa: SIM115
            start = end = self._file.seek(0, 2)
            while block := list(islice(ids, BLOCK_IDS)):
                data = zlib.compress(marshal.dumps(block), 1)
                data = len(data).to_bytes(4, "little") + data
                while data:
                    written = self._file.write(data)
                    end, data = end + written, data[written:]
        except OSError as error:
            raise StorageError(
                error.errno, f"cannot write the matching ids to a temporary file: {error.strerror}"
            ).amend(
                effect=NOTHING_CHANGED, remedy="Set TMPDIR to a directory with free space"
            ) from None
        self._runs.append((start, end))

    def _read_run(self, run: tuple[int, int]) -> Iterator[str]:
        assert self._file is not None
        at, end = run
        while at < end:
            size = int.from_bytes(read_at(self._file.fileno(), 4, at), "little")
            block = read_at(self._file.fileno(), size, at + 4)
            at += 4 + size
            yield from marshal.loads(zlib.decompress(block))
