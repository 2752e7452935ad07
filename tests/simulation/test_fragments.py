"""The fragments of large messages, on a link that loses, repeats and reorders them."""

import random

import pytest

from velocity.py.cluster.raft.messages import Kind, pack, unpack
from velocity.py.tools.simulation.world import World


class Pair:
    """Two Raft nodes that exchange only fragments."""

    def __init__(self):
        self.world, self.link, self.arrived, self.sent = World(2, 0), [], [], 0
        self.nodes = {name: site.node for name, site in self.world.sites.items()}
        for name, node in self.nodes.items():
            node.send = lambda to, message, name=name: self._send(name, to, message)
            node.HANDLERS = node.HANDLERS | {
                Kind.PROPOSE: lambda *it: self.arrived.append(it[2]["data"])
            }
        self.fragments, self.window = self.nodes["n1"].fragments, self.world.timing.fragment_size

    def _send(self, sender, to, message):
        self.sent += len(message.get("data", b""))
        self.link.append((sender, to, unpack(pack(message))))

    def send(self, seed):
        data = random.Random(seed).randbytes(40 * self.window)
        self.fragments.send("n2", {"type": Kind.PROPOSE, "data": data}, len(data))
        return data

    def run(self, fault=lambda: None):
        for _ in range(100_000):
            self.world.now += 0.02
            self.fragments.tick()
            fault()
            if self.link:
                sender, to, message = self.link.pop(0)
                self.nodes[to].receive(sender, message)
            elif not self.fragments.links:
                return
        pytest.fail("the transfers do not end")


def test_a_silent_peer_gets_one_window_and_then_the_rest():
    pair = Pair()
    data = pair.send(0)
    for _ in range(100):
        pair.world.now += 1
        pair.fragments.tick()
    assert pair.sent <= pair.window
    pair.link.clear()
    pair.run()
    assert pair.arrived == [data] and pair.sent < 1.1 * len(data)


@pytest.mark.parametrize("reason", ["withdrawn", "new term"])
def test_an_abandoned_message_makes_way(reason):
    pair = Pair()
    first = pair.send(0)
    if reason == "withdrawn":
        pair.fragments.withdraw(first[:16])
    else:
        pair.nodes["n1"].term += 1
    assert pair.fragments.unsent("n2", Kind.PROPOSE) is None
    second = pair.send(1)
    pair.run()
    assert pair.arrived == [second] and pair.sent < 1.1 * len(second)


@pytest.mark.parametrize("seed", range(3))
def test_messages_arrive_intact_or_not_at_all(seed):
    pair, rng = Pair(), random.Random(seed)
    sent = {pair.send(each) for each in range(12)}

    def fault():
        if pair.link and rng.random() < 0.1:
            packet = pair.link.pop(0)
            for _ in range(rng.randrange(3)):
                pair.link.insert(rng.randint(0, len(pair.link)), packet)

    pair.run(fault)
    assert set(pair.arrived) <= sent and len(pair.arrived) >= 6
