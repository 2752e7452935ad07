"""Large messages on slow links cost no leadership, and are sent once."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import velocity
from support.cluster.nodes import Nodes
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow

SIZE, RATE = 1_300_000, 1_000_000  # bytes, and bytes per second
LARGE = {"data": random.Random(0).randbytes(SIZE)}


@pytest.fixture
def nodes(tmp_path):
    with Nodes(tmp_path) as nodes:
        nodes.start_all()
        with nodes.connect() as db:
            db.create_collection("files", consistency="strong").put("small", {"n": 1})
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
        yield nodes


@pytest.fixture
def connect(nodes):
    with ExitStack() as stack:
        yield lambda name: stack.enter_context(
            velocity.connect(nodes.address(name), timeout=DEADLINE)
        )


def slow_down(nodes):
    """Return the leader and a follower."""
    leader = nodes.leader()
    nodes.links.rate, nodes.links.relayed = RATE, 0
    return leader, min(set(nodes.processes) - {leader})


@pytest.mark.parametrize("forwarded", [False, True], ids=["on the leader", "forwarded"])
def test_reads_pass_a_large_write(nodes, connect, forwarded):
    leader, follower = slow_down(nodes)
    writer, reader = connect(follower if forwarded else leader), connect(follower)
    term = writer.cluster.position().term
    with ThreadPoolExecutor(1) as pool:
        written = pool.submit(writer["files"].put, "large", LARGE)
        eventually(lambda: nodes.links.relayed > SIZE / 10)
        assert reader["files"]["small"] == {"n": 1} and nodes.links.relayed < 1.5 * SIZE
        assert written.result(DEADLINE) == 1
    writer["files"].put("later", {})
    assert all(len(connect(name)["files"]) == 3 for name in nodes.processes)
    assert writer.cluster.position().term == term
    assert nodes.links.relayed < (2.5 + forwarded) * SIZE


def test_a_follower_catches_up_as_part_of_the_only_majority(nodes, connect):
    leader, follower = slow_down(nodes)
    db, nodes.links.rate = connect(leader), None
    nodes.stop(follower)
    for n in range(150):
        db["files"].put(str(n), {"data": LARGE["data"][: SIZE // 150]})
    term = db.cluster.position().term
    nodes.links.rate, nodes.links.relayed = RATE, 0
    nodes.start(follower)
    eventually(lambda: nodes.links.relayed > SIZE / 10)
    nodes.kill(min(set(nodes.processes) - {leader, follower}))
    db["files"].put("later", {})
    assert len(connect(follower)["files"]) == 152
    assert db.cluster.position().term == term and nodes.links.relayed < 1.5 * SIZE


def test_a_snapshot_is_sent_once(nodes, connect):
    db = connect(nodes.leader())
    db["files"].put("large", LARGE)
    assert all(len(connect(name)["files"]) == 2 for name in nodes.processes)
    _, follower = slow_down(nodes)
    db.cluster.resync(follower)
    assert connect(follower)["files"]["large"] == LARGE
    assert SIZE < nodes.links.relayed < 1.5 * SIZE


def test_the_leader_remains_when_a_long_link_becomes_slow(nodes, connect):
    nodes.links.delay = 0.05
    db = connect(nodes.leader())
    db["files"].put("large", LARGE)
    term, nodes.links.rate = db.cluster.position().term, RATE / 2
    assert db["files"].put("large", LARGE) == 2
    assert db.cluster.position().term == term


def test_large_writes_and_a_snapshot_take_few_round_trips(tmp_path):
    round_trip = 0.5  # so long that CPU time does not matter

    def round_trips(call, *args):
        start = time.monotonic()
        call(*args)
        return (time.monotonic() - start) / round_trip

    with Nodes(tmp_path) as nodes:
        for name in ("n1", "n2"):
            nodes.start(name, None if name == "n1" else "n1", flags=["--election-timeout", "2"])
        leader, follower = (velocity.connect(each, timeout=DEADLINE) for each in nodes.running())
        with leader, follower:
            files = leader.create_collection("files", consistency="strong")
            eventually(lambda: all(each.role != "learner" for each in leader.cluster.members()))
            forwarded, nodes.links.delay = follower["files"], round_trip / 2
            forwarded.put("small", {})
            assert round_trips(files.put, "a", LARGE) < 3
            assert round_trips(forwarded.put, "b", LARGE) < 5
            assert round_trips(leader.cluster.resync, "n2") < 16  # three chunks
