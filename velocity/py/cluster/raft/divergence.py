"""Whether this node's replica can be trusted, and the requests to rebuild it (resync).

A node whose checksum differs (checksums.py) still has a valid log. It continues to acknowledge
entries and to vote, but serves no calls, sends no snapshots and avoids leadership.

A node whose committed entries a leader contradicts has the log of another history, for example
because the other nodes were restored from old disk images. It acknowledges nothing and never
campaigns. If a majority contradicts the leader, it is the leader that has diverged.

The verdict is persisted, and a snapshot from a healthy leader ends it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import TYPE_CHECKING

from velocity.py.cluster.raft.messages import Kind, Message, Report

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


# The states of a diverged node, in ascending order of severity. They are stored and sent.
DISPUTED = "disputed"  # it differs from the leader; revoked if a majority later agrees with it
OUTVOTED = "outvoted"  # it differs from a majority
FORKED = "forked"  # its log belongs to another history
_SEVERITY = "", DISPUTED, OUTVOTED, FORKED

REBUILT_MAX = 16  # completed resync requests that are remembered


class Divergence:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.state, self.reason = consensus.log.store.load_divergence()
        # The term of a leader that contradicts this log, since when, and at which index.
        self._objection: tuple[int, float, int] | None = None
        self.tickets: set[int] = set()  # of the pending resync requests
        self._rebuilt: deque[int] = deque(maxlen=REBUILT_MAX)

    @property
    def stopped(self) -> bool:
        """Whether this node has diverged or is being rebuilt."""
        return bool(self.state or self.rebuilding)

    @property
    def rebuilding(self) -> bool:
        """Whether this node applies no entries until it has installed a snapshot."""
        return bool(self.tickets or self.c.machine.is_discarded)

    @property
    def forked(self) -> bool:
        """Whether this log contradicts that of the current leader."""
        objection = self._objection
        return self.state == FORKED or (objection is not None and objection[0] == self.c.log.term)

    @property
    def trusted(self) -> bool:
        """Whether calls may complete. It is also false while a verdict is pending."""
        return not (self.stopped or self.forked) and self.c.checksums.differs_since is None

    def is_healthy(self, name: str) -> bool:
        """Whether a member is not known to have diverged or to be rebuilding. Thread-safe."""
        if name == self.c.name:
            return not self.stopped
        _, report = self.c.checksums.reports.get(name, (0, None))
        return report is None or not (report["state"] or report["rebuilding"])

    def report(self, wanted: list[int], checksums: list[list[int]]) -> Report:
        """Return this node's report to the other members."""
        objection = self._objection
        return {
            "wanted": wanted,
            "checksums": checksums,
            "state": self.state,
            "reason": self.reason,
            "objects": objection[0] if objection else 0,
            "rebuilding": self.rebuilding,
            "rebuilt": list(self._rebuilt),
        }

    def declare(self, state: str, reason: str) -> None:
        """Record that this node has diverged."""
        if _SEVERITY.index(state) > _SEVERITY.index(self.state):
            self.c.read_index.revoke_lease()
            self._store(state, reason)

    def on_confirmed(self) -> None:
        """Handle the agreement of a majority with this node's checksum."""
        if self.state == DISPUTED:
            self._store("", "")

    def _store(self, state: str, reason: str) -> None:
        self.state, self.reason = state, reason
        self.c.log.save_divergence(state, reason)
        self.c.persist()
        self.c.checksums.report_soon()

    # --- contradicted entries ---

    def rejects(self, peer: str, m: Message) -> bool:
        """Check an AppendEntries of the current leader against the log."""
        c = self.c
        if not self.forked:
            index = m.get("lacks") or self._contradicted_index(m)
            if index is None:
                return False
            self._objection = m["term"], c.clock(), index
            c.checksums.report_soon()
        if self._objection is not None:
            _, since, index = self._objection
            # A majority has accepted the leader's log if an entry of its term is committed.
            accepted = "checksum" in m or (
                m["prevLogTerm"] == m["term"] and m["prevLogIdx"] <= m["commit_index"]
            )
            if accepted or c.clock() - since > c.timing.dispute_timeout:
                self.declare(FORKED, f"the leader {peer!r} contradicts its log entry {index}")
        return True

    def _contradicted_index(self, m: Message) -> int | None:
        """Return the index of an entry in which no leader of the same history can differ."""
        log, committed = self.c.log, self.c.commit_index
        first, last = log.first_index, log.last_index
        for command, index, term in ((None, m["prevLogIdx"], m["prevLogTerm"]), *m["entries"]):
            if index > last:
                break
            own = log[max(index - first, 0)]
            if index < first:  # compacted, but terms never decrease
                differs = term > own.term
            elif term != own.term:
                differs = index <= committed
            else:
                differs = index > first and command is not None and command != own.command
            if differs:
                return int(index)
        return None

    def count_objections(self, reports: Mapping[str, Report]) -> None:
        """On the leader, step down if it contradicts the committed entries of a majority."""
        c = self.c
        names = sorted(name for name, each in reports.items() if each["objects"] == c.log.term)
        if c.is_leader and c.is_majority(names):
            self.declare(FORKED, f"its log contradicts the committed entries of {', '.join(names)}")
            c.step_down()

    # --- resync ---

    def request_resync(self, name: str, ticket: int) -> None:
        """Ask a member to rebuild its replica. The caller repeats this until it has done so."""
        if name == self.c.name:
            self.on_resync_request(ticket)
        else:
            self.c.send(name, {"type": Kind.KEEPALIVE, "resync": ticket})

    def on_resync_request(self, ticket: int) -> None:
        if ticket not in self._rebuilt and not self._lacks_sender():
            if self.forked:  # the leader's history has been chosen
                self.declare(FORKED, "its log contradicts that of the leader")
            self.tickets.add(ticket)

    def drop_unserved_requests(self) -> None:
        """Continue with this replica if no snapshot can come, since the leader may need it."""
        if self.tickets and self._lacks_sender():
            self.tickets = set()

    def _lacks_sender(self) -> bool:
        """Whether this node leads, or its leader is known to send no snapshots."""
        c = self.c
        return c.is_leader or (c.leader is not None and not self.is_healthy(c.leader))

    def on_rebuilt(self) -> None:
        """Handle the installation of a snapshot."""
        self._objection = None
        if self.state:
            self._store("", "")
        completed, self.tickets = self.tickets, set()
        self._rebuilt.extend(completed)  # last: a caller uses this node once it sees its ticket
        self.c.checksums.report_soon()
