"""The consensus of one node: which entries the replicated log has, and who leads.

The library does this: standing for election, the rule for a vote, taking or refusing entries,
counting a majority, choosing what to send. All else is in this folder, for stock it loses
acknowledged writes; docs/cluster.md says what is repaired.

One thread makes all calls. An exception from any of them means that the node must stop. A node is a
name here. Entries, members and terms are as in the Raft paper.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Protocol

from velocity.py.cluster.raft.ack_wait import AckWait
from velocity.py.cluster.raft.install_snapshot import SnapshotTransfer
from velocity.py.cluster.raft.lag import LagEstimator
from velocity.py.cluster.raft.log import LogEntry, RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.membership import Membership
from velocity.py.cluster.raft.pre_vote import Election
from velocity.py.cluster.raft.read_index import ReadIndex
from velocity.py.cluster.raft.syncobj import (
    NoPoller,
    NoSerializer,
    Peer,
    TransportAdapter,
    syncobj,
    syncobj_time,
)
from velocity.py.cluster.raft.timing import Timing

Message = dict[str, Any]

DATA = b"\x10"  # first byte of an entry of the database
ENTRY_MAX = 8 << 20  # bytes; from here on the library would send pickles

# What the library reads of a message that brings entries; with others it would unpickle.
_KEYS = ("type", "term", "commit_index", "prevLogIdx", "prevLogTerm", "entries")


class StateMachine(Protocol):
    """The replicated state. What it applies is on disk in the order of the log, some of it perhaps
    not yet."""

    @property
    def applied(self) -> tuple[int, int]:
        """Index and term of the last entry in the state."""

    @property
    def members(self) -> Members: ...
    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        """data: None for an entry of the consensus itself. It never raises for a client's fault."""

    def last_entry_for(self, document: Any, entries: Sequence[LogEntry]) -> tuple[int, int] | None:
        """Term and index of the newest of these rows that may be about a document."""

    def stamp_of(self, document: Any) -> int:
        """A number that each change of the document changes; the same on all nodes."""

    def flush(self) -> None:
        """Return when the state is on disk."""

    def snapshot(self, first: int) -> Any:
        """The state in pieces, with `at`, the index and term of its last entry, which is `first` or
        a later one. None: it is being made."""

    def release_snapshot(self) -> None:
        """Nobody needs the pieces any more."""

    def snapshot_sink(self) -> Any:
        """What gathers pieces, with `append` and `len`."""

    def install_snapshot(self, chunks: Any) -> None:
        """Take a state over; it is on disk then."""


