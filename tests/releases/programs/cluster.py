"""Three nodes in one process: consistency levels, clients, membership changes and a minority."""

import asyncio
import socket
import sys
import time
from importlib.util import find_spec

import velocity
from velocity import ClusterConfig, Config, Member, VelocityDB

if find_spec("pysyncobj") is None:
    print("not checked, pysyncobj is not installed: clusters")
    sys.exit()
holders = []


def free_address():
    """Reserve a port. On Linux, a server can listen on a port that another socket has bound."""
    holders.append(holder := socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    address = f"127.0.0.1:{holder.getsockname()[1]}"
    if sys.platform != "linux":
        holder.close()
    return address


def until(holds):
    end = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < end
        time.sleep(0.05)


def refused(error, call, *arguments, **settings):
    try:
        call(*arguments, **settings)
    except error as found:
        return found
    raise AssertionError(f"no {error.__name__}")


def node(name, timeout=60):
    peers = {other: address for other, address in addresses.items() if other != name}
    cluster = ClusterConfig(
        node_id=name,
        listen=addresses[name],
        peers=peers,
        metadata={"rack": name},
        tls=None,
        insecure=False,
    )
    assert (cluster.names, cluster.listen, cluster.insecure) == (
        ("n1", "n2", "n3"),
        addresses[name],
        False,
    )
    return VelocityDB(
        Config(name, cluster=cluster, timeout=timeout, replication_factor=3, quorum_size=2)
    )


def states(db):
    return {member.node_id: member.state for member in db.cluster.members()}


addresses = {name: free_address() for name in ("n1", "n2", "n3")}
n1, n2, n3 = map(node, addresses)
for level in "strong", "quorum", "eventual", "local":
    n1.create_collection(level, consistency=level).put("one", {"n": 1})
for level in "strong", "quorum":
    assert n2[level]["one"].modified == n3[level]["one"].modified == n1[level]["one"].modified
    assert (
        n2[level].compare_and_swap("one", expected={"n": 1}, value={"n": 2}).success
        and not n3[level].compare_and_swap("one", expected={"n": 1}, value={"n": 3}).success
    )
with n3.transaction() as tx:
    tx.put("quorum", "sum", {"n": tx.get("strong", "one")["n"] + tx.get("quorum", "one")["n"]})
assert n1["quorum"]["sum"]["n"] == 4 and n1["quorum"].get("sum", consistency="local").staleness >= 0
assert "local" not in n2.list_collections()
until(lambda: "one" in n3["eventual"])
refused(
    velocity.ConsistencyError,
    n3["eventual"].compare_and_swap,
    "one",
    expected={"n": 1},
    value={"n": 2},
)

until(
    lambda: (
        [
            (each.node_id, each.address, each.state, each.metadata, each.trouble)
            for each in n2.cluster.members()
        ]
        == [(name, address, "alive", {"rack": name}, "") for name, address in addresses.items()]
    )
)
until(
    lambda: (
        sorted(each.role for each in n2.cluster.members()) == ["leader", "voter", "voter"]
        and n2.cluster.leader() in addresses
    )
)
assert (
    isinstance(n2.cluster.members()[0], Member)
    and set(n2.cluster.lags()) <= set(addresses)
    and "cluster" in n2.health().checks
)
if find_spec("prometheus_client"):
    names = {family.name for family in n2.metrics().collect()}
    assert {
        "velocity_term",
        "velocity_member_alive",
        "velocity_member_leads",
        "velocity_member_lag_seconds",
    } <= names


async def many_at_once():
    async with await velocity.aio.connect(addresses["n2"], timeout=60) as db:
        strong = await db.collection("strong")
        assert await asyncio.gather(*(strong.put(f"a{n}", {"n": n}) for n in range(50))) == [1] * 50
        assert len(await db.cluster.members()) == 3 and await db.cluster.leader() in (
            None,
            *addresses,
        )


asyncio.run(many_at_once())

heard = []
n1.cluster.on_change(callback=heard.append)
later = free_address()
n1.cluster.add_node(node_id="n4", address=later)
with velocity.open(
    "n4", cluster=ClusterConfig("n4", later, join=addresses["n1"]), timeout=60
) as n4:
    assert len(n4["strong"]) == 51
    until(lambda: any(member.node_id == "n4" for member in heard))
    n4.cluster.leave()
until(lambda: states(n1) == {"n1": "alive", "n2": "alive", "n3": "alive", "n4": "left"})
refused(velocity.NotFoundError, n1.cluster.remove_node, node_id="n5")
until(lambda: sum(each.role != "learner" for each in n1.cluster.members()) == 3)

with velocity.connect(addresses["n3"], addresses["n2"], timeout=60) as client:
    n3.close()
    assert client["strong"]["one"]["n"] == 2 and client["strong"].put("without n3", {}) == 1
assert n1.backup("n1.vdb").whole and velocity.restore("n1.vdb", "single") == 56
n2.close()
n1.close()

with node("n1", timeout=0.2) as alone:
    assert refused(velocity.UnavailableError, alone.put, "strong", "alone", {}).outcome in (
        "not-applied",
        "unknown",
    )
    assert alone["local"].put("alone", {}) == 1
with velocity.open("n1") as files:
    assert len(files["strong"]) == 52
    refused(velocity.ReadOnlyError, files["strong"].put, "x", {})
with velocity.open("single", cluster=ClusterConfig("only", free_address()), timeout=60) as first:
    assert first["strong"].put("begun anew", {}) == 1 and len(first["strong"]) == 53
