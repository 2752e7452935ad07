"""Faults injected into the consensus code. The simulation must detect each one."""

from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.divergence import Divergence
from velocity.py.cluster.raft.install_snapshot import SnapshotTransfer
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.membership import Membership
from velocity.py.cluster.raft.messages import Kind
from velocity.py.cluster.raft.pre_vote import Election
from velocity.py.cluster.raft.read_index import ReadIndex
from velocity.py.tools.simulation.disks import SimulatedStateMachine
from velocity.py.tools.simulation.site import ShortBacklog, SimulatedConsensus, SimulatedNode
from velocity.py.tools.simulation.world import SLOW_RATE, World


class Parts:
    """Classes of one world, whose methods a fault replaces."""

    def __init__(self):
        parts = {
            "Election": Election,
            "ReadIndex": ReadIndex,
            "SnapshotTransfer": SnapshotTransfer,
            "Membership": Membership,
            "Applier": ShortBacklog,
            "Divergence": Divergence,
        }
        components = tuple(type(name, (kind,), {}) for name, kind in parts.items())
        self.election, self.read_index, self.snapshots, self.membership = components[:4]
        self.applier, self.divergence = components[4:]
        self.consensus = type("Consensus", (SimulatedConsensus,), {})
        self.log = type("RaftLog", (RaftLog,), {})
        self.machine = type("Machine", (SimulatedStateMachine,), {})
        site = type(
            "Site",
            (SimulatedNode,),
            {"consensus": self.consensus, "log_type": self.log, "machine_type": self.machine},
        )
        self.world = type("World", (World,), {"site": site})
        self.consensus.component_types = components


def world_with(fault):
    parts = Parts()
    ALL[fault](parts)
    return parts.world


def ack_before_disk(parts):
    def send(self, peer, message):
        self.log.synced = True
        Consensus._on_outgoing(self, peer, message)

    parts.consensus._on_outgoing = send


def leader_counts_before_disk(parts):
    def write(self):
        if not self.is_leader:
            Consensus.persist(self)

    parts.consensus.persist = write


def vote_not_written(parts):
    def keep(self, term, vote):
        self.term, self.vote = term, vote

    parts.log.setCurrentTerm = keep


def vote_counted_twice(parts):
    def vote(self, peer, m):
        self.votes = set()
        Election.on_vote_granted(self, peer, m)

    parts.election.on_vote_granted = vote


def local_reads(parts):
    parts.read_index.read = lambda self, done, mode="index", document=None: done()


def lease_from_receipt(parts):
    parts.read_index.on_ack = lambda self, peer, echo: ReadIndex.on_ack(
        self, peer, (echo[0], self.c.clock())
    )


def no_loyalty(parts):
    parts.election.refuses_votes = lambda self: False


def no_silence_after_start(parts):
    def start(self, consensus):
        Election.__init__(self, consensus)
        self.last_contact = -1e9

    parts.election.__init__ = start


def reads_without_lease(parts):
    parts.read_index.can_read_locally = lambda self: (
        self.c.is_leader and self.c.last_applied >= self.c.commit_index
    )


def lease_after_hand_over(parts):
    parts.read_index.revoke_lease = lambda self: None


def cut_without_conflict(parts):
    parts.consensus._trim_known_entries = lambda self, m: None  # the library's own behaviour

    def cut(self, position):
        self.commit_index = -1
        RaftLog.deleteEntriesFrom(self, position)

    parts.log.deleteEntriesFrom = cut


def commit_with_snapshot(parts):
    def piece(self, peer, m):  # the library's own behaviour
        if m["term"] >= self.c.term:
            heartbeat = {"type": "append_entries", "term": m["term"], "commit_index": m["at"][0]}
            self.c.deliver(peer, heartbeat)
            self.c.applier.advance()
        SnapshotTransfer.on_chunk(self, peer, m)

    parts.snapshots.on_chunk = piece


def old_term_acks(parts):
    def answer(self, peer, m):
        Consensus._on_append_response(self, peer, dict(m, term=self.term))

    parts.consensus.HANDLERS = dict(Consensus.HANDLERS, next_node_idx=answer)


def ids_start_again(parts):
    def start(self, consensus):
        ReadIndex.__init__(self, consensus)
        self.number = 0

    parts.read_index.__init__ = start


def waits_for_lost_tail(parts):
    def count(self, read):
        ReadIndex._check_quorum(self, read)
        if read.target and read.mode == "quorum":
            read.target = 0, max(end["last"][1] for end in read.log_ends.values())

    parts.read_index._check_quorum = count


def own_list_only(parts):
    def count(self, read):
        if read.target is None and self.c.is_majority(read.log_ends):
            read.target = max(tuple(end["last"]) for end in read.log_ends.values())

    parts.read_index._check_quorum = count


