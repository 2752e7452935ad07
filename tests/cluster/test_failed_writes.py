"""A call that was reported as failed does not take effect later."""

import signal
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.deployment import retried
from support.cluster.nodes import Nodes
from support.cluster.scenarios import Stage
from support.pauses import paused_raft
from support.waiting import DEADLINE, accept, eventually
from velocity._core.waiting import PendingRequest, Wait
from velocity.py.cluster.node.transport import Transport
from velocity.py.wire.frames import PEER, FramedSocket
from velocity.py.wire.values import decoded, encoded


@pytest.fixture
def nodes(tmp_path):
    with Nodes(tmp_path) as nodes:
        nodes.start_all()
        with nodes.connect() as db:
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
            db.create_collection("c", consistency="strong").put("a", {"v": 0})
        yield nodes


def put_through(nodes, name, id, fields):
    """Write, and return the version of "a" afterwards."""
    with velocity.connect(nodes.address(name), timeout=DEADLINE) as db:
        retried(lambda: db["c"].put(id, fields))
        return retried(lambda: db["c"]["a"].version)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["follower cut off", "leader cut off", "follower paused"])
def test_failed_write_does_not_replace_a_newer_one(nodes, fault):
    """A cut link delivers its data when it heals, and a paused node then reads its sockets."""
    leader = nodes.leader()
    follower, other = sorted(nodes.processes.keys() - {leader})
    faulty = leader if fault == "leader cut off" else follower
    with velocity.connect(nodes.address(faulty), timeout=2) as db:
        c = retried(lambda: db["c"])
        retried(lambda: c.get("a"))
        (nodes.pause if fault == "follower paused" else nodes.links.isolate)(faulty)
        with pytest.raises(velocity.UnavailableError):
            c.put("a", {"v": 1})
        expected = put_through(nodes, other, "a", {"v": 2})
        nodes.resume(faulty)
        nodes.links.heal()
        assert put_through(nodes, faulty, "b", {}) == expected


@pytest.mark.parametrize(("delay", "takes_effect"), [(0.5, True), (1.1, False)])
def test_leader_drops_a_membership_change_after_its_deadline(delay, takes_effect):
    stage = Stage(3, 1)
    stage.begin()
    stage.lead("n1")
    stage.go(1)
    stage.held, site = {("n2", "n1")}, stage.sites["n2"]
    site.do(site.node.membership.request_change, "remove", "n2", {}, site.node.clock() + 1)
    stage.go(delay)
    stage.held = set()
    stage.go(1)
    assert ("n2" not in stage.sites["n1"].node.voters) == takes_effect


@pytest.mark.slow
def test_other_calls_of_the_entry_are_still_retried(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        number = cluster.nodes["n1"].create_collection("c", consistency="strong")._number
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        [db] = (each for name, each in cluster.nodes.items() if name != leader)
        node, head = db._backend.node, {"method": "put", "collection": ["c", number]}
        failed, kept = (
            PendingRequest(encoded(head | {"args": [id, {}]}), None, Wait(gone=True)) for id in "ab"
        )
        with paused_raft(node):  # so that it does not notice the loss of its leader
            cluster.stop(leader)
            node.submit(node.writes, failed, kept)
            node._consensus.election.last_contact = node._consensus.clock()
            node.writes.propose(node._consensus, node.replica)
            node.writes.fail([failed])
        cluster.start(leader)
        eventually(lambda: kept.answered)
        assert (failed.reply.error.outcome, kept.reply, list(db["c"])) == ("unknown", 1, ["b"])


@pytest.mark.slow
def test_interrupted_write_is_withdrawn(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster, ThreadPoolExecutor() as pool:
        db = cluster.nodes["n1"]
        c, node = db.create_collection("c", consistency="strong"), db._backend.node
        main = threading.get_ident()

        def interrupt():
            eventually(lambda: sys._current_frames()[main].f_code.co_name == "_wait_for")
            signal.pthread_kill(main, signal.SIGUSR1)

        before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
        try:
            with paused_raft(node), pytest.raises(KeyboardInterrupt):
                pool.submit(interrupt)
                c.put("a", {})
        finally:
            signal.signal(signal.SIGUSR1, before)
        c.put("b", {})
        assert list(c) == ["b"]


def test_transport_discards_proposals_that_wait_for_a_connection():
    transport = Transport("n1", None, lambda peer: {}, print, print, lambda: None)
    with closing(transport), socket.create_server(("127.0.0.1", 0)) as listener:
        transport.set_peers({"n2": [f"127.0.0.1:{listener.getsockname()[1]}"]})
        with closing(FramedSocket(accept(listener))) as channel:
            channel.receive()
            transport.send("n2", {"type": "propose", "data": b"failed"})
            transport.discard_queued("propose")
            transport.send("n2", {"type": "propose", "data": b"next"})
            channel.send(0, PEER, encoded({"refused": ""}))
            assert eventually(lambda: decoded(channel.receive().payload).get("data")) == b"next"
