"""Upgrades from a real build of the previous release. `make upgrade` builds it and runs these."""

import itertools
import os
import re
import shutil
import subprocess
import sys
from functools import partial

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.cluster.load import under_load
from support.cluster.scheduler.traffic import Traffic
from support.native_order import PRICE
from support.waiting import DEADLINE, eventually, repeat_until
from velocity import BatchOperation, Compare
from velocity.py.cluster.node.log_store import last_position

OLD_PYTHON = os.environ.get("VELOCITY_OLD_PYTHON")
OLD = OLD_PYTHON, "-m", "velocity"
ALARM = re.compile("has diverged|differs from")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not OLD_PYTHON, reason="run it with `make upgrade`"),
]


def log_range(nodes, name):
    """Return the index that precedes a node's Raft log, and its last one."""
    with velocity.open(nodes.directory / name / "journal", read_only=True) as journal:
        return journal["log"]["base"]["index"], last_position(journal)[1]


def discard_log(nodes, index):
    """Write until the running nodes have replaced the entries up to `index` by a snapshot."""
    with nodes.connect() as db:
        for _ in repeat_until(
            lambda: all(log_range(nodes, it)[0] > index for it in nodes.processes)
        ):
            for _ in range(35):
                retried(lambda: db["ballast"].put("a", {"data": bytes(1 << 20)}))


@pytest.mark.parametrize("leader_first", [True, False], ids=["leader-first", "leader-last"])
def test_upgrade_under_load_loses_nothing(tmp_path, leader_first):
    with Deployment(tmp_path) as nodes:
        nodes.start(program=OLD)
        old = set(nodes.addresses)
        with under_load(nodes, [OLD_PYTHON, sys.executable]) as wait_for_progress:
            while old:
                leader = nodes.leader()
                name = min(old, key=lambda each: ((each == leader) != leader_first, each))
                nodes.stop(name)
                wait_for_progress()
                nodes.start(name)
                old.remove(name)
                nodes.wait_for_voters(3)
                wait_for_progress()
        nodes.wait_until_replicas_agree()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def restart(nodes, traffic, name, python, needs_snapshot):
    """Steps 1 and 2 of the guide."""

    def is_alive():
        listed = nodes.administer(other, "members").stdout
        return re.search(rf"^{name}\b.*\balive\b", listed, re.MULTILINE)

    nodes.stop(name)
    other = min(nodes.processes)
    traffic.wait_for_progress()
    if needs_snapshot:
        discard_log(nodes, log_range(nodes, name)[1])
    nodes.start(name, program=(python, "-m", "velocity"))
    eventually(is_alive)


def write_eventually(nodes, step):
    """Write on each node, and wait until every node has all writes so far."""
    for name in nodes.addresses:
        with nodes.connect(name) as db:
            retried(lambda db=db, name=name: db["notes"].put(f"{step}/{name}", {}))
    for name in nodes.addresses:
        with nodes.connect(name) as db:
            eventually(lambda db=db: len(db["notes"]) == 3 * (step + 1))


def test_an_upgrade_under_queue_traffic_is_rolled_back_halfway_and_then_completed(tmp_path):
    steps = itertools.count()

    def move(names, python, with_snapshot):
        """Restart these nodes, the leader last. The first may need a snapshot to catch up."""
        left = set(names)
        while left:
            leader = nodes.leader()
            name = min(left, key=lambda each: (each == leader, each))
            restart(nodes, traffic, name, python, with_snapshot and len(left) == len(names))
            left.remove(name)
            traffic.wait_for_progress()
            write_eventually(nodes, next(steps))
            for holder in traffic.clients:
                assert not retried(partial(db.lock(holder).acquire, wait=0))
        nodes.wait_until_replicas_agree()

    with Deployment(tmp_path) as nodes:
        nodes.start(program=OLD)
        with (
            Traffic(nodes, seed=2, rate=3, lease=20, holds=True) as traffic,
            nodes.connect() as db,
        ):
            db.create_collection("ballast", consistency="strong")
            db.create_collection("notes", consistency="eventual")
            traffic.start(OLD_PYTHON)
            traffic.wait_for_progress()  # it raises if it loses the race to create the locks
            traffic.start(sys.executable)
            traffic.wait_for_progress()

            half = nodes.followers()
            move(half, sys.executable, with_snapshot=True)
            # Its restart leaves an upgraded leader.
            move(nodes.addresses.keys() - half, OLD_PYTHON, with_snapshot=False)
            move(half, OLD_PYTHON, with_snapshot=True)
            move(nodes.addresses, sys.executable, with_snapshot=False)
            traffic.start(sys.executable)
            traffic.wait_for_progress()
            traffic.finish()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def test_native_values_reach_old_collections_only_after_the_last_node(tmp_path):
    fields, create = {"price": PRICE}, "; ".join([
        "import sys, velocity",
        "db = velocity.connect(sys.argv[1], timeout=60)",
        "db.create_collection('orders', consistency='strong').put('a', {'price': '19.90'})",
        "db.create_collection('notes', consistency='eventual')",
        "db.queue('jobs').put(0)",
    ])  # fmt: skip
    missing, put = Compare("orders", "b", fields), BatchOperation("put", "orders", "b", {})
    with Deployment(tmp_path) as nodes:
        nodes.start(program=OLD)
        subprocess.run(
            [OLD_PYTHON, "-Ic", create, nodes.addresses["n1"]], check=True, timeout=DEADLINE
        )
        for name in "n1", "n2":
            nodes.stop(name)
            nodes.start(name)
        with nodes.connect("n1") as db:
            new = retried(
                lambda: db.create_collection("new", consistency="strong", if_not_exists=True)
            )
            orders, notes, queue = db["orders"], db["notes"], db.queue("jobs")
            new.put("a", fields)
            for call in (
                lambda: orders.put("b", fields),
                lambda: orders.update("a", {"$min": fields}),
                lambda: orders.update("a", {"$setOnInsert": fields}),
                lambda: orders.compare_and_swap("b", fields, {}),
                lambda: orders.migrate_types({}),
                lambda: db.transact([missing], [], [put]),
                lambda: db.batch(
                    [BatchOperation("put", it, "b", fields) for it in ("new", "orders")]
                ),
                lambda: notes.put("a", fields),
                lambda: queue.put(fields),
            ):
                with pytest.raises(velocity.VelocityError, match="migrate"):
                    call()
            nodes.wait_until_replicas_agree()
            nodes.stop("n3")
            nodes.start("n3")
            eventually(lambda: {each.protocol for each in db.cluster.members()} == {5})
            retried(lambda: new.put("b", {}))  # it is applied after that configuration
            assert retried(lambda: orders.migrate_types({"price": "decimal"}))["a"] == fields
            assert queue.get(queue.put(fields)).body == fields
        nodes.wait_until_replicas_agree()
        for name in nodes.addresses:
            assert not ALARM.search(nodes.log(name))


