"""A rolling upgrade to a release with another protocol version, while clients write."""

import shutil
from dataclasses import replace

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.other_release import MARK
from support.cluster.replacing import check, counted
from support.waiting import DEADLINE, eventually
from velocity import ClusterConfig, Config, VelocityDB
from velocity.py.api.methods import METHODS
from velocity.py.cluster.raft.members import CONFIGURATION, unpack_members
from velocity.py.cluster.writes.proposer import UPGRADE_WAIT
from velocity.py.wire.values import encoded

NEWER = 1, 5


def log_of(nodes, name):
    """Return the entries of a node's Raft log, and whether each has version 5."""
    with velocity.open(nodes.directory / name / "data" / "journal", read_only=True) as log:
        entries = [each["data"] for each in log["log"].scan(start="e")]
    return entries, [entry[1:].startswith(MARK) for entry in entries]


def test_the_fields_to_return_are_not_in_the_log(tmp_path):
    """A node of release 0.1.0 would reject the argument, even if it is None."""
    nodes = Cluster(tmp_path, timeout=DEADLINE)  # without n3, the log keeps protocol version 1
    with nodes.start("n1") as db, nodes.start("n2"):
        upsert = db.create_collection("jobs", consistency="strong").find_one_and_update
        assert upsert({"k": 1}, {"n": 2}, upsert=True, fields=["n"]) == {"n": 2}
        assert upsert({"k": 2}, {"n": 3}, upsert=True, fields=None) == {"k": 2, "n": 3}
    with velocity.open(tmp_path / "n1" / "journal", read_only=True) as log:
        entries = [each["data"] for each in log["log"].scan(start="e")]
    claims = [each for each in entries if b"find_one_and_update" in each]
    assert [b"fields" in each for each in claims] == [False, False]


def test_an_expected_revision_is_not_in_the_log(tmp_path):
    nodes = Cluster(tmp_path, timeout=DEADLINE)  # without n3, the log keeps protocol version 1
    with nodes.start("n1") as db, nodes.start("n2"):
        jobs = db.create_collection("jobs", consistency="strong")
        assert jobs.compare_and_swap("a", value={}, expected_revision=None)
        assert jobs.compare_and_swap("a", value={}, expected_revision=jobs["a"].revision)
        same = velocity.Compare("jobs", "a", expected_revision=jobs["a"].revision)
        upsert = velocity.BatchOperation("update", "jobs", None, {}, filter={"k": 1}, upsert=True)
        with pytest.raises(velocity.ConfigError, match="Finish the upgrade of the cluster"):
            db.transact([same], [upsert])
        assert db.transact([velocity.Compare("jobs", "a", version=2)]).succeeded
    with velocity.open(tmp_path / "n1" / "journal", read_only=True) as log:
        assert not any(b"revision" in each["data"] for each in log["log"].scan(start="e"))


def test_jobs_are_claimed_with_conditional_writes_until_the_upgrade(tmp_path):
    nodes = Cluster(tmp_path, timeout=DEADLINE)  # without n3, the log keeps protocol version 1
    with nodes.start("n1") as db, nodes.start("n2"):
        db.create_collection("jobs", consistency="strong")
        db.queue("jobs").put("a")
        assert db.queue("jobs").claim().done()
    with velocity.open(tmp_path / "n1" / "journal", read_only=True) as log:
        assert not any(b"_claim" in each["data"] for each in log["log"].scan(start="e"))


def test_documents_are_loaded_only_once_all_nodes_support_it(tmp_path):
    nodes = Cluster(tmp_path, timeout=DEADLINE)  # without n3, the log keeps protocol version 1
    with nodes.start("n1") as db, nodes.start("n2"):
        jobs = db.create_collection("jobs", consistency="strong")
        jobs.put("a", {})
        with pytest.raises(velocity.ConfigError, match="Finish the upgrade of the cluster"):
            db._backend.load(jobs, [jobs["a"]])


@pytest.mark.slow
def test_a_new_cluster_does_not_seem_outdated_during_a_long_first_election(tmp_path):
    nodes = Cluster(tmp_path, timeout=DEADLINE)

    def start(name):
        config = nodes.config(name)
        cluster = replace(config.cluster, election_timeout=2 * UPGRADE_WAIT)
        return VelocityDB(replace(config, cluster=cluster))

    with start("n1") as db, start("n2"), start("n3"):
        assert db.create_collection("orders", native_types=True).native_types


@pytest.mark.slow
def test_a_cluster_is_upgraded_node_by_node(tmp_path, monkeypatch):
    with counted(tmp_path) as (nodes, counting):
        for name in ("n1", "n2", "n3"):
            assert not any(log_of(nodes, name)[1])
            nodes.stop(name)
            if name == "n3":
                shutil.copytree(tmp_path / name / "data", tmp_path / "before")
            counting.wait_for_progress()
            nodes.start(name, speaks=NEWER)
            counting.wait_for_progress()
        for name in nodes.processes:
            eventually(lambda name=name: any(log_of(nodes, name)[1]))
            entries, newer = log_of(nodes, name)
            lists = [
                at
                for at, entry in enumerate(entries)
                if entry[:1] == CONFIGURATION and unpack_members(entry).version == 5
            ]
            assert newer.index(True) > lists[0]
        check_old_release_is_rejected(nodes, monkeypatch)
        nodes.start("n3", speaks=NEWER)
        check(nodes, counting)


def check_old_release_is_rejected(nodes, monkeypatch):
    """This process acts as the old release."""

    def start(name, data="data"):
        monkeypatch.chdir(nodes.directory / name)
        return VelocityDB(Config(data, cluster=ClusterConfig(name, f"unix:{name}", join="unix:n1")))

    nodes.links.add("n4")
    with pytest.raises(
        velocity.ConfigError,
        match="'n4' supports cluster protocol versions 1 to 4, .* version 5. Upgrade node 'n4'",
    ):
        start("n4")
    nodes.stop("n3")
    with pytest.raises(
        velocity.ConfigError,
        match="uses protocol version 5, but this release supports only versions 1 to 4",
    ):
        start("n3")
    # A node that was down during the upgrade finds out when it connects to the others.
    message = (
        "node 'n3' supports cluster protocol versions 1 to 4, but the cluster of node 'n1' "
        "requires version 5. Upgrade"
    )
    with start("n3", nodes.directory / "before") as late, nodes.connect() as db:
        eventually(lambda: message in late.health().checks["cluster"])
        eventually(
            lambda: message in {each.node_id: each.error for each in db.cluster.members()}["n3"]
        )
        assert not late.health().ok and db.health().ok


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
