"""Nodes join, leave and are replaced while the cluster stays available."""

import asyncio
import threading

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.waiting import eventually, join, run_async
from velocity import ClusterConfig, Config, VelocityDB


def roles(db):
    return {
        member.node_id: member.role for member in db.cluster.members() if member.state != "left"
    }


def test_nodes_join_and_leave_under_load(tmp_path):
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
        two.cluster.remove_node(leaves)  # the learner takes its voter slot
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
        if leader != "n2":  # it transfers the leadership before it leaves
            cluster.nodes[leader].cluster.leave()
            assert leader not in roles(two)
        stop.set()
        join(thread)
        assert two["counts"]["c"]["n"] == len(steps)
        left = leaves if leader == "n2" else leader
        cluster.stop(left)
        with pytest.raises(velocity.ConfigError, match=f"'{left}', which has left its cluster"):
            cluster.start(left)


@pytest.mark.slow
def test_node_rejoins_after_all_its_known_peers_were_replaced(tmp_path):
    with Cluster(tmp_path, timeout=60) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong").put("a", {})
        # Wait until n3 has the cluster id.
        eventually(lambda: cluster.nodes["n3"]._backend.node.replica.members.cluster)
        cluster.agree()
        cluster.stop("n3")
        for new in ("n4", "n5"):
            cluster.join(new, "n1")
        four = cluster.nodes["n4"]
        for old, new in (("n1", "n4"), ("n2", "n5")):
            eventually(lambda new=new: roles(four)[new] != "learner")
            four.cluster.remove_node(old)
            cluster.stop(old)
        assert cluster.start("n3")["jobs"]["a"].version == 1  # it was down during the changes
        # The Raft log starts with members that have since been removed.
        assert cluster.join("n6", "n4")["jobs"]["a"].version == 1
        cluster.agree()


def test_invalid_membership_changes_are_rejected(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.nodes["n1"]
        with pytest.raises(velocity.ConfigError, match="'n1': it is the only voter"):
            one.cluster.leave()
        with pytest.raises(velocity.NotFoundError, match="node 'n9' is not a member"):
            one.cluster.remove_node("n9")
        with pytest.raises(velocity.ConfigError, match="a node id must be .* got 'a b'"):
            one.cluster.add_node("a b", "127.0.0.1:9")
        with pytest.raises(velocity.ConfigError, match="'n1' is already a member at"):
            one.cluster.add_node("n1", "127.0.0.1:9")
        with pytest.raises(velocity.ConfigError, match="'n1' is already a member at"):
            other = ClusterConfig("n1", "127.0.0.1:9", join=cluster.addresses["n1"])
            VelocityDB(Config(tmp_path / "n1b", cluster=other))
        with VelocityDB(Config(tmp_path / "n1b")) as db:  # the failed join left no trace
            db.create_collection("c").put("a", {})
        with pytest.raises(velocity.ConfigError, match="belongs to node 'n1', not to 'n7'"):
            cluster.stop("n1")
            VelocityDB(
                Config(tmp_path / "n1", cluster=ClusterConfig("n7", cluster.addresses["n1"]))
            )
        alone = ClusterConfig("n8", "127.0.0.1:9", join=cluster.addresses["n1"])
        with pytest.raises(velocity.UnavailableError, match="cannot connect to a server"):
            VelocityDB(Config(tmp_path / "n8", cluster=alone, timeout=0.1))
        assert not (tmp_path / "n8" / "journal").exists()


def test_membership_changes_with_asyncio(tmp_path):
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


def test_standalone_database_has_no_cluster(tmp_path):
    with VelocityDB() as db, pytest.raises(velocity.ConfigError, match="not part of a cluster"):
        _ = db.cluster


def test_add_node_succeeds_if_the_majority_is_lost_afterwards(tmp_path):
    """The majority is lost right after the change is committed."""
    with Cluster(tmp_path, 2) as cluster:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        follower = next(db for name, db in cluster.nodes.items() if name != leader)
        change_membership = follower._backend.node.change_membership

        def change_and_stop_leader(*what):
            change_membership(*what)
            cluster.stop(leader)

        follower._backend.node.change_membership = change_and_stop_leader
        follower.cluster.add_node("n3", f"127.0.0.1:{free_ports(1)[0]}")
        assert "n3" in roles(follower)
