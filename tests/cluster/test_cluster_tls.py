"""A cluster with TLS: batching, and the names that a node's certificate must have."""

import asyncio
from dataclasses import replace

import pytest

import velocity.aio
from support.certificates import Authority
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE, eventually, run_async

pytestmark = [pytest.mark.unsampled, pytest.mark.usefixtures("tls_mode")]


class SecureCluster(Cluster):
    def __init__(self, directory, count, authority):
        super().__init__(directory, count, timeout=DEADLINE)
        self.authority = authority

    def config(self, name):
        config = super().config(name)
        return replace(config, cluster=replace(config.cluster, tls=self.authority.tls(name)))


def test_tasks_share_a_connection_and_log_entries(tmp_path):
    authority = Authority(tmp_path / "certs", "n1", "app")
    authority.sign("n2", common_name=False, dns_names=["n2"])

    async def write(address):
        tls = authority.tls("app")
        async with velocity.aio.connect(address, tls=tls, timeout=DEADLINE) as db:
            jobs = await db.create_collection("jobs", consistency="strong")
            await jobs.put("large", {"data": bytes(3_000_000)})
            await asyncio.gather(*(jobs.put(str(n), {"n": n}) for n in range(400)))
            found = await asyncio.gather(*(jobs.get(str(n)) for n in range(400)))
            assert [each["n"] for each in found] == list(range(400))
            assert cluster.nodes["n1"]._backend.server.clients <= 3

    with SecureCluster(tmp_path, 2, authority) as cluster:
        run_async(write(cluster.addresses["n1"]))
        assert sum(name == "jobs" for name, _ in cluster.agree()) == 401
        assert cluster.nodes["n2"]._backend.node.replica.applied[0] < 200


@pytest.mark.parametrize(
    ("common_name", "dns_names", "shown"),
    [(False, ["app.example"], "'app.example'"), (False, [], "no name"), (True, ["n2"], "'app'")],
)
def test_a_certificate_is_rejected_until_it_names_the_node(tmp_path, common_name, dns_names, shown):
    authority = Authority(tmp_path / "certs", "n1")
    wrong = authority.sign("app", common_name=common_name, dns_names=dns_names)
    wrong.cert.rename(authority.tls("n2").cert)
    wrong.key.rename(authority.tls("n2").key)
    cluster = SecureCluster(tmp_path, 2, authority)
    with cluster.start("n1") as n1, cluster.start("n2") as n2:

        def errors():
            return [each.error or "" for db in (n1, n2) for each in db.cluster.members()]

        eventually(lambda: sum(f"must be its node id, got {shown}" in e for e in errors()) == 2)
        assert n1.cluster.leader() is None
        authority.sign("n2")
        eventually(lambda: not any(errors()))
