"""Minimal schedules for faults that random schedules rarely trigger.

A scenario passes on the real code and fails with its injected fault (injected_faults.py).
"""

from support.cluster.injected_faults import world_with
from velocity.py.cluster.raft.members import Members
from velocity.py.tools.simulation.disks import REQUEST, InvariantViolation
from velocity.py.tools.simulation.site import SimulatedNode
from velocity.py.tools.simulation.world import World


class Stuck(Exception):
    """The cluster cannot make progress, which is correct in this situation."""


class Prompt(World.timing):
    """Followers learn of a commit at once."""

    commit_delay = 0


class Stage(World):
    """A simulation in which only the scenario triggers events.

    Messages are delayed on held links and lost on severed links.
    """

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
                    site.node.membership.last_check = site.clock()  # no automatic changes
                    if self.timing is Prompt:
                        site.node.fanout.on_listening()
                    site.do(site.node.tick)
                    site.apply(100)
            for packet in self.in_flight[:]:
                sender, to, message = packet
                if (sender, to) not in self.held and to not in self.still:
                    self.in_flight.remove(packet)
                    if self.sites[to].node:
                        self.sites[to].do(self.sites[to].node.receive, sender, dict(message))
                        self.sites[to].do(self.sites[to].node.tick)
                        self.sites[to].apply(100)
            if until and until() or self.now >= end:
                return
            self.now += 0.01

    def links(self, ones, others):
        return {(a, b) for a in ones for b in others if a != b} | {
            (b, a) for a in ones for b in others if a != b
        }

    def lead(self, name, voters=()):
        """Make this node the leader, by letting its election timeout expire first."""
        site = self.sites[name]
        for _ in range(60):
            if site.node.is_leader and site.node.has_committed_in_term():
                return site
            for other in self.sites.values():
                if other.node:
                    other.node.election_deadline = 0 if other is site else 1e9
            self.go(0.05)
        raise Stuck(f"{name} did not become the leader")

    def read_by_lease(self, old):
        """Do a lease read on a former leader that receives no messages."""
        self.still = {"n2", "n3"}
        self._read(old, "lease")
        self.go()

    def stand(self, *sites):
        """Make these nodes campaign, as if they had won the pre-vote."""
        for site in sites:
            site.node.election.pre_votes = set(self.sites)
            site.node.election_deadline = 0
            site.do(site.node.tick)

    def put(self, name):
        """Propose a write on this node, and wait for it to be acknowledged there."""
        before = self.count["acknowledged writes"]
        number = self.clients[1][0] + 1
        self.clients[1] = number, b""
        self.pending[1, number] = self.sites[name].node, self.completed_index
        self.sites[name].do(self.sites[name].node.propose, REQUEST.pack(1, number, 1, 1))
        for _ in range(8):
            self.go()
        if self.count["acknowledged writes"] == before:
            raise Stuck("a write was not acknowledged")


def lease_from_receipt(world):
    """The followers' acknowledgements reach the leader after another leader was elected."""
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
    """A node that cannot reach the leader requests a vote from one that can."""
    old = world.lead("n1")
    world.severed = world.links(["n1"], ["n2"])
    world.go(0.1)
    world.held = {("n3", "n1")}  # otherwise n3 would notify the old leader
    world.sites["n2"].node.election_deadline = 0
    world.go(0.05, lambda: world.sites["n2"].node.is_leader)
    world.still = {"n1"}
    if world.sites["n2"].node.is_leader:
        world.put("n2")
        world.read_by_lease(old)


def no_silence_after_start(world):
    """Like no_loyalty, but the voter has just restarted and forgotten the lease it granted."""
    old = world.lead("n1")
    world.severed = world.links(["n1"], ["n2"])
    world.go(0.5)
    world.still = {"n1"}
    world.sites["n3"].crash()
    world.sites["n3"].start()
    world.sites["n2"].node.election_deadline = 0
    world.go(0.03)
    if world.sites["n2"].node.is_leader:
        world.put("n2")
        world.read_by_lease(old)


def lease_after_hand_over(world):
    """The old leader has not yet received a message from the new one."""
    old = world.lead("n1")
    world.go(0.1)
    old.do(old.node.membership.transfer_leadership, "n2")
    world.still = {"n1"}
    world.go(0.05)
    world.put("n2")
    world.read_by_lease(old)


def ids_start_again(world):
    """The reply to a read arrives after the node has restarted and sent a new read."""
    world.lead("n1")
    world.go(0.1)
    asker = world.sites["n3"]
    world.held = {("n1", "n3")}
    world._read(asker, "index")
    world.go(0.03)
    asker.machine.flush()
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
    """Two nodes with an outdated configuration form a read quorum, then one gets old messages."""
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
        site.node.election_deadline = 1e9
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
    """Two candidates in one term, and the third node restarts between their requests."""
    one, two, third = (world.sites[name] for name in ("n1", "n2", "n3"))
    for site in world.sites.values():
        site.node.election_deadline = 1e9
    world.go(0.3)
    world.held = {("n2", "n3"), ("n1", "n2"), ("n2", "n1")}
    world.stand(one, two)
    world.go(0.05, lambda: one.node.is_leader)
    world.held |= {("n1", "n3")}
    third.crash()
    third.start()
    third.node.election_deadline = 1e9
    world.go(0.3)
    world.held -= {("n2", "n3")}
    world.go(0.05)


