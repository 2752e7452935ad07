"""How nodes stop and resume, and what their probes, exit codes and clients show of it."""

import contextlib
import errno
import http.client
import json
import socket
import subprocess
import sys
import threading
import time

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.cluster.nodes import Nodes
from support.processes.programs import Program
from support.waiting import DEADLINE, accept, eventually
from velocity import StorageError, UnavailableError
from velocity._core import engine
from velocity.py.cluster.node import lifecycle
from velocity.py.cluster.raft.timing import Timing
from velocity.py.cluster.state.replica import _applying
from velocity.py.cluster.state.replica_backend import ReplicaConfig
from velocity.py.tools.console.server import PageServer
from velocity.py.values.clock import fixed_time
from velocity.py.wire.addresses import address_of

pytestmark = pytest.mark.unsampled

LARGE = {"data": "x" * (2 << 20)}  # more than a log has preallocated


def probe(port, path):
    """Return "ok", the reason of a failed probe, or None if nothing listens."""
    with contextlib.closing(
        http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)
    ) as connection:
        try:
            connection.request("GET", path)
        except ConnectionRefusedError:
            return None
        response = connection.getresponse()
        body = json.load(response)
    assert response.status == (200 if body["ok"] else 503)
    return body.get("reason", "ok")


@contextlib.contextmanager
def full_disk(point="allocate", number=errno.ENOSPC):
    engine.fault_set(point, 0, number)
    try:
        yield
    finally:
        engine.fault_clear()


@pytest.fixture
def nodes(tmp_path):
    """Three voters in processes. `ports` has their HTTP ports."""
    with Nodes(tmp_path) as nodes:
        nodes.ports = dict(zip(("n1", "n2", "n3"), free_ports(3)))
        for name, port in nodes.ports.items():
            nodes.start(name, None if name == "n1" else "n1", flags=["--http", f"127.0.0.1:{port}"])
        with nodes.connect() as db:
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
            db.create_collection("jobs", consistency="strong").put("a", {"n": 0})
        yield nodes


def client_at(nodes, first, timeout=DEADLINE):
    names = sorted(nodes.processes, key=lambda name: name != first)
    return velocity.connect(*map(nodes.address, names), timeout=timeout)


def test_a_closing_leader_hands_over(tmp_path, monkeypatch):
    with Cluster(tmp_path) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong")
        cluster.agree()
        leader = cluster.nodes["n1"].cluster.leader()
        with monkeypatch.context() as patch:  # a slow handover must not reach its deadline
            clock = lifecycle.steady_clock
            patch.setattr(lifecycle, "steady_clock", lambda: clock() / DEADLINE)
            cluster.stop(leader)
        # Without a handover, the others would follow it for another election timeout.
        assert any(db.cluster.leader() not in (None, leader) for db in cluster.nodes.values())


def test_a_leader_without_a_successor_does_not_wait(tmp_path):
    with Cluster(tmp_path) as cluster:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        node, others = cluster.nodes[leader]._backend.node, set(cluster.nodes) - {leader}
        for name in others:
            cluster.stop(name)
        eventually(lambda: all(map(node.transport.error_for, others)))
        start = time.monotonic()
        node.prepare_to_close()
        assert time.monotonic() - start < Timing.election_timeout


@pytest.mark.parametrize(
    "number", [errno.ENOSPC, pytest.param(errno.EDQUOT, marks=pytest.mark.slow)]
)
def test_an_embedded_node_resumes_after_a_full_disk(tmp_path, number):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        db = cluster.nodes["n1"]
        jobs = db.create_collection("jobs", consistency="strong")
        seen = db.create_collection("seen", consistency="eventual")
        jobs.put("a", {"n": 1})
        with velocity.connect(cluster.addresses["n1"]) as client, jobs.watch() as watch:
            remote = client["jobs"]
            with full_disk(number=number):
                with pytest.raises(UnavailableError, match="until its disk has free space"):
                    jobs.put("large", LARGE)
                with pytest.raises(UnavailableError, match="free space") as failed:
                    remote.put("refused", {})
                assert failed.value.outcome == "not-applied"
                assert "free space" in client.health().checks["cluster"]
                assert db.cluster.leader() is None
            eventually(lambda: db.health().ok)
            jobs.update("a", {"$inc": {"n": 1}})
            assert watch.next(DEADLINE).id == "a"
            assert remote.update("a", {"$inc": {"n": 1}}) and jobs["a"]["n"] == 3
        seen.put("b", {})
        assert any(each.name == "velocity-search" for each in threading.enumerate())
        other = cluster.join("n2", "n1")
        seen.put("c", {})
        eventually(lambda: len(other["seen"]) == 2)
        cluster.agree()


