"""Minimal schedules for faults that random schedules rarely trigger.

A scenario passes on the real code and fails with its injected fault (injected_faults.py).
"""

from __future__ import annotations

from support.cluster.injected_faults import world_with
from velocity.py.cluster.raft.members import Members
from velocity.py.simulation.disks import REQUEST, InvariantViolation
from velocity.py.simulation.site import SimulatedNode
from velocity.py.simulation.world import World


class Stuck(Exception):
    """The cluster rightly waits."""


class Prompt(World.timing):
    commit_delay = 0


class Stage(World):
    """Nothing happens but what the scene says. Messages on held links wait, on cut links they are lost."""

    cluster = 1
    timing = Prompt

    def begin(self):
        self.loss, self.held, self.still = 0, set(), set()
        for site in self.sites.values():
            site.speed = 1

    def send(self, sender, to, message):
        if to in self.sites and (sender, to) not in self.severed:
            self.in_flight.append((sender, to, message))

    def go(self, seconds=0.0, until=None):
        end = self.now + seconds
        while True:
            for name, site in list(self.sites.items()):
                if site.node and name not in self.still:
                    site.node.membership.last_check = site.clock()  # it changes no member by itself
                    site.do(site.node.tick)
            for packet in self.in_flight[:]:
                sender, to, message = packet
                if (sender, to) not in self.held and to not in self.still:
                    self.in_flight.remove(packet)
                    if self.sites[to].node:
                        self.sites[to].do(self.sites[to].node.receive, sender, dict(message))
                        self.sites[to].do(self.sites[to].node.tick)
            if until and until() or self.now >= end:
                return
            self.now += 0.01

    def links(self, ones, others):
        return {(a, b) for a in ones for b in others if a != b} | {
            (b, a) for a in ones for b in others if a != b
        }

    def lead(self, name, voters=()):
        """Make this node the leader, by its own time running out first."""
        site = self.sites[name]
        for _ in range(60):
            if site.node.is_leader and site.node.has_committed_in_term():
                return site
            for other in self.sites.values():
                if other.node:
                    other.node._SyncObj__raftElectionDeadline = 0 if other is site else 1e9
            self.go(0.05)
        raise Stuck(f"{name} does not lead")

    def read_by_lease(self, old):
        """An old leader, who hears nothing, is asked what it has."""
        self.still = {"n2", "n3"}
        self._read(old, "lease")
        self.go()

    def stand(self, *sites):
        """Have nodes stand for election. They have been told that they would win."""
        for site in sites:
            site.node.election.pre_votes = set(self.sites)
            site.node._SyncObj__raftElectionDeadline = 0
            site.do(site.node.tick)

    def put(self, name):
        """A write asked for at this node and answered by it."""
        before = self.count["acknowledged writes"]
        number = self.clients[1][0] + 1
        self.clients[1] = number, b""
        self.pending[1, number] = self.sites[name].node, self.completed_index
        self.sites[name].do(self.sites[name].node.propose, REQUEST.pack(1, number, 1, 1))
        for _ in range(8):
            self.go()
        if self.count["acknowledged writes"] == before:
            raise Stuck("no answer to a write")


def lease_from_receipt(world):
    """Answers of the followers reach the leader late, after another leader was chosen."""
    old = world.lead("n1")
    world.held = {("n2", "n1"), ("n3", "n1")}
    world.go(0.06)
    world.severed = world.links(["n1"], ["n2", "n3"])
    world.lead("n2")
    world.put("n2")
    world.held = set()
    world.still = {"n2", "n3"}
    world.go()
    world.read_by_lease(old)


def no_loyalty(world):
    """A node that does not hear the leader asks one that does."""
    old = world.lead("n1")
    world.severed = world.links(["n1"], ["n2"])
    world.go(0.1)
    world.held = {("n3", "n1")}  # which would tell the old leader
    world.sites["n2"].node._SyncObj__raftElectionDeadline = 0
    world.go(0.05, lambda: world.sites["n2"].node.is_leader)
    world.still = {"n1"}
    if world.sites["n2"].node.is_leader:
        world.put("n2")
        world.read_by_lease(old)


def no_silence_after_start(world):
    """The same, and the node asked has just started: it does not know what it promised."""
    old = world.lead("n1")
    world.severed = world.links(["n1"], ["n2"])
    world.go(0.5)
    world.still = {"n1"}
    world.sites["n3"].crash()
    world.sites["n3"].start()
    world.sites["n2"].node._SyncObj__raftElectionDeadline = 0
    world.go(0.03)
    if world.sites["n2"].node.is_leader:
        world.put("n2")
        world.read_by_lease(old)


