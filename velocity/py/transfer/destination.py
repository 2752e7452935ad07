"""Receives the documents of an import while they are read."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from velocity._core.errors import PermissionDeniedError
from velocity.py.api.database import VelocityDB
from velocity.py.formats.errors import InputError
from velocity.py.transfer.generated_ids import IdGenerator
from velocity.py.transfer.settings import Settings
from velocity.py.transfer.storing import Store
from velocity.py.transfer.summary import InputDocument, Position, Summary
from velocity.py.transfer.target import Define, Target

BATCH = 1000  # documents per write
BATCH_BYTES = 2 << 20  # a write also ends at this size, well below the limit of a Raft log entry
OUT_OF_MEMORY = "out of memory: a document is too large for the memory that is available"


class Destination(Store):
    """Collects documents in batches, and stores them in a database."""

    def __init__(
        self,
        settings: Settings,
        target: Target,
        db: VelocityDB,
        summary: Summary,
        ids: IdGenerator | None,
    ) -> None:
        super().__init__(settings, target, db, summary)
        self._batch: list[InputDocument] = []
        self._size, self._ids = 0, ids
        self._native_types: dict[str, bool] = {}

    def add(self, documents: list[InputDocument], size: int) -> None:
        """Add documents that have about `size` bytes each, and store every full batch."""
        at = 0
        while at < len(documents):
            fitting = min(BATCH - len(self._batch), (BATCH_BYTES - self._size) // size + 1)
            part = documents[at : at + fitting]
            self._batch += part
            self._size += size * len(part)
            at += fitting
            if len(self._batch) == BATCH or self._size >= BATCH_BYTES:
                self.flush()

    def flush(self) -> None:
        batch, self._batch, self._size = self._batch, [], 0
        if batch:
            self.store(self._ids.assigned(batch) if self._ids else batch)

    def define(self, name: str, define: Define) -> None:
        self._target.define(name, define)

    def reject(self, position: Position, error: Exception) -> None:
        self.flush()
        super().reject(position, error)

    def has_native_types(self, name: str) -> bool:
        if name not in self._native_types:
            self._native_types[name] = self.collection(name).native_types
        return self._native_types[name]


class _Writer(Destination):
    def __init__(
        self,
        settings: Settings,
        target: Target,
        summary: Summary,
        ids: IdGenerator | None,
        show: Callable[[int], None],
    ) -> None:
        super().__init__(settings, target, target.open(), summary, ids)
        self._show = show

    def store(self, batch: list[InputDocument]) -> None:
        super().store(batch)
        self._show(self.summary.documents)


@contextmanager
def writing(
    settings: Settings,
    target: Target,
    summary: Summary,
    ids: IdGenerator | None,
    total: int | None,
) -> Iterator[Destination]:
    """Write to the target, and report how to resume if that fails."""
    db = target.open()
    if ids:
        ids.save_seed()
    progress = target.progress("import", total)
    writer = _Writer(settings, target, summary, ids, progress.show)
    try:
        yield writer
        writer.flush()
    except InputError:
        raise
    except MemoryError:
        raise InputError(f"{OUT_OF_MEMORY} {writer.resume_hint('Resume')}") from None
    except BaseException as error:  # a full disk, a lost majority, Ctrl-C
        target.stopped(error, writer.resume_hint("Resume"))
        raise
    progress.end(summary.documents)
    if ids:
        with suppress(PermissionDeniedError):  # it requires the admin role
            db.flush()
        ids.done()
