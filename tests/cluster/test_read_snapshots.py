"""`db.snapshot()` on a follower and through its client."""

import json
import os
from concurrent.futures import ThreadPoolExecutor
from itertools import chain, cycle

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.deployment import Deployment
from support.cluster.partitions import Balancer
from support.threads import repeating
from support.waiting import DEADLINE, eventually, repeat_until
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow

LEVELS = ["eventual", "local", "quorum", "strong"]


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        leader = cluster.nodes["n1"].cluster.leader()
        cluster.leader, cluster.follower, cluster.third = sorted(cluster.nodes, key=leader.__ne__)
        for level in LEVELS:
            cluster.nodes[cluster.follower].create_collection(level, consistency=level).put("a", {})
        yield cluster


def connect(cluster):
    addresses = [cluster.addresses[name] for name in (cluster.follower, cluster.third)]
    return velocity.connect(*addresses, timeout=DEADLINE)


@pytest.fixture(params=["node", "client"])
def db(request, cluster):
    with connect(cluster) as client:
        yield client if request.param == "client" else cluster.nodes[cluster.follower]


def replace_replica(cluster):
    engine = cluster.nodes[cluster.follower]._backend.node.replica.engine
    cluster.nodes[cluster.leader].cluster.resync(cluster.follower)
    eventually(lambda: engine.closed)


def test_it_has_only_quorum_and_strong_collections(db):
    with db.snapshot() as snapshot:
        db["quorum"].clear()
        assert snapshot.list_collections() == ["quorum", "strong"]
        strong = snapshot["strong"]
        assert len(strong.aggregate([{"$unionWith": "quorum"}, {"$unionWith": "absent"}])) == 2
        for level in ("local", "eventual"):
            with pytest.raises(velocity.ConsistencyError, match=f"is {level}"):
                snapshot[level]
            for run in (strong.aggregate, strong.aggregate_cursor):
                with pytest.raises(velocity.ConsistencyError, match=f"is {level}"):
                    run([{"$unionWith": level}])
        with pytest.raises(velocity.NotFoundError):
            snapshot[".replica"]


def test_it_never_has_part_of_an_entry(cluster):
    """`clear` is one entry of many batches. With several writers, one follows a read barrier."""
    db, documents = cluster.nodes[cluster.follower], {str(n): {} for n in range(4000)}

    def refilling(node):
        written = cluster.nodes[node].create_collection(node, consistency="strong")
        return repeating(lambda _: (written.put_many(documents), written.clear()))

    with refilling("n1"), refilling("n2"), refilling("n3") as done:
        rounds = (repeat_until(lambda n=n: len(done) > n) for n in range(11))  # a deadline for each
        for _ in chain.from_iterable(rounds):
            with db.snapshot() as snapshot:
                assert {len(snapshot[name]) for name in cluster.nodes} <= {0, len(documents)}


def test_its_reads_need_no_majority(cluster, db):
    with db.snapshot() as snapshot:
        cluster.stop(cluster.third)
        cluster.stop(cluster.leader)
        assert snapshot["strong"].get("a").id == "a"


def test_replacing_the_replica_revokes_it(cluster, db):
    with db.snapshot() as snapshot:
        strong = snapshot["strong"]
        replace_replica(cluster)
        with pytest.raises(velocity.HistoryLostError, match="replica"):
            strong.get("a")
    assert list(db.snapshot()["strong"]) == ["a"]


def test_an_export_does_not_outlast_its_replica(cluster, db, tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    db["strong"].put_many((str(n), {"a": "x" * 9999}) for n in range(300))
    with ThreadPoolExecutor() as thread:
        export = thread.submit(db["strong"].export_file, pipe)
        with open(pipe) as lines:
            next(lines)
            replace_replica(cluster)
            assert len(list(lines)) < 300
        assert isinstance(export.exception(DEADLINE), velocity.HistoryLostError)


def test_it_does_not_fail_over(cluster):
    with connect(cluster) as client, client.snapshot() as snapshot:
        strong = snapshot["strong"]
        cluster.stop(cluster.follower)
        assert client["strong"].count() == 1
        with pytest.raises(velocity.DatabaseClosedError, match="server has changed"):
            strong.count()


def test_its_reads_find_its_node_behind_a_load_balancer(tmp_path):
    with Deployment(tmp_path) as nodes, Balancer(cycle(nodes.addresses.values())) as balancer:
        nodes.start()
        with velocity.connect(balancer.address, timeout=DEADLINE) as db:
            live = db.create_collection("strong", consistency="strong")
            live.put_many({"a": {}, "b": {}, "c": {}})
            strong = db.snapshot()["strong"]
            live.clear()
            assert [each.id for each in strong.get_many(iter("ab"))] == ["a", "b"]
            cursors = [strong.cursor(batch_size=1) for _ in range(3)]
            assert [len(list(each)) for each in cursors] == [3, 3, 3]

        drained, *others = nodes.addresses.values()
        balancer.targets = chain([drained], cycle(others))
        with velocity.connect(balancer.address, timeout=DEADLINE) as db, db.snapshot() as snapshot:
            with pytest.raises(velocity.DatabaseClosedError, match="server has changed"):
                snapshot["strong"].count()


def test_all_levels_are_exported_together(cluster, tmp_path):
    node, output = cluster.nodes[cluster.follower], tmp_path / "all.jsonl"
    node.create_collection("weak", consistency="eventual").put("a", {})
    directory = str(node.config.data_dir)
    for source in (["--connect", cluster.addresses[cluster.follower]], ["-d", directory]):
        assert main(["export", *source, "-o", str(output)]) == 0
        names = [json.loads(line)["collection"] for line in output.read_text().splitlines()]
        assert names == [*LEVELS, "weak"]
        node.close()
    with velocity.open(directory) as offline:
        assert not offline.capabilities.snapshots
        with pytest.raises(velocity.ConfigError, match="Connect to the node"):
            offline.snapshot()
