"""Native types reach every node: through the log, a snapshot, a restart and a recovery."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from decimal import Decimal

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.native_order import ORDER, assert_orders, create_orders, is_order
from support.waiting import DEADLINE, eventually
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow

LEVELS = "eventual", "quorum", "strong"


def assert_replicated(cluster):
    for db in cluster.nodes.values():
        for level in LEVELS:
            eventually(lambda db=db, level=level: "a" in db[level])
            assert_orders(db[level])
    assert {each.status for each in cluster.nodes["n1"].cluster.check()} == {"ok"}


def test_a_recovered_cluster_keeps_them_and_sends_them_in_a_snapshot(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        for level in LEVELS:
            create_orders(cluster.nodes["n2"], level, consistency=level)
        assert_replicated(cluster)
        for name in list(cluster.nodes):
            cluster.stop(name)
        with velocity.open(tmp_path / "n1", read_only=True) as stopped:
            for level in LEVELS:
                assert_orders(stopped[level])
        assert main(["cluster", "recover", "-d", str(tmp_path / "n1")]) == 0
        shutil.rmtree(tmp_path / "n2")
        first, joined = cluster.start("n1"), cluster.join("n2", "n1")
        for level in LEVELS:
            joined[level].put("b", {"order": ORDER})
            assert is_order(eventually(lambda level=level: first[level].get("b"))["order"])
        joined.create_collection("later", consistency="strong").put("a", {})
        assert first["later"].native_types
        assert_replicated(cluster)


def test_a_database_keeps_them_when_it_becomes_a_cluster(tmp_path):
    with velocity.open(tmp_path / "n1") as db:
        for level in LEVELS:
            create_orders(db, level, consistency=level)
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        cluster.join("n2", "n1")
        assert_replicated(cluster)


def test_legacy_queues_keep_them_everywhere(tmp_path):
    def assert_kept(db):
        assert is_order(db.queue("jobs", create=False).get("a").body)
        assert not db["notes"].native_types and not db["jobs"].native_types

    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        notes = db._create_legacy("notes", consistency="eventual")
        db._create_legacy("jobs", consistency="strong")
        with velocity.connect(cluster.addresses["n1"], timeout=DEADLINE) as client:
            for handle in client["notes"], notes:
                with pytest.raises(velocity.SchemaError, match="migrate_types"):
                    handle.put("a", ORDER)
            client.queue("jobs").put(ORDER, id="a")
        assert_kept(cluster.join("n2", "n1"))
        cluster.stop("n2")
        assert_kept(cluster.start("n2"))
        db.backup(tmp_path / "backup")
        with velocity.open() as target:
            velocity.copy(db, target)
            assert is_order(target.queue("jobs").get("a").body)
    velocity.restore(tmp_path / "backup", tmp_path / "restored/n1")
    with Cluster(tmp_path / "restored", 1, timeout=DEADLINE) as cluster:
        assert_kept(cluster.nodes["n1"])
        assert_kept(cluster.join("n2", "n1"))  # from a snapshot


def test_concurrent_increments_are_exact(tmp_path):
    cent = {"$inc": {"price": Decimal("0.01")}}

    def add(db):
        for _ in range(10):
            db["orders"].update("a", cent)
            db["orders"].find_one_and_update({"price": {"$gt": Decimal(1)}}, cent)
            db["orders"].update_where({}, cent)
            db.batch([velocity.BatchOperation("update", "orders", "a", cent)])

    with Cluster(tmp_path, timeout=DEADLINE) as cluster, ExitStack() as stack:
        orders = create_orders(cluster.nodes["n1"], consistency="strong")
        client = stack.enter_context(velocity.connect(cluster.addresses["n2"], timeout=DEADLINE))
        pool = stack.enter_context(ThreadPoolExecutor(4))
        list(pool.map(add, [client, *cluster.nodes.values()], timeout=DEADLINE))
        assert str(orders["a"]["price"]) == "21.50"
        cluster.agree()
