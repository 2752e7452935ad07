"""`db.cluster.check`, `resync` and `transfer_leadership` on real nodes."""

import threading

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.pauses import paused_raft
from support.waiting import eventually, run_async
from velocity.py.aio.database import AsyncVelocityDB
from velocity.py.cluster.raft.divergence import OUTVOTED
from velocity.py.cluster.state.replica import _applying
from velocity.py.runtime.runner import Runner
from velocity.py.values.clock import fixed_time


def statuses(db):
    return {each.node_id: each.status for each in db.cluster.check()}


def corrupt(db):
    """Change a node's replica outside the log."""
    replica = db._backend.node.replica
    stamp = replica.db["jobs"]["a"]._stamp + 1
    with paused_raft(db._backend.node), _applying(replica.db), fixed_time(stamp):
        replica.db["jobs"].put("a", {"n": "wrong"})


@pytest.mark.parametrize("leads", [False, True])
@pytest.mark.slow
def test_a_corrupt_node_stops_until_it_is_rebuilt(tmp_path, caplog, leads):
    with Cluster(tmp_path, timeout=60) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong").put("a", {"n": 1})
        cluster.agree()
        assert one.cluster.transfer_leadership("n2" if leads else "n1") == ("n2" if leads else "n1")
        cluster.agree()
        corrupt(cluster.nodes["n2"])
        one["jobs"].put("b", {})
        eventually(lambda: cluster.nodes["n2"]._backend.node.divergence)
        eventually(lambda: "node 'n2' has diverged" in caplog.text)
        eventually(lambda: one.cluster.leader() in ("n1", "n3"))
        cluster.stop("n2")
        two = cluster.start("n2")
        for call in (lambda: two["jobs"].get("a"), lambda: two["jobs"].put("c", {})):
            with pytest.raises(velocity.UnavailableError, match="cluster resync n2") as error:
                call()
            assert error.value.outcome == "not-applied"
        with pytest.raises(velocity.ConfigError, match="has diverged"):
            two.cluster.transfer_leadership("n2")
        eventually(lambda: statuses(two) == {"n1": "ok", "n2": "diverged", "n3": "ok"})
        with velocity.connect(cluster.addresses["n2" if leads else "n3"], timeout=60) as client:
            client.cluster.resync("n2")
        assert two["jobs"]["a"]["n"] == 1 and two._backend.node.divergence is None
        cluster.agree()


def test_the_leader_is_rebuilt_and_a_stopped_node_is_reported(tmp_path):
    with Cluster(tmp_path, timeout=60) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong").put("a", {"n": 1})
        leader = eventually(one.cluster.leader)
        run_async(AsyncVelocityDB(cluster.nodes[leader], Runner()).cluster.resync(leader))
        assert cluster.nodes[leader]["jobs"]["a"]["n"] == 1
        eventually(lambda: set(statuses(one).values()) == {"ok"})
        found = [each for each in one.cluster.check() if each.agrees]
        assert len({(each.index, each.checksum) for each in found}) == 1
        before = eventually(one.cluster.leader)
        assert one.cluster.transfer_leadership() != before
        for call in (one.cluster.resync, one.cluster.transfer_leadership):
            with pytest.raises(velocity.NotFoundError, match="'n9' is not a member"):
                call("n9")
        cluster.stop("n3")
        one["jobs"].put("b", {})
        eventually(lambda: statuses(one) == {"n1": "ok", "n2": "ok", "n3": "unreachable"})


def test_a_node_serves_by_the_time_it_reports_its_resync(tmp_path):
    def sample(frame, event, argument):
        if node and node._consensus.divergence._rebuilt:
            serving.add(node._serving)

    node, serving = None, set()
    threading.setprofile(sample)
    try:
        with Cluster(tmp_path, timeout=60) as cluster:
            node = cluster.nodes["n2"]._backend.node
            cluster.nodes["n1"].cluster.resync("n2")
    finally:
        threading.setprofile(None)
    assert serving == {True}


def test_a_single_node_has_no_successor(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.nodes["n1"]
        assert statuses(one) == {"n1": "ok"}
        assert one.cluster.transfer_leadership("n1") == "n1"
        for call in (one.cluster.transfer_leadership, lambda: one.cluster.resync("n1")):
            with pytest.raises(velocity.ConfigError, match="only (one )?voter"):
                call()


def test_health_and_metrics_report_divergence(tmp_path):
    pytest.importorskip("prometheus_client")

    def gauge():
        families = {each.name: each for each in db.metrics().collect()}
        return families["velocity_replica_diverged"].samples[0].value

    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        assert (db.health().checks["replica"], gauge()) == ("ok", 0)
        with paused_raft(db._backend.node):
            db._backend.node._consensus.divergence.declare(OUTVOTED, "its checksum differs")
        health = db.health()
        assert (health.ok, gauge()) == (False, 1)
        assert health.checks["replica"].startswith("node 'n1' has diverged")
