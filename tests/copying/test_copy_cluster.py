"""velocity.copy into and out of a cluster."""

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.copying import MARKER, check_live_move, contents, fill, interrupt
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        yield cluster


def test_a_round_trip_that_resumes_on_another_node(cluster):
    with velocity.open() as source, velocity.open() as back:
        fill(source, "strong")
        interrupt(source, cluster.nodes["n1"])
        assert velocity.copy(source, cluster.addresses["n2"]).written == 0
        velocity.copy(cluster.addresses["n3"], back)
        assert contents(back) == contents(source)


def test_two_nodes_are_the_same_database(cluster):
    for source in (cluster.nodes["n1"], cluster.addresses["n1"]):
        with pytest.raises(velocity.ConfigError, match="must be different databases"):
            velocity.copy(source, cluster.addresses["n2"])


def test_the_directory_of_a_node_is_rejected(cluster, tmp_path):
    cluster.stop("n3")
    with velocity.open() as target, pytest.raises(velocity.ConfigError, match="running node"):
        velocity.copy(tmp_path / "n3", target)


def test_levels_that_a_cluster_treats_differently(cluster):
    node = cluster.addresses["n1"]
    with velocity.open() as source:
        fill(source)
        with pytest.raises(velocity.ConfigError, match="'users' has a unique index"):
            velocity.copy(source, node, consistency="eventual")
        assert list(cluster.nodes["n1"]) == []
        velocity.copy(source, node, collections=["things"], consistency="eventual")
        velocity.copy(source, node, collections=["users"])
        users = cluster.nodes["n2"]["users"]
        assert users.consistency == "strong" and len(users) == len(source["users"])
        source.create_collection("cache")
        velocity.copy(source, node, collections=["cache"], consistency="local")
        assert "cache" in cluster.nodes["n1"] and "cache" not in cluster.nodes["n2"]
        expected = list(map(repr, source["things"].scan()))
        eventually(lambda: list(map(repr, cluster.nodes["n2"]["things"].scan())) == expected)
        assert MARKER not in cluster.nodes["n2"]


@pytest.mark.parametrize("direction", ["in", "out"])
def test_a_live_move(cluster, direction):
    with velocity.open() as db, velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as node:
        check_live_move(*((db, node) if direction == "in" else (node, db)))


def test_a_queue_with_keys_is_unchanged_until_it_is_used(cluster):
    with velocity.open() as source:
        for n in range(3000):
            source.queue("jobs").put(n, id=f"{9999 - n}", key=f"k{n % 100}")
        velocity.copy(source, cluster.addresses["n1"])  # verifies the versions
    queue = cluster.nodes["n2"].queue("jobs")
    for first in (0, 100):
        jobs = queue.claim_many(3000)
        assert [job.body for job in jobs] == list(range(first, first + 100))
        assert all(queue.done_many(jobs))
    cluster.agree()
