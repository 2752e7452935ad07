"""Each old public name of the library still works, and equals its current name."""

import dataclasses

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.waiting import DEADLINE, eventually
from velocity import BackupReport, ClusterConfig, Member, Schema


@pytest.fixture(params=["embedded", "client"])
def through_client(request):
    return request.param == "client"


@pytest.fixture
def db(tmp_path, through_client):
    """A database with a bounded cache, so that its memory overhead is not 0."""
    with velocity.open(tmp_path / "data", storage_mode="persistent") as owner:
        owner.create_collection("users").put("ada", {"age": 36})
        if not through_client:
            yield owner
            return
        with (
            velocity.serve(owner, "127.0.0.1:0") as server,
            velocity.connect(*server.addresses, timeout=DEADLINE) as client,
        ):
            yield client


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """The leader of a one-node cluster."""
    cluster = ClusterConfig("n1", f"127.0.0.1:{free_ports(1)[0]}")
    with velocity.open(tmp_path_factory.mktemp("n1"), cluster=cluster, timeout=DEADLINE) as db:
        eventually(lambda: db.cluster.leader() == "n1")
        yield db


def metric_values(db, *names, **labels):
    registry = pytest.importorskip("prometheus_client").CollectorRegistry()
    registry.register(db.metrics())
    return [registry.get_sample_value(name, labels) for name in names]


def test_memory_overhead_in_stats(db):
    extra = db.stats().extra
    assert extra["memory_beside_cache"] == extra["memory_overhead"] > 0


def test_memory_overhead_in_metrics(db):
    old, current = metric_values(
        db, "velocity_memory_beside_cache_bytes", "velocity_memory_overhead_bytes"
    )
    assert old == current == db.stats().extra["memory_overhead"]


def test_replica_lag_in_the_health_of_a_read_only_process(tmp_path, through_client):
    with velocity.open(tmp_path) as owner, velocity.open(tmp_path, read_only=True) as reader:
        assert not {"following", "replica_lag"} & set(owner.health().checks)
        if through_client:
            with (
                velocity.serve(reader, "127.0.0.1:0") as server,
                velocity.connect(*server.addresses, timeout=DEADLINE) as client,
            ):
                checks = client.health().checks
        else:
            checks = reader.health().checks
    assert checks["following"] == checks["replica_lag"] == "ok"


def test_member_is_leader_in_metrics(node):
    names = "velocity_member_leads", "velocity_member_is_leader"
    assert metric_values(node, *names, node="n1") == [1, 1]


def test_backup_report_full(db, tmp_path):
    full = db.backup(tmp_path / "full.vdb")
    db["users"].put("bob", {"age": 40})
    incremental = db.backup(tmp_path / "incremental.vdb", since=tmp_path / "full.vdb")
    assert full.whole is full.full is True
    assert incremental.whole is incremental.full is False
    assert repr(full) == f"BackupReport(documents=1, changes=1, full=True, size={full.size})"
    assert dataclasses.asdict(full)["whole"] is True
    assert BackupReport(documents=1, changes=1, whole=True, size=full.size) == full


def test_member_error(node, through_client):
    address = node.config.cluster.listen
    if through_client:
        with velocity.connect(address, timeout=DEADLINE) as client:
            [member] = client.cluster.members()
    else:
        [member] = node.cluster.members()
    assert member.trouble == member.error == ""
    assert repr(member) == (
        f"Member(node_id='n1', address={address!r}, state='alive', role='leader', metadata={{}}, "
        "error='')"
    )
    unreachable = Member(**{**dataclasses.asdict(member), "trouble": "Connection refused"})
    assert unreachable.trouble == unreachable.error == "Connection refused"
    assert repr(unreachable).endswith(", error='Connection refused')")


@dataclasses.dataclass
class Job:
    name: str
    priority: int = 5


def test_schema_from_model(db):
    old = db.create_collection("old", Schema.from_dataclass(Job, "jobs", strict=True))
    current = db.create_collection("current", Schema.from_model(Job, "jobs", strict=True))
    assert old.schema == current.schema
    assert (old.schema.name, old.schema.strict) == ("jobs", True)
    old.put("a", {"name": "build"})
    assert old["a"]["priority"] == 5
