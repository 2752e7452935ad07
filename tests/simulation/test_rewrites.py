"""Rewrites converge and revert nothing, however they interleave with collection and snapshots."""

import random

import pytest

from velocity._core.engine import set_fixed_time
from velocity.py.cluster.raft.members import Members
from velocity.py.tools.simulation.eventual import EventualStateMachine
from velocity.py.wire.values import encoded

MEMBERS = Members(("a", "b", "c"))
SECOND = 10**9


class Node(EventualStateMachine):
    """Packs, commits and applies in separate steps, on a log that needs no consensus."""

    def __init__(self, name, log, now):
        super().__init__(MEMBERS, 0, lambda: None, lambda *entry: None)
        self.begin(name, now)
        self.log, self.call, self.index = log, None, 0

    def send(self):
        if self.call is None:
            if payload := self.outbox.pack():
                self.call = encoded({"args": [self.name, *payload]})
        elif not self.index:
            self.log.append(self.call)
            self.index = len(self.log)
        elif self.applied[0] >= self.index:
            self.outbox.mark_sent()
            self.call, self.index = None, 0

    def catch_up(self):
        for call in self.log[self.applied[0] :]:
            self.apply(self.applied[0] + 1, 1, call, MEMBERS)


def run(seed):
    rng, log, now = random.Random(seed), [], 1_800_000_000 * SECOND
    skews = {name: rng.choice([0, 0, 20 * SECOND]) for name in MEMBERS.all}
    nodes = [Node(name, log, lambda name=name: now + skews[name]) for name in MEMBERS.all]
    for step in range(rng.randrange(50, 400)):
        now += SECOND
        node, other = rng.sample(nodes, 2)
        set_fixed_time(node.now())
        roll, id = rng.random(), rng.choice("wxyz")
        if roll < 0.05:
            node.write(id, rng.choice([None, step, step]))
        elif roll < 0.1:
            node.rewrite(id, step)
        elif roll < 0.11:
            node.restart()
            node.call, node.index = None, 0
        elif roll < 0.16 and other.applied > node.applied:
            node.install_snapshot(other.snapshot())
        elif roll < 0.3:
            node.merger.collect_garbage(MEMBERS.all)
        elif roll < 0.5:
            node.catch_up()
        else:
            node.send()
    for node in nodes * 30:
        now += SECOND
        set_fixed_time(node.now())
        node.catch_up()
        node.send()
    writes = [(clock, n.name, id, value) for n in nodes for id, clock, value in n.local_writes]
    newest = {id: value for _, _, id, value in sorted(writes)}
    expected = {id: value for id, value in newest.items() if value is not None}
    for node in nodes:
        assert {id: value for id, (_, value) in node.values().items()} == expected, seed
        assert (node.values(), node.defaults()) == (nodes[0].values(), nodes[0].defaults()), seed
        assert not node.outbox.has_more(), seed


@pytest.mark.slow
def test_random_interleavings():
    try:
        for seed in range(150):
            run(seed)
    finally:
        set_fixed_time(0)
