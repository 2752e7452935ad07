"""Receives the documents of an import while they are read."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial

from velocity._core.errors import PermissionDeniedError
from velocity._core.usage import advisory
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.catalog import LOCKS
from velocity.py.records.enums import Consistency
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.transfer.generated_ids import IdGenerator
from velocity.py.tools.transfer.queue_import import ImportedQueues, raise_fence
from velocity.py.tools.transfer.queue_rows import restored
from velocity.py.tools.transfer.scratch import SeenIds
from velocity.py.tools.transfer.settings import Settings
from velocity.py.tools.transfer.storing import Store, existing_keys
from velocity.py.tools.transfer.summary import ERRORS_SHOWN, InputDocument, InputPosition, Summary
from velocity.py.tools.transfer.target import Define, Target

BATCH = 1000  # documents per write
BATCH_BYTES = 2 << 20  # a write also ends at this size, well below the limit of a Raft log entry
OUT_OF_MEMORY = "out of memory: a document is too large for the memory that is available"


class Destination(Store):
    """Collects documents in batches, and stores them in a database.

    Attributes:
        expected: The collections that the input announces and the target lacks.
        described: The collections whose indexes the input lists, which settles if they are queues.
    """

    def __init__(
        self,
        settings: Settings,
        target: Target,
        db: VelocityDB,
        summary: Summary,
        ids: IdGenerator | None,
        seen: SeenIds | None,
    ) -> None:
        """Without `seen`, the documents are known to have distinct ids."""
        super().__init__(settings, target, db, summary)
        self._batch: list[InputDocument] = []
        self._size, self._ids, self._seen = 0, ids, seen
        self.expected: list[str] = []
        self.described: set[str] = set()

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
        if not batch:
            return
        if self._ids:
            batch = self._ids.assigned(batch)
        given = batch
        if self._settings.is_plain:
            batch = [restored(each) if "state" in each.fields else each for each in batch]
        # Generated ids are distinct, but the row of a job keeps the id in its record.
        named = [new for new, old in zip(batch, given) if new.id != old.id] if self._ids else batch
        if self._seen and (repeats := self._seen.repeats(named)):
            batch = self._without_repeats(batch, repeats)
        self.store(batch)

    def _without_repeats(
        self, batch: list[InputDocument], repeats: set[int]
    ) -> list[InputDocument]:
        """Reject the documents with these numbers, and return those that remain to be stored."""
        remedy = "Keep one document for each id"
        if self._settings.id_fields:
            remedy = (
                f"Use {option('auto_id', True)}, or {option('id_field')} with each column of a "
                "compound id"
            )
        rest: list[InputDocument] = []
        for each in batch:
            if each.position.number not in repeats:
                rest.append(each)
                continue
            if self.summary.invalid < ERRORS_SHOWN:  # these errors are listed in file order
                self.store(rest)
                rest = []
            self.summary.repeated += 1
            problem = f"an earlier {self.summary.unit} has the same id {each.id!r:.80}. {remedy}"
            self.reject(each.position, InputError(problem))
        return rest

    def expect(self, name: str) -> None:
        """Announce a collection. A new one is created with its documents, which may be jobs."""
        if self._find(name) is None:
            self.expected.append(name)

    def define(self, name: str, define: Define) -> None:
        define(self._db)

    def reject(self, position: InputPosition, error: Exception) -> None:
        self.flush()
        super().reject(position, error)

    def _find(self, name: str) -> Collection | None:
        return self._target.find(name)


class _Writer(Destination):
    def __init__(
        self,
        settings: Settings,
        target: Target,
        summary: Summary,
        ids: IdGenerator | None,
        seen: SeenIds | None,
        show: Callable[[int], None],
    ) -> None:
        super().__init__(settings, target, target.open(), summary, ids, seen)
        self._was_empty: dict[str, bool] = {}
        self._show = show
        self._queues = ImportedQueues(self._db)

    def collection(self, name: str) -> Collection:
        if (found := self._find(name)) is not None:
            return found
        is_queue = name in self._queues
        create = partial(
            VelocityDB.create_collection,
            name=name,
            consistency=Consistency.STRONG if is_queue else None,
            if_not_exists=True,
            shard=self._target.shard and not is_queue,
        )
        self.define(name, create)
        return self._db.collection(name)

    def store(self, batch: list[InputDocument]) -> None:
        self._queues.notice(batch)
        super().store(batch)
        self._show(self.summary.documents)

    def _apply(self, handles: Mapping[str, Collection], batch: list[InputDocument]) -> None:
        """Store a batch, but keep the locks that exist: another process may hold them."""
        filled = {name: each for name, each in handles.items() if self._may_have_ids(each)}
        existing = existing_keys(filled, batch)
        self._queues.prepare(handles, batch)
        kept = {id for name, id in existing if name == LOCKS}
        locks = [each for each in batch if each.id in kept and each.collection == LOCKS]
        for lock in locks:
            raise_fence(handles[LOCKS], lock)
        others = [each for each in batch if each.id not in kept or each.collection != LOCKS]
        self._write(handles, others, existing - {(LOCKS, id) for id in kept})
        self.summary.skipped_existing += len(locks)

    def _may_have_ids(self, collection: Collection) -> bool:
        """Return False if a search for existing ids would only count none."""
        name = collection.name
        if name not in self._was_empty:
            self._was_empty[name] = False
            with advisory():
                self._was_empty[name] = not list(collection._unpinned().scan(limit=1))
        return self._settings.insert_only or name == LOCKS or not self._was_empty[name]

    def finish(self) -> None:
        """Store the last batch, and complete the collections."""
        self.flush()
        for name in self.expected:
            self.collection(name)
        self._queues.finish(self.described)


@contextmanager
def writing(
    settings: Settings,
    target: Target,
    summary: Summary,
    ids: IdGenerator | None,
    seen: SeenIds | None,
    total: int | None,
) -> Iterator[Destination]:
    """Write to the target, and report how to resume if that fails."""
    db = target.open()
    if ids:
        ids.save_seed()
    progress = target.progress("import", total)
    writer = _Writer(settings, target, summary, ids, seen, progress.show)
    try:
        yield writer
        writer.finish()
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
