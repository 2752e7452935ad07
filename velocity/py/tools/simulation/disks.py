"""Models of a node's storage. A crash preserves an arbitrary prefix of the unsynced operations.

Every storage operation is a point at which the node can crash.
"""

import struct
from collections.abc import Callable, Sequence
from typing import Any

from velocity.py.cluster.raft.log import LogEntry, PersistentState
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.state_machine import Chunk

REQUEST = struct.Struct("<IIBi")  # client, request number, key, amount to add; then padding

Step = Callable[[], None]


class InvariantViolation(Exception):
    """The cluster has violated a safety or liveness property."""


class SimulatedLogStore:
    """An in-memory LogStore."""

    def __init__(self, members: Members, start: int) -> None:
        self.image = PersistentState(0, None, [LogEntry(b"", start, 0)], members)
        self.unsynced: list[Callable[[PersistentState], PersistentState]] = []
        self.step: Step = lambda: None
        self.on_sync: Step = lambda: None
        self.divergence = "", ""

    def _write(self, change: Callable[[PersistentState], PersistentState]) -> None:
        self.step()
        self.unsynced.append(change)

    def append(self, entry: LogEntry) -> None:
        self._write(lambda image: image._replace(entries=[*image.entries, entry]))

    def save_vote(self, term: int, vote: str | None) -> None:
        self._write(lambda image: image._replace(term=term, vote=vote))

    def load_divergence(self) -> tuple[str, str]:
        return self.divergence

    def save_divergence(self, state: str, reason: str) -> None:
        def change(image: PersistentState) -> PersistentState:
            self.divergence = state, reason
            return image

        self._write(change)

    def truncate_from(self, index: int) -> None:
        self._write(
            lambda image: image._replace(
                entries=[entry for entry in image.entries if entry.log_index < index]
            )
        )

    def compact(self, entry: LogEntry, members: Members) -> None:
        def change(image: PersistentState) -> PersistentState:
            rest = [each for each in image.entries if each.log_index > entry.log_index]
            return image._replace(entries=[entry, *rest], members=members)

        self._write(change)

    def reset(self, entry: LogEntry, members: Members) -> None:
        self._write(lambda image: image._replace(entries=[entry], members=members))

    def sync(self) -> None:
        if self.unsynced:
            self.on_sync()
            self.step()
            self.persist_first(len(self.unsynced))
            self.step()

    def persist_first(self, count: int) -> None:
        """Persist the first `count` unsynced operations and discard the rest."""
        for change in self.unsynced[:count]:
            self.image = change(self.image)
        self.unsynced = []

    def load(self) -> PersistentState:
        return self.image._replace(entries=list(self.image.entries))


class State:
    """The replicated state: counters, so that a request applied twice is detected."""

    def __init__(self, members: Members) -> None:
        self.applied, self.members = (0, 0), members
        self.sums: dict[int, int] = {}
        self.sessions: dict[int, tuple[int, Any]] = {}  # by client: last request number and result
        self.stamps: dict[int, tuple[int, int]] = {}  # by key: term and index of the last change

    def copy(self) -> State:
        clone = type(self)(self.members)
        vars(clone).update(
            (name, dict(value) if isinstance(value, dict) else value)
            for name, value in vars(self).items()
        )
        return clone

    def step(self, index: int, term: int, data: bytes | None, members: Members) -> Any:
        """Apply an entry and return the result for its client."""
        self.applied, self.members = (index, term), members
        if data is None:
            return None
        client, number, key, amount = REQUEST.unpack_from(data)
        last, result = self.sessions.get(client, (0, None))
        if number < last:
            return "too old"
        if number > last:
            result = self.sums[key] = self.sums.get(key, 0) + amount
            self.sessions[client] = number, result
            self.stamps[key] = term, index
        return result


class SnapshotChunks(list[Any]):
    """A `Snapshot` (raft/state_machine.py) whose chunks are all ready."""

    failed = False

    def __init__(self, at: tuple[int, int], chunks: Sequence[Any]) -> None:
        super().__init__(chunks)
        self.at = at

    def chunk(self, part: int) -> Chunk:
        return Chunk(self[part], part + 1 == len(self))

    def close(self) -> None:
        """Do nothing: the chunks are in memory."""


class _Sink(list[State]):
    def __init__(self, make_space: Callable[[], None]) -> None:
        self._make_space = make_space

    def append(self, chunk: State) -> None:
        self._make_space()
        super().append(chunk)


class SimulatedStateMachine:
    """The state machine of a simulated node: a live state and its persisted copy.

    `applied` is called with each entry and its result.
    """

    state = State

    def __init__(
        self, members: Members, start: int, step: Step, applied: Callable[..., None]
    ) -> None:
        self.step, self.on_applied = step, applied
        self.disk = self.state(members)
        self.disk.applied = start, 0
        self.live = self.disk.copy()
        self.unsynced: list[tuple[int, int, bytes | None, Members]] = []
        self.installed = 0
        self.is_discarded = False

    @property
    def applied(self) -> tuple[int, int]:
        return self.live.applied

    @property
    def members(self) -> Members:
        return self.live.members

    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        self._require_state(f"entry {index} was applied")
        if index != self.applied[0] + 1:
            raise InvariantViolation(f"entry {index} was applied right after {self.applied[0]}")
        self.step()
        self.unsynced.append((index, term, data, members))
        result = self.live.step(index, term, data, members)
        self.on_applied(index, term, data, members, result)

    def is_quick(self, data: bytes | None) -> bool:
        return data is None or REQUEST.unpack_from(data)[3] % 2 == 1

    def checksum_at(self, index: int) -> int:
        return hash((*sorted(self.live.sums.items()), *sorted(self.live.stamps.items())))

    def last_entry_for(self, document: Any, entries: Sequence[LogEntry]) -> tuple[int, int] | None:
        found = [
            (entry.term, entry.log_index)
            for entry in entries
            if (data := entry.data()) and REQUEST.unpack_from(data)[2] == document
        ]
        return found[-1] if found else None

    def stamp_of(self, document: Any) -> int:
        return self.live.stamps.get(document, (0, 0))[1]

    def flush(self) -> None:
        self.step()
        self.persist_first(len(self.unsynced))

    def persist_first(self, count: int) -> None:
        for entry in self.unsynced[:count]:
            self.disk.step(*entry)
        self.unsynced = []

    def snapshot(self) -> SnapshotChunks:
        """Return three chunks, each of which holds the entire state."""
        self._require_state("a snapshot was sent")
        return SnapshotChunks(self.applied, [self.live.copy()] * 3)

    def snapshot_sink(self) -> list[State]:
        return _Sink(self._make_space)

    def _make_space(self) -> None:
        """Discard the state, at every other position."""
        if self.applied[0] % 2:
            self.flush()
            self.is_discarded = True

    def _require_state(self, event: str) -> None:
        if self.is_discarded:
            raise InvariantViolation(f"{event} after the state was discarded")

    def close_sink(self, sink: list[State]) -> None:
        """Do nothing: the chunks are in memory."""

    def install_snapshot(self, chunks: Any) -> None:
        self.step()
        self.disk, self.live, self.unsynced = chunks[0].copy(), chunks[0].copy(), []
        self.installed += 1
        self.is_discarded = False
        self.step()
