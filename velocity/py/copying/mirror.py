"""Mirror: makes one collection of the target equal to its source.

A pass reads both collections in id order and writes the differences, so the same code copies,
resumes and recovers from lost history. It runs in short steps, each of which can be repeated.

To follow, the change streams of both collections only name ids. An id that changed in the source is
read there and written again. An id that changed in the target is compared again. Every document
has therefore been compared after its last change on either side, and the cut-over needs no pass.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from concurrent.futures import Executor
from contextlib import ExitStack, closing

from velocity._core.document import Document
from velocity._core.errors import SchemaError, UniqueError
from velocity.py.api.collection import Collection
from velocity.py.api.watch import Watch
from velocity.py.copying.comparison import Comparison, Pair, pairs
from velocity.py.copying.definitions import Definition, redefine
from velocity.py.copying.marker import Marker
from velocity.py.copying.pages import after, equal_runs
from velocity.py.copying.writer import IN_FLIGHT, BatchWriter, Sizes, deletion, read_batches, store
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.copying import CopyPhase

STEP = 2.0  # seconds of a pass, between which changes are applied
EVENTS_MAX = 10_000  # taken from one stream at a time
PENDING_MAX = 50_000  # ids; beyond that, another pass finds them again


class Mirror:
    """One collection and its copy.

    Attributes:
        phase: The kind of the current pass, or None after the last one.
        documents: The number of source documents that the current or last pass has read.
        has_read_all: Whether the last step ended a pass.
        written: The number of writes and deletions.
        deleted: The number of documents that passes found only in the target.
        changed: The ids that must be written.
        unverified: The ids that must be compared.
        is_defined: Whether the copy has the schema and indexes of `definition`.
        is_behind: Whether the streams had more changes than were taken from them.
        changes: The number of the source's changes, except for expiry.
        newest: The latest modification time in those changes, in ns.
    """

    def __init__(
        self,
        source: Collection,
        target: Collection,
        definition: Definition,
        comparison: Comparison,
        marker: Marker,
        follow: bool,
    ) -> None:
        self.source, self.target, self.definition = source, target, definition
        self._comparison, self._marker = comparison, marker
        self.phase: CopyPhase | None = "copying"
        self.documents = self.written = self.deleted = self.changes = self.newest = 0
        self.changed: Sizes = {}
        self.unverified: Sizes = {}
        self.is_defined = self.is_behind = self.has_read_all = False
        self._repeats = self._has_rejected = False
        self._position = b""
        self._streams = ExitStack()
        self._source_changes = self._streams.enter_context(source.watch()) if follow else None
        self._target_changes: Watch | None = None

    def close(self) -> None:
        self._streams.close()

    @property
    def is_caught_up(self) -> bool:
        """Whether all reported changes are written. Under steady updates, it never settles."""
        return self.is_defined and not (self.phase or self.is_behind or self._has_rejected)

    @property
    def is_settled(self) -> bool:
        """Whether all that is known to differ has been written and verified."""
        pending = self.phase or self.changed or self.unverified or self.is_behind
        return self.is_defined and not pending

    def define(self) -> SchemaError | UniqueError | None:
        """Apply the definition. Return the error if outdated documents prevent that."""
        if self.is_defined:
            return None
        try:
            redefine(self.target, self.definition)
        except (SchemaError, UniqueError) as error:
            return error
        self._marker.raise_horizon(self.target.name)  # evolve may have rewritten documents
        self.is_defined = True
        return None

    # --- passes ---

    def start_pass(self, phase: CopyPhase) -> None:
        if phase == "verifying" and self._source_changes and not self._target_changes:
            self._target_changes = self._streams.enter_context(self.target.watch())
        self.phase, self._position, self._repeats = phase, b"", False

    def step(self, pool: Executor) -> None:
        """Continue the pass, and write the differences that it finds."""
        difference, written, deleted = self._comparison.difference, 0, 0
        span = _Span(self, pool)
        with BatchWriter(self._store, pool, 1 if self.definition.has_unique else IN_FLIGHT) as out:
            for id, original, copy in span:
                if original is None or copy is None or difference(original, copy):
                    out.add(deletion(id) if original is None else original)
                    written += 1
                    deleted += original is None
        self.written += written
        self.deleted += deleted
        self.changed.update(out.rejected)
        if len(self.changed) > PENDING_MAX:
            self.changed, self._repeats = {}, True
        self._advance(span)

    def verify_step(self, pool: Executor) -> str:
        """Continue the pass without writing. Return a description of its differences."""
        span = _Span(self, pool)
        found = self._comparison.differences(iter(span))
        self._advance(span)
        return found

    def _store(self, documents: list[Document]) -> list[Document]:
        self._marker.announce(self.target.name, documents)
        return store(self.target, documents)

    def _advance(self, span: _Span) -> None:
        self.has_read_all = span.rest is None
        self.documents = span.documents + (self.documents if self._position else 0)
        if span.rest is not None:
            self._position = span.rest
        elif self._repeats and self.phase:
            self.start_pass(self.phase)
        elif self._source_changes and not self._target_changes:
            self.start_pass("verifying")
        else:
            self.phase = None

    # --- changes ---

    def apply_changes(self) -> None:
        """Write the source's changes, and verify the target's."""
        self.is_behind = False
        for event in self._events(self._source_changes, self.changed):
            self.changes += event.kind != "expire"
            if event.document is not None:
                self.newest = max(self.newest, event.document._stamp)
        self.write_changed()
        self._has_rejected = bool(self.changed)
        for _ in self._events(self._target_changes, self.unverified):
            pass
        for ids in read_batches(self.unverified):
            for id, original, copy in self._read(ids):
                size = self.unverified.pop(id)
                if self._comparison.difference(original, copy):
                    self.changed[id] = size if original is None else sys.getsizeof(original)
        if len(self.changed) > PENDING_MAX:
            self.changed = {}
            self.start_pass("copying")

    def write_changed(self) -> None:
        for ids in read_batches(self.changed):
            found = zip(ids, self.source.get_many(ids))
            documents = {id: deletion(id) if each is None else each for id, each in found}
            for rejected in self._store(list(documents.values())):
                del documents[rejected.id]
            self.written += len(documents)
            for id, document in documents.items():
                del self.changed[id]
                if self._target_changes:
                    self.unverified[id] = sys.getsizeof(document)

    def remaining_differences(self) -> str:
        """Describe the first differences among the ids that are pending."""
        batches = read_batches({**self.unverified, **self.changed})
        return self._comparison.differences(pair for ids in batches for pair in self._read(ids))

    def _events(self, watch: Watch | None, pending: Sizes) -> Iterator[ChangeEvent]:
        """Yield the changes that a stream has, after recording their ids."""
        for _ in range(EVENTS_MAX):
            if watch is None or (event := watch.next(0)) is None:
                return
            pending[event.id] = sys.getsizeof(event.document)
            yield event
        self.is_behind = True

    def _read(self, ids: list[str]) -> Iterator[Pair]:
        return zip(ids, self.source.get_many(ids), self.target.get_many(ids))


class _Span:
    """The pairs of one step, without a leading run that is known to be equal.

    Attributes:
        documents: The number of source documents in the step.
        rest: The position of the next step, or None at the end of the collections.
    """

    def __init__(self, mirror: Mirror, pool: Executor) -> None:
        self._ends, self._start, self._pool = (mirror.source, mirror.target), mirror._position, pool
        self.documents = 0
        self.rest: bytes | None = None

    def __iter__(self) -> Iterator[Pair]:
        start, deadline = self._start, time.monotonic() + STEP
        with closing(equal_runs(*self._ends, start, self._pool)) as runs:
            for count, start in runs:
                self.documents += count
                if time.monotonic() >= deadline:
                    self.rest = start
                    return
        deadline = 0.0  # from the first pair, so that a step is worth its round trips
        for pair in pairs(*self._ends, start):
            yield pair
            self.documents += pair[1] is not None
            deadline = deadline or time.monotonic() + STEP
            if time.monotonic() >= deadline:
                self.rest = after(pair[0])
                return
