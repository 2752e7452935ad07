"""Who stands for election."""

from __future__ import annotations

import itertools
import random

import pytest

pytest.importorskip("pysyncobj")

from velocity.py.cluster.raft.log import Journal  # noqa: E402
from velocity.py.cluster.raft.members import Members  # noqa: E402
from velocity.py.simulation.disks import LogDisk, StateDisk  # noqa: E402
from velocity.py.simulation.site import Quick  # noqa: E402


def test_a_node_that_is_no_member_yet_never_leads():
    """Time goes on between any two looks at the clock."""
    clock = itertools.count(0, 0.01).__next__
    state = StateDisk(Members(), 0, lambda: None, lambda *entry: None)
    node = Quick(
        "n1", Journal(LogDisk(Members(), 0)), state, lambda *letter: None, clock, random.Random(1)
    )
    for _ in range(1000):
        node.tick()
        assert not node.leads
