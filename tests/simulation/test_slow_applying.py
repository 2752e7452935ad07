"""Raft continues while a state machine is slow, and its backlog is bounded."""

from itertools import pairwise

import pytest

from support.cluster.scenarios import Stage
from velocity.py.tools.simulation.disks import REQUEST
from velocity.py.tools.simulation.site import ShortBacklog


@pytest.fixture
def stage():
    stage = Stage(3, 1)
    stage.begin()
    stage.lead("n1")
    return stage


def write(stage, count, compact=False):
    """Propose entries that are not quick, one every 50 ms."""
    leader = stage.sites["n1"].node
    for _ in range(count):
        leader.propose(REQUEST.pack(1, leader.log.last_index, 0, 2))
        if compact:
            leader.compaction.start()
        stage.go(0.05)


@pytest.mark.parametrize("name", ["n1", "n2"])
def test_the_backlog_is_bounded(stage, name):
    site, term = stage.sites[name], stage.sites["n1"].node.term
    site.stalled_until = stage.now + 3
    write(stage, 50)
    assert site.node.log.last_index - site.node.last_applied <= ShortBacklog.backlog_entries + 2
    assert site.node.lag.seconds() > 2
    stage.go(1)
    assert site.node.last_applied == stage.commit and site.node.term == term


def outrun(stage):
    stage.severed = stage.links(["n3"], ["n1", "n2"])
    write(stage, 5, compact=True)
    stage.severed = set()
    return stage.sites["n3"]


def test_one_snapshot_suffices_if_its_installation_is_slow(stage):
    away = outrun(stage)
    away.stalled_until = stage.now + 5
    write(stage, 110, compact=True)
    assert away.machine.installed == 1 and away.node.last_applied >= stage.commit - 1


def test_the_log_is_retained_while_a_snapshot_is_created(stage):
    away, machine = outrun(stage), stage.sites["n1"].machine
    create, ready_at, begun = machine.snapshot, stage.now + 5, []

    def create_slowly():
        begun.append(snapshot := create())
        chunk = snapshot.chunk
        snapshot.chunk = lambda part: chunk(part) if stage.now > ready_at else None
        return snapshot

    machine.snapshot = create_slowly
    write(stage, 110, compact=True)
    assert len(begun) == 1 and away.node.last_applied >= stage.commit - 1


def test_the_entries_retained_for_a_snapshot_are_bounded(stage):
    outrun(stage).stalled_until = stage.now + 5
    write(stage, 30, compact=True)
    leader = stage.sites["n1"].node
    assert len(leader.log.entries) > 25
    leader.compaction.start(keep_max=10)
    stage.go(0.1)
    assert len(leader.log.entries) == 11


def test_a_failing_snapshot_is_retried_after_growing_pauses(stage):
    away, machine = outrun(stage), stage.sites["n1"].machine
    create, begun = machine.snapshot, []

    def fail_at_first():
        begun.append(stage.now)
        snapshot = create()
        snapshot.failed = len(begun) < 4
        return snapshot

    machine.snapshot = fail_at_first
    stage.go(6)
    pauses = [later - earlier for earlier, later in pairwise(begun)]
    first = away.node.timing.election_timeout
    assert len(pauses) == 3 and all(each >= first * 2**n for n, each in enumerate(pauses))
    assert away.machine.installed == 1


def test_a_transfer_continues_after_a_lost_chunk(stage):
    away, leader, lost = outrun(stage), stage.sites["n1"].node, []
    send, first = leader.send, leader.snapshots.number

    def lose_one(peer, message):
        if message["type"] == "piece" and message["part"] == 1 and not lost:
            lost.append(message)
        else:
            send(peer, message)

    leader.send = lose_one
    stage.go(1)
    assert lost and away.machine.installed == 1 and leader.snapshots.number == first + 1
