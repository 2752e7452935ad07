"""Holds the validated documents of an import in a temporary file until they are stored."""

from collections.abc import Iterator
from itertools import repeat
from typing import IO

from velocity._core.codec import Codec
from velocity._core.errors import StorageError
from velocity.py.runtime.files import read_at
from velocity.py.tools.transfer.summary import InputDocument, InputPosition
from velocity.py.wire.values import decoded, encoded_plain

NO_SPACE = "Nothing was imported. Set TMPDIR to a directory with enough space for the documents"


class Spool:
    """A sequence of batches that is written once and then read."""

    def __init__(self, file: IO[bytes]) -> None:
        """`file` is unbuffered, so that a full disk is noticed before the first batch is read."""
        self._file, self._codec = file, Codec()
        self.documents = 0

    def add(self, batch: list[InputDocument]) -> None:
        positions, collections, ids, fields, expiries = zip(*batch)
        bodies = list(map(self._codec.encode, fields))
        data = encoded_plain({"columns": [*zip(*positions), collections, ids, bodies, expiries]})
        rest = memoryview(len(data).to_bytes(4, "little") + data)
        try:
            while rest:
                rest = rest[self._file.write(rest) :]
        except OSError as error:
            raise StorageError(
                f"cannot write a temporary file: {error.strerror}. {NO_SPACE}"
            ) from None
        self.documents += len(batch)

    def __iter__(self) -> Iterator[list[InputDocument]]:
        at = 0
        while size := int.from_bytes(read_at(self._file.fileno(), 4, at), "little"):
            data = read_at(self._file.fileno(), size, at + 4)
            at += 4 + size
            *places, collections, ids, bodies, expiries = decoded(data)["columns"]
            positions = map(tuple.__new__, repeat(InputPosition), zip(*places))
            rows = zip(positions, collections, ids, map(self._codec.decode, bodies), expiries)
            yield list(map(tuple.__new__, repeat(InputDocument), rows))