def vote_after_lost_disk(parts):
    parts.election.has_log = lambda self: True


def no_poll(parts):
    parts.election._may_campaign = lambda self: self.c.name in self.c.voters


def reads_before_settled(parts):
    parts.consensus.has_committed_in_term = lambda self: True


def change_before_settled(parts):
    def change(self, members):
        self.c.has_committed_in_term = lambda: True
        done = Membership._append_members(self, members)
        del self.c.has_committed_in_term
        return done

    parts.membership._append_members = change


def two_changes_at_once(parts):
    def change(self, members):
        configurations = self.c.log.configurations
        newest, configurations[-1] = configurations[-1], (0, configurations[-1][1])
        place = len(configurations) - 1
        done = Membership._append_members(self, members)
        configurations[place] = newest
        return done

    parts.membership._append_members = change


def seat_stays_empty(parts):
    parts.membership._balance_voters = lambda self, members: None


def leader_removes_itself(parts):
    def wish(self, peer, m):
        if m["act"] == "remove" and m["name"] == self.c.name:
            self._append_members(self.c.log.latest_members()[1].with_removed(self.c.name))
        else:
            Membership.on_change_request(self, peer, m)

    parts.membership.on_change_request = wish


def seat_changes_hands_at_once(parts):
    def seat(self, members):
        silent = [name for name in members.voters if name != self.c.name and self._has_failed(name)]
        if silent and members.learners:
            goes, comes = silent[0], members.learners[0]
            voters = tuple(comes if name == goes else name for name in members.voters)
            learners = tuple(goes if name == comes else name for name in members.learners)
            self._append_members(members._replace(voters=voters, learners=learners))
        else:
            Membership._balance_voters(self, members)

    parts.membership._balance_voters = seat


def name_given_again(parts):
    def change(self, members):
        return Membership._append_members(self, members._replace(left=()))

    parts.membership._append_members = change


def removal_takes_the_majority(parts):
    parts.membership._can_remove = lambda self, name, members: True


def log_cut_before_state(parts):
    parts.machine.flush = lambda self: None


def index_apart_from_data(parts):
    def settle(self, count):
        ahead = self.unsynced[count : count + 1]  # the index was written, its data not
        SimulatedStateMachine.persist_first(self, count)
        for index, term, _, _ in ahead:
            self.disk.applied = index, term

    parts.machine.persist_first = settle


def session_forgotten(parts):
    def snapshot(self, first):
        chunks = SimulatedStateMachine.snapshot(self, first)
        chunks[0].sessions = {}
        return chunks

    parts.machine.snapshot = snapshot


def queued_counts_as_applied(parts):
    def advance(self):
        ShortBacklog.advance(self)
        self.c.last_applied = self.queued

    parts.applier.advance = advance


def quick_entry_overtakes(parts):
    def advance(self):
        waiting, self.tasks = self.tasks, type(self.tasks)()
        ShortBacklog.advance(self)
        self.tasks = waiting + self.tasks

    parts.applier.advance = advance


def log_cut_before_flush_ends(parts):
    def flush(self):
        ShortBacklog.flush(self)
        self.flushed = self.queued

    parts.applier.flush = flush


def checksum_of_another_position(parts):
    parts.machine.checksum_at = lambda self, index: hash(tuple(sorted(self.disk.sums.items())))


def verdict_not_written(parts):
    parts.log.save_divergence = lambda self, state, reason: None


def verdict_ignored(parts):
    parts.divergence.declare = lambda self, state, reason: None


def uncommitted_conflict_is_a_fork(parts):
    def contradicted(self, m):
        log, index = self.c.log, m["prevLogIdx"]
        known = log.first_index <= index <= log.last_index
        return index if known and log.term_at(index) != m["prevLogTerm"] else None

    parts.divergence._contradicted_index = contradicted


def large_entries_are_sent_whole(parts):
    parts.world.timing = type("Timing", (World.timing,), {"fragment_size": 2 * SLOW_RATE})


def keepalive_counts_as_heartbeat(parts):
    def keepalive(self, peer, m):
        if peer == self.leader:
            self.follow(peer, self.term)
        Consensus._on_keepalive(self, peer, m)

    parts.consensus.HANDLERS = {**Consensus.HANDLERS, Kind.KEEPALIVE: keepalive}


def deadline_not_forwarded(parts):
    parts.consensus.to_leader = lambda self, request, *_: Consensus.to_leader(self, request)


ALL = {
    name: value
    for name, value in list(globals().items())
    if getattr(value, "__module__", "") == __name__ and name not in ("Parts", "world_with")
}
