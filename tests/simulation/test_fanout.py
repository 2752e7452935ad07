"""Which followers get a leader's entries at once."""

from __future__ import annotations

import pytest

from support.cluster.scenarios import Stage
from velocity.py.simulation.disks import REQUEST
from velocity.py.simulation.world import World

DELAY = World.timing.commit_delay


class Rapid(Stage):
    timing = World.timing

    def start(self):
        self.begin()
        self.leader = self.lead("n1").node
        self.go(0.2)
        for _ in range(3):
            self.put("n1")
        return self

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
