"""Nodes that do not fit together say within the timeout what is missing."""

from __future__ import annotations

import sys

import pytest

pytest.importorskip("pysyncobj")

import velocity  # noqa: E402
from support.cluster.clusters import Cluster, free_ports  # noqa: E402
from support.waiting import DEADLINE, eventually  # noqa: E402
from velocity import ClusterConfig, Config, VelocityDB  # noqa: E402


def start(directory, name, address, **about):
    return VelocityDB(Config(directory, cluster=ClusterConfig(name, address, **about), timeout=1.0))


def wait_for(db, says):
    """Until the error of a call has this text: what other nodes answer comes after a while."""

    def is_said():
        with pytest.raises(velocity.UnavailableError, match="a majority of n") as error:
            db.create_collection("jobs", consistency="strong")
        if "there is no leader" in str(error.value):
            assert error.value.outcome == "not-applied"
        return says in str(error.value)

    eventually(is_said)


def test_peers_that_nobody_reaches(tmp_path):
    mine, other = (f"127.0.0.1:{port}" for port in free_ports(2))
    with start(tmp_path / "n1", "n1", mine, peers={"n2": other}) as db:
        wait_for(db, "n2: Connection refused")


def test_a_node_of_another_cluster(tmp_path):
    (port,) = free_ports(1)
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.addresses["n1"]
        with start(tmp_path / "n2", "n2", f"127.0.0.1:{port}", peers={"n1": one}) as two:
            wait_for(two, "n1: 'n2' is no node of this cluster: it has to join")
        with start(tmp_path / "n3", "n3", f"127.0.0.1:{port}", peers={"n2": one}) as three:
            wait_for(three, "n2: this is node 'n1', not 'n2'")


def test_a_node_that_names_a_member_of_another_cluster(tmp_path):
    (port,) = free_ports(1)
    with Cluster(tmp_path, 1) as cluster:
        one, mine = cluster.addresses["n1"], f"127.0.0.1:{port}"
        with start(tmp_path / "other", "o1", mine) as other:
            eventually(lambda: other._backend.node.replica.members.cluster)
        with pytest.raises(
            velocity.ConfigError, match="is of another cluster than this node's directory"
        ):
            start(tmp_path / "other", "o1", mine, join=one)
        cluster.join("n2", "n1")
        cluster.stop("n2")
        with start(tmp_path / "n2", "n2", cluster.addresses["n2"], join=one):
            pass


def test_a_node_that_has_lost_its_directory(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong").put("a", {})
        cluster.agree()
        cluster.stop("n2")
        peers = {"n1": cluster.addresses["n1"]}
        with start(tmp_path / "new", "n2", cluster.addresses["n2"], peers=peers) as lost:
            wait_for(lost, "n1: node 'n2' has lost the directory that it confirmed writes with")
        back = cluster.start("n2")
        assert back["jobs"]["a"].version == 1


def test_founders_that_name_other_nodes(tmp_path):
    one, two, three = (f"127.0.0.1:{port}" for port in free_ports(3))
    with (
        start(tmp_path / "n1", "n1", one, peers={"n2": two}) as first,
        start(tmp_path / "n2", "n2", two, peers={"n1": one, "n3": three}) as second,
    ):
        wait_for(first, "n2: node 'n2' names the nodes n1, n2, n3: in a cluster that begins")
        wait_for(second, "n1: node 'n1' names the nodes n1, n2: in a cluster that begins")


def test_a_majority_that_is_too_large(tmp_path):
    with pytest.raises(
        velocity.ConfigError,
        match="quorum_size: writes cannot wait for 2 nodes: the cluster begins with 1",
    ):
        VelocityDB(
            Config(tmp_path / "n1", cluster=ClusterConfig("n1", "127.0.0.1:9"), quorum_size=2)
        )


def test_without_the_extra(monkeypatch):
    monkeypatch.setitem(
        sys.modules, "pysyncobj", None
    )  # which Python takes for one that is not installed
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
