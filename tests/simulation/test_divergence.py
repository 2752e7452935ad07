"""Which nodes stop when replicas or logs differ, and how they are rebuilt."""

import pytest

from support.cluster.scenarios import Stage
from velocity.py.cluster.raft.divergence import DISPUTED, FORKED, OUTVOTED
from velocity.py.tools.simulation.disks import REQUEST


class Disaster(Stage):
    """A stage on which Raft's invariants do not hold, because disks are changed."""

    def applied(self, site, *entry):
        pass

    def check_leader(self, site):
        pass

    def check_verdict(self, site):
        pass

    def write(self, name, count, client):
        for number in range(1, count + 1):
            self.sites[name].node.propose(REQUEST.pack(client, number, client, 1))
        self.go(0.2)

    def damage(self, name, amount=1):
        site = self.sites[name]
        site.machine.live.sums[99] = site.machine.disk.sums[99] = amount

    def states(self):
        return {name: site.node.divergence.state for name, site in self.sites.items() if site.node}

    def rebuild(self, name):
        self.sites[name].node.divergence.on_resync_request(1)
        self.go(2)
        assert [site.node.divergence.reason for site in self.sites.values()] == ["", "", ""]
        first, *others = (vars(site.machine.live) for site in self.sites.values())
        assert all(state == first for state in others)


def started(nodes=3):
    world = Disaster(nodes, 1)
    world.begin()
    world.lead("n1")
    world.write("n1", 3, client=1)
    return world


def release_timers(world):
    for site in world.sites.values():
        if site.node:
            site.node.election_deadline = site.clock() + 0.3


@pytest.mark.parametrize("name", ["n1", "n2"])
def test_the_outvoted_node_stops_and_does_not_lead(name):
    world = started()
    world.damage(name)
    world.write("n1", 1, client=2)
    world.go(3)
    assert world.states() == {"n1": "", "n2": "", "n3": "", name: OUTVOTED}
    assert [each for each, site in world.sites.items() if site.node.is_leader] not in ([], [name])
    world.rebuild(name)


def test_without_a_majority_the_followers_stop():
    world = started()
    world.damage("n2", 1)
    world.damage("n3", 2)
    world.write("n1", 1, client=2)
    world.go(3)
    assert world.states() == {"n1": "", "n2": DISPUTED, "n3": DISPUTED}


def test_a_leader_without_a_replica_hands_over_to_a_node_that_awaits_a_resync():
    world = started()
    world.sites["n1"].machine.is_discarded = True
    for name in ("n2", "n3"):
        world.sites[name].node.divergence.on_resync_request(1)
    release_timers(world)
    world.go(5)
    assert not any(site.node.divergence.stopped for site in world.sites.values())
    assert world.sites["n1"].machine.installed == 1


def test_a_returning_voter_overturns_a_dispute():
    world = started()
    world.sites["n3"].crash()
    world.damage("n1")
    world.write("n1", 1, client=2)
    world.go(3)
    assert world.states() == {"n1": "", "n2": DISPUTED}
    world.sites["n3"].start()
    world.go(3)
    assert world.states() == {"n1": OUTVOTED, "n2": "", "n3": ""}


def test_a_follower_that_differs_from_the_leader_completes_no_read():
    world = started()
    world.damage("n2")
    world.sites["n2"].node.checksums.reset(world.sites["n2"].node.last_applied)
    world.go(0.06)
    done = []
    world.sites["n2"].node.read_index.read(lambda: done.append(True))
    world.go(0.05)
    assert not done


def test_a_diverged_node_passes_on_the_entries_that_only_it_has():
    world = started()
    world.damage("n2")
    world.write("n1", 1, client=3)
    world.go(1)
    world.severed = world.links(["n3"], ["n1", "n2"])
    world.write("n1", 5, client=2)
    world.sites["n1"].crash()
    world.severed = set()
    world.go(5)
    assert world.sites["n3"].node.is_leader and world.sites["n3"].machine.live.sums[2] == 5


@pytest.mark.parametrize("compacted", [False, True])
@pytest.mark.parametrize("lost, new", [(5, 20), (20, 5), (5, 5)])
@pytest.mark.parametrize("lost_terms, new_terms", [(1, 1), (1, 2), (3, 1)])
def test_a_majority_is_restored_from_old_images(lost_terms, new_terms, lost, new, compacted):
    """The third node's log is shorter or longer, and its term lower, equal or higher."""
    world = started()
    restored, third = [world.sites["n1"], world.sites["n2"]], world.sites["n3"]

    def elect(terms):
        for _ in range(terms):
            for site in restored:
                site.crash()
                site.start()
            world.lead("n1")

    images = [(site.log_store.image, site.machine.disk.copy()) for site in restored]
    elect(lost_terms)
    world.write("n1", lost, client=2)
    if compacted:
        third.node.compaction.start()
        world.go(0.1)
    third.machine.flush()
    for site in world.sites.values():
        site.crash()
    world.in_flight = []
    for site, (log, state) in zip(restored, images):
        site.log_store.image, site.machine.disk = log, state
    elect(new_terms)
    world.write("n1", new, client=3)
    release_timers(world)
    third.start()
    done = []
    third.node.read_index.read(lambda: done.append(True))
    world.go(8)
    states = world.states()
    assert not done and states.pop("n3") in (OUTVOTED, FORKED) and set(states.values()) == {""}
    world.rebuild("n3")
    assert third.machine.live.sums == {1: 3, 3: new}


def test_a_leader_that_a_majority_contradicts_steps_down():
    world = started()
    forked = world.sites["n3"]
    forked.crash()
    entries = forked.log_store.image.entries
    other = [entry._replace(term=7) for entry in entries[1:]]
    other += [other[-1]._replace(log_index=other[-1].log_index + 1)]
    forked.log_store.image = forked.log_store.image._replace(term=7, entries=[entries[0], *other])
    forked.machine.disk = forked.machine.state(world.members)
    forked.machine.disk.applied = 1, 0
    forked.machine.live = forked.machine.disk.copy()
    forked.start()
    world.go(0.1)
    for name, site in world.sites.items():
        site.node.election_deadline = site.clock() + (0.3 if name == "n3" else 0.6)
    world.go(0.5, lambda: forked.node.is_leader)
    assert forked.node.is_leader
    world.go(3)
    assert world.states() == {"n1": "", "n2": "", "n3": FORKED}
    world.rebuild("n3")