def test_the_defaults_of_the_old_release_count_as_unset(tmp_path):
    with Deployment(tmp_path, 5) as nodes:
        nodes.start(program=OLD)
        with nodes.connect("n1") as db:
            retried(lambda: db.create_collection("cache", if_not_exists=True))
        for name in nodes.addresses:
            nodes.stop(name)
            nodes.start(name)
            if name == "n1":
                with nodes.connect("n1") as db:
                    orders = retried(lambda: db.create_collection("orders", if_not_exists=True))
                    assert (db["cache"].consistency, orders.consistency) == ("local", "strong")
                    with pytest.raises(velocity.ConfigError, match="Upgrade .*n2.* first"):
                        retried(lambda: db.cluster.configure(default_consistency="local"))
        nodes.wait_for_voters(5)
        with nodes.connect("n2") as db:
            retried(lambda: db.cluster.configure(default_consistency="local"))
            assert db.create_collection("own").consistency == "local"
        nodes.wait_until_replicas_agree()


def new_sequences(db):
    """Return the sequence numbers of three new changes."""
    with db["orders"].watch() as changes:
        for _ in range(3):
            db["orders"].add({})
        return [changes.next(DEADLINE).sequence for _ in range(3)]


@pytest.mark.parametrize("stop", [Deployment.stop, Deployment.kill])
def test_a_cluster_below_the_current_protocol_is_upgraded_with_a_full_stop(tmp_path, stop):
    """It stays at version 1, because n3 has never started."""
    with Deployment(tmp_path) as nodes:
        nodes.start("n1", "n2", program=OLD)
        with nodes.connect() as db:
            retried(lambda: db._create_legacy("orders", consistency="strong", if_not_exists=True))
            issued = new_sequences(db)
        stop(nodes, "n1")
        nodes.start("n1")
        with nodes.connect("n1") as db:
            assert {each.protocol for each in db.cluster.members()} == {1}
            eventually(lambda: "Upgrade the other nodes" in db.cluster.members()[1].error)
        stop(nodes, "n2")
        nodes.start("n2")
        with nodes.connect() as db:
            retried(db.list_collections)
            issued += new_sequences(db)
            assert {each.protocol for each in db.cluster.members()} == {4}
        nodes.start("n3")
        nodes.wait_until_replicas_agree()
        for name in nodes.addresses:
            with nodes.connect(name) as db:
                for since, following in itertools.pairwise(issued):
                    with db["orders"].watch(since=since) as changes:
                        assert changes.next(DEADLINE).sequence == following


def test_a_founder_that_has_lost_its_directory_joins_nodes_of_the_old_release(tmp_path):
    with Deployment(tmp_path) as nodes:
        nodes.start(program=OLD)
        with nodes.connect() as db:
            retried(
                lambda: db.create_collection("orders", consistency="strong", if_not_exists=True)
            )
            db.queue("orders").configure(max_attempts=3)  # waits for protocol version 4
            issued = new_sequences(db)
        nodes.kill("n3")
        shutil.rmtree(tmp_path / "n3")
        nodes.start("n3")
        nodes.wait_until_replicas_agree()
        with nodes.connect("n3") as db, db["orders"].watch(since=issued[-1]) as changes:
            with nodes.connect("n1") as other:
                assert new_sequences(other)[0] == changes.next(DEADLINE).sequence
