"""Which nodes may campaign in an election."""

import itertools
import random

from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.tools.simulation.disks import SimulatedLogStore, SimulatedStateMachine
from velocity.py.tools.simulation.site import SimulatedConsensus


def test_non_member_never_becomes_leader():
    """The clock advances on every read."""
    clock = itertools.count(0, 0.01).__next__
    state = SimulatedStateMachine(Members(), 0, lambda: None, lambda *entry: None)
    node = SimulatedConsensus(
        "n1",
        RaftLog(SimulatedLogStore(Members(), 0)),
        state,
        lambda *letter: None,
        clock,
        random.Random(1),
    )
    for _ in range(1000):
        node.tick()
        assert not node.is_leader
