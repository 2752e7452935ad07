"""A node's errors name the node, the cause, the outcome of the request and the remedy."""

from contextlib import closing

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.waiting import DEADLINE
from velocity import ClusterConfig, Config, VelocityDB
from velocity.py.client.connection import connected_to
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import CALL, ERROR, FramedSocket


def test_a_request_without_a_leader_reports_that_it_had_no_effect(tmp_path):
    mine, other = (f"127.0.0.1:{port}" for port in free_ports(2))
    cluster = ClusterConfig("n1", mine, peers={"n2": other})
    with VelocityDB(Config(tmp_path, cluster=cluster, timeout=0.2)) as db:
        with pytest.raises(velocity.UnavailableError) as caught:
            db.create_collection("jobs", consistency="strong")
        check = db.health().checks["cluster"]
    assert caught.value.outcome == "not-applied"
    assert str(caught.value).endswith(". The request had no effect")
    for text in (str(caught.value), check):
        assert text.startswith("node 'n1': the cluster has no leader (no connection to n2: ")
        assert "A majority of the voters (n1, n2) must be running" in text
    assert "request" not in check


def test_an_unconfirmed_membership_change_reports_an_unknown_outcome(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        node = cluster.nodes["n1"]._backend.node
        cluster.stop("n2")
        with pytest.raises(velocity.UnavailableError, match="outcome is unknown") as caught:
            node.change_membership("remove", "n2", {}, timeout=0.0)
    assert caught.value.outcome == "unknown"


def test_a_misspelt_output_collection_gets_a_suggestion(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        events = db.create_collection("events", consistency="eventual")
        db.create_collection("totals", consistency="eventual")
        with pytest.raises(velocity.ConsistencyError, match=r"Did you mean 'totals'\?"):
            list(events.aggregate([{"$out": "totlas"}]))


def test_a_rejected_connection_is_logged_with_its_address(tmp_path, caplog):
    with Cluster(tmp_path, 1) as cluster:
        address = address_of(cluster.addresses["n1"])
        with closing(FramedSocket(connected_to(address, DEADLINE))) as channel:
            port = channel.socket.getsockname()[1]
            channel.send(1, CALL, b"")
            assert channel.receive().kind == ERROR
    assert f"client 127.0.0.1:{port}: connection closed: missing handshake" in caplog.text
