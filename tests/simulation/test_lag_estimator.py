"""A node's own estimate of its replication lag."""

import pytest

from support.cluster.scenarios import Stage
from velocity.py.tools.simulation.disks import REQUEST


@pytest.fixture
def stage():
    stage = Stage(3, 1)
    stage.begin()
    stage.lead("n1")
    stage.go(1)
    return stage


def lag(stage, name="n2"):
    return stage.sites[name].node.lag.seconds()


def test_up_to_date_node_has_little_lag(stage):
    assert lag(stage, "n1") == 0
    for number in range(1, 51):
        stage.sites["n1"].node.propose(REQUEST.pack(1, number, 0, 1))
        stage.go(0.02)
        assert 0 <= lag(stage) < 0.2


def test_lag_grows_during_a_partition_and_recovers(stage):
    stage.severed = {("n1", "n2"), ("n3", "n2")}
    stage.go(5)
    assert 5 <= lag(stage) < 5.2
    stage.severed = set()
    stage.go(1)
    assert lag(stage) < 0.2


def test_delayed_messages_do_not_hide_the_lag(stage):
    """As when a node reads messages more slowly than they arrive."""
    stage.held = {("n1", "n2")}
    stage.go(5)
    stage.held, waiting = set(), stage.in_flight
    first = [packet for packet in waiting if packet[:2] == ("n1", "n2")][:20]
    for packet in first:
        waiting.remove(packet)
        stage.sites["n2"].do(stage.sites["n2"].node.receive, "n1", dict(packet[2]))
    assert 3 < lag(stage) < 5.2
    stage.go(0.1)
    assert lag(stage) < 0.2
