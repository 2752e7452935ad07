"""Eventual collections converge in the simulation, and injected bugs are detected."""

import itertools
import sys
from contextlib import contextmanager

import pytest

from velocity._core.engine import set_fixed_time
from velocity.py.cluster.raft.log import Members
from velocity.py.cluster.state import outbox
from velocity.py.cluster.state.chunks import merge_arguments
from velocity.py.cluster.state.last_write_wins import Merger
from velocity.py.tools.simulation.disks import InvariantViolation
from velocity.py.tools.simulation.eventual import (
    LAYOUT,
    NAME,
    EventualStateMachine,
    EventualWorld,
    SimulatedMerger,
)
from velocity.py.wire.values import encoded


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3, 5])
def test_random_schedules(nodes):
    for seed in range(4):
        EventualWorld(nodes, seed).run(800)


def test_random_schedules_with_small_batches(monkeypatch):
    monkeypatch.setattr(outbox, "BATCH_COUNT", 1)
    monkeypatch.setattr(outbox, "READ_AHEAD", 2)
    for seed in range(3):
        EventualWorld(3, seed).run(800)


def tombstones_dropped_early(monkeypatch):
    def forget(self, members):
        self.watermarks, kept = dict.fromkeys(members, 1 << 62), self.watermarks
        Merger.collect_garbage(self, members)
        self.watermarks = kept

    monkeypatch.setattr(SimulatedMerger, "collect_garbage", forget)


def older_write_wins(monkeypatch):
    monkeypatch.setattr(
        "velocity.py.cluster.state.last_write_wins.clock_of", lambda *values: (0, "")
    )


@pytest.mark.parametrize("fault", [tombstones_dropped_early, older_write_wins])
def test_injected_faults_are_detected(fault, monkeypatch):
    fault(monkeypatch)
    with pytest.raises(InvariantViolation):
        for seed in range(15, 300):
            EventualWorld(3, seed).run(800)


class Pair:
    """Two or more nodes and the log between them."""

    def __init__(self, names=("a", "b")):
        self.second, self.index = 1_800_000_000, 1
        members = Members(names)
        self.nodes = [
            EventualStateMachine(members, 1, lambda: None, lambda *entry: None) for _ in members.all
        ]
        for name, node in zip(members.all, self.nodes):
            node.begin(name, lambda: self.second * 10**9)

    def send(self, sender, to):
        payload = sender.outbox.pack()
        if payload is not None:
            self.index += 1
            for node in to:
                node.merger.merge(*merge_arguments(encoded({"args": [sender.name, *payload]})))
                node.merger.applied = self.index, 1
                node.merger.store()
            sender.outbox.mark_sent()


@pytest.fixture
def pair():
    """Both nodes follow their change feeds, so their next writes carry a watermark."""
    made = Pair()
    for node in made.nodes:
        made.send(node, made.nodes)
    yield made
    set_fixed_time(0)


def test_watermark_survives_power_loss_and_a_clock_set_back(pair):
    one, two = pair.nodes
    one.write("x", 1)
    pair.send(one, [one, two])
    watermark = two.merger.watermarks["a"]
    pair.second -= 3600
    one.crash(lost=True)
    one.write("x", 2)
    assert one.local_writes[-1][1] > watermark
    pair.send(one, [one, two])
    assert two.values() == {"x": (2, 2)}


def test_recovered_state_survives_a_power_loss(pair):
    one, two = pair.nodes
    one.write("x", 1)
    pair.send(one, [one, two])
    two.crash(lost=False)
    two.crash(lost=True)
    assert (two.applied, two.values()) == (one.applied, {"x": (1, 1)})


def test_overwritten_writes_are_not_sent(pair, monkeypatch):
    monkeypatch.setattr(outbox, "BATCH_COUNT", 2)
    one, two = pair.nodes
    for n in range(2000):
        one.write("wxyz"[n % 4], n)
    pair.send(one, [one, two])
    assert two.merger.watermarks["a"] < one.local_writes[0][1], (
        "the watermark must not advance while older writes are unsent"
    )
    pair.send(one, [one, two])
    assert two.values() == one.values()


def test_snapshot_applies_deletes_and_keeps_unsent_writes(pair):
    one, two = pair.nodes
    for id in ("old", "kept"):
        one.write(id, 1)
    pair.send(one, [one, two])
    two.write("old", None)
    pair.send(two, [two])  # the first node is down, and nothing waits for it
    two.merger.watermarks = dict.fromkeys("ab", 1 << 62)
    two.merger.collect_garbage("ab")
    assert len(two.db.clock_records(NAME)) == 0
    two.merger.watermarks = {"a": one.merger.watermarks["a"]}
    one.write("late", 1)
    chunks = one.snapshot_sink()
    chunks.extend(two.snapshot())
    one.install_snapshot(chunks)
    assert set(one.values()) == {"kept", "late"}
    pair.send(one, [one, two])
    assert one.values() == two.values()


def test_second_snapshot_keeps_writes_that_the_first_had_ahead_of_the_log():
    world = Pair(("a", "b", "c"))
    one, two, three = world.nodes
    try:
        one.write("x", 1)
        two.install_snapshot(one.snapshot())
        two.install_snapshot(three.snapshot())
        world.send(one, world.nodes)
        assert two.values() == three.values() == {"x": (1, 1)}
    finally:
        set_fixed_time(0)


def test_first_writes_of_a_new_collection_need_no_full_scan(pair, monkeypatch):
    one, two = pair.nodes
    for node in pair.nodes:
        node.db.arrange({**LAYOUT, "new": (2, b"")})
    one.db.collection("new").put("x", {"n": 1})
    monkeypatch.setattr(Merger, "writes", lambda *_: pytest.fail("the feed has them"))
    pair.send(one, [one, two])
    assert two.db.collection("new")["x"].fields == {"n": 1}


@contextmanager
def before_line(function, count, action):
    """Call `action` after `count` lines of a function have run. The list shows whether it was."""
    lines, calls, previous = itertools.count(), [], sys.gettrace()

    def trace(frame, event, _):
        if event == "line" and next(lines) == count:
            calls.append(action())
        return trace if frame.f_code is function.__code__ else None

    sys.settrace(trace)
    try:
        yield calls
    finally:
        sys.settrace(previous)


@pytest.mark.parametrize("values", [[None], [None, 2], [2], [2, None]], ids=str)
def test_writes_at_each_line_of_the_scan_for_unsent_writes(values, request):
    request.addfinalizer(lambda: set_fixed_time(0))

    def write():
        for value in values:
            one.write("x", value)

    for count in itertools.count():
        pair = Pair()  # whose outboxes have no position, and must scan
        one, two = pair.nodes
        one.write("x", 1)
        with before_line(Merger.writes, count, write) as calls:
            pair.send(one, pair.nodes)
        pair.send(one, pair.nodes)
        assert two.values() == one.values(), count
        if not calls:
            break
    assert count > 5
