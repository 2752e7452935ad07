"""Misconfigured nodes report the cause within the timeout."""

import sys

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.waiting import DEADLINE, eventually
from velocity import ClusterConfig, Config, VelocityDB


def start(directory, name, address, **about):
    return VelocityDB(Config(directory, cluster=ClusterConfig(name, address, **about), timeout=1.0))


def wait_for(db, message):
    """Wait until a call fails with this message. The replies of other nodes take a while."""

    def is_reported():
        with pytest.raises(
            velocity.UnavailableError, match=r"A majority of the voters \(n"
        ) as error:
            db.create_collection("jobs", consistency="strong")
        if "the cluster has no leader" in str(error.value):
            assert error.value.outcome == "not-applied"
        return message in str(error.value)

    eventually(is_reported)


def test_unreachable_peer_is_reported(tmp_path):
    mine, other = (f"127.0.0.1:{port}" for port in free_ports(2))
    with start(tmp_path / "n1", "n1", mine, peers={"n2": other}) as db:
        wait_for(db, "n2: Connection refused")


def test_peer_of_another_cluster_is_reported(tmp_path):
    (port,) = free_ports(1)
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.addresses["n1"]
        with start(tmp_path / "n2", "n2", f"127.0.0.1:{port}", peers={"n1": one}) as two:
            wait_for(
                two,
                "n1: node 'n2' is not a member of the cluster of node 'n1'. Start it with a join address",
            )
        with start(tmp_path / "n3", "n3", f"127.0.0.1:{port}", peers={"n2": one}) as three:
            wait_for(three, "n2: expected node 'n2' at this address, but found node 'n1'")


def test_join_address_of_another_cluster_is_rejected(tmp_path):
    (port,) = free_ports(1)
    with Cluster(tmp_path, 1) as cluster:
        one, mine = cluster.addresses["n1"], f"127.0.0.1:{port}"
        with start(tmp_path / "other", "o1", mine) as other:
            eventually(lambda: other._backend.node.replica.members.cluster)
        with pytest.raises(
            velocity.ConfigError,
            match="belongs to a different cluster than the data directory of node 'o1'",
        ):
            start(tmp_path / "other", "o1", mine, join=one)
        cluster.join("n2", "n1")
        cluster.stop("n2")
        with start(tmp_path / "n2", "n2", cluster.addresses["n2"], join=one):
            pass


@pytest.mark.slow
def test_node_that_lost_its_directory_cannot_rejoin_without_a_majority(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong").put("a", {})
        cluster.agree()
        cluster.stop("n2")
        peers = {"n1": cluster.addresses["n1"]}
        with start(tmp_path / "new", "n2", cluster.addresses["n2"], peers=peers) as lost:
            waiting = "waiting for a majority of the other voters to add it"
            eventually(lambda: waiting in lost.health().checks["cluster"])
            assert not lost.health().ok
            with pytest.raises(velocity.UnavailableError, match=waiting):
                lost.list_collections()
        back = cluster.start("n2")
        assert back["jobs"]["a"].version == 1


def test_different_initial_members_are_reported(tmp_path):
    one, two, three = (f"127.0.0.1:{port}" for port in free_ports(3))
    with (
        start(tmp_path / "n1", "n1", one, peers={"n2": two}) as first,
        start(tmp_path / "n2", "n2", two, peers={"n1": one, "n3": three}) as second,
    ):
        wait_for(
            first, "n2: nodes 'n2' and 'n1' list different initial members: 'n2' lists n1, n2, n3."
        )
        wait_for(
            second, "n1: nodes 'n1' and 'n2' list different initial members: 'n1' lists n1, n2."
        )


def test_quorum_size_above_the_number_of_voters_is_rejected(tmp_path):
    with pytest.raises(
        velocity.ConfigError,
        match=r"quorum_size must be at most the initial number of voters \(1\), got 2",
    ):
        VelocityDB(
            Config(tmp_path / "n1", cluster=ClusterConfig("n1", "127.0.0.1:9"), quorum_size=2)
        )


def test_missing_cluster_extra_is_reported(monkeypatch):
    monkeypatch.setitem(sys.modules, "pysyncobj", None)  # makes the import fail
    with pytest.raises(velocity.ConfigError, match=r'pip install "\.\[cluster\]"'):
        ClusterConfig("n1", "127.0.0.1:9")


def test_a_node_keeps_its_directory_when_the_working_directory_changes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    cluster = ClusterConfig("n1", f"127.0.0.1:{free_ports(1)[0]}")
    with VelocityDB(Config("node", cluster=cluster, timeout=DEADLINE)) as db:
        db.create_collection("users", consistency="strong").put("a", {})
        (tmp_path / "elsewhere").mkdir()
        monkeypatch.chdir("elsewhere")
        assert db.backup(tmp_path / "backup.vdb").documents == 1
    assert list((tmp_path / "elsewhere").iterdir()) == []


@pytest.mark.parametrize("part", ["journal", "replicated"])
def test_corrupt_node_is_told_to_rejoin(tmp_path, part):
    with Cluster(tmp_path, 1) as cluster:
        cluster.stop("n1")
        (tmp_path / "n1" / part / "MANIFEST").write_bytes(b"")
        with pytest.raises(velocity.CorruptionError, match="with an empty data directory"):
            cluster.start("n1")