def lease_after_hand_over(world):
    """The old leader hears nothing of the new one yet."""
    old = world.lead("n1")
    world.go(0.1)
    old.do(old.node.membership.transfer_leadership, "n2")
    world.still = {"n1"}
    world.go(0.05)
    world.put("n2")
    world.read_by_lease(old)


def ids_start_again(world):
    """The answer to a read comes after the asking node has started anew and asks again."""
    world.lead("n1")
    world.go(0.1)
    asker = world.sites["n3"]
    world.held = {("n1", "n3")}
    world._read(asker, "index")
    world.go(0.03)
    asker.do(asker.node.compact)  # its state is on disk
    asker.crash()
    asker.start()
    packets = [packet for packet in world.in_flight if packet[2]["type"] == "granted"]
    world.in_flight, world.held = [], {("n1", "n3")}
    world.put("n1")
    world._read(asker, "index")
    world.in_flight, world.held = packets, set()
    world.still = {"n1", "n2"}
    world.go()
    world.go()


def own_list_only(world):
    """Two nodes that the cluster has left behind ask each other; then one of them gets old messages."""
    leader = world.lead("n3")
    world.held = {("n3", "n1")}
    join(world, leader, "n4")
    leader.do(leader.node.membership.change, "voter", "n4")
    world.go(0.1)
    world.severed = world.links(["n1", "n2"], ["n3", "n4"])
    leader.do(leader.node.membership.change, "remove", "n1")
    world.go(0.1)
    world.put("n3")
    world._read(world.sites["n1"], "quorum")
    world.go(0.05)
    world.held = set()
    world.go(0.1)


def vote_counted_twice(world):
    """Two candidates in one term, five nodes; the network repeats a vote."""
    one, two = world.sites["n1"], world.sites["n2"]
    for site in world.sites.values():
        site.node._SyncObj__raftElectionDeadline = 1e9
    world.go(0.3)
    world.stand(one, two)
    world.severed = world.links(["n1", "n3"], ["n2", "n4", "n5"])
    world.in_flight = [packet for packet in world.in_flight if packet[:2] not in world.severed]
    for _ in range(3):
        world.in_flight += [
            packet for packet in world.in_flight if packet[2]["type"] == "response_vote"
        ]
        world.go()


def vote_not_written(world):
    """Two candidates in one term, and the third node starts anew between their requests."""
    one, two, third = (world.sites[name] for name in ("n1", "n2", "n3"))
    for site in world.sites.values():
        site.node._SyncObj__raftElectionDeadline = 1e9
    world.go(0.3)
    world.held = {("n2", "n3"), ("n1", "n2"), ("n2", "n1")}
    world.stand(one, two)
    world.go(0.05, lambda: one.node.is_leader)
    world.held |= {("n1", "n3")}
    third.crash()
    third.start()
    third.node._SyncObj__raftElectionDeadline = 1e9
    world.go(0.3)
    world.held -= {("n2", "n3")}
    world.go(0.05)


def old_term_acks(world):
    """Five nodes. An answer from the first term reaches its leader in the third, when the log is another."""
    first = world.lead("n1")
    world.severed = world.links(["n1", "n2"], ["n3", "n4", "n5"])
    world.held = {("n2", "n1")}
    for _ in range(9):
        first.do(first.node.propose, REQUEST.pack(2, 1, 1, 1))
    world.go(0.02)
    late = [packet for packet in world.in_flight if packet[:2] == ("n2", "n1")]
    world.in_flight, world.held = [], set()
    world.lead("n3")
    world.severed = set()
    world.go(0.3)
    world.sites["n3"].crash()
    world.lead("n1")
    world.severed = world.links(["n1", "n5"], ["n2", "n4"])
    world.in_flight += late
    try:
        world.put("n1")  # must not be answered: two of five have it
    except Stuck:
        return
    world.sites["n1"].crash(), world.sites["n5"].crash()
    world.sites["n3"].start()
    world.severed = set()
    world.lead("n2")


def join(world, leader, *names):
    for name in names:
        leader.do(leader.node.membership.change, "learner", name)
        world.sites[name] = world.site(world, name, Members(), 0)
        world.sites[name].start()
        world.go(0.4)


def two_changes_at_once(world):
    """Three voters and two learners. The leader, alone with the learners, makes both of them voters."""
    leader = world.lead("n1")
    join(world, leader, "n4", "n5")
    world.severed = world.links(["n1", "n4", "n5"], ["n2", "n3"])
    leader.do(leader.node.membership.change, "voter", "n4")
    leader.do(leader.node.membership.change, "voter", "n5")
    world.go(0.05)
    world.lead("n2")


