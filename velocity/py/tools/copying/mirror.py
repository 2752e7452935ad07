"""Mirror: makes one collection of the target equal to its source.

A pass reads both collections by ranges of ids and writes the differences, so the same code copies,
resumes and recovers from lost history. It runs in short steps, each of which can be repeated.
Changes are applied between them, so that an older page never overwrites a newer change.

To follow, the change streams of both collections only name ids. An id that changed in the source is
read there and written again. An id that changed in the target is compared again. Every document
has therefore been compared after its last change on either side, and the cut-over needs no pass.
"""

import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Executor
from contextlib import nullcontext, suppress
from operator import attrgetter
from typing import NamedTuple

from velocity._core.document import Document
from velocity._core.errors import ConflictError, HistoryLostError, SchemaError, UniqueError
from velocity._core.loggers import logger
from velocity.py.api.collection import Collection
from velocity.py.api.definitions.definition import Definition
from velocity.py.records.copying import CopyPhase
from velocity.py.tools.copying.checkpoint import Checkpoint
from velocity.py.tools.copying.checks import reject_native_values
from velocity.py.tools.copying.comparison import Comparison, Pair
from velocity.py.tools.copying.definitions import redefine
from velocity.py.tools.copying.feeds import Changes, Feed, FeedPosition, present
from velocity.py.tools.copying.marker import Marker
from velocity.py.tools.copying.options import Options
from velocity.py.tools.copying.pages import Page
from velocity.py.tools.copying.ranges import EVERYTHING, Bounds, Ranges
from velocity.py.tools.copying.writer import Sizes, deletion, read_batches, store

STEP = 2.0  # seconds of a pass, between which changes are applied and a checkpoint is saved
PENDING_MAX = 50_000  # ids that a unique index rejects; beyond that, another pass finds them again
REPEATS_MAX = 5  # passes that lost history makes necessary, without catching up in between


class _Outcome(NamedTuple):
    """The result of one page."""

    documents: int
    newest: tuple[int, str]
    rejected: Sizes
    written: int = 0
    deleted: int = 0
    differences: str = ""


