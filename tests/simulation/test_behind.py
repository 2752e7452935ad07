"""How far a node is behind, as it knows by itself."""

from __future__ import annotations

import pytest

pytest.importorskip("pysyncobj")

from support.cluster.scenes import Stage  # noqa: E402
from velocity.py.simulation.disks import REQUEST  # noqa: E402


@pytest.fixture
def stage():
    stage = Stage(3, 1)
    stage.begin()
    stage.lead("n1")
    stage.go(1)
    return stage


def behind(stage, name="n2"):
    return stage.sites[name].node.behind.seconds()


def test_a_node_that_has_everything(stage):
    assert behind(stage, "n1") == 0
    for number in range(1, 51):
        stage.sites["n1"].node.propose(REQUEST.pack(1, number, 0, 1))
        stage.go(0.02)
        assert 0 <= behind(stage) < 0.2


def test_a_node_that_is_cut_off_and_comes_back(stage):
    stage.severed = {("n1", "n2"), ("n3", "n2")}
    stage.go(5)
    assert 5 <= behind(stage) < 5.2
    stage.severed = set()
    stage.go(1)
    assert behind(stage) < 0.2


def test_messages_that_wait_tell_of_the_past(stage):
    """As where a node reads them more slowly than they come."""
    stage.held = {("n1", "n2")}
    stage.go(5)
    stage.held, waiting = set(), stage.mail
    first = [letter for letter in waiting if letter[:2] == ("n1", "n2")][:20]
    for letter in first:
        waiting.remove(letter)
        stage.sites["n2"].do(stage.sites["n2"].node.receive, "n1", dict(letter[2]))
    assert 3 < behind(stage) < 5.2
    stage.go(0.1)
    assert behind(stage) < 0.2
