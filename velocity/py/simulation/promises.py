"""What must hold in a simulated cluster, checked at each step.

Every operation has a place in one order, the log. An operation that began after another one ended
must not come before it: that is linearizability over the whole database, checked as it goes.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from typing import Any

from velocity.py.cluster.raft.members import Members
from velocity.py.simulation.disks import REQUEST, BrokenPromise
from velocity.py.simulation.site import Site


class Promises:
    """The history of a cluster, and the checks of it."""

    def __init__(self, members: Members) -> None:
        self.count: Counter[str] = Counter()
        self.members = members
        self.left: set[str] = set()
        self.removed: list[str] = []  # of them, those that must still be stopped
        self.chosen: dict[int, Any] = {}  # by index: term, data, members, result
        self.fixed: dict[int, tuple[int, int]] = {}  # its term, and that of who committed it
        self.commit = 1
        self.leaders: dict[int, str] = {}  # by term
        self.done = 1  # highest place in the order that a finished operation has shown
        self.shown: Counter[int] = Counter()  # the same for each key: its last change
        # Requests that wait: the node that was asked, and `done` at that time.
        self.open: dict[tuple[int, int], tuple[Any, int]] = {}
        self.places: dict[tuple[int, int], int] = {}  # where requests took effect

    def applied(
        self, site: Site, index: int, term: int, data: bytes | None, members: Members, result: Any
    ) -> None:
        entry = term, data, members, result
        if index not in self.chosen:
            self.chosen[index] = entry
            self._list(members)
        elif self.chosen[index] != entry:
            raise BrokenPromise(f"two values at {index}: {self.chosen[index]} and {entry}")
        if data is not None and result != "too old":
            self._acknowledge(site, index, data)

    def _acknowledge(self, site: Site, index: int, data: bytes) -> None:
        client, number, key, _ = REQUEST.unpack(data)
        request = client, number
        place = self.places.setdefault(request, index)
        asked = self.open.get(request)
        if asked and asked[0] is site.node:
            del self.open[request]
            if place <= asked[1]:
                raise BrokenPromise("a write took a place before it was asked for")
            self.done, self.shown[key] = max(self.done, place), max(self.shown[key], place)
            self.count["acknowledged writes"] += 1

    def _list(self, members: Members) -> None:
        if members == self.members:
            return
        if len(set(members.voters) ^ set(self.members.voters)) > 1:
            raise BrokenPromise(f"two voters changed at once: {self.members}, {members}")
        if set(members.all) & self.left:
            raise BrokenPromise(f"a node that had left is a member again: {members}")
        gone = set(self.members.all) - set(members.all)
        self.left |= gone
        self.removed += sorted(gone)
        self.members = members
        self.count["member changes"] += 1

    def reading(self, site: Site, mode: str, key: int | None) -> Callable[[], None]:
        """A read begins; call what comes back when it is answered."""
        before = self.done if key is None else self.shown[key]

        def done() -> None:
            stamps = {key: index for key, (_, index) in site.machine.live.stamps.items()}
            seen = site.machine.applied[0] if key is None else stamps.get(key, 0)
            if seen < before:
                raise BrokenPromise(f"stale {mode} read on {site.name}: {seen} < {before}")
            if key is None:
                self.done = max(self.done, seen)
                self.shown |= Counter(stamps)
            else:
                self.shown[key] = max(self.shown[key], seen)
            self.count[f"{mode} reads"] += 1

        return done

    def watch(self, site: Site) -> None:
        """After each step of a node: one leader a term, who has all that was committed."""
        node = site.node
        if node is None or not node.leads:
            return
        term, log = node.raftCurrentTerm, node.journal
        if self.leaders.setdefault(term, site.name) != site.name:
            raise BrokenPromise(f"two leaders in term {term}")
        if site.name not in node.voters:
            raise BrokenPromise("a leader that is no voter")
        if self.count["newest term"] < term:
            self.count["newest term"] = term
            self.count["leaders"] += 1
        for index in range(log.first + 1, self.commit + 1):
            wrote, by = self.fixed[index]
            if by < term and (index > log.last or log.term_at(index) != wrote):
                raise BrokenPromise(f"the leader of term {term} lacks entry {index}")
        for index in range(self.commit + 1, node.raftCommitIndex + 1):
            wrote = log.term_at(index) if index >= log.first else self.chosen[index][0]
            self.fixed[index] = wrote, term
            self.commit = index

    def agree(self, sites: dict[str, Site]) -> None:
        """At the end all nodes have the state that the log gives, applied once."""
        truth = next(iter(sites.values())).machine_type.state(Members())
        for index in range(2, self.commit + 1):
            term, data, members, result = self.chosen[index]
            if truth.step(index, term, data, members) != result:
                raise BrokenPromise(f"another result at {index}")
        for name in self.members.all:
            if vars(sites[name].machine.live) != vars(truth):
                raise BrokenPromise(f"another state on {name}")


def pick(choose: random.Random, sites: list[Site]) -> Site | None:
    return choose.choice(sites) if sites else None
