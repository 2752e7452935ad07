"""Planted faults of the consensus. Each must be caught, or the simulation proves nothing."""

from __future__ import annotations

from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.install_snapshot import Transfers
from velocity.py.cluster.raft.log import Journal
from velocity.py.cluster.raft.membership import Membership
from velocity.py.cluster.raft.pre_vote import Elections
from velocity.py.cluster.raft.read_index import Barriers
from velocity.py.cluster.raft.syncobj import Peer
from velocity.py.simulation.disks import StateDisk
from velocity.py.simulation.site import Quick, Site
from velocity.py.simulation.world import World


class Parts:
    """Classes of one world, whose methods a fault replaces."""

    def __init__(self):
        parts = {
            "Elections": Elections,
            "Barriers": Barriers,
            "Transfers": Transfers,
            "Membership": Membership,
        }
        self.elections, self.barriers, self.transfers, self.membership = (
            type(name, (kind,), {}) for name, kind in parts.items()
        )
        self.consensus = type("Consensus", (Quick,), {})
        self.journal = type("Journal", (Journal,), {})
        self.machine = type("Machine", (StateDisk,), {})
        site = type(
            "Site",
            (Site,),
            {"consensus": self.consensus, "journal": self.journal, "machine_type": self.machine},
        )
        self.world = type("World", (World,), {"site": site})
        self.consensus.parts = self.elections, self.barriers, self.transfers, self.membership


def world_with(fault):
    parts = Parts()
    ALL[fault](parts)
    return parts.world


def ack_before_disk(parts):
    def send(self, peer, message):
        self.journal.clean = True
        Consensus._send(self, peer, message)

    parts.consensus._send = send


def leader_counts_before_disk(parts):
    def write(self):
        if not self.leads:
            Consensus.write(self)

    parts.consensus.write = write


def vote_not_written(parts):
    def keep(self, term, vote):
        self.term, self.vote = term, vote

    parts.journal.setCurrentTerm = keep


def vote_counted_twice(parts):
    def vote(self, peer, m):
        self.votes = set()
        Elections.on_vote(self, peer, m)

    parts.elections.on_vote = vote


def local_reads(parts):
    parts.barriers.read = lambda self, done, mode="index", document=None: done()


def lease_from_receipt(parts):
    parts.barriers.heard = lambda self, peer, echo: Barriers.heard(
        self, peer, (echo[0], self.c.clock())
    )


def no_loyalty(parts):
    parts.elections.is_loyal = lambda self: False


def no_silence_after_start(parts):
    def start(self, consensus):
        Elections.__init__(self, consensus)
        self.contact = -1e9

    parts.elections.__init__ = start


def reads_without_lease(parts):
    parts.barriers.has_all = lambda self: (
        self.c.leads and self.c.raftLastApplied >= self.c.raftCommitIndex
    )


def lease_after_hand_over(parts):
    parts.barriers.end_lease = lambda self: None


def cut_without_conflict(parts):
    parts.consensus._fit = lambda self, m: None  # the library's own behaviour

    def cut(self, position):
        self.commit = -1
        Journal.deleteEntriesFrom(self, position)

    parts.journal.deleteEntriesFrom = cut


def commit_with_snapshot(parts):
    def piece(self, peer, m):  # the library's own behaviour
        if m["term"] >= self.c.raftCurrentTerm:
            heartbeat = {"type": "append_entries", "term": m["term"], "commit_index": m["at"][0]}
            self.c.gate._onMessageReceived(Peer(peer), heartbeat)
        Transfers.on_piece(self, peer, m)

    parts.transfers.on_piece = piece


def old_term_acks(parts):
    def answer(self, peer, m):
        Consensus._on_next(self, peer, dict(m, term=self.raftCurrentTerm))

    parts.consensus.HANDLERS = dict(Consensus.HANDLERS, next_node_idx=answer)


def ids_start_again(parts):
    def start(self, consensus):
        Barriers.__init__(self, consensus)
        self.number = 0

    parts.barriers.__init__ = start


def waits_for_lost_tail(parts):
    def count(self, read):
        Barriers._count(self, read)
        if read.need and read.mode == "quorum":
            read.need = 0, max(end["last"][1] for end in read.ends.values())

    parts.barriers._count = count


def own_list_only(parts):
    def count(self, read):
        if read.need is None and self.c.majority(read.ends):
            read.need = max(tuple(end["last"]) for end in read.ends.values())

    parts.barriers._count = count


def vote_after_lost_disk(parts):
    parts.elections.knows = lambda self: True


def no_poll(parts):
    parts.elections._may_stand = lambda self: self.c.name in self.c.voters


def reads_before_settled(parts):
    parts.consensus.settled = lambda self: True


def change_before_settled(parts):
    def change(self, members):
        self.c.settled = lambda: True
        done = Membership._list(self, members)
        del self.c.settled
        return done

    parts.membership._list = change


def two_changes_at_once(parts):
    def change(self, members):
        lists = self.c.journal.lists
        newest, lists[-1] = lists[-1], (0, lists[-1][1])
        place = len(lists) - 1
        done = Membership._list(self, members)
        lists[place] = newest
        return done

    parts.membership._list = change


def seat_stays_empty(parts):
    parts.membership._seat = lambda self, members: None


def leader_removes_itself(parts):
    def wish(self, peer, m):
        if m["act"] == "remove" and m["name"] == self.c.name:
            self._list(self.c.journal.members()[1].after_leaving(self.c.name))
        else:
            Membership.on_wish(self, peer, m)

    parts.membership.on_wish = wish


def seat_changes_hands_at_once(parts):
    def seat(self, members):
        silent = [name for name in members.voters if name != self.c.name and self._is_gone(name)]
        if silent and members.learners:
            goes, comes = silent[0], members.learners[0]
            voters = tuple(comes if name == goes else name for name in members.voters)
            learners = tuple(goes if name == comes else name for name in members.learners)
            self._list(members._replace(voters=voters, learners=learners))
        else:
            Membership._seat(self, members)

    parts.membership._seat = seat


def name_given_again(parts):
    def change(self, members):
        return Membership._list(self, members._replace(left=()))

    parts.membership._list = change


def removal_takes_the_majority(parts):
    parts.membership._can_spare = lambda self, name, members: True


def log_cut_before_state(parts):
    parts.machine.flush = lambda self: None


def index_apart_from_data(parts):
    def settle(self, count):
        ahead = self.fresh[count : count + 1]  # the index was written, its data not
        StateDisk.settle(self, count)
        for index, term, _, _ in ahead:
            self.disk.applied = index, term

    parts.machine.settle = settle


def session_forgotten(parts):
    def snapshot(self, first):
        pieces = StateDisk.snapshot(self, first)
        pieces[0].sessions = {}
        return pieces

    parts.machine.snapshot = snapshot


ALL = {
    name: value
    for name, value in list(globals().items())
    if getattr(value, "__module__", "") == __name__ and name not in ("Parts", "world_with")
}