@pytest.fixture
def pair(tmp_path):
    """A client of n1, and n2. Only n2 runs in this process, so injected faults reach it alone."""
    first, second = (f"127.0.0.1:{port}" for port in free_ports(2))
    arguments = ["serve", "-d", tmp_path / "n1", "--node-id", "n1", "--listen", first]
    process = Program([sys.executable, "-m", "velocity", *arguments], stdout=subprocess.PIPE)
    try:
        assert process.stdout.readline().startswith(b"ready")
        cluster = velocity.ClusterConfig("n2", second, join=first)
        with (
            velocity.open(tmp_path / "n2", cluster=cluster, timeout=DEADLINE) as db,
            velocity.connect(first, timeout=DEADLINE) as client,
        ):
            yield client, db
    finally:
        process.kill()
        process.communicate()


@contextlib.contextmanager
def disk_fills(when):
    """Fill the disk at the first file operation for which `when(point, path, done)` is true."""

    def watch(point, path, to, done, error):
        if when(point, path, done):
            engine.fault_set("allocate", 0, errno.ENOSPC)

    engine.file_watch(watch)
    try:
        yield
    finally:
        engine.file_watch(None)
        engine.fault_clear()


@pytest.mark.slow
@pytest.mark.parametrize(("level", "part"), [("strong", "replicated"), ("eventual", "eventual")])
def test_a_node_resumes_in_the_middle_of_an_entry(pair, level, part):
    """The Raft log has space for the entry, but the engine that applies it does not."""
    client, db = pair
    jobs, size = client.create_collection("jobs", consistency=level), 512 << 10
    handle, node = db["jobs"], db._backend.node

    def is_logged(point, path, done):
        return point == "sync" and done and "/journal/" in path and node._consensus.log.size > size

    with disk_fills(is_logged):
        jobs.put("large", {"data": "x" * size})
        assert f"/n2/{part}/" in eventually(lambda: node.failure)
    eventually(lambda: db.health().ok)
    assert eventually(lambda: handle.get("large")).version == 1
    eventually(lambda: all(each.agrees for each in client.cluster.check()))


@pytest.mark.slow
def test_a_node_resumes_after_a_snapshot_has_filled_its_disk(pair, tmp_path):
    client, db = pair
    client.create_collection("jobs", consistency="strong").put("large", LARGE)
    handle, node = db["jobs"], db._backend.node
    with disk_fills(lambda point, path, done: "/replicated.new" in path):
        node.request_resync("n2", 1)
        assert "replicated.new" in eventually(lambda: node.failure)
        eventually(lambda: not list((tmp_path / "n2").glob("*.new")))
    eventually(lambda: db.health().ok)
    assert handle["large"].version == 1
    eventually(lambda: all(each.agrees for each in client.cluster.check()))


def test_a_node_closes_while_its_disk_is_full(tmp_path):
    with Cluster(tmp_path, 1, timeout=DEADLINE) as cluster:
        jobs = cluster.nodes["n1"].create_collection("jobs", consistency="strong")
        jobs.put("a", {})
        with full_disk():
            with pytest.raises(UnavailableError):
                jobs.put("large", LARGE)
            cluster.stop("n1")
        assert "a" in cluster.start("n1")["jobs"]


def test_probes_of_a_standalone_server_need_no_token(tmp_path):
    (port,) = free_ports(1)
    db = velocity.open(tmp_path, sync_writes=True)
    with PageServer(db, address_of(f"127.0.0.1:{port}"), token="secret") as page:
        jobs = db.create_collection("jobs")
        assert (probe(port, "/livez"), probe(port, "/readyz")) == ("ok", "ok")
        with full_disk(), pytest.raises(StorageError):
            try:
                jobs.put("large", LARGE)
            finally:
                assert (probe(port, "/livez"), probe(port, "/readyz")) == ("ok", "disk full")
        eventually(lambda: probe(port, "/readyz") == "ok")
        with full_disk("sync"), pytest.raises(StorageError):
            jobs.put("a", {})
        assert (probe(port, "/livez"), probe(port, "/readyz")) == ("failed", "failed")
        page.report_stopping()
        assert probe(port, "/readyz") == "stopping"
    with contextlib.suppress(StorageError):
        db.close()


def test_a_joining_node_is_live_and_stops_on_a_signal(tmp_path):
    listen, port = free_ports(2)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        arguments = ["serve", "-d", tmp_path, "--node-id", "n2", "--listen", f"127.0.0.1:{listen}"]
        arguments += ["--join", f"127.0.0.1:{silent.getsockname()[1]}"]
        arguments += ["--http", f"127.0.0.1:{port}"]
        process = Program([sys.executable, "-m", "velocity", *arguments], stdout=subprocess.DEVNULL)
        try:
            with accept(silent):
                assert (probe(port, "/livez"), probe(port, "/readyz")) == ("ok", "starting")
                process.terminate()
                assert process.wait(DEADLINE) == 0
        finally:
            process.kill()
            process.wait(DEADLINE)


