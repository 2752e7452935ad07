"""Which followers get a leader's entries and its commit index at once."""

import pytest

from support.cluster.scenarios import Stage
from velocity.py.cluster.raft.messages import Kind
from velocity.py.tools.simulation.disks import REQUEST
from velocity.py.tools.simulation.world import World

DELAY, HEARTBEAT = World.timing.commit_delay, World.timing.heartbeat


class Rapid(Stage):
    timing = World.timing
    appends = 0  # the number of AppendEntries that were sent

    def send(self, sender, to, message):
        self.appends += message["type"] == Kind.APPEND_ENTRIES
        super().send(sender, to, message)

    def start(self):
        self.begin()
        self.leader = self.lead("n1").node
        self.go(0.2)
        for _ in range(3):
            self.put("n1")
        return self

    def rest(self):
        """Let a second pass, and then the next heartbeat."""
        self.go(1)
        self.appends = 0
        self.go(1, lambda: self.appends)
        self.appends = 0

    def applied_by_all(self):
        return all(
            each.node.last_applied == self.leader.commit_index for each in self.sites.values()
        )

    def having_all(self):
        last = self.leader.log.last_index
        return {name for name, site in self.sites.items() if site.node.log.last_index == last}


@pytest.mark.parametrize("size", [2, 3, 4, 5])
def test_rapid_entries_go_to_a_majority_and_soon_to_all(size):
    world = Rapid(size, 1).start()
    assert len(world.having_all()) == size // 2 + 1
    world.go(2 * DELAY)
    assert {site.node.last_applied for site in world.sites.values()} == {world.leader.last_applied}
    world.put("n1")  # after a pause
    assert len(world.having_all()) == size


def test_a_silent_follower_delays_only_one_entry():
    world = Rapid(3, 1).start()
    world.severed = world.links(["n1"], world.having_all())
    number = world.clients[1][0] + 1
    world.clients[1] = number, b""
    world.leader.propose(REQUEST.pack(1, number, 1, 1))
    world.go(3 * DELAY)
    assert world.leader.commit_index == world.leader.log.last_index
    for _ in range(5):
        world.put("n1")  # no time passes


def test_calls_of_the_slower_follower_do_not_wait_for_the_timer():
    world = Rapid(3, 1).start()
    (slower,) = world.sites.keys() - world.having_all()
    node, seen = world.sites[slower].node, []
    node.read_index.read(lambda: seen.append(node.last_applied), "lease")
    for _ in range(4):
        world.go()
    assert seen == [world.leader.commit_index]
    world.put(slower)
    world.put("n1")
    assert len(world.having_all()) == 3


def test_the_commit_index_waits_for_the_next_entry_or_heartbeat():
    world = Rapid(3, 1).start()
    world.rest()
    for count in range(1, 4):
        world.put("n1")
        world.go(HEARTBEAT / 2)
        assert world.appends == 2 * count and not world.applied_by_all()
        assert all(site.node.is_idle() for site in world.sites.values())
    world.go(HEARTBEAT)
    assert world.appends == 8 and world.applied_by_all()


def test_a_follower_gets_the_commit_index_soon_while_it_has_listeners():
    world = Rapid(3, 1).start()
    for has_listeners in (True, False):
        world.sites["n3"].node.has_listeners = lambda value=has_listeners: value
        world.rest()
        world.put("n1")
        world.go(2 * DELAY)
        assert world.applied_by_all() == has_listeners


def test_a_forwarded_write_and_a_read_get_the_commit_index_at_once():
    world = Rapid(3, 1).start()
    world.rest()
    world.put("n2")  # no time passes
    world.rest()
    world.put("n1")
    node, seen = world.sites["n3"].node, []
    node.read_index.read(lambda: seen.append(node.last_applied), "lease")
    for _ in range(4):
        world.go()
    assert seen == [world.leader.commit_index]


def test_a_larger_quorum_needs_the_entry_but_no_commit_index():
    world, granted = Rapid(3, 1).start(), []
    for count in (1, 2):  # in a rapid sequence, and after a pause
        world.leader.read_index.read(lambda: granted.append(world.having_all()), "copies", 3)
        for _ in range(4):
            world.go()
        assert granted == count * [set(world.sites)]
        assert count == 1 or world.appends == 2
        world.rest()
        world.put("n1")
