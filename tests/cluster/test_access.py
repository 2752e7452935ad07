"""A cluster with grants: nodes join, roles hold, and a client cannot pose as a node."""

import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.access import GRANTS, issue_certificates
from support.cluster.clusters import free_ports
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation, ClusterConfig, Grant, PermissionDeniedError
from velocity.py.server import clients
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import PEER, FramedSocket
from velocity.py.wire.tickets import ticket_for
from velocity.py.wire.values import decoded, encoded

ACCESS = [*GRANTS, Grant("admin", ["n*"]), Grant("read-write", ["app"])]


class SecuredCluster(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.tls = issue_certificates(directory / "tls", "n1", "n2", "app")
        self.addresses = {
            name: f"127.0.0.1:{port}" for name, port in zip(self.tls, free_ports(3), strict=True)
        }

    def start(self, name, access=ACCESS, **settings):
        cluster = ClusterConfig(name, self.addresses[name], tls=self.tls[name], **settings)
        return self.enter_context(
            velocity.open(self.directory / name, cluster=cluster, access=access, timeout=DEADLINE)
        )

    def connect(self, token=None, node="n1", timeout=DEADLINE):
        return self.enter_context(
            velocity.connect(
                self.addresses[node], tls=self.tls["app"], token=token, timeout=timeout
            )
        )


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with SecuredCluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster.n1 = cluster.start("n1")
        for name in ("jobs", "reports"):
            cluster.n1.create_collection(name, consistency="strong").put("a", {"of": name})
        cluster.start("n2", join=cluster.addresses["n1"])
        yield cluster


@pytest.mark.slow
def test_settling_requires_a_writer_of_any_collection(cluster):
    cluster.connect("reporter").cluster.settle(ticket_for(1))
    with pytest.raises(PermissionDeniedError, match="settle requires the role 'read-write'"):
        cluster.connect("read-only").cluster.settle(ticket_for(1))


@pytest.mark.slow
@pytest.mark.parametrize("node", ["n1", "n2"])
def test_limited_clients_multiplex_within_their_roles(cluster, node):
    client = cluster.connect("reporter", node)
    jobs, reports = client["jobs"], client["reports"]

    def work(n):
        assert reports.put(f"{node}-{n}", {}) == 1
        assert jobs.get("a")["of"] == "jobs"
        with pytest.raises(PermissionDeniedError):
            jobs.put("a", {})

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(work, range(48)))
    assert client._backend.multiplexer._shared is not None
    assert cluster.n1["jobs"]["a"].version == 1


def test_only_an_admin_changes_the_cluster(cluster):
    for client in (cluster.connect(), cluster.connect("admin jobs")):
        assert [each.node_id for each in client.cluster.members()] == ["n1", "n2"]
        assert client.cluster.leader() in ("n1", "n2")
        for operation in ("add", "remove", "leave", "check", "resync", "transfer", "unknown"):
            with pytest.raises(PermissionDeniedError, match="requires the role 'admin'"):
                client.cluster._ask(operation, "n2")
    with pytest.raises(velocity.NotFoundError, match="not a member"):
        cluster.connect("admin").cluster.remove_node("n3")


def test_internal_collections_require_an_admin(cluster):
    client = cluster.connect()
    operations = [BatchOperation("delete", name, "members") for name in ("jobs", ".replica")]
    for call in (
        lambda: client.batch(operations),
        lambda: client["jobs"].aggregate([{"$unionWith": ".replica"}]),
        lambda: client["jobs"].aggregate([{"$out": ".replica"}]),
        lambda: client.drop_collection(".replica"),
        lambda: client._backend.call("expire"),
    ):
        with pytest.raises(PermissionDeniedError, match="requires the role 'admin'"):
            call()


def test_a_client_certificate_cannot_act_as_a_node(cluster):
    with pytest.raises(PermissionDeniedError):
        cluster.start("app", [Grant("admin", ["*"])], join=cluster.addresses["n1"])
    address = address_of(cluster.addresses["n1"])
    with socket.create_connection((address.host, address.port), DEADLINE) as plain:
        secured = cluster.tls["app"].for_client().wrap_socket(plain, server_hostname=address.host)
        channel = FramedSocket(secured)
        hello = cluster.n1._backend.node.peers.hello()
        channel.send(0, PEER, encoded({**hello, "from": "app", "to": "n1"}))
        assert "not granted to app" in decoded(channel.receive().payload)["refused"]
    assert [each.node_id for each in cluster.n1.cluster.members()] == ["n1", "n2"]


@pytest.mark.slow
def test_links_in_both_directions_follow_the_grants(tmp_path):
    with SecuredCluster(tmp_path) as cluster:
        n1 = cluster.start("n1")
        jobs = n1.create_collection("jobs", consistency="strong")
        n2 = cluster.start("n2", join=cluster.addresses["n1"])
        with pytest.raises(velocity.ConfigError, match="certificate of each node"):
            velocity.set_access(n1, GRANTS)
        velocity.set_access(n1, [Grant("admin", ["n1"])])
        eventually(lambda: "not granted to n2" in n1.cluster.members()[1].error)
        eventually(lambda: "not granted to n2" in n2.cluster.members()[0].error)
        velocity.set_access(n1, ACCESS)
        jobs.put("a", {})
        assert "a" in n2["jobs"]


def test_nodes_connect_when_clients_have_used_up_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(clients, "CLIENTS_MAX", 1)
    with SecuredCluster(tmp_path) as cluster:
        n1 = cluster.start("n1", peers={"n2": cluster.addresses["n2"]})
        cluster.connect()
        with pytest.raises(velocity.UnavailableError, match="limit of 1 connection"):
            cluster.connect(timeout=1)
        cluster.start("n2", peers={"n1": cluster.addresses["n1"]})
        assert n1.create_collection("jobs", consistency="strong").put("a", {}) == 1
