"""Replication lag in health checks, metrics and reads."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

pytest.importorskip("prometheus_client")

import velocity  # noqa: E402
from support.cluster.clusters import Cluster  # noqa: E402
from support.console import console, fetch  # noqa: E402
from support.pauses import paused_raft
from support.waiting import DEADLINE, eventually  # noqa: E402
from velocity.py.client.remote import RemoteCollection  # noqa: E402
from velocity.py.cluster.node import peers  # noqa: E402
from velocity.py.monitoring import alerts  # noqa: E402


def test_dead_member_is_reported_with_its_lag(tmp_path, monkeypatch):
    monkeypatch.setattr(alerts, "LAG", 1.0)
    monkeypatch.setattr(peers, "DEAD_AFTER", 1.0)
    with Cluster(tmp_path) as cluster:
        leader = eventually(lambda: cluster.nodes["n1"].cluster.leader())
        jobs = cluster.nodes[leader].create_collection("jobs", consistency="strong")
        away = next(name for name in cluster.nodes if name != leader)
        cluster.stop(away)
        jobs.put("a", {})

        def texts():
            return " ".join(db.health().checks["cluster"] for db in cluster.nodes.values())

        eventually(lambda: texts().count(f"warning: {away} is dead (Connection refused)") == 2)
        eventually(lambda: re.search(r" and is \d+ seconds behind", texts()))  # on the leader
        assert all(db.health().ok for db in cluster.nodes.values())
        leads = next(db for name, db in cluster.nodes.items() if name not in db.cluster.lags())
        with console(leads) as page:
            shown = {each["node_id"]: each for each in fetch(page.url, "cluster")}
        assert set(shown) == {"n1", "n2", "n3"} and shown[away]["lag"] > 1
        assert [each["role"] for each in shown.values()].count("leader") == 1
        cluster.start(away)
        eventually(
            lambda: all(
                db.health().checks["cluster"].startswith("ok") for db in cluster.nodes.values()
            )
        )


def test_follower_reports_its_lag_and_clock_skew(tmp_path, monkeypatch):
    """All nodes share one clock here, so the test lowers the alert thresholds."""
    with Cluster(tmp_path) as cluster:
        leader = eventually(lambda: cluster.nodes["n1"].cluster.leader())
        cluster.nodes[leader].create_collection("jobs", consistency="strong")
        name, follower = next(each for each in cluster.nodes.items() if each[0] != leader)
        eventually(
            lambda: follower.cluster.lags().get(name, 9) < 1 and 0 < follower.stats().lag < 1
        )
        ahead = eventually(
            lambda: (
                (offsets := follower._backend.node.peers.clock_offsets())
                and len(offsets) == 2
                and offsets
            )
        )
        assert all(-1 < by <= 0 for by in ahead.values())
        assert follower.health().checks["clock"] == "ok"
        with velocity.connect(cluster.addresses[name]) as client:
            eventually(lambda: client.stats().collections == 1 and 0 < client.stats().lag < 1)
            metrics = {each.name: each.samples for each in follower.metrics().collect()}
        assert metrics["velocity_clients"][0].value == 1 <= metrics["velocity_term"][0].value
        leads = {each.labels["node"]: each.value for each in metrics["velocity_member_is_leader"]}
        assert leads == {each: each == leader for each in ("n1", "n2", "n3")}
        assert [each.labels["node"] for each in metrics["velocity_member_lag_seconds"]] == [name]
        monkeypatch.setattr(alerts, "LAG", 0.0)
        monkeypatch.setattr(alerts, "CLOCK_SKEW", 0.0)
        checks = follower.health().checks
        assert f"{name} is 0 seconds behind" in checks["cluster"]
        assert checks["clock"].startswith("warning: clock skew relative to this node: n")


def test_weaker_read_reports_its_staleness(tmp_path):
    with Cluster(tmp_path, 2) as cluster:
        leader = eventually(lambda: cluster.nodes["n1"].cluster.leader())
        name, follower = next(each for each in cluster.nodes.items() if each[0] != leader)
        follower.create_collection("jobs", consistency="strong").put_many(
            {"a": {"n": [1]}, "b": {}}.items()
        )
        newest = follower["jobs"]["a"]
        assert newest.staleness == follower["jobs"].find().staleness == 0
        with velocity.connect(cluster.addresses[name]) as client:
            handles = follower["jobs"], client["jobs"]
            cluster.stop(leader)
            lag = eventually(lambda: (seconds := follower.stats().lag) > 0.2 and seconds)
            for jobs in handles:
                one, default = jobs.get("a", consistency="local"), [newest]
                assert (one.fields, one.version, one.modified) == (
                    newest.fields,
                    1,
                    newest.modified,
                )
                many, none = jobs.get_many(["a", "x"], consistency="eventual")
                results = [
                    jobs.find(filter, limit=1, consistency="local") for filter in ({}, {"n": 2})
                ]
                assert min(each.staleness for each in (one, many, *results, results[0][0])) >= lag
                assert none is None and jobs.get("x", default, consistency="local") is default


def test_a_client_watches_a_collection_that_its_node_has_not_applied_yet(tmp_path):
    """As after a failover: the client's handle came from another node."""
    with Cluster(tmp_path) as cluster, ThreadPoolExecutor(1) as pool:
        leader = eventually(lambda: cluster.nodes["n1"].cluster.leader())
        name = next(name for name in cluster.nodes if name != leader)
        follower = cluster.nodes[name]._backend.node
        with velocity.connect(cluster.addresses[name], timeout=DEADLINE) as client:
            with paused_raft(follower):
                jobs = cluster.nodes[leader].create_collection("jobs", consistency="strong")
                opening = pool.submit(RemoteCollection(client._backend, "jobs", jobs._number).watch)
                eventually(follower.reads.calls)
            with opening.result(DEADLINE) as watch:
                jobs.put("a", {})
                assert watch.next(DEADLINE).id == "a"