def change_before_settled(world):
    """Four voters and a learner. Two leaders each begin a change that the other one does not know."""
    leader = world.lead("n1")
    join(world, leader, "n5")
    world.severed = world.links(["n1", "n5"], ["n2", "n3", "n4"])
    leader.do(leader.node.membership.change, "voter", "n5")
    world.go(0.05)
    second = world.sites["n2"]
    for _ in range(60):  # n2 leads; n4 gives its vote, but no entry reaches it
        if second.node.is_leader:
            break
        second.node._SyncObj__raftElectionDeadline = 0
        world.go(0.05, lambda: second.node.is_leader)
    world.severed |= {("n2", "n4")}
    world.in_flight = [packet for packet in world.in_flight if packet[:2] != ("n2", "n4")]
    second.do(second.node.membership.change, "remove", "n1")
    world.go(0.05)
    world.still, world.severed = {"n2", "n3"}, set()
    world.go(0.1)
    world.lead("n1")


def depose(world):
    """n1 is cut off with entries that will never count. Returns n2, which leads then."""
    old = world.lead("n1")
    world.go(0.1)
    world.severed = world.links(["n1"], ["n2", "n3"])
    for _ in range(5):
        old.do(old.node.propose, REQUEST.pack(2, 1, 1, 1))
    return world.lead("n2")


def commit_with_snapshot(world):
    """A deposed leader has entries that will never count, and gets a snapshot."""
    new = depose(world)
    for _ in range(6):
        world.put("n2")
    new.do(new.node.compact)
    world.severed = set()
    world.go(0.3)


def name_given_again(world):
    """A node has come and gone; then the request to let it in arrives once more."""
    leader = world.lead("n1")
    join(world, leader, "n4")
    leader.do(leader.node.membership.request_change, "remove", "n4", {})
    world.go(0.1)
    leader.do(leader.node.receive, "n2", {"type": "wish", "act": "add", "name": "n4", "about": {}})
    world.go(0.1)


def removal_takes_the_majority(world):
    """One of three is down, and somebody removes another one."""
    leader = world.lead("n1")
    world.sites["n2"].crash()
    world.go(0.5)
    leader.do(leader.node.membership.request_change, "remove", "n3", {})
    world.go(0.1)
    try:
        world.put("n1")
    except Stuck:
        raise InvariantViolation("a removal took the majority") from None


def vote_after_lost_disk(world):
    """Two of three have a write. One loses its disk, the other one is down: the third must not lead."""
    world.lead("n1")
    world.severed = world.links(["n3"], ["n1", "n2"])
    world.put("n1")
    world.sites["n1"].crash()
    world.sites["n2"] = world.site(world, "n2", Members(), 0)
    world.sites["n2"].start()
    world.severed = set()
    world.lead("n3")


def no_poll(world):
    """A node that was cut off for long comes back: the leader must stay."""
    leader = world.lead("n1")
    world.go(0.1)
    world.severed = world.links(["n3"], ["n1", "n2"])
    term = leader.node.raftCurrentTerm
    world.go(3)
    world.severed = set()
    world.go(0.1)
    if leader.node.raftCurrentTerm != term:
        raise InvariantViolation("a node that came back ended a leadership")


def waits_for_lost_tail(world):
    """A deposed leader holds entries that will never count; a quorum read on another node meets them."""
    depose(world)
    world.go(0.1)
    world.severed = {("n1", "n2"), ("n2", "n1"), ("n3", "n2")}
    before = world.count["quorum reads"]
    world._read(world.sites["n3"], "quorum")
    world.go(0.1)
    if world.count["quorum reads"] == before:
        raise InvariantViolation("a quorum read waits for entries that will never count")


NODES = {"vote_counted_twice": 5, "old_term_acks": 5, "change_before_settled": 4}
SCENES = {
    name: value
    for name, value in list(globals().items())
    if getattr(value, "__module__", "") == __name__
    and name.islower()
    and name not in ("join", "depose")
}


def play(name, planted):
    """Why the scene breaks a promise; None: it keeps them all."""
    site = world_with(name).site if planted else SimulatedNode
    world = type("Stage", (Stage,), {"site": site})(NODES.get(name, 3), 1)
    world.begin()
    try:
        SCENES[name](world)
    except InvariantViolation as error:
        return str(error)
    except Stuck:
        return None
