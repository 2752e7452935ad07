"""The queue of the state machine's work: committed entries, flushes and snapshot installations.

Any of these can take longer than an election timeout, so they run in order on an applying thread
while Raft continues. Only entries that are known to be quick are applied within a tick, which saves
small writes a switch of threads.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from velocity.py.cluster.raft.members import Members
from velocity.py.platform.cgroup import budget
from velocity.py.runtime.threads import no_op

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus

QUICK_MAX = 64  # entries that one tick applies itself
DISCARD_MAX = 10_000  # entries that one tick discards


class _Task(NamedTuple):
    work: Callable[[], None]  # runs on the applying thread
    then: Callable[[], None] | None  # runs in the next tick
    queued_at: float
    size_before: int  # of all entries that were ever queued before it, in bytes


class Applier:
    """`run_next` may be called on another thread than the other methods."""

    # The backlog at which a leader stops accepting proposals, and a follower receiving entries.
    backlog_entries, backlog_bytes = 10_000, budget(64 << 20, 16)

    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.wake: Callable[[], object] = no_op  # makes the applying thread call `run_next`
        self.tasks: deque[_Task] = deque()  # the first one may be running
        self._finished: deque[Callable[[], None]] = deque()
        self._size = 0
        self.queued: int = consensus.machine.applied[0]  # the last entry that is applied or queued
        self.flushed = self.queued  # the persisted state includes this entry
        self.flushing = False

    def submit(
        self, work: Callable[[], None], then: Callable[[], None] | None = None, size: int = 0
    ) -> None:
        """Queue `work` for the applying thread. `then` runs in the first tick after it."""
        self.tasks.append(_Task(work, then, self.c.clock(), self._size))
        self._size += size
        self.wake()

    def run_next(self) -> None:
        """Run the first task. There must be one."""
        task = self.tasks[0]
        task.work()
        if task.then is not None:
            self._finished.append(task.then)
        self.tasks.popleft()

    def advance(self) -> None:
        """Complete the finished tasks, and apply or queue the newly committed entries."""
        c = self.c
        while self._finished:
            self._finished.popleft()()
        if self.queued >= c.commit_index or c.snapshots.is_receiving or c.divergence.rebuilding:
            return  # a snapshot must not be older than the state that it replaces
        quick_until = self.queued + QUICK_MAX
        for index in range(self.queued + 1, c.commit_index + 1):
            entry = c.log[index - c.log.first_index]
            term, data, members = entry.term, entry.data(), c.log.members_at(index)
            self.queued = index
            if not self.tasks and index <= quick_until and c.machine.is_quick(data):
                self._apply(index, term, data, members)
            else:
                self.submit(partial(self._apply, index, term, data, members), size=len(data or b""))

    def _apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        c = self.c
        c.machine.apply(index, term, data, members)
        c.checksums.record(index)  # first, so that no read is served from a state that differs
        c.last_applied = index

    def flush(self) -> None:
        """Persist the entries that are applied or queued, unless a flush is in progress."""
        if not self.flushing:
            self.flushing = True
            self.submit(self.c.machine.flush, partial(self._on_flushed, self.queued))

    def _on_flushed(self, index: int) -> None:
        self.flushing, self.flushed = False, index

    def restart_at(self, index: int) -> None:
        """Continue after a snapshot that ends with this entry."""
        self.queued = self.flushed = self.c.last_applied = index

    def _oldest(self) -> _Task | None:
        try:
            return self.tasks[0]
        except IndexError:  # the applying thread may remove it at any time
            return None

    def is_full(self) -> bool:
        """Whether the backlog has reached its limit."""
        oldest = self._oldest() if self.tasks else None
        return oldest is not None and (
            len(self.tasks) >= self.backlog_entries
            or self._size - oldest.size_before >= self.backlog_bytes
        )

    def delay(self) -> float:
        """Return the seconds for which committed entries have been waiting. Thread-safe."""
        oldest = self._oldest() if self.c.last_applied < self.queued else None
        return 0.0 if oldest is None else float(self.c.clock() - oldest.queued_at)


class Compaction:
    """Discards the log entries that the persisted state includes."""

    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.target = 0  # the last entry to discard; 0 if no compaction is in progress

    def start(self, keep: int = 0, keep_max: int | None = None) -> None:
        """Begin to discard the applied entries, except the last `keep`.

        The entries that a follower needs after its snapshot are also retained, as long as the log
        has at most `keep_max` entries.
        """
        c = self.c
        if c.snapshots.installing:
            return
        target = c.last_applied - keep
        oldest = 0 if keep_max is None else c.log.last_index - keep_max
        for index in c.snapshots.retained_indexes():
            target = min(target, max(index, oldest))
        if target > c.log.first_index:
            self.target = target
            self.advance()

    def advance(self) -> None:
        """Flush the state if necessary, and then discard the next entries."""
        c = self.c
        if c.applier.flushed < self.target:
            c.applier.flush()
            return
        c.log.compact(min(self.target, c.log.first_index + DISCARD_MAX))
        if c.log.first_index >= self.target:
            self.target = 0
