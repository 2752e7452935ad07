"""The interface between Raft and the replicated state."""

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

from velocity.py.cluster.raft.log import LogEntry
from velocity.py.cluster.raft.members import Members


class Chunk(NamedTuple):
    data: Any
    is_last: bool


class Snapshot(Protocol):
    """An outgoing snapshot, which is read once. No method waits."""

    @property
    def at(self) -> tuple[int, int] | None:
        """The index and term of an entry that it includes. It is known before the first chunk."""

    @property
    def failed(self) -> bool: ...
    def chunk(self, part: int) -> Chunk | None:
        """Return a chunk, or None if it is not ready. The earlier ones are no longer needed."""

    def close(self) -> None: ...


class StateMachine(Protocol):
    """The replicated state. Applied entries reach the disk in log order, possibly with a delay.

    `apply`, `checksum_at`, `flush`, `install_snapshot`, `close_sink` and a sink's `append` are
    called one at a time, on any thread. The other methods may run concurrently with them.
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

    def snapshot(self) -> Snapshot:
        """Begin a snapshot that is at least as new as the last `flush`."""

    def snapshot_sink(self) -> Any:
        """Return an object whose method `append` stores the next chunk of a snapshot."""

    def install_snapshot(self, sink: Any) -> None:
        """Replace the state with a complete snapshot, and persist it."""

    def close_sink(self, sink: Any) -> None:
        """Free what remains of a snapshot, whether or not it was installed."""

    @property
    def is_discarded(self) -> bool:
        """Whether a sink has deleted the state, except `applied` and `members`, to make space.

        This lasts until a snapshot is installed, also across restarts.
        """
