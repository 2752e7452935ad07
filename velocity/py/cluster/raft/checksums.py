"""Comparison of the replicas' checksums at equal log positions.

Every node keeps the checksums of its recent positions. It regularly sends all members a report with
the checksum at its own position, and at the positions in their last reports. A node that differs
from a majority of the voters has diverged.

The leader's AppendEntries also carry its checksum. A follower that differs from it stops completing
calls at once. If no majority decides the matter in time, the follower has diverged.

Reports travel in keepalives.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from velocity.py.cluster.raft.divergence import DISPUTED, OUTVOTED
from velocity.py.cluster.raft.messages import Kind, Message, Report

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


HISTORY = 20_000  # positions whose checksums are kept
REPORT_LIFETIME = 6  # in report intervals


class Checksums:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.reports: dict[str, tuple[float, Report]] = {}  # by node, with the time of arrival
        self.wanted: list[int] = []  # positions that callers on this node are comparing
        # The peers that differ from this node, while no checksum has a majority.
        self.unresolved: list[str] = []
        self._last_report = self._confirmed_at = -1e9
        self.reset(consensus.machine.applied[0])

    def reset(self, index: int) -> None:
        """Forget the history, because the state was opened or replaced at this position."""
        self.history: dict[int, int] = {}
        self._positions: deque[int] = deque()
        self.latest: tuple[int, int] | None = None  # position and checksum
        self._expected: Sequence[int] | None = None  # the leader's, until this node has reached it
        self.differs_since: float | None = None  # from the leader
        self.record(index)

    def record(self, index: int) -> None:
        """Note the checksum after an entry. Called on the thread that has applied it."""
        checksum = self.c.machine.checksum_at(index)
        if checksum is not None:
            self.history[index], self.latest = checksum, (index, checksum)
            self._positions.append(index)
            if len(self._positions) > HISTORY:
                del self.history[self._positions.popleft()]
        self._compare_with_leader(index)

    # --- between leader and follower ---

    def on_append_entries(self, m: Message) -> None:
        if "checksum" not in m:
            self._expected = self.differs_since = None
            return
        # Keep a position until it is reached, or it never would be.
        self._expected = self._expected or m["checksum"]
        self._compare_with_leader(self.c.last_applied)

    def _compare_with_leader(self, applied: int) -> None:
        expected = self._expected
        if expected is None or expected[0] > applied:
            return
        self._expected, own = None, self.history.get(expected[0])
        if own == expected[1]:
            self.differs_since = None
        elif own is not None and self.differs_since is None:
            self.differs_since = self.c.clock()

    def on_role_change(self) -> None:
        self._expected = self.differs_since = None

    # --- between all members ---

    def tick(self) -> None:
        c, now = self.c, self.c.clock()
        if 0 <= now - self._last_report < c.timing.report_interval:
            return
        self._vote()
        since = self.differs_since
        if since is not None and now - max(since, self._confirmed_at) > c.timing.dispute_timeout:
            c.divergence.declare(
                DISPUTED,
                f"its checksum differs from that of the leader {c.leader!r}, and no checksum has "
                "a majority",
            )
        self._last_report, report = now, self.report()
        for name in c.log.latest_members()[1].all:
            if name != c.name:
                c.send(name, {"type": Kind.KEEPALIVE, "replica": report})

    def report_soon(self) -> None:
        """Send the next report in the next tick."""
        self._last_report = -1e9

    def report(self) -> Report:
        """Return this node's report. Thread-safe."""
        c, history = self.c, self.history
        wanted = [c.last_applied, *self.wanted]
        positions = {*wanted, *(i for each in self.recent().values() for i in each["wanted"])}
        found = [(index, history.get(index)) for index in sorted(positions)]
        return c.divergence.report(wanted, [[at, each] for at, each in found if each is not None])

    def recent(self) -> dict[str, Report]:
        """Return the last report of each peer that is still sending them. Thread-safe."""
        now, lifetime = self.c.clock(), REPORT_LIFETIME * self.c.timing.report_interval
        return {
            name: each for name, (at, each) in self.reports.copy().items() if now - at < lifetime
        }

    def on_report(self, peer: str, report: Report) -> None:
        self.reports[peer] = self.c.clock(), report
        self._vote()
        self.c.divergence.count_objections(self.recent())
        self.c.divergence.drop_unserved_requests()

    def majority_of(self, checksums: Mapping[str, int]) -> int | None:
        """Return the checksum that a majority of the voters has, if there is one."""
        for checksum in set(checksums.values()):
            if self.c.is_majority([name for name in checksums if checksums[name] == checksum]):
                return checksum
        return None

    def _vote(self) -> None:
        """Compare this node with the others at every position for which they have reported."""
        c = self.c
        by_position: dict[int, dict[str, int]] = {}
        for name, report in self.recent().items():
            for index, checksum in report["checksums"] if report["state"] in ("", DISPUTED) else ():
                by_position.setdefault(index, {})[name] = checksum
        reporting = {name for checksums in by_position.values() for name in checksums}
        for index, checksums in sorted(by_position.items()):
            own = self.history.get(index)
            if own is None or c.snapshots.installing:
                continue
            majority = self.majority_of({**checksums, c.name: own})
            if len(checksums) == len(reporting):
                others = sorted(name for name in checksums if checksums[name] != own)
                self.unresolved = others if majority is None else []
            if majority == own:
                self._confirmed_at = c.clock()
                c.divergence.on_confirmed()
            elif majority is not None:
                c.divergence.declare(
                    OUTVOTED,
                    f"its checksum at log index {index} is {own:016x}, but a majority of the "
                    f"voters has {majority:016x}",
                )
