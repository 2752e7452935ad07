"""Large messages on links with a delay and a limited bandwidth, in simulated time."""

import heapq
import itertools
from collections import defaultdict

import pytest

from support.cluster.scenarios import Stage
from velocity.py.cluster.raft.messages import pack
from velocity.py.cluster.raft.timing import Timing
from velocity.py.tools.simulation.disks import REQUEST

MIB = 1 << 20
LONG, SHORT = 0.15, 0.001  # round trips in seconds
FAST, SLOW = 1e9, 200_000  # bytes per second
TICK = Timing.heartbeat / 2


class Network(Stage):
    """Three nodes. Each link delivers in order, and has a buffer without a limit."""

    timing = Timing

    def __init__(self, round_trip, rate):
        self.arrivals, self.order, self.free_at = [], itertools.count(), defaultdict(float)
        self.round_trip, self.rate, self.next_tick, self.number = SHORT, FAST, 0.0, 0
        self.longest_wait = 0.0  # of a message in a buffer
        super().__init__(3, 1)
        self.begin()
        self.leader = self.sites["n1"].node
        for name in ("n2", "n3"):
            self.sites[name].node.election_deadline = 1e9
        while self.now < 3:
            self.next_event()
        self.term, self.round_trip, self.rate = self.leader.term, round_trip, rate
        self.run_for(2)

    def send(self, sender, to, message):
        if (sender, to) not in self.severed:
            start = max(self.now, self.free_at[sender, to])
            self.longest_wait = max(self.longest_wait, start - self.now)
            end = self.free_at[sender, to] = start + len(pack(message)) / self.rate
            packet = end + self.round_trip / 2, next(self.order), sender, to, message
            heapq.heappush(self.arrivals, packet)

    def next_event(self):
        if self.arrivals and self.arrivals[0][0] < self.next_tick:
            self.now, _, sender, to, message = heapq.heappop(self.arrivals)
            self.sites[to].node.receive(sender, dict(message))
            self.sites[to].node.step()
            self.sites[to].apply(100)
        else:
            self.now, self.next_tick = self.next_tick, self.next_tick + TICK
            for site in self.sites.values():
                site.node.tick()
                site.apply(100)

    def run_for(self, seconds, until=lambda: False):
        """Return the time that has passed. The leader must keep its role throughout."""
        start = self.now
        while self.now < start + seconds and not until():
            self.next_event()
            assert self.leader.is_leader and self.leader.term == self.term
            assert self.leader.election.leader() == "n1"
        return self.now - start

    def propose(self, name, size):
        self.number += 1
        assert self.sites[name].node.propose(REQUEST.pack(1, self.number, 1, 1) + bytes(size))
        self.sites[name].node.step()

    def until_applied(self, name, index):
        node = self.sites[name].node
        seconds = self.run_for(120, lambda: node.last_applied >= index)
        assert node.last_applied >= index
        return seconds

    def write(self, name, size=MIB):
        """Return the seconds until the node has applied its write."""
        index = self.leader.log.last_index + 1
        self.propose(name, size)
        return self.until_applied(name, index)


WRITERS = pytest.mark.parametrize("name", ["n1", "n2"], ids=["on the leader", "forwarded"])


@WRITERS
@pytest.mark.parametrize("round_trip", [0.04, LONG, 0.25])
def test_a_large_write_takes_the_round_trips_of_a_small_one(name, round_trip):
    network = Network(round_trip, FAST)
    small = network.write(name, 0)
    for pause in (0, 0, 30):
        network.run_for(pause)
        assert network.write(name) < small + round_trip / 2


def test_the_largest_write_takes_one_more_round_trip():
    assert Network(LONG, FAST).write("n1", 7 * MIB) < 2.5 * LONG


def test_a_follower_catches_up_at_the_speed_of_its_link():
    network = Network(SHORT, FAST)
    network.severed = network.links(["n3"], ["n1", "n2"])
    for _ in range(10):
        network.write("n1")
    network.run_for(1)
    network.severed, network.round_trip = set(), LONG
    assert network.until_applied("n3", network.leader.commit_index) < 8 * LONG


def test_a_route_that_gets_longer_during_a_transfer_is_noticed():
    network = Network(SHORT, FAST)
    network.round_trip = LONG
    for _ in range(30):
        network.propose("n1", MIB)
    assert network.until_applied("n1", network.leader.log.last_index) < 30 * LONG


@WRITERS
@pytest.mark.parametrize("round_trip", [SHORT, LONG])
def test_a_slow_link_is_kept_busy_with_a_short_queue(name, round_trip):
    network = Network(round_trip, SLOW)
    for _ in range(3):
        transfers = 1 if name == "n1" else 2
        assert network.write(name) < transfers * (1.2 * MIB / SLOW + round_trip)
        network.run_for(1)
    assert network.longest_wait < Timing.election_timeout


def test_the_queues_stay_short_while_both_directions_are_busy():
    network = Network(LONG, SLOW)
    last = network.leader.log.last_index + 6
    for name in 3 * ("n1", "n2"):
        network.propose(name, MIB)
    network.until_applied("n1", last)
    assert network.longest_wait < 2 * Timing.election_timeout


@WRITERS
@pytest.mark.parametrize("round_trip", [SHORT, LONG])
@pytest.mark.parametrize("pause", [0, 5])
def test_the_leader_remains_when_a_fast_link_becomes_slow(name, round_trip, pause):
    network = Network(round_trip, FAST)
    network.write(name)
    network.run_for(pause)
    network.rate = SLOW / 2
    network.write(name)
    network.run_for(1)
    network.longest_wait = 0.0
    network.write(name, MIB // 2)
    assert network.longest_wait < 2 * Timing.election_timeout  # the whole message takes 5 s


def test_fragments_do_not_keep_a_leader_that_receives_nothing():
    network = Network(LONG, SLOW)
    network.propose("n1", MIB)
    network.severed, end = {("n2", "n1"), ("n3", "n1")}, network.now + Timing.failure_timeout
    while network.now < end:
        network.next_event()
    assert any(network.sites[name].node.is_leader for name in ("n2", "n3"))
