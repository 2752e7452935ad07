"""Writes documents to the target, in batches that are bounded in count and in bytes."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Executor, Future, wait

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.errors import UniqueError
from velocity.py.api.collection import Collection

BATCH_BYTES = 2 << 20
WRITE_MAX = 4000  # documents in one write
READ_MAX = 500  # documents in one read by id
IN_FLIGHT = 2  # batches that are written while the next is read
SPLITS_MAX = 32  # of one batch, in search of the documents that violate a unique index

Sizes = dict[str, int]  # the approximate size of a document in bytes, by its id


def deletion(id: str) -> Document:
    """Return an expired document, which `Backend.load` treats as a deletion."""
    return make_documents([(id, {}, 1, 1, 1, 1)])[0]


def read_batches(sizes: Mapping[str, int]) -> Iterator[list[str]]:
    """Split ids into groups whose documents can be read at once. `sizes` may change meanwhile."""
    ids: list[str] = []
    total = 0
    for id, size in list(sizes.items()):
        if ids and (len(ids) == READ_MAX or total + size > BATCH_BYTES):
            yield ids
            ids, total = [], 0
        ids.append(id)
        total += size
    if ids:
        yield ids


def store(target: Collection, documents: list[Document]) -> list[Document]:
    """Write a batch. Return the documents that a unique index rejects, which are deleted instead.

    The source has no duplicates, so a conflict means that a value has moved, and that its previous
    holder is outdated in the target. Deleting the batch's old documents breaks any cycle of such
    moves, and a later attempt succeeds once the other holders are written.
    """
    load = target._backend.load
    try:
        load(target, documents)
        return []
    except UniqueError:
        load(target, [deletion(each.id) for each in documents])
    rejected: list[Document] = []
    parts, splits = [documents], 0
    while parts:
        part = parts.pop()
        try:
            load(target, part)
        except UniqueError:
            if len(part) == 1 or splits == SPLITS_MAX:
                rejected += part
            else:
                parts += part[len(part) // 2 :], part[: len(part) // 2]
                splits += 1
    return rejected


class BatchWriter:
    """Collects documents with distinct ids, and writes them in the background.

    Leaving its `with` block waits for all writes. `write` stores one batch, as `store` does.

    Attributes:
        rejected: The documents that `store` has rejected.
    """

    def __init__(
        self, write: Callable[[list[Document]], list[Document]], pool: Executor, in_flight: int
    ) -> None:
        self._write, self._pool, self._in_flight = write, pool, in_flight
        self._batch: list[Document] = []
        self._size = 0
        self._writes: deque[Future[list[Document]]] = deque()
        self.rejected: Sizes = {}

    def __enter__(self) -> BatchWriter:
        return self

    def __exit__(self, kind: type[BaseException] | None, *error: object) -> None:
        try:
            if kind is None:
                self._send()
                self._wait(0)
        finally:
            wait(self._writes)

    def add(self, document: Document) -> None:
        self._batch.append(document)
        self._size += sys.getsizeof(document)
        if self._size >= BATCH_BYTES or len(self._batch) == WRITE_MAX:
            self._send()

    def _send(self) -> None:
        if self._batch:
            self._wait(self._in_flight - 1)
            self._writes.append(self._pool.submit(self._write, self._batch))
            self._batch, self._size = [], 0

    def _wait(self, remaining: int) -> None:
        while len(self._writes) > remaining:
            self.rejected.update(
                (each.id, sys.getsizeof(each)) for each in self._writes[0].result()
            )
            self._writes.popleft()
