"""Nodes come, leave and are replaced, while the others go on."""

from __future__ import annotations

import asyncio
import threading

import pytest

pytest.importorskip("pysyncobj")

import velocity  # noqa: E402
from support.cluster.clusters import Cluster, free_ports  # noqa: E402
from support.waiting import eventually, join, run_async  # noqa: E402
from velocity import ClusterConfig, Config, VelocityDB  # noqa: E402


def roles(db):
    return {
        member.node_id: member.role for member in db.cluster.members() if member.state != "left"
    }


def test_nodes_come_and_go_under_load(tmp_path):
    with Cluster(tmp_path, timeout=60) as cluster:
        one, two, three = cluster.nodes.values()
        counts = one.create_collection("counts", consistency="strong")
        counts.put("c", {"n": 0})
        stop, steps = threading.Event(), []

        def count():
            while not stop.is_set():
                steps.append(two["counts"].update("c", {"$inc": {"n": 1}}))

        thread = threading.Thread(target=count)
        thread.start()
        seen = []
        two.cluster.on_change(seen.append)
        four = cluster.join("n4", "n3", metadata={"rack": 4})
        assert four["counts"]["c"]["n"] > 0
        assert "n4" in roles(four)
        eventually(
            lambda: any(member.node_id == "n4" and member.state == "alive" for member in seen)
        )
        assert {member.metadata.get("rack") for member in two.cluster.members()} == {None, 4}

        leaves = next(name for name in ("n1", "n3") if name != two.cluster.leader())
        two.cluster.remove_node(leaves)  # the learner takes its seat
        eventually(lambda: roles(two).get("n4") == "voter")
        assert leaves not in roles(two)
        eventually(
            lambda: any((member.node_id, member.state) == (leaves, "left") for member in seen)
        )
        with pytest.raises(
            velocity.UnavailableError, match=f"node '{leaves}' has left its cluster"
        ):
            eventually(lambda: cluster.nodes[leaves]["counts"].put("x", {}) is None)
        assert cluster.nodes[leaves]["counts"].get("c", consistency="local")["n"] > 0

        leader = eventually(two.cluster.leader)
        if leader != "n2":  # it hands over before it goes
            cluster.nodes[leader].cluster.leave()
            assert leader not in roles(two)
        stop.set()
        join(thread)
        assert two["counts"]["c"]["n"] == len(steps)
        left = leaves if leader == "n2" else leader
        cluster.stop(left)
        with pytest.raises(velocity.ConfigError, match=f"'{left}', which has left its cluster"):
            cluster.start(left)


def test_all_that_a_node_knew_have_gone(tmp_path):
    with Cluster(tmp_path, timeout=60) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong").put("a", {})
        eventually(
            lambda: cluster.nodes["n3"]._backend.node.replica.members.cluster
        )  # it knows which one it is of
        cluster.agree()
        cluster.stop("n3")
        for new in ("n4", "n5"):
            cluster.join(new, "n1")
        four = cluster.nodes["n4"]
        for old, new in (("n1", "n4"), ("n2", "n5")):
            eventually(lambda new=new: roles(four)[new] != "learner")
            four.cluster.remove_node(old)
            cluster.stop(old)
        assert cluster.start("n3")["jobs"]["a"].version == 1  # it was away
        assert (
            cluster.join("n6", "n4")["jobs"]["a"].version == 1
        )  # the log begins with those who have gone
        cluster.agree()


def test_what_is_no_way_to_join(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.nodes["n1"]
        with pytest.raises(velocity.ConfigError, match="'n1' is the only one that votes"):
            one.cluster.leave()
        with pytest.raises(velocity.NotFoundError, match="there is no node 'n9'"):
            one.cluster.remove_node("n9")
        with pytest.raises(velocity.ConfigError, match="no name of a node"):
            one.cluster.add_node("a b", "127.0.0.1:9")
        with pytest.raises(velocity.ConfigError, match="'n1' is in the cluster already, at"):
            one.cluster.add_node("n1", "127.0.0.1:9")
        with pytest.raises(velocity.ConfigError, match="'n1' is in the cluster already, at"):
            other = ClusterConfig("n1", "127.0.0.1:9", join=cluster.addresses["n1"])
            VelocityDB(Config(tmp_path / "n1b", cluster=other))
        with VelocityDB(Config(tmp_path / "n1b")) as db:  # it is as if nothing had happened
            db.create_collection("c").put("a", {})
        with pytest.raises(velocity.ConfigError, match="belongs to node 'n1', not to 'n7'"):
            cluster.stop("n1")
            VelocityDB(
                Config(tmp_path / "n1", cluster=ClusterConfig("n7", cluster.addresses["n1"]))
            )
        alone = ClusterConfig("n8", "127.0.0.1:9", join=cluster.addresses["n1"])
        with pytest.raises(velocity.UnavailableError, match="no server answers"):
            VelocityDB(Config(tmp_path / "n8", cluster=alone, timeout=0.1))
        assert not (tmp_path / "n8" / "journal").exists()


def test_with_asyncio(tmp_path):
    async def main(address):
        async with velocity.aio.connect(address) as db:
            changed = asyncio.Queue()
            await db.cluster.on_change(changed.put_nowait)
            await db.cluster.add_node("n2", "127.0.0.1:9")
            assert (await changed.get()).node_id == "n2"
            await db.cluster.remove_node("n2")
            assert [member.state for member in await db.cluster.members()] == ["alive", "left"]
            assert await db.cluster.leader() == "n1"
            assert await db.cluster.lags() == {}

    with Cluster(tmp_path, 1) as cluster:
        run_async(main(cluster.addresses["n1"]))


def test_a_plain_database_has_no_cluster(tmp_path):
    with VelocityDB() as db, pytest.raises(velocity.ConfigError, match="no node of a cluster"):
        _ = db.cluster


def test_a_node_that_was_added_is_not_told_otherwise(tmp_path):
    """The majority is lost just after it has agreed."""
    with Cluster(tmp_path, 2) as cluster:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        asked = next(db for name, db in cluster.nodes.items() if name != leader)
        agree = asked._backend.node.change_membership

        def agree_and_lose(*what):
            agree(*what)
            cluster.stop(leader)

        asked._backend.node.change_membership = agree_and_lose
        asked.cluster.add_node("n3", f"127.0.0.1:{free_ports(1)[0]}")
        assert "n3" in roles(asked)
