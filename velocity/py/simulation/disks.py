"""Models of a node's disks: a crash keeps some first part of what was not synced.

Every step on a disk may be the last one of its node.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from typing import Any

from velocity.py.cluster.raft.consensus import DATA
from velocity.py.cluster.raft.log import Kept, Row
from velocity.py.cluster.raft.members import Members

REQUEST = struct.Struct("<IIBi")  # client, its request's number, key, amount to add

Step = Callable[[], None]


class BrokenPromise(Exception):
    """The cluster did what it must never do."""


class LogDisk:
    """Where a journal's steps go."""

    def __init__(self, members: Members, start: int) -> None:
        self.image = Kept(0, None, [Row(b"", start, 0)], members)
        self.fresh: list[Callable[[Kept], Kept]] = []
        self.step: Step = lambda: None

    def _write(self, change: Callable[[Kept], Kept]) -> None:
        self.step()
        self.fresh.append(change)

    def add(self, row: Row) -> None:
        self._write(lambda image: image._replace(rows=[*image.rows, row]))

    def promise(self, term: int, vote: str | None) -> None:
        self._write(lambda image: image._replace(term=term, vote=vote))

    def cut(self, index: int) -> None:
        self._write(
            lambda image: image._replace(rows=[row for row in image.rows if row.at < index])
        )

    def drop(self, row: Row, members: Members) -> None:
        def change(image: Kept) -> Kept:
            rest = [each for each in image.rows if each.at > row.at]
            return image._replace(rows=[row, *rest], members=members)

        self._write(change)

    def reset(self, row: Row, members: Members) -> None:
        self._write(lambda image: image._replace(rows=[row], members=members))

    def sync(self) -> None:
        if self.fresh:
            self.step()
            self.settle(len(self.fresh))
            self.step()

    def settle(self, count: int) -> None:
        """The first steps reach the disk, the others are gone."""
        for change in self.fresh[:count]:
            self.image = change(self.image)
        self.fresh = []

    def load(self) -> Kept:
        return self.image._replace(rows=list(self.image.rows))


class State:
    """The replicated documents: counters, so that a request that takes effect twice shows."""

    def __init__(self, members: Members) -> None:
        self.applied, self.members = (0, 0), members
        self.sums: dict[int, int] = {}
        self.sessions: dict[int, tuple[int, Any]] = {}  # by client: its last request and the result
        self.stamps: dict[int, tuple[int, int]] = {}  # by key: term and index of its last change

    def copy(self) -> State:
        twin = type(self)(self.members)
        vars(twin).update(
            (name, dict(value) if isinstance(value, dict) else value)
            for name, value in vars(self).items()
        )
        return twin

    def step(self, index: int, term: int, data: bytes | None, members: Members) -> Any:
        """Apply an entry; the result that its client gets."""
        self.applied, self.members = (index, term), members
        if data is None:
            return None
        client, number, key, amount = REQUEST.unpack(data)
        last, result = self.sessions.get(client, (0, None))
        if number < last:
            return "too old"
        if number > last:
            result = self.sums[key] = self.sums.get(key, 0) + amount
            self.sessions[client] = number, result
            self.stamps[key] = term, index
        return result


class Pieces(list[State]):
    """A snapshot."""

    @property
    def at(self) -> tuple[int, int]:
        return self[0].applied


class StateDisk:
    """A state in memory, and what of it is on disk: the machine of a simulated node.

    applied: hears of each entry and its result.
    """

    state = State

    def __init__(
        self, members: Members, start: int, step: Step, applied: Callable[..., None]
    ) -> None:
        self.step, self.hears = step, applied
        self.disk = self.state(members)
        self.disk.applied = start, 0
        self.live = self.disk.copy()
        self.fresh: list[tuple[int, int, bytes | None, Members]] = []
        self.installed = 0

    @property
    def applied(self) -> tuple[int, int]:
        return self.live.applied

    @property
    def members(self) -> Members:
        return self.live.members

    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        if index != self.applied[0] + 1:
            raise BrokenPromise(f"entry {index} is applied after {self.applied[0]}")
        self.step()
        self.fresh.append((index, term, data, members))
        result = self.live.step(index, term, data, members)
        self.hears(index, term, data, members, result)

    def touched(self, document: Any, rows: Sequence[Row]) -> tuple[int, int] | None:
        found = [
            (row.term, row.at)
            for row in rows
            if row.command[:1] == DATA and REQUEST.unpack(row.command[1:])[2] == document
        ]
        return found[-1] if found else None

    def state_of(self, document: Any) -> int:
        return self.live.stamps.get(document, (0, 0))[1]

    def flush(self) -> None:
        self.step()
        self.settle(len(self.fresh))

    def settle(self, count: int) -> None:
        for entry in self.fresh[:count]:
            self.disk.step(*entry)
        self.fresh = []

    def snapshot(self, first: int) -> Pieces:
        """Two pieces, each with all of it."""
        return Pieces([self.live.copy()] * 2)

    def release(self) -> None:
        pass

    def inbox(self) -> list[Any]:
        return []

    def install(self, pieces: Any) -> None:
        self.step()
        self.disk, self.live, self.fresh = pieces[0].copy(), pieces[0].copy(), []
        self.installed += 1
        self.step()
