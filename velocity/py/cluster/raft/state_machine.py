"""The interface between Raft and the replicated state."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Protocol

from velocity.py.cluster.raft.log import LogEntry
from velocity.py.cluster.raft.members import Members


class StateMachine(Protocol):
    """The replicated state. Applied entries reach the disk in log order, possibly with a delay.

    `apply`, `checksum_at`, `flush` and `install_snapshot` are called one at a time, on any thread.
    The other methods may run concurrently with them.
    """

    @property
    def applied(self) -> tuple[int, int]:
        """The index and term of the last applied entry."""

    @property
    def members(self) -> Members: ...
    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        """Apply a committed entry. A client's error must not raise.

        `data` is None for Raft's own entries (no-ops and configurations).
        """

    def is_quick(self, data: bytes | None) -> bool:
        """Whether applying an entry is certain to take much less than a heartbeat interval."""

    def checksum_at(self, index: int) -> int | None:
        """Return the checksum of the state, or None unless it is exactly that after this entry."""

    def last_entry_for(self, document: Any, entries: Sequence[LogEntry]) -> tuple[int, int] | None:
        """Return the term and index of the newest of `entries` that may change `document`."""

    def stamp_of(self, document: Any) -> int | None:
        """Return a number that changes with every write of `document` and is equal on all nodes.

        Returns None if the state cannot be read now.
        """

    def flush(self) -> None:
        """Persist the state."""

    def snapshot(self, first: int) -> Any:
        """Return a snapshot as a sequence of chunks, or None while it is being created.

        Its attribute `at` is the index and term of the last included entry. That index is at least
        `first`.
        """

    def release_snapshot(self) -> None:
        """Discard the snapshot after its last transfer."""

    def snapshot_sink(self) -> Any:
        """Return a buffer for incoming chunks that supports `append` and `len`."""

    def install_snapshot(self, chunks: Any) -> None:
        """Replace the state with a snapshot, and persist it."""
