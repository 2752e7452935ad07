"""The invariants of a simulated cluster, checked after every step.

The log orders all operations. An operation that began after another one completed must not be
ordered before it. This is linearizability of the whole database, checked online.
"""

import random
from collections import Counter
from collections.abc import Callable
from typing import Any

from velocity.py.cluster.raft.members import Members
from velocity.py.tools.simulation.disks import REQUEST, InvariantViolation
from velocity.py.tools.simulation.site import SimulatedNode


class Invariants:
    """Records the history of a cluster and checks it."""

    def __init__(self, members: Members) -> None:
        self.count: Counter[str] = Counter()
        self.members = members
        self.left: set[str] = set()
        self.removed: list[str] = []  # the nodes in `left` that are not stopped yet
        self.chosen: dict[int, Any] = {}  # by index: term, data, members, result
        self.committed: dict[int, tuple[int, int]] = {}  # by index: entry term, committing term
        self.commit = 1
        self.corrupt: set[str] = set()  # the nodes that may be found to have diverged
        self.leaders: dict[int, str] = {}  # by term
        self.completed_index = 1  # the highest log index that a completed operation has observed
        self.completed_by_key: Counter[int] = Counter()  # the same for the last change of each key
        # Pending requests: the node that received each, and `completed_index` at that time.
        self.pending: dict[tuple[int, int], tuple[Any, int]] = {}
        self.applied_at: dict[tuple[int, int], int] = {}  # the index at which a request took effect

    def applied(
        self,
        site: SimulatedNode,
        index: int,
        term: int,
        data: bytes | None,
        members: Members,
        result: Any,
    ) -> None:
        entry = term, data, members, result
        if index not in self.chosen:
            self.chosen[index] = entry
            self._record_members(members)
        elif self.chosen[index] != entry:
            raise InvariantViolation(
                f"different entries were applied at index {index}: {self.chosen[index]} and {entry}"
            )
        if data is not None and result != "too old":
            self._acknowledge(site, index, data)

    def _acknowledge(self, site: SimulatedNode, index: int, data: bytes) -> None:
        client, number, key, _ = REQUEST.unpack_from(data)
        request = client, number
        position = self.applied_at.setdefault(request, index)
        pending = self.pending.get(request)
        if pending and pending[0] is site.node:
            del self.pending[request]
            if position <= pending[1]:
                raise InvariantViolation(
                    "a write was ordered before an operation that completed before the write began"
                )
            self.completed_index = max(self.completed_index, position)
            self.completed_by_key[key] = max(self.completed_by_key[key], position)
            self.count["acknowledged writes"] += 1

    def _record_members(self, members: Members) -> None:
        if members == self.members:
            return
        if len(set(members.voters) ^ set(self.members.voters)) > 1:
            raise InvariantViolation(
                f"more than one voter changed at once, from {self.members} to {members}"
            )
        if set(members.all) & self.left:
            raise InvariantViolation(f"a removed node is a member again: {members}")
        removed = set(self.members.all) - set(members.all)
        self.left |= removed
        self.removed += sorted(removed)
        self.members = members
        self.count["member changes"] += 1

    def begin_read(self, site: SimulatedNode, mode: str, key: int | None) -> Callable[[], None]:
        """Record the start of a read, and return the callback that checks its result."""
        before = self.completed_index if key is None else self.completed_by_key[key]

        def done() -> None:
            stamps = {key: index for key, (_, index) in site.machine.live.stamps.items()}
            seen = site.machine.applied[0] if key is None else stamps.get(key, 0)
            if seen < before:
                raise InvariantViolation(
                    f"stale {mode} read on {site.name}: expected index {before} or later, "
                    f"got {seen}"
                )
            if key is None:
                self.completed_index = max(self.completed_index, seen)
                self.completed_by_key |= Counter(stamps)
            else:
                self.completed_by_key[key] = max(self.completed_by_key[key], seen)
            self.count[f"{mode} reads"] += 1

        return done

    def check_leader(self, site: SimulatedNode) -> None:
        """Check election safety and leader completeness after a step of a node."""
        node = site.node
        if node is None or not node.is_leader:
            return
        term, log = node.term, node.log
        if self.leaders.setdefault(term, site.name) != site.name:
            raise InvariantViolation(f"two leaders in term {term}")
        if site.name not in node.voters:
            raise InvariantViolation(f"leader {site.name} is not a voter")
        if self.count["newest term"] < term:
            self.count["newest term"] = term
            self.count["leaders"] += 1
        for index in range(log.first_index + 1, self.commit + 1):
            entry_term, commit_term = self.committed[index]
            if commit_term < term and (index > log.last_index or log.term_at(index) != entry_term):
                raise InvariantViolation(f"the leader of term {term} lacks committed entry {index}")
        for index in range(self.commit + 1, node.commit_index + 1):
            entry_term = log.term_at(index) if index >= log.first_index else self.chosen[index][0]
            self.committed[index] = entry_term, term
            self.commit = index

    def check_verdict(self, site: SimulatedNode) -> None:
        """Check that only a corrupt node is found to have diverged."""
        if site.node and site.node.divergence.state and site.name not in self.corrupt:
            raise InvariantViolation(f"false alarm on {site.name}: {site.node.divergence.reason}")

    def check_convergence(self, sites: dict[str, SimulatedNode]) -> None:
        """Check that every member's state equals the log applied exactly once."""
        expected = next(iter(sites.values())).machine_type.state(Members())
        for index in range(2, self.commit + 1):
            term, data, members, result = self.chosen[index]
            if expected.step(index, term, data, members) != result:
                raise InvariantViolation(f"the result of entry {index} differs from a log replay")
        for name in self.members.all:
            if vars(sites[name].machine.live) != vars(expected):
                raise InvariantViolation(f"the state of {name} differs from a log replay")


def pick(choose: random.Random, sites: list[SimulatedNode]) -> SimulatedNode | None:
    return choose.choice(sites) if sites else None
