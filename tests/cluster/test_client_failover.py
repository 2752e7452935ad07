"""A client with several addresses leaves a node that cannot serve, and stays with its cluster."""

import asyncio
import contextlib
import socket
import time

import pytest

import velocity
import velocity.aio
from support.cluster.clusters import Cluster
from support.cluster.nodes import Nodes
from support.waiting import DEADLINE, eventually, run_async
from velocity import ConfigError, UnavailableError

pytestmark = pytest.mark.unsampled


def test_calls_at_a_removed_node_continue_on_another(tmp_path):
    calls = {
        "put": lambda db, jobs: jobs.put("b", {}) == 1,
        "get": lambda db, jobs: jobs.get("a")["n"] == 0,
        "update": lambda db, jobs: jobs.update_where({"n": 0}, {"$inc": {"m": 1}}) == 1,
        "scan": lambda db, jobs: [each.id for each in jobs.scan()] == ["a", "b"],
        "cluster": lambda db, jobs: db.cluster.remove_node("gone") is None,
    }

    async def in_tasks(addresses, remove):
        async with velocity.aio.connect(*addresses, timeout=DEADLINE) as db:
            counters = await db.create_collection("counters", consistency="strong")
            await counters.put("a", {"n": 0})
            await counters.put("a", {"n": 0})
            await asyncio.to_thread(remove)
            await asyncio.gather(*(counters.update("a", {"$inc": {"n": 1}}) for _ in range(50)))
            assert (await counters.get("a"))["n"] == 50

    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster, contextlib.ExitStack() as stack:
        first, gone = cluster.nodes["n1"], cluster.join("gone", "n1")
        first.create_collection("jobs", consistency="strong").put("a", {"n": 0})
        addresses = cluster.addresses["gone"], cluster.addresses["n1"]
        clients = {}
        for name in (*calls, "leave"):
            db = stack.enter_context(velocity.connect(*addresses, timeout=DEADLINE))
            clients[name] = db, db["jobs"]

        def remove():
            first.cluster.remove_node("gone")
            eventually(lambda: gone._backend.node.left)

        run_async(in_tasks(addresses, remove))
        assert {name for name, call in calls.items() if not call(*clients[name])} == set()
        assert first["jobs"]["a"]["m"] == 1
        with pytest.raises(UnavailableError, match="'gone' has left"):
            clients["leave"][0].cluster.leave()


@pytest.mark.slow
def test_clients_and_watches_leave_a_partitioned_node(tmp_path):
    with Nodes(tmp_path) as nodes, contextlib.ExitStack() as stack:
        nodes.start_all()
        majority = stack.enter_context(velocity.connect(nodes.address("n1"), timeout=DEADLINE))
        eventually(lambda: all(each.role != "learner" for each in majority.cluster.members()))
        jobs = majority.create_collection("jobs", consistency="strong")
        jobs.put("a", {"n": 0})
        addresses = [nodes.address(name) for name in ("n3", "n2", "n1")]
        writer, reader, watcher, poller = (
            stack.enter_context(velocity.connect(*addresses, timeout=3)) for _ in range(4)
        )
        written, read = writer["jobs"], reader["jobs"]
        watch = stack.enter_context(watcher["jobs"].watch())
        nodes.links.isolate("n3")
        with pytest.raises(UnavailableError) as failed:  # it was forwarded to the leader
            written.update("a", {"$inc": {"n": 1}})
        assert failed.value.outcome == "unknown"
        assert written.get("a")["n"] == 0
        with contextlib.suppress(UnavailableError):
            read.get("a")
        assert read.get("a")["n"] == 0
        jobs.put("b", {})
        assert watch.next(DEADLINE).id == "b"
        eventually(lambda: poller.cluster.leader() is None)
        eventually(lambda: poller.cluster.leader() in ("n1", "n2"))


def test_addresses_of_different_clusters_are_rejected(tmp_path):
    with (
        Cluster(tmp_path / "a", 1) as a,
        Cluster(tmp_path / "b", 1) as b,
        velocity.open() as db,
        velocity.serve(db, "127.0.0.1:0") as standalone,
    ):
        ids = [str(cluster_id(each)) for each in (a, b)]
        ours, theirs = a.addresses["n1"], b.addresses["n1"]
        with pytest.raises(ConfigError, match=f"{ours} .* {ids[0]} and {theirs} .* {ids[1]}"):
            velocity.connect(ours, theirs)
        with pytest.raises(ConfigError, match="is a standalone server"):
            velocity.connect(*standalone.addresses, ours)


def cluster_id(cluster):
    node = cluster.nodes["n1"]
    return eventually(lambda: node.cluster._ask("number"))


def test_a_client_does_not_follow_its_address_to_another_database(tmp_path):
    with Cluster(tmp_path / "old", 1) as cluster:
        address, old = cluster.addresses["n1"], cluster_id(cluster)
        with velocity.connect(address, timeout=DEADLINE) as client:
            cluster.stop("n1")
            with velocity.open() as db, velocity.serve(db, address):
                with pytest.raises(UnavailableError, match=f"standalone server.* cluster {old}"):
                    client.create_collection("locks")
            cluster.directory = tmp_path / "wiped"
            cluster.start("n1")
            with pytest.raises(UnavailableError, match=f"{cluster_id(cluster)}.* {old}") as failed:
                client.create_collection("locks")
            assert failed.value.outcome == "not-applied"
            cluster.stop("n1")
            cluster.directory = tmp_path / "old"
            cluster.start("n1")
            assert client.list_collections() == []


def test_connect_does_not_wait_for_a_silent_address(tmp_path):
    with Cluster(tmp_path, 1) as cluster, socket.create_server(("127.0.0.1", 0)) as silent:
        addresses = f"127.0.0.1:{silent.getsockname()[1]}", cluster.addresses["n1"]
        start = time.monotonic()
        with velocity.connect(*addresses, timeout=DEADLINE) as client:
            assert client.list_collections() == []
        assert time.monotonic() - start < DEADLINE / 4
