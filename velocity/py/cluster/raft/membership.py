"""Membership changes (one server at a time) and leadership transfer.

At most `replication_factor` members vote, or without it three or five. When a voter is removed or
fails, the leader promotes the next learner that has caught up.
"""

from __future__ import annotations

import math
from collections import deque
from typing import TYPE_CHECKING, Any

from velocity.py.cluster.raft.members import Members, pack_members
from velocity.py.cluster.raft.messages import Kind, Message
from velocity.py.cluster.raft.settings import settings_of, with_changes, with_settings
from velocity.py.records.enums import VOTERS_FEW, VOTERS_MANY

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


HISTORY_SECONDS = 600  # length of the commit history, which has one sample per second
REPLACE_AFTER = 2  # election timeouts for which a member must be silent before it is replaced


class Membership:
    def __init__(self, consensus: Consensus, max_voters: int | None) -> None:
        self.c, self._own_max_voters = consensus, max_voters
        self.last_heard: dict[str, float] = {}  # time of the last message from each peer
        self.node_info: dict[str, dict[str, Any]] = {}  # from each node's handshake

    def on_role_change(self) -> None:
        self.role_since = self.last_check = self.c.clock()
        self.last_commit = self.c.log.last_index  # the commit index at the last check
        # Samples of (time, commit index).
        self.commit_history: deque[tuple[float, int]] = deque(maxlen=HISTORY_SECONDS)
        self.successor: str | None = None
        self._successor_notified = False
        self.transfer_deadline = 0.0  # when the leadership transfer is abandoned

    # --- on any node ---

    def request_change(
        self, action: str, name: str, info: dict[str, Any], deadline: float = math.inf
    ) -> None:
        """Ask the leader to "add", "replace" or "remove" a member, or to let it "lead".

        Without a name, any voter may succeed the leader `info["from"]`. "configure" changes the
        settings in `info`. The caller retries until the request takes effect, which it does not
        after `deadline`.
        """
        if self.c.clock() < deadline:
            request = Message(type=Kind.CHANGE_MEMBERS, act=action, name=name, about=info)
            self.c.to_leader(request, deadline)

    def on_change_request(self, peer: str, m: Message) -> None:
        name, members = m["name"], self.c.log.latest_members()[1]
        if not self.c.is_leader:
            return
        if m["act"] == "add" and name not in members.all:
            self.change("learner", name, m["about"])
        elif m["act"] == "replace" and name != self.c.name:
            self._replace(name, m["about"], members)
        elif m["act"] == "lead" and name != self.c.name:
            if name or m["about"].get("from") == self.c.name:
                self._choose_successor(name)
        elif m["act"] == "remove" and name == self.c.name:
            self._choose_successor()
        elif m["act"] == "remove" and self._can_remove(name, members):
            self.change("remove", name)
        elif m["act"] == "configure" and members.settings:
            if (configured := with_changes(members, m["about"])) != members:
                self._append_members(configured)

    # --- on the leader ---

    def change(self, action: str, name: str, info: dict[str, Any] | None = None) -> bool:
        """Make a node a learner or a voter, or remove it.

        Returns False if that is not possible now.
        """
        c = self.c
        members = c.log.latest_members()[1]
        rest = members.without(name)
        if name == c.name:  # the leader must transfer leadership first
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

    def _replace(self, name: str, info: dict[str, Any], members: Members) -> None:
        """Give a name to a new directory. As a learner, it does not count until it has the log."""
        if name in members.all and not (
            members.directory_of(name) != info.get("directory")
            and self._silence(name) > REPLACE_AFTER
            and self._can_remove(name, members)
        ):
            return
        if self._append_members(members.with_replaced(name, info, self.c.log.last_index + 1)):
            self.c.forget_progress(name)

    def _append_members(self, members: Members) -> bool:
        """Append a configuration entry, unless another change may be in progress.

        The majorities of consecutive configurations must overlap, so the previous one has to be
        committed first.
        """
        c = self.c
        if (
            not c.is_leader
            or not c.has_committed_in_term()
            or c.log.latest_members()[0] > c.commit_index
        ):
            return False
        c.append(pack_members(members))
        c.update_peers()
        return True

    def transfer_leadership(self, name: str) -> bool:
        """Send TimeoutNow to a voter that has the whole log. Returns False if it does not."""
        c = self.c
        ready = name in c.voters and c.match_index(name) == c.log.last_index
        if not c.is_leader or name == c.name or not ready:
            return False
        c.read_index.revoke_lease()
        c.send(name, {"type": Kind.TIMEOUT_NOW, "term": c.term})
        return True

    def is_transferring(self) -> bool:
        """Whether proposals are suspended so that the successor can catch up and win."""
        return self.successor is not None and bool(self.c.clock() < self.transfer_deadline)

    def _choose_successor(self, wanted: str = "") -> None:
        """Begin a leadership transfer to `wanted`, or to the best healthy voter."""
        c = self.c
        able = [
            name
            for name in c.voters
            if name != c.name and wanted in ("", name) and self._is_fit(name)
        ]
        if able and not self.is_transferring():
            self.successor = max(able, key=c.match_index)
            self.transfer_deadline = c.clock() + c.timing.election_timeout
            self._successor_notified = False

    def tick(self) -> None:
        """Continue a leadership transfer, and check the configuration once per heartbeat
        interval."""
        c = self.c
        now = c.clock()
        if not c.is_leader:
            return
        if c.divergence.stopped:
            self._choose_successor()
        if self.is_transferring() and not self._successor_notified:
            self._successor_notified = self.transfer_leadership(str(self.successor))
        members = c.log.latest_members()[1]
        is_urgent = not members.is_established and c.has_committed_in_term()  # ahead of writes
        if 0 <= now - self.last_check < c.timing.heartbeat and not is_urgent:
            return
        cluster = members.cluster or c.rng.getrandbits(62) + 1
        updated = members._replace(cluster=cluster)
        for name in filter(self.node_info.get, members.all):
            if members.directory_of(name) in (None, self.node_info[name].get("directory")):
                updated = updated.with_info(name, self.node_info[name])
        updated = with_settings(members, updated.with_common_version())
        if updated != members:
            self._append_members(updated)
        else:
            self._balance_voters(members)
        self.last_check, self.last_commit = now, c.commit_index
        c.lag.on_leader_tick()
        if not self.commit_history or now - self.commit_history[-1][0] >= 1:
            self.commit_history.append((now, self.last_commit))

    def _balance_voters(self, members: Members) -> None:
        """Keep the number of voters, replacing failed ones with learners that have caught up."""
        voters = [name for name in members.voters if name != self.c.name]
        failed = [name for name in voters if self._has_failed(name)]
        ready = [name for name in members.learners if self._is_caught_up(name)]
        max_voters = self._max_voters(members, len(ready))
        if ready and len(members.voters) < max_voters:
            self.change("voter", ready[0])
        elif len(members.voters) > max_voters or (ready and failed):
            demoted = (failed or voters)[-1]
            if self._can_remove(demoted, members):
                self.change("learner", demoted)

    def _max_voters(self, members: Members, ready: int) -> int:
        """Return the cluster's replication factor, or this node's until the members have reported.

        Without one, a fourth voter is added only on the way to five, since it tolerates no further
        failure. Of two members both vote, so that an acknowledged write is on two disks.
        """
        voters = len(members.voters)
        candidates = len(members.all) if voters > VOTERS_FEW else voters + ready
        factor: int | None = settings_of(members).get("replication_factor", self._own_max_voters)
        return factor or (VOTERS_MANY if candidates >= VOTERS_MANY else VOTERS_FEW)

    # --- follower status ---

    def lags(self) -> dict[str, float]:
        """Return the replication lag in seconds by node, at most HISTORY_SECONDS.

        The leader reports all other members, and any other node only itself. Thread-safe.
        """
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
        """Return the time since the last message from a node, in election timeouts."""
        since = max(self.last_heard.get(name, self.role_since), self.role_since)
        return (self.c.clock() - since) / self.c.timing.election_timeout

    def _has_failed(self, name: str) -> bool:
        return self._silence(name) * self.c.timing.election_timeout > self.c.timing.failure_timeout

    def _is_fit(self, name: str) -> bool:
        """Whether a node is alive, takes entries and has not diverged."""
        c = self.c
        return (
            self._silence(name) < 1 and name not in c.busy_peers and c.divergence.is_healthy(name)
        )

    def _is_caught_up(self, name: str) -> bool:
        """Whether a node is fit and has every entry that was committed at the last check."""
        return self._is_fit(name) and bool(self.c.match_index(name) >= self.last_commit)

    def _can_remove(self, name: str, members: Members) -> bool:
        """Whether a majority of the remaining voters would be alive."""
        rest = [each for each in members.voters if each != name]
        alive = [each for each in rest if each == self.c.name or self._silence(each) < 1]
        return name in members.learners or 2 * len(alive) > len(rest)
