"""Who belongs to the cluster. The leader changes the list, one member at a time.

So many nodes vote as there are seats. When a voter leaves, or is silent for long, the next learner
that has everything takes its place.
"""

from __future__ import annotations

from collections import deque
from typing import Any

from velocity.py.cluster.raft.members import Members, pack_members

Message = dict[str, Any]

MARKS = 600  # seconds that are remembered


class Membership:
    def __init__(self, consensus: Any, seats: int) -> None:
        self.c, self.seats = consensus, seats
        self.heard: dict[str, float] = {}  # when, by the other nodes' names
        self.reports: dict[str, Message] = {}  # what nodes say of themselves

    def turned(self) -> None:
        self.began = self.looked = self.c.clock()
        self.had = self.c.journal.last  # what was committed at the last look
        self.marks: deque[tuple[float, int]] = deque(maxlen=MARKS)  # when so much was committed
        self.successor: str | None = None
        self.patient = 0.0  # until when the successor is waited for

    # --- what any node may ask for ---

    def ask(self, act: str, name: str, about: Message) -> None:
        """Have the leader add or remove a member. Ask again until the list has it."""
        wish = {"act": act, "name": name, "about": about}
        if self.c.leads:
            self.on_wish(self.c.name, wish)
        elif self.c.leader is not None:
            self.c.post(self.c.leader, {"type": "wish", **wish})

    def on_wish(self, peer: str, m: Message) -> None:
        name, members = m["name"], self.c.journal.members()[1]
        if not self.c.leads:
            return
        if m["act"] == "add" and name not in members.all:
            self.change("learner", name, m["about"])
        elif m["act"] == "remove" and name == self.c.name:
            self._find_successor()
        elif m["act"] == "remove" and self._can_spare(name, members):
            self.change("remove", name)

    # --- what a leader does ---

    def change(self, act: str, name: str, about: Message | None = None) -> bool:
        """Make a node a learner or a voter, or remove it. Returns False when that is not possible
        now."""
        c = self.c
        members = c.journal.members()[1]
        rest = members.without(name)
        if name == c.name:  # it hands over first
            return False
        if act == "learner" and name not in members.learners + members.left:
            wanted = rest._replace(learners=(*rest.learners, name)).told(name, about or {})
        elif act == "voter" and name in members.learners and self._has_all(name):
            wanted = rest._replace(voters=(*rest.voters, name))
        elif act == "remove" and name in members.all:
            wanted = members.after_leaving(name)
        else:
            return False
        return self._list(wanted)

    def _list(self, members: Members) -> bool:
        """Two lists that follow each other must have a majority in common: so the one before is
        committed first."""
        c = self.c
        if not c.leads or not c.settled() or c.journal.members()[0] > c.raftCommitIndex:
            return False
        c.append(pack_members(members))
        c.adopt()
        return True

    def hand_over(self, name: str) -> bool:
        """Ask a voter that has the whole log to take over at once."""
        c = self.c
        ready = name in c.voters and c.match(name) == c.journal.last
        if not c.leads or name == c.name or not ready:
            return False
        c.barriers.end_lease()
        c.post(name, {"type": "stand", "term": c.raftCurrentTerm})
        return True

    def holds_back(self) -> bool:
        """Whether the log takes nothing new, so that the successor gets all of it."""
        return self.successor is not None and bool(self.c.clock() < self.patient)

    def _find_successor(self) -> None:
        c = self.c
        near = [name for name in c.voters if name != c.name and self._silence(name) < 1]
        if near and not self.holds_back():
            self.successor = max(near, key=c.match)
            self.patient = c.clock() + c.timing.patience

    def tend(self) -> None:
        """Do what is due, a few times a second."""
        c = self.c
        now = c.clock()
        if not c.leads:
            return
        if self.holds_back() and self.hand_over(str(self.successor)):
            self.successor = None
        if 0 <= now - self.looked < c.timing.heartbeat:
            return
        members = c.journal.members()[1]
        named = members if members.cluster else members._replace(cluster=c.rng.getrandbits(62) + 1)
        for name in filter(self.reports.get, members.all):
            named = named.told(name, self.reports[name])
        named = named.upgraded()
        if named != members:
            self._list(named)
        else:
            self._seat(members)
        self.looked, self.had = now, c.raftCommitIndex
        c.behind.lead()
        if not self.marks or now - self.marks[-1][0] >= 1:
            self.marks.append((now, self.had))

    def _seat(self, members: Members) -> None:
        """Have as many voters as there are seats, and none that is silent while a learner is
        there."""
        voters = [name for name in members.voters if name != self.c.name]
        silent = [name for name in voters if self._is_gone(name)]
        ready = [name for name in members.learners if self._has_all(name)]
        if ready and len(members.voters) < self.seats:
            self.change("voter", ready[0])
        elif len(members.voters) > self.seats or (ready and silent):
            goes = (silent or voters)[-1]
            if self._can_spare(goes, members):
                self.change("learner", goes)

    # --- how the others are ---

    def lags(self) -> dict[str, float]:
        """Seconds since members have had all that was committed, at most MARKS. The leader knows it
        of the others, and each other node of itself. Any thread."""
        if not self.c.leads:
            return {self.c.name: self.c.behind.seconds()}
        now, marks = self.c.clock(), list(self.marks)
        others = [name for name in self.c.journal.members()[1].all if name != self.c.name]
        missing = {name: [at for at, had in marks if had > self.c.match(name)] for name in others}
        return {name: now - ats[0] if ats else 0.0 for name, ats in missing.items()}

    def _silence(self, name: str) -> float:
        """Since when nothing came from a node, in units of a leader's patience."""
        since = max(self.heard.get(name, self.began), self.began)
        return float((self.c.clock() - since) / self.c.timing.patience)

    def _is_gone(self, name: str) -> bool:
        return bool(self._silence(name) * self.c.timing.patience > self.c.timing.gone)

    def _has_all(self, name: str) -> bool:
        """Whether a node is there and has what was committed a moment ago."""
        return self._silence(name) < 1 and bool(self.c.match(name) >= self.had)

    def _can_spare(self, name: str, members: Members) -> bool:
        """Whether the voters without this one would have a majority that is there."""
        rest = [each for each in members.voters if each != name]
        near = [each for each in rest if each == self.c.name or self._silence(each) < 1]
        return name in members.learners or 2 * len(near) > len(rest)