def test_a_node_that_its_peers_reject_is_not_healthy(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong")
        cluster.agree()
        leader = cluster.nodes["n1"].cluster.leader()
        name = min(set(cluster.nodes) - {leader})
        db, peers = cluster.nodes[name], cluster.nodes[name]._backend.node.peers
        eventually(lambda: db.health().ok)
        peers.info["speaks"] = [98, 99]  # its next handshakes are rejected
        eventually(lambda: not db._backend.node.transport.describe_errors())
        for connection in db._backend.node.transport._connections.values():
            connection._channel.socket.shutdown(socket.SHUT_RDWR)
        eventually(
            lambda: "cluster protocol" in db.health().checks["cluster"] and not db.health().ok
        )
        assert db.cluster.leader() == leader  # it still receives heartbeats
        assert db._backend.admin.unready_reason() == "not in sync"


@pytest.mark.slow
def test_the_timeout_of_a_client_bounds_every_wait_for_a_leader(tmp_path):
    with Cluster(tmp_path, 2, timeout=10 * DEADLINE) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong").put("a", {})
        cluster.agree()
        with velocity.connect(cluster.addresses["n1"], timeout=0.3) as db:
            jobs = eventually(lambda: db["jobs"])
            cluster.stop("n2")
            eventually(lambda: cluster.nodes["n1"].cluster.leader() is None)
            calls = [
                lambda: jobs.get("a"),
                lambda: jobs.put("a", {}),
                lambda: jobs.update_where({}, {"$set": {"n": 1}}),
                lambda: jobs.watch(),
                lambda: db["missing"],
                lambda: db.list_collections(),
                lambda: db.drop_collection("missing"),
                lambda: db.backup(tmp_path / "backup"),
                lambda: db.cluster.remove_node("n2"),
            ]
            for call in calls:
                start = time.monotonic()
                with pytest.raises(UnavailableError):
                    call()
                assert time.monotonic() - start < DEADLINE


@pytest.mark.slow
def test_clients_leave_a_diverged_node(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong").put("a", {"n": 1})
        stamp = cluster.nodes["n3"]["jobs"]["a"]._stamp
        cluster.stop("n3")
        with velocity.VelocityDB(ReplicaConfig(tmp_path / "n3/replicated")) as replica:
            with _applying(replica), fixed_time(stamp + 1):
                replica["jobs"].put("a", {"n": 2})
        admin = cluster.start("n3")._backend.admin
        eventually(lambda: admin.unready_reason() == "diverged")
        assert not admin.needs_restart()
        addresses = cluster.addresses["n3"], cluster.addresses["n1"]
        with velocity.connect(*addresses, timeout=DEADLINE) as db:
            assert db["jobs"]["a"]["n"] == 1 and db["jobs"].put("b", {}) == 1


@pytest.mark.slow
def test_sigterm_transfers_the_leadership(nodes):
    leader = nodes.leader()
    with contextlib.ExitStack() as stack:
        others = [
            stack.enter_context(velocity.connect(nodes.address(name)))
            for name in nodes.processes
            if name != leader
        ]
        nodes.processes[leader].terminate()
        nodes.processes[leader].wait(DEADLINE)
        assert any(db.cluster.leader() not in (None, leader) for db in others)
    nodes.stop(leader)


@pytest.mark.slow
def test_a_partitioned_node_is_live_but_not_ready(nodes):
    port = nodes.ports["n3"]
    eventually(lambda: probe(port, "/readyz") == "ok")
    nodes.links.isolate("n3")
    eventually(lambda: probe(port, "/readyz") in ("not in sync", "no leader"))
    assert probe(port, "/livez") == "ok"


@pytest.mark.slow
def test_a_served_leader_resumes_after_a_full_disk(nodes):
    leader = nodes.leader()
    port = nodes.ports[leader]
    with client_at(nodes, leader) as db, velocity.connect(nodes.address(leader)) as pinned:
        jobs, pinned_jobs = db["jobs"], pinned["jobs"]
        nodes.disk(leader, "full")
        with pytest.raises(UnavailableError, match="free space"):
            pinned_jobs.put("large", LARGE)
        assert (probe(port, "/livez"), probe(port, "/readyz")) == ("ok", "disk full")
        jobs.put("b", {})
        assert db.cluster.leader() != leader
        nodes.disk(leader, "good")
        eventually(lambda: probe(port, "/readyz") == "ok")
        assert "b" in pinned_jobs and pinned_jobs.put("c", {}) == 1
        assert all(each.agrees for each in db.cluster.check())


@pytest.mark.slow
def test_a_failed_node_exits_and_its_clients_leave(nodes):
    with client_at(nodes, "n3") as db, client_at(nodes, "n1") as other:
        jobs = db["jobs"]
        nodes.disk("n3", "failed")
        with contextlib.suppress(UnavailableError):  # n3 may be the leader
            other["jobs"].put("b", {})
        assert nodes.processes["n3"].wait(DEADLINE) == 1
        assert jobs.get("a")["n"] == 0 and jobs.put("c", {}) == 1


@pytest.mark.slow
def test_a_removed_node_exits_and_its_clients_leave(nodes):
    with client_at(nodes, "n3") as db, velocity.connect(nodes.address("n3")) as leaving:
        jobs = db["jobs"]
        leaving.cluster.leave()
        assert nodes.processes["n3"].wait(DEADLINE) == 0
        assert jobs.put("b", {}) == 1
