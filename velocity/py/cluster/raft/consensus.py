"""The Raft state of one node: log replication and leadership.

pysyncobj provides candidacy, the voting rule, the AppendEntries consistency check, the commit rule
and the choice of entries to send. Everything else is in this package, because unmodified pysyncobj
loses acknowledged writes. docs/internals/replication.md lists the changes.

This class is not thread-safe, except that another thread runs the state machine (applier.py). After
an exception from any method the node must stop. Nodes are identified by name.
"""

import math
import random
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from velocity.py.cluster.raft.applier import Applier, Compaction
from velocity.py.cluster.raft.checksums import Checksums
from velocity.py.cluster.raft.divergence import FORKED, Divergence
from velocity.py.cluster.raft.fanout import Fanout
from velocity.py.cluster.raft.fragments import Fragments
from velocity.py.cluster.raft.install_snapshot import SnapshotTransfer
from velocity.py.cluster.raft.lag import LagEstimator
from velocity.py.cluster.raft.log import DATA, RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.membership import Membership
from velocity.py.cluster.raft.messages import Kind, Message, append_entries
from velocity.py.cluster.raft.pre_vote import Election
from velocity.py.cluster.raft.read_index import AckWait, ReadIndex
from velocity.py.cluster.raft.state_machine import StateMachine
from velocity.py.cluster.raft.syncobj import ENTRY_MAX, SyncObjAdapter, syncobj_time
from velocity.py.cluster.raft.timing import Timing
from velocity.py.cluster.raft.versions import VERSION

# After these messages, `step` does all that cannot wait for the next `tick`.
STEP_KINDS = {
    Kind.APPEND_ENTRIES, Kind.APPEND_RESPONSE, Kind.PROPOSE, Kind.READ_INDEX, Kind.READ_GRANTED,
    Kind.FRAGMENT, Kind.FRAGMENT_ACK,
}  # fmt: skip


