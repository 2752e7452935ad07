"""The protocol versions of nodes. tests/procedures has the upgrades from a real release."""

import json
import re
import socket
from contextlib import closing
from dataclasses import replace

import pytest

import velocity
from support.cluster import raft_logs
from support.cluster.clusters import Cluster
from support.native_order import ORDER, is_order
from support.waiting import DEADLINE, eventually
from velocity.py.api.methods import METHODS
from velocity.py.cluster.raft.members import Members, pack_members
from velocity.py.tools.cli import main
from velocity.py.wire.frames import PEER, FramedSocket
from velocity.py.wire.values import decoded, encoded


def test_the_majority_of_a_new_cluster_has_every_feature(tmp_path, capsys):
    cluster = Cluster(tmp_path, timeout=DEADLINE)
    with cluster.start("n1") as db, cluster.start("n2"):
        accounts = db.create_collection("accounts", consistency="strong")
        accounts.put("a", {"balance": 1})
        db.create_collection("jobs", consistency="strong")
        db.queue("jobs").configure(max_attempts=3)
        with db.transaction() as tx:
            tx.update("accounts", tx.find_one("accounts", {"balance": 1}).id, {"balance": 0})
        assert db.cluster.configure(quorum_size=2)["quorum_size"] == 2
        assert main(["cluster", "members", "--json", "--connect", cluster.addresses["n1"]]) == 0
        rows = map(json.loads, capsys.readouterr().out.splitlines())
        assert [row["protocol"] for row in rows] == [4, 4, 4]
        with cluster.start("n3") as late:
            assert late["accounts"]["a"] == {"balance": 0}
            assert late.cluster.settings()["quorum_size"] == 2
            cluster.agree()


def test_legacy_collections_get_native_values_once_all_members_have_reported(tmp_path):
    cluster = Cluster(tmp_path, timeout=DEADLINE)
    with cluster.start("n1") as db, cluster.start("n2"):
        for name, level in ("orders", "strong"), ("jobs", "strong"), ("notes", "eventual"):
            db._create_legacy(name, consistency=level)
        queue, notes = db.queue("jobs"), db["notes"]
        new = db.create_collection("new")
        new.put("a", ORDER)
        db.queue("new jobs").put(ORDER)
        with pytest.raises(velocity.ConfigError, match="during a rolling upgrade"):
            db["orders"].migrate_types({})
        for write in queue.put, notes.add:
            with pytest.raises(velocity.SchemaError, match="stores no decimals"):
                write(ORDER)
        with cluster.start("n3") as late:
            eventually(lambda: {each.protocol for each in db.cluster.members()} == {5})
            new.put("b", {})  # it is applied after that configuration
            assert db["orders"].migrate_types({}).native_types
            queue.put(ORDER)
            with pytest.raises(velocity.SchemaError, match="stores no decimals"):
                notes.put("a", ORDER)
            assert is_order(late.queue("jobs").claim().body) and is_order(late["new"]["a"])
            cluster.agree()
            assert "Upgrade node 'n2'" in refusal_of(cluster, [1, 4])


def refusal_of(cluster, speaks):
    """Return the answer of n1 to the handshake of a node with these protocol versions."""
    about = {"address": cluster.addresses["n2"], "speaks": speaks}
    host, port = cluster.addresses["n1"].split(":")
    with closing(FramedSocket(socket.create_connection((host, port), DEADLINE))) as link:
        link.send(0, PEER, encoded({"from": "n2", "to": "n1", "cluster": 0, "about": about}))
        return decoded(link.receive().payload)["refused"]


@pytest.mark.parametrize(
    ("speaks", "refusal"),
    [
        ([1, 1], "before 0.4.0.* Stop all nodes, upgrade them, and start them again"),
        ([1, 3], "before 0.4.0.* Stop all nodes, upgrade them, and start them again"),
        ([6, 7], "requires cluster protocol version 6.* Upgrade node 'n1'"),
    ],
)
def test_a_node_of_another_protocol_is_refused_in_the_handshake(tmp_path, speaks, refusal):
    cluster = Cluster(tmp_path, 2)
    with cluster.start("n1"):
        assert re.search(refusal, refusal_of(cluster, speaks))


def test_a_node_does_not_start_on_the_log_of_a_newer_protocol(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        pass
    raft_logs.append(tmp_path / "n1", pack_members(Members(("n1",), version=6)))
    with pytest.raises(velocity.ConfigError, match="uses protocol version 6, but this release"):
        cluster.start("n1")


def test_method_of_a_newer_release_is_rejected_or_stops_the_node(tmp_path):
    """A node rejects an unknown method.

    If it finds one in the Raft log it stops, because other nodes have applied it.
    """
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong").put("a", {})
        with velocity.connect(cluster.addresses["n1"]) as client:
            with pytest.raises(
                velocity.QueryError, match="does not support the method 'put_better'"
            ):
                newer = replace(METHODS["put"], wire="put_better")
                client._backend.send(newer, client["jobs"], ("a", {"n": 1}), {})
            assert client["jobs"].put("a", {}) == 2
        with pytest.raises(
            velocity.DatabaseClosedError,
            match="'put_better', which only a newer release supports. Upgrade this node",
        ):
            one._backend.node.write(
                encoded({"method": "put_better", "collection": ["jobs", 1], "args": ["a", {}]}), 60
            )
        assert not one.health().ok and "has stopped" in one.health().checks["cluster"]
        with pytest.raises(velocity.UnavailableError) as error:
            one["jobs"].put("b", {})
        assert error.value.outcome == "not-applied"
        # The node closes its port, so that clients fail over to other nodes.
        with pytest.raises(velocity.UnavailableError, match="cannot connect to a server"):
            eventually(lambda: velocity.connect(cluster.addresses["n1"], timeout=0.1).close())
