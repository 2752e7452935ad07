"""The Raft log of one node, on a store that applies operations atomically and in order.

An operation is durable once `sync` has returned. The store is a separate engine
(node/log_store.py), or a model of one in the simulation.
"""

from itertools import accumulate, takewhile
from typing import Any, NamedTuple, Protocol

from velocity._core.errors import CorruptionError
from velocity.py.cluster.raft.members import CONFIGURATION, Members, unpack_members

DATA = b"\x10"  # type byte of an entry for the state machine
# The remedy for a node that has lost data.
REPLACE_NODE = "Start the node with an empty data directory, so that it joins its cluster again"


class LogEntry(NamedTuple):
    """One entry of the Raft log."""

    command: bytes
    log_index: int
    term: int

    def data(self) -> bytes | None:
        """Return the input of the state machine, or None if the entry is Raft's own."""
        return self.command[1:] if self.command[:1] == DATA else None


class PersistentState(NamedTuple):
    """The contents of a log store.

    `entries[0]` is a sentinel with the index and term of the last compacted entry. `members` is the
    configuration as of that entry.
    """

    term: int
    vote: str | None
    entries: list[LogEntry]
    members: Members


class LogStore(Protocol):
    """Stable storage for a Raft log. Each operation is atomic."""

    def load(self) -> PersistentState: ...
    def append(self, entry: LogEntry) -> None: ...
    def save_vote(self, term: int, vote: str | None) -> None: ...
    def truncate_from(self, index: int) -> None:
        """Remove the entry at `index` and all later ones."""

    def compact(self, entry: LogEntry, members: Members) -> None:
        """Remove the entries up to and including `entry`."""

    def reset(self, entry: LogEntry, members: Members) -> None:
        """Remove all entries. The log continues after `entry`."""

    def load_divergence(self) -> tuple[str, str]:
        """Return the node's divergence state and its reason. Both are empty if it has none."""

    def save_divergence(self, state: str, reason: str) -> None: ...
    def sync(self) -> None: ...


def _size_of(entries: list[LogEntry]) -> int:
    return sum(len(entry.command) for entry in entries)


class RaftLog:
    """The log entries, the current term and the vote."""

    def __init__(self, store: LogStore) -> None:
        self.store = store
        self.synced = True  # every operation is durable
        self.term, self.vote, self.entries, members = store.load()
        self.first_index, self.last_index = self.entries[0].log_index, self.entries[-1].log_index
        self.commit_index = self.first_index
        self.size = _size_of(self.entries)  # bytes
        # (index, configuration) pairs, in log order.
        self.configurations = [(self.first_index, members)]
        for entry in self.entries[1:]:
            self._track_members(entry)

    def _track_members(self, entry: LogEntry) -> None:
        if entry.command[:1] == CONFIGURATION:
            self.configurations.append((entry.log_index, unpack_members(entry.command)))

    @property
    def last_position(self) -> tuple[int, int]:
        """The last term and index.

        Of two logs, the one with the greater pair is more up to date.
        """
        return self.entries[-1].term, self.entries[-1].log_index

    def term_at(self, index: int) -> int:
        return self.entries[index - self.first_index].term

    def latest_members(self) -> tuple[int, Members]:
        """Return the index and the members of the latest configuration, committed or not."""
        return self.configurations[-1]

    def members_at(self, index: int) -> Members:
        position = len(self.configurations) - 1
        while self.configurations[position][0] > index:
            position -= 1
        return self.configurations[position][1]

    def entries_from(self, index: int) -> list[LogEntry]:
        return self.entries[index - self.first_index :]

    def count_within(self, size: int) -> int:
        """Return how many of the newest entries fit in `size` bytes."""
        sizes = accumulate(len(entry.command) for entry in reversed(self.entries))
        return sum(1 for _ in takewhile(size.__ge__, sizes))

    def sync(self) -> None:
        self.store.sync()
        self.synced = True

    def compact(self, index: int) -> None:
        """Discard the entries up to `index`. The persisted state must include them."""
        if index > self.first_index:
            entry = LogEntry(b"", index, self.term_at(index))
            members = self.members_at(index)
            self.synced = False
            self.store.compact(entry, members)
            self.size -= _size_of(self.entries[: index + 1 - self.first_index])
            self.entries, self.first_index = [entry, *self.entries_from(index + 1)], index
            self.configurations = [
                (index, members),
                *(each for each in self.configurations if each[0] > index),
            ]

    def align_with_state(self, index: int, term: int, members: Members) -> None:
        """Reset the log to the last applied entry if it lacks that entry or conflicts with it."""
        if index < self.first_index:
            raise CorruptionError(
                f"the Raft log starts after entry {self.first_index}, but this node has applied "
                f"entries only up to {index}",
                remedy=REPLACE_NODE,
            )
        if index > self.last_index or self.term_at(index) != term:
            self.reset(index, term, members)
        self.commit_index = max(self.commit_index, index)

    def reset(self, index: int, term: int, members: Members) -> None:
        """Discard all entries. The log continues after this committed one."""
        entry = LogEntry(b"", index, term)
        self.synced = False
        self.store.reset(entry, members)
        self.entries, self.configurations, self.size = [entry], [(index, members)], 0
        self.first_index = self.last_index = self.commit_index = index

    def save_divergence(self, state: str, reason: str) -> None:
        self.synced = False
        self.store.save_divergence(state, reason)

    # --- pysyncobj's journal interface ---

    def add(self, command: bytes, index: int, term: int) -> None:
        entry = LogEntry(command, index, term)
        self.synced = False
        self.store.append(entry)
        self.entries.append(entry)
        self.last_index = index
        self.size += len(command)
        self._track_members(entry)

    def deleteEntriesFrom(self, position: int) -> None:
        index = self.first_index + position
        if index <= self.commit_index:
            raise CorruptionError(
                f"cannot truncate the Raft log at entry {index}, which is already committed"
            )
        self.synced = False
        self.store.truncate_from(index)
        self.size -= _size_of(self.entries[position:])
        del self.entries[position:]
        self.last_index = index - 1
        while self.configurations[-1][0] >= index:
            self.configurations.pop()

    def setCurrentTerm(self, term: int, vote: str | None) -> None:
        self.synced = False
        self.store.save_vote(term, vote)
        self.term, self.vote = term, vote

    def getCurrentTerm(self) -> int:
        return self.term

    def getVotedForNodeId(self) -> str | None:
        return self.vote

    def setRaftCommitIndex(self, index: int) -> None:
        self.commit_index = index

    def getRaftCommitIndex(self) -> int:
        return self.commit_index

    def __getitem__(self, position: Any) -> Any:
        return self.entries[position]

    def __len__(self) -> int:
        return len(self.entries)

    def onOneSecondTimer(self) -> None:
        pass

    def _destroy(self) -> None:
        pass