class Consensus(syncobj.SyncObj):  # type: ignore[misc]
    """One node. post: sends a message to a name; it may get lost, come late, twice or in another
    order. clock: must go on while the machine sleeps. seats: how many nodes vote."""

    component_types = Election, ReadIndex, SnapshotTransfer, Membership

    def __init__(
        self,
        name: str,
        log: RaftLog,
        machine: StateMachine,
        send: Callable[[str, Message], None],
        clock: Callable[[], float],
        rng: random.Random,
        timing: type[Timing] = Timing,
        max_voters: int = 3,
    ) -> None:
        syncobj_time.clock = clock
        self.name, self.log, self.machine, self.send = name, log, machine, send
        self.clock, self.rng, self.timing = clock, rng, timing
        self.sequence = 0  # of messages that bring entries
        self.echo = (0, 0.0)  # sequence and time of the message in hand
        self.held_replies: list[
            tuple[int, str, Message]
        ] = []  # wait for the disk: term, peer, message
        self.next_index_override: int | None = None  # next index to answer instead of the library's
        election, read_index, snapshots, membership = self.component_types
        self.election = election(self)
        self.read_index = read_index(self)
        self.snapshots = snapshots(self)
        self.membership = membership(self, max_voters)
        self.lag = LagEstimator(self)
        self.ack_wait = AckWait(self)
        self._on_role_change(0, 0)
        index, term = machine.applied
        log.align_with_state(index, term, machine.members)
        self.adapter = TransportAdapter(self._on_outgoing)
        syncobj.SyncObj.__init__(
            self,
            Peer(name),
            [],
            transport=self.adapter,
            conf=syncobj.SyncObjConf(
                autoTick=False,
                journalFile=log,
                pollerType="select",
                onStateChanged=self._on_role_change,
                appendEntriesPeriod=timing.heartbeat,
                raftMinTimeout=timing.election_timeout,
                raftMaxTimeout=timing.election_timeout_max,
                leaderFallbackTimeout=timing.quorum_timeout,
                appendEntriesBatchSizeBytes=ENTRY_MAX + 1,
            ),
        )
        self._poller = NoPoller()
        self._SyncObj__serializer = NoSerializer()
        self._SyncObj__raftLastApplied = index
        self.active_members: tuple[int, Members] | None = None
        self.update_peers()

    def _on_role_change(self, old: int, new: int) -> None:
        """Another role: what a leader knows of its followers is void."""
        self.backoff_sequence: dict[str, int] = {}
        self.announced = (
            -1,
            -1,
        )  # the last entry and the last committed one, as the others were told
        self.awaited_index = 0  # somebody else waits until the entries up to here are committed
        self.unannounced_since = (
            0.0  # since when they were not told what is committed; 0: they were
        )
        self.read_index.on_role_change()
        self.snapshots.on_role_change()
        self.membership.on_role_change()

    # --- what the database calls ---

    @property
    def is_leader(self) -> bool:
        return bool(self._isLeader())

    @property
    def leader(self) -> str | None:
        """The name of the leader, as far as this node knows."""
        node = self._getLeader()
        return None if node is None else str(node.id)

    @property
    def accepts_proposals(self) -> bool:
        """Whether there is a leader to propose to, here or elsewhere."""
        return not self.membership.is_transferring() if self.is_leader else self.leader is not None

    def is_idle(self) -> bool:
        """Whether nothing is due before the next heartbeat."""
        done = self.log.last_index == self.raftLastApplied and not self.unannounced_since
        return done and self.election.has_live_leader()

    def propose(self, data: bytes) -> bool:
        """Put data into the log, here or through the leader. Returns False when there is none.
        Whether it took effect is known when it is applied."""
        if len(data) >= ENTRY_MAX:
            raise ValueError(f"an entry has less than {ENTRY_MAX} bytes")
        if not self.accepts_proposals:
            return False
        if self.is_leader:
            self.append(DATA + data)
        else:
            self.send(str(self.leader), {"type": "propose", "data": data})
        return True

    def compact(self, keep: int = 0) -> None:
        """Drop the entries that the state on disk holds, but for `keep` and what a node needs that
        is getting a snapshot."""
        self.machine.flush()
        self.log.compact(min([self.machine.applied[0] - keep, *self.snapshots.retained_indexes()]))

    def tick(self) -> None:
        syncobj_time.clock = self.clock
        self._replicate()  # first, so that leader and followers write at the same time
        self.persist()  # before the library counts this node in a majority
        if not self.is_leader:  # the library must not see a later moment than who holds it back
            syncobj_time.clock = partial(float, self.clock())
        self.election.defer_campaign()
        self._onTick(0.0)
        syncobj_time.clock = self.clock
        self.election.forced = False
        self.membership.tick()
        self.read_index.retry()
        self._replicate()
        if self.held_replies:
            self.persist()
        if self.ack_wait.pending:
            self.ack_wait.serve()
        self.read_index.serve()

    def receive(self, peer: str, message: Message) -> None:
        syncobj_time.clock = self.clock
        self.membership.last_heard[peer] = self.clock()
        handler = self.HANDLERS.get(message["type"])
        if handler:
            handler(self, peer, message)

    # --- the log ---

    def append(self, command: bytes) -> None:
        self.log.add(command, self.log.last_index + 1, self.raftCurrentTerm)

    def has_committed_in_term(self) -> bool:
        """Whether an entry of this leader's own term is committed: only then it knows what is."""
        return bool(self.log.term_at(self.raftCommitIndex) == self.raftCurrentTerm)

    def match_index(self, name: str) -> int:
        return int(self._SyncObj__raftMatchIndex.get(Peer(name), 0))

    def persist(self) -> None:
        """One sync for all that came in. Only then a word about it, and none of an older term."""
        if not self.log.synced:
            self.log.sync()
        replies, self.held_replies = self.held_replies, []
        for term, peer, message in replies:
            if term == self.raftCurrentTerm:
                self.send(peer, message)

    def _replicate(self) -> None:
        """As a leader, send what is new without waiting for the next heartbeat."""
        if self.is_leader and (self._has_updates() or self.read_index.needs_round()):
            self.announced, self.unannounced_since = (
                (self.log.last_index, self.raftCommitIndex),
                0.0,
            )
            self._SyncObj__sendAppendEntries()

    def _has_updates(self) -> bool:
        """What is committed goes with the next entries, which may come at once, unless a node waits
        for it."""
        last, committed = self.announced
        if self.log.last_index != last:
            return True
        if self.raftCommitIndex == committed:
            return False
        now = self.clock()
        self.unannounced_since = self.unannounced_since or now
        return (
            committed < self.awaited_index
            or not 0 <= now - self.unannounced_since < self.timing.commit_delay
        )

    def _checkCommandsToApply(self) -> None:
        pass  # nothing goes through the library's own queue

    def _SyncObj__doApplyCommand(self, command: bytes) -> None:
        index = self.raftLastApplied + 1
        data = command[1:] if command[:1] == DATA else None
        members = self.log.members_at(index)
        self.machine.apply(index, self.log.term_at(index), data, members)

    def _SyncObj__onBecomeLeader(self) -> None:
        super()._SyncObj__onBecomeLeader()
        if len(self.voters) == 1:  # the library commits the first entry of the term at once
            self.persist()

    def _SyncObj__generateRaftTimeout(self) -> float:
        return self.rng.uniform(self.timing.election_timeout, self.timing.election_timeout_max)

    def _on_outgoing(self, peer: str, message: Message) -> None:
        """From the library to a peer."""
        kind = message["type"]
        if kind == "append_entries":
            if "serialized" in message:  # the log here begins too late for that peer
                # This ends the library's loop; the peer's next answer sets it back.
                self._SyncObj__raftNextIndex[Peer(peer)] = self.log.last_index + 1
                self.snapshots.send_chunk(peer)
                return
            self.sequence += 1
            message["echo"] = self.sequence, self.clock()
        elif kind == "next_node_idx":
            message.update(term=self.raftCurrentTerm, echo=self.echo)
            if self.next_index_override is not None:
                message["next_node_idx"] = self.next_index_override
        elif kind == "request_vote":
            self.election.votes = set()
            message["forced"] = self.election.forced
        if kind == "append_entries" or self.log.synced:
            self.send(peer, message)
        else:  # it speaks of a term, a vote or entries that are not on disk yet
            self.held_replies.append((self.raftCurrentTerm, peer, message))

    def on_append_entries(self, peer: str, m: Message) -> None:
        if self.election.reject_stale_term(peer, m):
            return
        self.on_leader_contact(m)
        self.lag.on_append_entries(m)
        m = {key: m[key] for key in _KEYS}
        self._trim_known_entries(m)
        self.adapter._onMessageReceived(Peer(peer), m)
        self.next_index_override = None
        self.update_peers()

    def on_leader_contact(self, m: Message) -> None:
        self.election.on_leader_contact()
        self.echo = m["echo"]

    def _trim_known_entries(self, m: Message) -> None:
        """Leave in the message what this log lacks, so that the library cuts nothing but a
        conflict."""
        log, committed = self.log, self.raftCommitIndex
        previous, entries = m["prevLogIdx"], m["entries"]
        if previous < committed:  # a leader has all that is committed
            entries = [entry for entry in entries if entry[1] > committed]
            previous, m["prevLogTerm"] = committed, log.term_at(committed)
        if previous <= log.last_index and log.term_at(previous) != m["prevLogTerm"]:
            self.next_index_override = previous  # conflict: go back over the whole term at once
            while self.next_index_override - 1 > committed and log.term_at(
                self.next_index_override - 1
            ) == log.term_at(previous):
                self.next_index_override -= 1
        elif previous <= log.last_index:
            known = 0
            while (
                known < len(entries)
                and previous < log.last_index
                and log.term_at(previous + 1) == entries[known][2]
            ):
                previous, known = previous + 1, known + 1
            entries = entries[known:]
            if not entries:  # all known: the tail after it may be newer than this message
                self.next_index_override = previous + 1
                m["commit_index"] = min(m["commit_index"], previous)
                previous = log.last_index
            m["prevLogTerm"] = log.term_at(previous)
        m["prevLogIdx"], m["entries"] = previous, entries

    def _on_append_response(self, peer: str, m: Message) -> None:
        node, next_index = Peer(peer), self._SyncObj__raftNextIndex
        if not self.is_leader or m["term"] != self.raftCurrentTerm or node not in next_index:
            return
        self.read_index.on_ack(peer, m["echo"])
        before = next_index[node]
        if m["reset"]:  # one step back for each burst, not one for each message of it
            m["reset"] = m["echo"][0] > self.backoff_sequence.get(peer, 0)
            if m["reset"]:
                self.backoff_sequence[peer] = self.sequence
        self.adapter._onMessageReceived(node, m)
        lowest = max(self.match_index(peer) + 1, before if m["success"] else 0)
        next_index[node] = max(next_index[node], lowest)
        if m["success"]:
            self.snapshots.finish(peer)

    def _on_propose(self, peer: str, m: Message) -> None:
        if self.is_leader and not self.membership.is_transferring():
            self.append(DATA + m["data"])
            self.awaited_index = self.log.last_index

    # --- members: the newest list in the log rules, committed or not ---

    @property
    def voters(self) -> tuple[str, ...]:
        return self.log.latest_members()[1].voters

    def is_majority(self, names: Any, voters: Sequence[str] | None = None) -> bool:
        voters = voters or self.voters
        return 2 * len(set(voters) & set(names)) > len(voters)

    def update_peers(self) -> None:
        if self.active_members == self.log.latest_members():
            return
        self.active_members = self.log.latest_members()
        voters, learners = (set(names) - {self.name} for names in self.active_members[1][:2])
        for node in sorted(self.readonlyNodes, key=str):
            if node.id not in learners:
                self.adapter._onReadonlyNodeDisconnected(node)
        for node in sorted(self.otherNodes, key=str):
            if node.id not in voters:
                self._SyncObj__doChangeCluster(("rem", node.id, node))
        for name in sorted(voters - {node.id for node in self.otherNodes}):
            self._SyncObj__doChangeCluster(("add", name, Peer(name)))
            self.adapter._onNodeConnected(Peer(name))
        for name in sorted(learners - {node.id for node in self.readonlyNodes}):
            self.adapter._onReadonlyNodeConnected(Peer(name))

    HANDLERS: dict[str, Callable[[Any, str, Message], None]] = {
        "append_entries": on_append_entries,
        "next_node_idx": _on_append_response,
        "propose": _on_propose,
        "request_vote": lambda self, peer, m: self.election.on_request_vote(peer, m),
        "response_vote": lambda self, peer, m: self.election.on_vote_granted(peer, m),
        "poll": lambda self, peer, m: self.election.on_pre_vote(peer, m),
        "aye": lambda self, peer, m: self.election.on_pre_vote_granted(peer, m),
        "term": lambda self, peer, m: self.election.on_newer_term(peer, m),
        "stand": lambda self, peer, m: self.election.on_timeout_now(peer, m),
        "piece": lambda self, peer, m: self.snapshots.on_chunk(peer, m),
        "more": lambda self, peer, m: self.snapshots.on_chunk_ack(peer, m),
        "read": lambda self, peer, m: self.read_index.on_read(peer, m),
        "granted": lambda self, peer, m: self.read_index.on_read_granted(peer, m),
        "copies": lambda self, peer, m: self.ack_wait.on_request(peer, m),
        "end": lambda self, peer, m: self.read_index.on_log_end_request(peer, m),
        "wish": lambda self, peer, m: self.membership.on_change_request(peer, m),
        "ends": lambda self, peer, m: self.read_index.on_log_end(peer, m),
    }
