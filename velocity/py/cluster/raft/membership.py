"""Who belongs to the cluster. The leader changes the list, one member at a time.

So many nodes vote as there are seats. When a voter leaves, or is silent for long, the next learner
that has everything takes its place.
"""

from __future__ import annotations

from collections import deque
from typing import Any

from velocity.py.cluster.raft.members import Members, pack_members

Message = dict[str, Any]

HISTORY_SECONDS = 600  # seconds that are remembered


class Membership:
    def __init__(self, consensus: Any, max_voters: int) -> None:
        self.c, self.max_voters = consensus, max_voters
        self.last_heard: dict[str, float] = {}  # when, by the other nodes' names
        self.node_info: dict[str, Message] = {}  # what nodes say of themselves

    def on_role_change(self) -> None:
        self.role_since = self.last_check = self.c.clock()
        self.last_commit = self.c.log.last_index  # what was committed at the last look
        self.commit_history: deque[tuple[float, int]] = deque(
            maxlen=HISTORY_SECONDS
        )  # when so much was committed
        self.successor: str | None = None
        self.transfer_deadline = 0.0  # until when the successor is waited for

    # --- what any node may ask for ---

    def request_change(self, action: str, name: str, info: Message) -> None:
        """Have the leader add or remove a member. Ask again until the list has it."""
        request = {"act": action, "name": name, "about": info}
        if self.c.is_leader:
            self.on_change_request(self.c.name, request)
        elif self.c.leader is not None:
            self.c.send(self.c.leader, {"type": "wish", **request})

    def on_change_request(self, peer: str, m: Message) -> None:
        name, members = m["name"], self.c.log.latest_members()[1]
        if not self.c.is_leader:
            return
        if m["act"] == "add" and name not in members.all:
            self.change("learner", name, m["about"])
        elif m["act"] == "remove" and name == self.c.name:
            self._choose_successor()
        elif m["act"] == "remove" and self._can_remove(name, members):
            self.change("remove", name)

    # --- what a leader does ---

    def change(self, action: str, name: str, info: Message | None = None) -> bool:
        """Make a node a learner or a voter, or remove it. Returns False when that is not possible
        now."""
        c = self.c
        members = c.log.latest_members()[1]
        rest = members.without(name)
        if name == c.name:  # it hands over first
            return False
        if action == "learner" and name not in members.learners + members.left:
            changed = rest._replace(learners=(*rest.learners, name)).with_info(name, info or {})
        elif action == "voter" and name in members.learners and self._is_caught_up(name):
            changed = rest._replace(voters=(*rest.voters, name))
        elif action == "remove" and name in members.all:
            changed = members.with_removed(name)
        else:
            return False
        return self._append_members(changed)

    def _append_members(self, members: Members) -> bool:
        """Two lists that follow each other must have a majority in common: so the one before is
        committed first."""
        c = self.c
        if (
            not c.is_leader
            or not c.has_committed_in_term()
            or c.log.latest_members()[0] > c.raftCommitIndex
        ):
            return False
        c.append(pack_members(members))
        c.update_peers()
        return True

    def transfer_leadership(self, name: str) -> bool:
        """Ask a voter that has the whole log to take over at once."""
        c = self.c
        ready = name in c.voters and c.match_index(name) == c.log.last_index
        if not c.is_leader or name == c.name or not ready:
            return False
        c.read_index.revoke_lease()
        c.send(name, {"type": "stand", "term": c.raftCurrentTerm})
        return True

    def is_transferring(self) -> bool:
        """Whether the log takes nothing new, so that the successor gets all of it."""
        return self.successor is not None and bool(self.c.clock() < self.transfer_deadline)

    def _choose_successor(self) -> None:
        c = self.c
        alive = [name for name in c.voters if name != c.name and self._silence(name) < 1]
        if alive and not self.is_transferring():
            self.successor = max(alive, key=c.match_index)
            self.transfer_deadline = c.clock() + c.timing.election_timeout

    def tick(self) -> None:
        """Do what is due, a few times a second."""
        c = self.c
        now = c.clock()
        if not c.is_leader:
            return
        if self.is_transferring() and self.transfer_leadership(str(self.successor)):
            self.successor = None
        if 0 <= now - self.last_check < c.timing.heartbeat:
            return
        members = c.log.latest_members()[1]
        updated = (
            members if members.cluster else members._replace(cluster=c.rng.getrandbits(62) + 1)
        )
        for name in filter(self.node_info.get, members.all):
            updated = updated.with_info(name, self.node_info[name])
        updated = updated.upgraded()
        if updated != members:
            self._append_members(updated)
        else:
            self._balance_voters(members)
        self.last_check, self.last_commit = now, c.raftCommitIndex
        c.lag.on_leader_tick()
        if not self.commit_history or now - self.commit_history[-1][0] >= 1:
            self.commit_history.append((now, self.last_commit))

    def _balance_voters(self, members: Members) -> None:
        """Have as many voters as there are seats, and none that is silent while a learner is
        there."""
        voters = [name for name in members.voters if name != self.c.name]
        failed = [name for name in voters if self._has_failed(name)]
        ready = [name for name in members.learners if self._is_caught_up(name)]
        if ready and len(members.voters) < self.max_voters:
            self.change("voter", ready[0])
        elif len(members.voters) > self.max_voters or (ready and failed):
            demoted = (failed or voters)[-1]
            if self._can_remove(demoted, members):
                self.change("learner", demoted)

    # --- how the others are ---

    def lags(self) -> dict[str, float]:
        """Seconds since members have had all that was committed, at most MARKS. The leader knows it
        of the others, and each other node of itself. Any thread."""
        if not self.c.is_leader:
            return {self.c.name: self.c.lag.seconds()}
        now, commit_history = self.c.clock(), list(self.commit_history)
        others = [name for name in self.c.log.latest_members()[1].all if name != self.c.name]
        missing = {
            name: [at for at, committed in commit_history if committed > self.c.match_index(name)]
            for name in others
        }
        return {name: now - times[0] if times else 0.0 for name, times in missing.items()}

    def _silence(self, name: str) -> float:
        """Since when nothing came from a node, in units of a leader's patience."""
        since = max(self.last_heard.get(name, self.role_since), self.role_since)
        return float((self.c.clock() - since) / self.c.timing.election_timeout)

    def _has_failed(self, name: str) -> bool:
        return bool(
            self._silence(name) * self.c.timing.election_timeout > self.c.timing.failure_timeout
        )

    def _is_caught_up(self, name: str) -> bool:
        """Whether a node is there and has what was committed a moment ago."""
        return self._silence(name) < 1 and bool(self.c.match_index(name) >= self.last_commit)

    def _can_remove(self, name: str, members: Members) -> bool:
        """Whether the voters without this one would have a majority that is there."""
        rest = [each for each in members.voters if each != name]
        alive = [each for each in rest if each == self.c.name or self._silence(each) < 1]
        return name in members.learners or 2 * len(alive) > len(rest)
