"""A node reports its position, and knows when that has stopped advancing."""

import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.deployment import retried
from support.pauses import paused
from support.waiting import DEADLINE, eventually
from velocity.py.cluster.recover import position_of

pytestmark = pytest.mark.slow


def test_a_node_without_a_majority_reports_the_position_of_its_directory(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        orders = db.create_collection("orders", consistency="strong")
        before = db.cluster.position()
        orders.put("a", {})
        cluster.stop("n2")
        eventually(lambda: db.cluster.leader() is None)
        with velocity.connect(cluster.addresses["n1"]) as client:
            found, stats = client.cluster.position(), client.stats().extra
            assert f"cluster {found.cluster_id}, term" in client.health().checks["position"]
    assert found.cluster_id and found.index >= stats["applied_index"] > before.index
    assert found == velocity.Position(stats["cluster_id"], stats["log_term"], stats["log_index"])
    stopped = position_of(str(tmp_path / "n1"))
    assert found == velocity.Position(stopped.cluster_id, stopped.term, stopped.log_index)


@pytest.mark.parametrize("role", ["leader", "voter"])
def test_a_node_whose_disk_hangs_is_unhealthy_and_stale(tmp_path, role):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        cluster.nodes["n1"].create_collection("prices", consistency="strong").put("pen", {"n": 1})
        cluster.agree()
        name = next(m.node_id for m in cluster.nodes["n1"].cluster.members() if m.role == role)
        hung = cluster.nodes[name]
        other = next(db for db in cluster.nodes.values() if db is not hung)
        with paused("commit", f"{name}/journal"):
            other["prices"].put("pen", {"n": 2})
            eventually(lambda: "is stalled at cluster" in hung.health().checks["cluster"])
            assert not hung.health().ok
            eventually(lambda: hung.cluster.leader() is None)
            pen = hung["prices"].get("pen", consistency="local")
            assert pen["n"] == 1 and pen.staleness > 4
        eventually(lambda: hung.health().ok and hung.stats().lag < 1)
        assert hung["prices"]["pen"]["n"] == 2


def test_the_only_node_is_unhealthy_while_its_disk_hangs(tmp_path):
    with Cluster(tmp_path, 1, timeout=2) as cluster:
        db = cluster.nodes["n1"]
        prices = db.create_collection("prices", consistency="strong")
        with paused("commit", "journal"):
            with suppress(velocity.UnavailableError):
                prices.put("pen", {})
            eventually(lambda: not db.health().ok)
        eventually(lambda: db.health().ok)


def test_a_leader_that_cannot_apply_entries_is_unhealthy(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster, ThreadPoolExecutor(1) as pool:
        db, resume = cluster.nodes["n1"], threading.Event()
        prices = db.create_collection("prices", consistency="strong")
        node = db._backend.node
        node._enqueue(node._consensus.applier.submit, lambda: resume.wait(DEADLINE))
        try:
            configured = pool.submit(db.cluster.configure, replication_factor=5)
            eventually(lambda: "entries have been waiting" in db.health().checks["cluster"])
            assert not db.health().ok and prices.find({}, consistency="local").staleness > 9
        finally:
            resume.set()
        assert configured.result(DEADLINE) and eventually(lambda: db.health().ok)


def test_all_nodes_are_replaced_in_turn_from_snapshots(tmp_path):
    with velocity.open(tmp_path / "n1") as db:  # other nodes get these only in a snapshot
        db.create_collection("users", consistency="strong").put("ada", {})
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:

        def join(name):
            db = cluster.join(name, next(iter(cluster.nodes)))
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
            retried(lambda: db["users"].put(name, {}))

        join("n2")
        join("n3")
        for n in range(1010):  # the eventual part stores its position at entry 1,000
            cluster.nodes["n1"]["users"].put("ada", {"n": n})
        for name in ("n3", "n2", "n1", "n2"):
            cluster.stop(name)
            shutil.rmtree(tmp_path / name)
            join(name)
        assert ("users", "n1") in cluster.agree()
