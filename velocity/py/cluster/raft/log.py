"""The replicated log of one node, on a disk that takes atomic steps in order.

A step is on disk for certain once `sync` has returned. The disk is an engine of its own
(node/log_store.py), or a model of one in the simulation.
"""

from __future__ import annotations

from itertools import accumulate, takewhile
from typing import Any, NamedTuple, Protocol

from velocity._core.errors import CorruptionError
from velocity.py.cluster.raft.members import MEMBERS, Members, unpack_members


class Row(NamedTuple):
    """One entry of the log."""

    command: bytes
    at: int  # its index
    term: int


class Kept(NamedTuple):
    """What a disk holds. rows[0] stands for the last entry that was dropped, and all before it;
    members are those as of it."""

    term: int
    vote: str | None
    rows: list[Row]
    members: Members


class Disk(Protocol):
    """Where the steps of a journal go. Each is whole on disk or not at all."""

    def load(self) -> Kept: ...
    def add(self, row: Row) -> None: ...
    def promise(self, term: int, vote: str | None) -> None: ...
    def cut(self, index: int) -> None:
        """The entry and all behind it go."""

    def drop(self, row: Row, members: Members) -> None:
        """The entries up to this one go."""

    def reset(self, row: Row, members: Members) -> None:
        """All entries go; the log begins behind this one."""

    def sync(self) -> None: ...


def _size_of(rows: list[Row]) -> int:
    return sum(len(row.command) for row in rows)


class Journal:
    """The log, and the term and vote that a node has promised."""

    def __init__(self, disk: Disk) -> None:
        self.disk = disk
        self.clean = True  # all steps are on disk
        self.term, self.vote, self.rows, members = disk.load()
        self.commit = self.first
        self.size = _size_of(self.rows)  # bytes
        # Lists of members by the index that brought them, the newest last.
        self.lists = [(self.first, members)]
        for row in self.rows[1:]:
            self._note(row)

    def _note(self, row: Row) -> None:
        if row.command[:1] == MEMBERS:
            self.lists.append((row.at, unpack_members(row.command)))

    @property
    def first(self) -> int:
        return self.rows[0].at

    @property
    def last(self) -> int:
        return self.rows[-1].at

    @property
    def end(self) -> tuple[int, int]:
        """Of two logs the one with the later end is newer."""
        return self.rows[-1].term, self.rows[-1].at

    def term_at(self, index: int) -> int:
        return self.rows[index - self.first].term

    def members(self) -> tuple[int, Members]:
        """The newest list and the entry that brought it, committed or not."""
        return self.lists[-1]

    def members_at(self, index: int) -> Members:
        found: Members = next(each for each in reversed(self.lists) if each[0] <= index)[1]
        return found

    def since(self, index: int) -> list[Row]:
        return self.rows[index - self.first :]

    def count_within(self, size: int) -> int:
        """How many of the newest entries have so many bytes at most."""
        sizes = accumulate(len(row.command) for row in reversed(self.rows))
        return sum(1 for _ in takewhile(size.__ge__, sizes))

    def sync(self) -> None:
        self.disk.sync()
        self.clean = True

    def drop(self, index: int) -> None:
        """Forget the entries up to `index`. Requires: the state on disk holds them."""
        if index > self.first:
            row = Row(b"", index, self.term_at(index))
            members = self.members_at(index)
            self.clean = False
            self.disk.drop(row, members)
            self.rows = [row, *self.since(index + 1)]
            self.size = _size_of(self.rows)
            self.lists = [(index, members), *(each for each in self.lists if each[0] > index)]

    def meet(self, index: int, term: int, members: Members) -> None:
        """Begin where the state stands, if it is ahead of the log, or on another branch than the
        log's end."""
        if index < self.first:
            raise CorruptionError(
                f"the replicated log begins behind entry {self.first}, but the documents stand at "
                f"{index}: remove this node from the cluster and let it join anew"
            )
        if index > self.last or self.term_at(index) != term:
            row = Row(b"", index, term)
            self.clean = False
            self.disk.reset(row, members)
            self.rows, self.lists, self.size = [row], [(index, members)], 0
        self.commit = max(self.commit, index)

    # What the library calls; the names are its own.

    def add(self, command: bytes, index: int, term: int) -> None:
        row = Row(command, index, term)
        self.clean = False
        self.disk.add(row)
        self.rows.append(row)
        self.size += len(command)
        self._note(row)

    def deleteEntriesFrom(self, position: int) -> None:
        index = self.first + position
        if index <= self.commit:
            raise CorruptionError(f"entry {index} of the replicated log is committed and must stay")
        self.clean = False
        self.disk.cut(index)
        self.size -= _size_of(self.rows[position:])
        del self.rows[position:]
        while self.lists[-1][0] >= index:
            self.lists.pop()

    def setCurrentTerm(self, term: int, vote: str | None) -> None:
        self.clean = False
        self.disk.promise(term, vote)
        self.term, self.vote = term, vote

    def getCurrentTerm(self) -> int:
        return self.term

    def getVotedForNodeId(self) -> str | None:
        return self.vote

    def setRaftCommitIndex(self, index: int) -> None:
        self.commit = index

    def getRaftCommitIndex(self) -> int:
        return self.commit

    def __getitem__(self, position: Any) -> Any:
        return self.rows[position]

    def __len__(self) -> int:
        return len(self.rows)

    def onOneSecondTimer(self) -> None:
        pass

    def _destroy(self) -> None:
        pass