class Consensus(SyncObjAdapter):
    """One Raft node.

    Args:
        send: Sends a message to a peer. Messages may be lost, delayed, duplicated or reordered.
        clock: A monotonic clock that also advances while the machine is suspended.
        max_voters: This node's `replication_factor` (membership.py).
        stamp: Returns a proposal with the current time, given the seconds until its deadline. The
            leader calls it for each one.
    """

    component_types = Election, ReadIndex, SnapshotTransfer, Membership, Applier, Divergence

    def __init__(
        self,
        name: str,
        log: RaftLog,
        machine: StateMachine,
        send: Callable[[str, Message], None],
        clock: Callable[[], float],
        rng: random.Random,
        timing: type[Timing] = Timing,
        max_voters: int | None = 3,
        stamp: Callable[[bytes, float], bytes] = lambda data, remaining: data,
    ) -> None:
        super().__init__(name, log, clock, rng, timing)
        self.machine, self.send, self.stamp = machine, send, stamp
        self.has_listeners: Callable[[], bool] = bool  # as Listeners.exist; the node sets it
        self.sequence = 0  # of the last AppendEntries or snapshot chunk sent
        self.echo = (0, 0.0)  # sequence and send time of the leader's current message
        # Messages that wait for the next log sync: (term, peer, message).
        self.held_replies: list[tuple[int, str, Message]] = []
        self.next_index_override: int | None = None  # replaces next index in pysyncobj's reply
        self._create_components(max_voters)
        self._on_role_change()
        index, term = machine.applied
        if self.divergence.state == FORKED and index < log.first_index:  # an interrupted resync
            log.reset(index, term, machine.members)
        log.align_with_state(index, term, machine.members)
        self.start(self._on_outgoing, self.applier.advance, self._on_role_change, self._on_elected)
        self.last_applied = index
        self.active_members: tuple[int, Members] | None = None
        self.update_peers()

    def _create_components(self, max_voters: int | None) -> None:
        election, read_index, snapshots, membership, applier, divergence = self.component_types
        self.election = election(self)
        self.read_index = read_index(self)
        self.snapshots = snapshots(self)
        self.membership = membership(self, max_voters)
        self.applier = applier(self)
        self.divergence = divergence(self)
        self.checksums = Checksums(self)
        self.compaction = Compaction(self)
        self.fanout = Fanout(self)
        self.fragments = Fragments(self)
        self.lag = LagEstimator(self)
        self.ack_wait = AckWait(self)

    def _on_role_change(self) -> None:
        """Reset the leader's volatile state."""
        self.backoff_sequence: dict[str, int] = {}
        self.busy_peers: set[str] = set()  # followers that get only heartbeats
        self.lacks: dict[str, int] = {}  # by follower, its committed index beyond this log's end
        self.fanout.on_role_change()
        self.read_index.on_role_change()
        self.snapshots.on_role_change()
        self.membership.on_role_change()
        self.checksums.on_role_change()
        self.divergence.drop_unserved_requests()

    # --- interface for the node ---

    @property
    def accepts_proposals(self) -> bool:
        """Whether a leader is known and, if it is this node, can append entries now."""
        if self.log.latest_members()[1].version < VERSION:  # until the leader has raised it
            return False
        if not self.is_leader:
            return self.leader is not None
        return not (self.membership.is_transferring() or self.applier.is_full())

    def is_idle(self) -> bool:
        """Whether there is no work before the next heartbeat or message."""
        if self.commit_index > self.last_applied or (self.is_leader and self.fanout.is_pending()):
            return False
        return not self.compaction.target and self.election.has_live_leader()

    def propose(self, data: bytes, deadline: float = math.inf) -> bool:
        """Append `data` to the log, or forward it to the leader until `deadline`.

        Returns False if proposals are not accepted. The outcome is known only when the entry is
        applied.
        """
        if len(data) >= ENTRY_MAX:
            raise ValueError(
                f"a Raft log entry must be smaller than {ENTRY_MAX} bytes, got {len(data)}"
            )
        if not self.accepts_proposals:
            return False
        if self.is_leader:
            self.append(DATA + self.stamp(data, deadline - self.clock()))
        else:
            self.to_leader({"type": Kind.PROPOSE, "data": data}, deadline)
        return True

    def to_leader(self, request: Message, deadline: float = math.inf) -> None:
        """Handle a request as the leader, or send it to a known one, to arrive by `deadline`."""
        if self.is_leader:
            self.HANDLERS[request["type"]](self, self.name, request)
        elif (leader := self.leader) is not None:
            if deadline < math.inf:
                request["until"] = self.lag.leader_time(deadline)
            self.fragments.send(leader, request, len(request.get("data", b"")))

    def _is_late(self, request: Message) -> bool:
        term, time = request["until"]  # in another term, it is a time on another clock
        return term != self.term or self.clock() >= time

    def step(self) -> None:
        """Send, persist, commit and apply entries, and complete read barriers."""
        syncobj_time.clock = self.clock
        if self.is_leader:
            self.fanout.replicate()  # first, so that leader and followers write in parallel
        self.persist()  # before this node counts towards a majority
        if self.is_leader and self.commit():
            if not self.log.latest_members()[1].is_established:
                self.membership.tick()  # the next writes need the cluster ID and the version
            self.fanout.replicate()
        self.applier.advance()
        if self.ack_wait.pending:
            self.ack_wait.serve()
        if self.read_index.reads:
            self.read_index.serve()

    def tick(self) -> None:
        """Make a step, and do all that depends on time: elections, heartbeats and retries."""
        self.step()
        self.persist()  # pysyncobj also counts this node towards a majority
        # Freeze the clock: pysyncobj must not see a later time than defer_campaign does.
        if not self.is_leader:
            syncobj_time.clock = partial(float, self.clock())
        self.election.defer_campaign()
        sequence = self.sequence
        self.advance()
        if self.sequence != sequence:  # heartbeats were due
            self.fanout.on_sent_to_all()
        syncobj_time.clock = self.clock
        self.election.forced = False
        if self.compaction.target:
            self.compaction.advance()
        if self.fragments.links:
            self.fragments.tick()
        self.snapshots.tick()
        self.checksums.tick()
        self.membership.tick()
        self.read_index.retry()
        if self.is_leader:
            self.fanout.replicate()
        if self.held_replies:
            self.persist()
        self.read_index.serve()

    def receive(self, peer: str, message: Message, arrived_at: float | None = None) -> None:
        """Handle a message. One that has waited in a queue comes with its time of arrival."""
        syncobj_time.clock = self.clock
        if message["type"] == Kind.APPEND_RESPONSE and self._is_current(message):
            self.fragments.on_response(peer, message["echo"][1], arrived_at or self.clock())
        if message["type"] != Kind.KEEPALIVE:  # which does not show that the peer receives anything
            self.membership.last_heard[peer] = self.clock()
        handler = self.HANDLERS.get(message["type"])
        if handler and not ("until" in message and self._is_late(message)):
            handler(self, peer, message)

    # --- log replication ---

    def append(self, command: bytes) -> None:
        self.log.add(command, self.log.last_index + 1, self.term)

    def has_committed_in_term(self) -> bool:
        """Whether an entry of the current term is committed.

        Until then a new leader does not know the true commit index.
        """
        return self.log.term_at(self.commit_index) == self.term

    def persist(self) -> None:
        """Sync the log once, then send the held replies that belong to the current term."""
        if not self.log.synced:
            self.log.sync()
        replies, self.held_replies = self.held_replies, []
        for term, peer, message in replies:
            if term == self.term:
                self.send(peer, message)

    def send_last_entry(self, peer: str) -> None:
        """Send the last entry to a follower that has been sent all others."""
        previous, entry = self.log.entries[-2:]
        message = append_entries(self.term, self.commit_index, previous.log_index, previous.term)
        message["entries"].append(entry)
        self.set_next_index(peer, entry.log_index + 1)
        self._on_outgoing(peer, message)

    def _on_elected(self) -> None:
        if len(self.voters) == 1:  # pysyncobj commits the term's first entry immediately
            self.persist()

    def _on_outgoing(self, peer: str, message: Message) -> None:
        """Amend a message from pysyncobj, and send or hold it."""
        kind = message["type"]
        if kind == Kind.APPEND_ENTRIES:
            if peer in self.fragments.links and (unsent := self.fragments.unsent(peer, kind)):
                # Later entries wait, and heartbeats refer to what precedes the unsent ones.
                self.set_next_index(peer, self.log.last_index + 1)
                after = unsent["prevLogIdx"], unsent["prevLogTerm"]
                message = append_entries(self.term, self.commit_index, *after)
            elif "serialized" in message or peer in self.busy_peers:
                # This ends pysyncobj's send loop. The peer's next response resets next index.
                self.set_next_index(peer, self.log.last_index + 1)
                if peer not in self.busy_peers and self.snapshots.send_chunk(peer):
                    return
                message = self._heartbeat_for(peer)
            self.sequence += 1
            message["echo"] = self.sequence, self.clock()
            if self.timing.election_timeout < self.timing.assumed_timeout:
                message["lease"] = math.ceil(1000 * self.timing.election_timeout)
            latest = self.checksums.latest
            if latest and not self.divergence.state and self.has_committed_in_term():
                message["checksum"] = latest
            size = 0
            for entry in message["entries"]:
                size += len(entry[0])
            if size > self.timing.fragment_size:
                resume = partial(self._resume_entries, peer, message["entries"][-1][1] + 1)
                self.fragments.send(peer, message, size, resume)
                return
        elif kind == Kind.APPEND_RESPONSE:
            message["term"], message["echo"] = self.term, self.echo
            self._add_follower_state(message)
            if self.next_index_override is not None:
                message["next_node_idx"] = self.next_index_override
        elif kind == Kind.REQUEST_VOTE:
            self.election.votes = set()
            message["forced"] = self.election.forced
        if kind == Kind.APPEND_ENTRIES or self.log.synced:
            self.send(peer, message)
        else:  # it refers to a term, vote or entries that are not persisted yet
            self.held_replies.append((self.term, peer, message))

    def _resume_entries(self, peer: str, index: int) -> None:
        """Send the entries that have waited for a large message, in the next tick."""
        if self.is_leader and (self.next_index(peer) or 0) > index:
            self.set_next_index(peer, index)
            self.fanout.send_soon()

    def _heartbeat_for(self, peer: str) -> Message:
        term, index = self.log.last_position
        message = append_entries(self.term, self.commit_index, index, term)
        if peer in self.lacks:
            message["lacks"] = self.lacks[peer]
        return message

    def _add_follower_state(self, response: Message) -> None:
        """Report to the leader that this node takes no entries now, needs to be rebuilt, or has
        listeners."""
        if self.has_listeners():
            response["listening"] = True
        forked, installing = self.divergence.forked, self.snapshots.installing
        if forked or installing or self.applier.is_full():
            response["busy"] = True
        if forked:
            response["forked"] = True
        if self.snapshots.needs_request():
            response["resync"] = 0 if forked else self.applier.queued

    def follow(self, peer: str, term: int) -> None:
        """Recognize a leader, without taking any information about the log."""
        self.deliver(peer, {"type": Kind.APPEND_ENTRIES, "term": term, "commit_index": 0})

    def decline(self, peer: str) -> None:
        """Respond to the leader without acknowledging or requesting entries."""
        response = Message(type=Kind.APPEND_RESPONSE, next_node_idx=0, reset=False, success=False)
        self._on_outgoing(peer, response)

    def on_append_entries(self, peer: str, m: Message) -> None:
        if self.election.reject_stale_term(peer, m):
            return
        self.on_leader_contact(m)
        if self.snapshots.installing or self.divergence.rejects(peer, m):
            self.follow(peer, m["term"])
            self.decline(peer)
            return
        self.lag.on_append_entries(m)
        self.checksums.on_append_entries(m)
        if not self.extend_log(peer, m):
            # Only these fields reach pysyncobj. Others could make it unpickle data.
            known = append_entries(m["term"], m["commit_index"], m["prevLogIdx"], m["prevLogTerm"])
            known["entries"] = m["entries"]
            self._trim_known_entries(known)
            self.deliver(peer, known)
            self.next_index_override = None
        self.update_peers()

    def on_leader_contact(self, m: Message) -> None:
        self.election.on_leader_contact(m)
        self.lag.on_leader_contact(m)
        self.echo = m["echo"]

    def _trim_known_entries(self, m: Message) -> None:
        """Remove the entries that this log already has from an AppendEntries message.

        pysyncobj then truncates the log only on a real conflict.
        """
        log, committed = self.log, self.commit_index
        previous, entries = m["prevLogIdx"], m["entries"]
        if previous < committed:  # `Divergence.rejects` has compared these entries
            entries = [entry for entry in entries if entry[1] > committed]
            previous, m["prevLogTerm"] = committed, log.term_at(committed)
        if previous <= log.last_index and log.term_at(previous) != m["prevLogTerm"]:
            index = previous  # conflict: back up over the whole term
            while index - 1 > committed and log.term_at(index - 1) == log.term_at(previous):
                index -= 1
            self.next_index_override = index
        elif previous <= log.last_index:
            known = 0
            while (
                known < len(entries)
                and previous < log.last_index
                and log.term_at(previous + 1) == entries[known][2]
            ):
                previous, known = previous + 1, known + 1
            entries = entries[known:]
            if not entries:  # a stale message must not truncate or commit the newer tail
                self.next_index_override = previous + 1
                m["commit_index"] = min(m["commit_index"], previous)
                previous = log.last_index
            m["prevLogTerm"] = log.term_at(previous)
        m["prevLogIdx"], m["entries"] = previous, entries

    def _is_current(self, response: Message) -> bool:
        return self.is_leader and response["term"] == self.term

    def _on_append_response(self, peer: str, m: Message) -> None:
        if not self._is_current(m) or self.next_index(peer) is None:
            return
        self.read_index.on_ack(peer, m["echo"])
        self._note_follower_state(peer, m)
        if m["reset"]:  # back up once per burst of messages, not once per rejection
            m["reset"] = m["echo"][0] > self.backoff_sequence.get(peer, 0)
            if m["reset"]:
                self.backoff_sequence[peer] = self.sequence
                if unsent := self.fragments.unsent(peer, Kind.APPEND_ENTRIES):
                    self.fragments.cancel(peer, unsent)  # it would be rejected too
        self.record_response(peer, m)
        if m["success"] and m["next_node_idx"] > self.commit_index + 1:
            self.fanout.on_early_ack(peer)
        self.snapshots.on_append_response(peer, m)

    def _note_follower_state(self, peer: str, m: Message) -> None:
        if m["success"] and m["next_node_idx"] > self.log.last_index + 1:
            # It has committed entries of another history, which must not count as acknowledged.
            self.lacks[peer] = m["next_node_idx"] - 1
            m["success"], m["busy"] = False, True
        elif self.lacks:
            self.lacks.pop(peer, None)
        if m.get("listening"):
            self.fanout.on_listening()
        if m.get("forked"):
            self.forget_progress(peer)
        if m.get("busy"):
            self.busy_peers.add(peer)
        else:
            self.busy_peers.discard(peer)

    def _on_propose(self, peer: str, m: Message) -> None:
        if self.is_leader and self.accepts_proposals:
            deadline = m["until"][1] if "until" in m else math.inf
            self.append(DATA + self.stamp(m["data"], deadline - self.clock()))
            self.fanout.on_awaited(self.log.last_index)

    def _on_keepalive(self, peer: str, m: Message) -> None:
        if "replica" in m:
            self.checksums.on_report(peer, m["replica"])
        if "resync" in m:
            self.divergence.on_resync_request(m["resync"])

    # --- membership: the latest configuration in the log applies, committed or not ---

    @property
    def voters(self) -> tuple[str, ...]:
        return self.log.configurations[-1][1].voters

    def is_majority(self, names: Iterable[str], voters: Sequence[str] | None = None) -> bool:
        voters = voters or self.voters
        return 2 * len(set(voters) & set(names)) > len(voters)

    def update_peers(self) -> None:
        """Align pysyncobj's voters and learners with the latest configuration."""
        if self.active_members == self.log.latest_members():
            return
        self.active_members = self.log.latest_members()
        voters, learners = (set(names) - {self.name} for names in self.active_members[1][:2])
        self.set_peers(voters, learners)
        self.fanout.fastest.clear()

    HANDLERS: dict[str, Callable[[Consensus, str, Message], None]] = {
        Kind.APPEND_ENTRIES: on_append_entries,
        Kind.APPEND_RESPONSE: _on_append_response,
        Kind.PROPOSE: _on_propose,
        Kind.KEEPALIVE: _on_keepalive,
        Kind.REQUEST_VOTE: lambda self, peer, m: self.election.on_request_vote(peer, m),
        Kind.VOTE_GRANTED: lambda self, peer, m: self.election.on_vote_granted(peer, m),
        Kind.PRE_VOTE: lambda self, peer, m: self.election.on_pre_vote(peer, m),
        Kind.PRE_VOTE_GRANTED: lambda self, peer, m: self.election.on_pre_vote_granted(peer, m),
        Kind.NEWER_TERM: lambda self, peer, m: self.election.on_newer_term(peer, m),
        Kind.TIMEOUT_NOW: lambda self, peer, m: self.election.on_timeout_now(peer, m),
        Kind.SNAPSHOT_CHUNK: lambda self, peer, m: self.snapshots.on_chunk(peer, m),
        Kind.SNAPSHOT_ACK: lambda self, peer, m: self.snapshots.on_chunk_ack(peer, m),
        Kind.FRAGMENT: lambda self, peer, m: self.fragments.on_fragment(peer, m),
        Kind.FRAGMENT_ACK: lambda self, peer, m: self.fragments.on_ack(peer, m),
        Kind.READ_INDEX: lambda self, peer, m: self.read_index.on_read(peer, m),
        Kind.READ_GRANTED: lambda self, peer, m: self.read_index.on_read_granted(peer, m),
        Kind.AWAIT_ACKS: lambda self, peer, m: self.ack_wait.on_request(peer, m),
        Kind.LOG_END_REQUEST: lambda self, peer, m: self.read_index.on_log_end_request(peer, m),
        Kind.CHANGE_MEMBERS: lambda self, peer, m: self.membership.on_change_request(peer, m),
        Kind.LOG_END: lambda self, peer, m: self.read_index.on_log_end(peer, m),
    }