def old_term_acks(world):
    """Five nodes. A reply from term 1 reaches its leader in term 3, after the log has changed."""
    first = world.lead("n1")
    world.severed = world.links(["n1", "n2"], ["n3", "n4", "n5"])
    world.held = {("n2", "n1")}
    for _ in range(3):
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
        world.put("n1")  # must not be acknowledged: only two of five nodes have it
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
    """Four voters and a learner. Two leaders each begin a change that the other has not seen."""
    leader = world.lead("n1")
    join(world, leader, "n5")
    world.severed = world.links(["n1", "n5"], ["n2", "n3", "n4"])
    leader.do(leader.node.membership.change, "voter", "n5")
    world.go(0.05)
    second = world.sites["n2"]
    for _ in range(60):  # n2 becomes the leader with n4's vote, but no entry reaches n4
        if second.node.is_leader:
            break
        second.node.election_deadline = 0
        world.go(0.05, lambda: second.node.is_leader)
    world.severed |= {("n2", "n4")}
    world.in_flight = [packet for packet in world.in_flight if packet[:2] != ("n2", "n4")]
    second.do(second.node.membership.change, "remove", "n1")
    world.go(0.05)
    world.still, world.severed = {"n2", "n3"}, set()
    world.go(0.1)
    world.lead("n1")


def depose(world):
    """Isolate n1 with entries that will never be committed. Return n2, the new leader."""
    old = world.lead("n1")
    world.go(0.1)
    world.severed = world.links(["n1"], ["n2", "n3"])
    for _ in range(5):
        old.do(old.node.propose, REQUEST.pack(2, 1, 1, 1))
    return world.lead("n2")


def commit_with_snapshot(world):
    """A deposed leader with entries that will never be committed receives a snapshot."""
    new = depose(world)
    for _ in range(6):
        world.put("n2")
    new.do(new.node.compaction.start)
    world.go(0.02)
    world.severed = set()
    world.go(0.3)


def name_given_again(world):
    """A node has joined and left, and then its join request arrives again."""
    leader = world.lead("n1")
    join(world, leader, "n4")
    leader.do(leader.node.membership.request_change, "remove", "n4", {})
    world.go(0.1)
    leader.do(leader.node.receive, "n2", {"type": "wish", "act": "add", "name": "n4", "about": {}})
    world.go(0.1)


def removal_takes_the_majority(world):
    """One of three nodes is down, and the removal of another is requested."""
    leader = world.lead("n1")
    world.sites["n2"].crash()
    world.go(0.5)
    leader.do(leader.node.membership.request_change, "remove", "n3", {})
    world.go(0.1)
    try:
        world.put("n1")
    except Stuck:
        raise InvariantViolation("a removal left the cluster without a majority") from None


def vote_after_lost_disk(world):
    """Two of three nodes have a write.

    One loses its disk and the other is down, so the third must not become the leader.
    """
    world.lead("n1")
    world.severed = world.links(["n3"], ["n1", "n2"])
    world.put("n1")
    world.sites["n1"].crash()
    world.sites["n2"] = world.site(world, "n2", Members(), 0)
    world.sites["n2"].start()
    world.severed = set()
    world.lead("n3")


def no_poll(world):
    """A node returns from a long partition. The leader must not change."""
    leader = world.lead("n1")
    world.go(0.1)
    world.severed = world.links(["n3"], ["n1", "n2"])
    term = leader.node.term
    world.go(3)
    world.severed = set()
    world.go(0.1)
    if leader.node.term != term:
        raise InvariantViolation("a returning node deposed the leader")


def waits_for_lost_tail(world):
    """A quorum read on another node sees a deposed leader's uncommitted entries."""
    depose(world)
    world.go(0.1)
    world.severed = {("n1", "n2"), ("n2", "n1"), ("n3", "n2")}
    before = world.count["quorum reads"]
    world._read(world.sites["n3"], "quorum")
    world.go(0.1)
    if world.count["quorum reads"] == before:
        raise InvariantViolation("a quorum read waits for entries that will never be committed")


NODES = {"vote_counted_twice": 5, "old_term_acks": 5, "change_before_settled": 4}
SCENARIOS = {
    name: value
    for name, value in list(globals().items())
    if getattr(value, "__module__", "") == __name__
    and name.islower()
    and name not in ("join", "depose")
}


def play(name, injected):
    """Return the invariant violation of a scenario, or None if there is none."""
    site = world_with(name).site if injected else SimulatedNode
    world = type("Stage", (Stage,), {"site": site})(NODES.get(name, 3), 1)
    world.begin()
    try:
        SCENARIOS[name](world)
    except InvariantViolation as error:
        return str(error)
    except Stuck:
        return None