class Mirror:
    """One collection and its copy.

    Attributes:
        phase: The kind of the current pass, or None after the last one.
        documents: The number of source documents that the current or last pass has read.
        has_read_all: Whether the last step ended a pass.
        written: The number of writes and deletions.
        deleted: The number of documents that only the target had.
        changed: The ids that must be written.
        unverified: The ids that must be compared.
        is_defined: Whether the copy has the schema and indexes of `definition`.
        is_resumed: Whether it skips what an earlier run has copied.
        is_behind: Whether the streams had more changes than were taken from them.
        changes: The number of the source's changes, except for expiry.
        newest: The latest modification time in those changes, in ns.
    """

    def __init__(
        self,
        source: Collection,
        target: Collection,
        definition: Definition,
        keeps_modified: bool,
        marker: Marker,
        options: Options,
    ) -> None:
        self.source, self.target, self.definition = source, target, definition
        self._keeps_modified, self._marker, self._options = keeps_modified, marker, options
        self.phase: CopyPhase | None = None
        self.documents = self.written = self.deleted = self.changes = self.newest = 0
        self.changed: Sizes = {}
        self.unverified: Sizes = {}
        self.is_defined = self.is_resumed = self.is_behind = self.has_read_all = False
        self.source_feed: Feed | None = None
        self.target_feed: Feed | None = None
        self._source_position: FeedPosition | None = None
        self._target_position: FeedPosition | None = None
        self._is_replaying = self._is_drained = False
        self._repeated, self._save_due = 0, 0.0
        self._differences = ""  # kept, since a step that has found some may fail and be repeated
        self._unique_writes = threading.Lock()
        try:
            self._open()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Close the change streams."""
        for feed in filter(None, (self.source_feed, self.target_feed)):
            feed.close()
        self.source_feed = self.target_feed = None

    @property
    def is_caught_up(self) -> bool:
        """Whether all reported changes are written. Under steady updates, it never settles."""
        return self.is_defined and not (self.phase or self.is_behind or self.changed)

    @property
    def is_settled(self) -> bool:
        """Whether all that is known to differ has been written and verified."""
        return self.is_caught_up and self._is_drained and not self.unverified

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

    # --- checkpoints ---

    @property
    def _numbers(self) -> tuple[int, int]:
        return self.source._number, self.target._number

    def _open(self) -> None:
        saved = self._marker.checkpoint(self.target.name)
        self._set_pass("copying", EVERYTHING)
        if saved and saved.numbers == self._numbers:
            if Definition.of(self.target).has_rules_of(self.definition):
                self._resume(saved)
        if not self.source_feed:
            self._source_position = present(self.source)
            self.source_feed = Feed(self.source) if self._options.follow else None

    def _resume(self, saved: Checkpoint) -> None:
        with suppress(HistoryLostError):
            if saved.source:
                self.source_feed = Feed(self.source, saved.source)
                if saved.is_verifying and saved.target and saved.is_from(self.source):
                    self.target_feed = Feed(self.target, saved.target)
        self.is_resumed, self._is_replaying = True, self.source_feed is not None
        self._source_position, self._target_position = saved.source, saved.target
        if self.target_feed:
            self._set_pass("verifying", saved.remaining)
        else:
            self._set_pass("copying", [] if saved.is_verifying else saved.remaining)
        self._count, self._newest_read = saved.documents, saved.newest

    def _save(self) -> None:
        if not self.is_defined or (self._is_verifying and (self.changed or self._repeats)):
            return  # the last checkpoint still holds
        target = self._target_position if self._is_verifying else present(self.target)
        progress = self._is_verifying, self._ranges.bounds, self._count, self._newest_read
        saved = Checkpoint(self._numbers, *progress, self._source_position, target)
        self._marker.save(self.target.name, saved)
        self._save_due = time.monotonic() + STEP

    def replay(self) -> None:
        """Without `follow`, apply the changes since the checkpoint, and close the streams."""
        start = time.time_ns()
        with suppress(HistoryLostError):
            while self._is_replaying and self.newest < start:
                self.apply_changes()
        if self._is_replaying and self._is_verifying:
            self._set_pass("copying", [])
        self.close()

    # --- passes ---

    def start_pass(self, phase: CopyPhase) -> None:
        if phase == "verifying" and not self.target_feed:
            self._target_position = present(self.target)
            if self._options.follow:
                self.target_feed = Feed(self.target)
            else:
                self._source_position = present(self.source)
        self._set_pass(phase, EVERYTHING)

    def _set_pass(self, phase: CopyPhase, bounds: list[Bounds]) -> None:
        self.phase, self._is_verifying, self._repeats = phase, phase == "verifying", False
        self._ranges = Ranges(self.source, self.target, bounds, self._options.parallel)
        self._count, self._newest_read = 0, (0, "")

    def step(self, pool: Executor, repairs: bool = True) -> str:
        """Continue the pass. Write the differences that it finds, or else describe them."""

        def record(page: _Outcome) -> bool:
            self._count += page.documents
            self._newest_read = max(self._newest_read, page.newest)
            self.written += page.written
            self.deleted += page.deleted
            self.changed.update(page.rejected)
            if len(self.changed) > PENDING_MAX:
                self.changed, self._repeats = {}, True
            self._differences = self._differences or page.differences
            return not self._differences

        self._ranges.advance(pool, STEP, lambda page: self._compare(page, repairs), record)
        self.documents, self.has_read_all = self._count, not self._ranges.bounds
        if not self._differences:
            self._save()
            if self.has_read_all:
                self._end_pass()
        return self._differences

    def _end_pass(self) -> None:
        if self._repeats and self.phase:
            self.start_pass(self.phase)
        elif self._options.follow and not self._is_verifying:
            self.start_pass("verifying")
        else:
            self.phase = None

    def _compare(self, page: Page, repairs: bool) -> _Outcome:
        """Runs in the threads of a step."""
        comparison, count = Comparison(self._keeps_modified), len(page.originals)
        newest = max(map(attrgetter("_stamp", "id"), page.originals), default=(0, ""))
        if not repairs:
            return _Outcome(count, newest, {}, differences=comparison.differences(page.suspects()))
        puts, deletions = [], []
        for id, original, copy in page.suspects():
            if original is None:
                deletions.append(deletion(id))
            elif copy is None or comparison.difference(original, copy):
                puts.append(original)
        rejected = {each.id: sys.getsizeof(each) for each in self._store(deletions + puts)}
        return _Outcome(count, newest, rejected, len(deletions) + len(puts), len(deletions))

    def _store(self, documents: list[Document]) -> list[Document]:
        if not documents:
            return []
        if self.target._is_legacy and not self.source._is_legacy:
            reject_native_values(self.source.name, documents)
        self._marker.announce(self.target.name, documents)
        with self._unique_writes if self.definition.has_unique else nullcontext():
            return store(self.target, documents)

    # --- changes ---

    def apply_changes(self) -> None:
        """Write the source's changes, and verify the target's.

        The target's are taken first, so that its position precedes every write that is unverified.
        """
        assert self.source_feed is not None
        target = self._take(self.target_feed, self.unverified) if self.target_feed else None
        # An earlier run may have applied the changes that are replayed.
        source = self._take(
            self.source_feed, self.unverified if self._is_replaying else self.changed
        )
        self.changes += source.writes
        self.newest = max(self.newest, source.newest)
        self.is_behind = source.is_behind or bool(target and target.is_behind)
        self._is_drained = source.is_drained and (not target or target.is_drained)
        self._verify_changed()
        self.write_changed()
        if not source.writes:  # so that it settles while documents keep expiring
            self._verify_changed()
        self._is_replaying &= self.is_behind
        if len(self.changed) > PENDING_MAX:
            self.changed = {}
            self._compare_again()
        if not self.is_behind and not self.changed:
            self._source_position = source.position
            self._target_position = target.position if target else None
        if self.is_caught_up:
            self._repeated = 0
            if time.monotonic() >= self._save_due:
                self._save()

    def _take(self, feed: Feed, pending: Sizes) -> Changes:
        """Add the ids of a feed to `pending`, except for those that the pass has yet to read."""
        changes = feed.take()
        if changes.ids and self._is_verifying and not self._options.follow:
            self._set_pass("copying", [])  # without `follow`, one state is verified as a whole
        pending.update(each for each in changes.ids.items() if each[0] not in self._ranges)
        return changes

    def recover(self) -> None:
        """Continue after lost history. The pass keeps its place, and another one follows it."""
        name = self.source.name
        self.close()
        self._source_position = self._target_position = None
        self.source_feed = Feed(self.source)
        if self._is_verifying:
            self.target_feed = Feed(self.target)
            self._repeated += not self._repeats
            self._compare_again()
        if self._repeated > REPEATS_MAX:
            raise ConflictError(
                f"collection {name!r} changes faster than the copy can follow: its change history "
                f"was lost in {REPEATS_MAX} passes in a row. Reduce the writes, and run it again"
            )
        logger.warning("the change history of collection %r was lost: comparing it again", name)

    def _compare_again(self) -> None:
        if self.phase:
            self._repeats = True
        else:
            self.start_pass("verifying")

    def _verify_changed(self) -> None:
        difference = Comparison(self._keeps_modified).difference
        for id in self.changed:  # it is verified after its next write
            self.unverified.pop(id, None)
        for ids in read_batches(self.unverified):
            for id, original, copy in self._read(ids):
                size = self.unverified.pop(id)
                if difference(original, copy):
                    self.changed[id] = size if original is None else sys.getsizeof(original)
                    self.deleted += self._is_replaying and original is None

    def write_changed(self) -> None:
        for ids in read_batches(self.changed):
            found = zip(ids, self.source._unpinned().get_many(ids))
            documents = {id: deletion(id) if each is None else each for id, each in found}
            for rejected in self._store(list(documents.values())):
                del documents[rejected.id]
            self.written += len(documents)
            for id, document in documents.items():
                del self.changed[id]
                if self.target_feed:
                    self.unverified[id] = sys.getsizeof(document)

    def remaining_differences(self) -> str:
        """Describe the first differences among the ids that are pending."""
        batches = read_batches({**self.unverified, **self.changed})
        compared = (pair for ids in batches for pair in self._read(ids))
        return Comparison(self._keeps_modified).differences(compared)

    def _read(self, ids: list[str]) -> Iterator[Pair]:
        source, target = self.source._unpinned(), self.target._unpinned()
        return zip(ids, source.get_many(ids), target.get_many(ids))
