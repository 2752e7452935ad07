"""Strong collections: all nodes apply all writes in the same order."""

import gc
import threading

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.cluster.replacing import check, counted
from support.pauses import paused_raft
from support.waiting import DEADLINE, eventually, join, wait_until_closed
from velocity import ClusterConfig
from velocity.py.cluster.node import retention
from velocity.py.cluster.replicated import ReplicatedCollection
from velocity.py.server import serving


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path) as cluster:
        yield cluster


@pytest.mark.slow
def test_a_node_keeps_a_bounded_number_of_handles_for_its_clients(tmp_path):
    with Cluster(tmp_path, 1) as cluster, velocity.connect(cluster.addresses["n1"]) as client:
        for number in range(300):
            assert client.create_collection(f"c{number}", consistency="strong").count() == 0
            client.drop_collection(f"c{number}")
        gc.collect()
        backend = cluster.nodes["n1"]._backend.replicated
        handles = [each for each in gc.get_objects() if type(each) is ReplicatedCollection]
        assert sum(each._backend is backend for each in handles) < 300


def test_nodes_are_idle_while_they_have_a_leader_and_are_up_to_date(tmp_path):
    with Cluster(tmp_path, 2, timeout=60) as cluster:
        leader = eventually(cluster.nodes["n1"].cluster.leader)
        (follower,) = [db._backend.node for name, db in cluster.nodes.items() if name != leader]
        cluster.nodes[leader].create_collection("jobs", consistency="strong").put("a", {})
        eventually(lambda: "jobs" in follower.replica.db and "a" in follower.replica.db["jobs"])
        eventually(lambda: follower._idle and cluster.nodes[leader]._backend.node._idle)
        cluster.stop(leader)
        eventually(lambda: not follower._idle)


def test_all_nodes_reach_the_same_state(cluster):
    one, two, three = cluster.nodes.values()
    schema = velocity.Schema("jobs").add_field("n", velocity.FieldType.INT, unique=True)
    jobs = one.create_collection("jobs", schema, consistency="strong")
    jobs.create_index("state")
    assert two["jobs"].insert("a", {"n": 1, "state": "waiting"}) == 1
    assert three["jobs"]["a"]["n"] == 1
    with pytest.raises(
        velocity.DuplicateKeyError, match="document 'a' already exists in collection 'jobs'"
    ):
        three["jobs"].insert("a", {})
    with pytest.raises(velocity.UniqueError):
        two["jobs"].put("b", {"n": 1})
    added = two["jobs"].add({"n": 2, "state": "waiting"})
    assert one["jobs"].find_one_and_update({"n": 2}, {"$currentDate": {"at": True}}).id == added
    assert two["jobs"].update_where({"state": "waiting"}, {"$inc": {"n": 10}}) == 2
    assert three["jobs"].put_many((f"m{n}", {"n": 100 + n}) for n in range(50)) == 50
    two["jobs"].put("brief", {"n": -1}, ttl=0.2)
    two.batch(
        [
            velocity.BatchOperation("delete", "jobs", id="m0"),
            velocity.BatchOperation("put", "jobs", id="x", fields={}),
        ]
    )
    with three.transaction() as tx:
        tx.update("jobs", "a", {"seen": tx.get("jobs", "x").version})
    assert one["jobs"]["a"]["seen"] == 1
    eventually(lambda: "brief" not in one["jobs"])
    assert ("jobs", "a") in cluster.agree()
    assert len(one["jobs"]) == 52


class Other(str):
    """A string that is equal only to itself."""

    __eq__ = object.__eq__
    __hash__ = object.__hash__


def test_unsupported_value_does_not_stop_a_node(cluster):
    one, two, _ = cluster.nodes.values()
    things = one.create_collection("things", consistency="strong")
    deep = [{1}]
    deep.append(deep)
    twice = {"n": 1, Other("n"): 2}
    for value in (deep, {"in": deep}, object(), {1: 2}, "\ud800", 1 << 70, twice, bytes(9 << 20)):
        with pytest.raises(velocity.SchemaError):
            things.put("a", {"value": value})
    two["things"].put("b", {})
    assert list(things) == ["b"]


def test_invalid_id_does_not_stop_a_node(cluster):
    """A quorum read sends the id to the other nodes."""
    next(iter(cluster.nodes.values())).create_collection("things", consistency="quorum")
    for db in cluster.nodes.values():
        for id in ("", "x" * 1025, "\ud800"):
            with pytest.raises(velocity.SchemaError):
                db["things"].get(id)
    for db in cluster.nodes.values():
        db["things"].put("a", {})


def test_calls_on_a_closed_node_do_not_wait(tmp_path):
    cluster = ClusterConfig("n1", f"127.0.0.1:{free_ports(1)[0]}")
    with velocity.VelocityDB(
        velocity.Config(tmp_path / "n1", cluster=cluster, timeout=100_000)
    ) as db:
        things = db.create_collection("things", consistency="strong")
    for call in (lambda: things.get("a"), things.find, lambda: things.put("a", {})):
        with pytest.raises(velocity.DatabaseClosedError):
            call()


def test_each_job_is_claimed_once(cluster):
    jobs = next(iter(cluster.nodes.values())).create_collection("jobs", consistency="strong")
    jobs.put_many((f"j{n}", {"state": "waiting"}) for n in range(60))
    taken = []

    def claim(db):
        while job := db["jobs"].find_one_and_update(
            {"state": "waiting"}, {"$set": {"state": "taken"}}
        ):
            taken.append(job.id)

    threads = [
        threading.Thread(target=claim, args=(db,))
        for db in cluster.nodes.values()
        for _ in range(3)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert sorted(taken) == sorted(f"j{n}" for n in range(60))


@pytest.mark.slow
def test_lagging_node_catches_up_from_a_snapshot(tmp_path, monkeypatch):
    monkeypatch.setattr(retention, "RETAINED_ENTRIES", 20)
    with Cluster(tmp_path) as cluster:
        away = next(name for name, db in cluster.nodes.items() if db.cluster.leader() != name)
        cluster.stop(away)
        one = next(iter(cluster.nodes.values()))
        items = one.create_collection("items", consistency="strong")
        for n in range(120):
            items.put(f"i{n % 30}", {"n": n})
        back = cluster.start(away)
        eventually(lambda: "items" in back and len(back["items"]) == 30)
        cluster.agree()
        back["items"].put("new", {})
        assert "new" in one["items"]
    with Cluster(tmp_path) as cluster:  # restart all nodes from their directories
        pass


def test_all_nodes_create_a_collection_concurrently(cluster):
    """As programs do that start at the same time."""
    together, made = threading.Barrier(3), []

    def create(db):
        for n in range(12):
            together.wait(10)
            made.append(db.create_collection(f"jobs{n}", consistency="strong", if_not_exists=True))

    started = [threading.Thread(target=create, args=(db,)) for db in cluster.nodes.values()]
    for thread in started:
        thread.start()
    for thread in started:
        join(thread)
    assert len(made) == 36


def test_local_collections_stay_local(cluster):
    one, two, _ = cluster.nodes.values()
    one.create_collection("cache", consistency="local").put("a", {"n": 1})
    assert "cache" in one and "cache" not in two
    one.create_collection("jobs", consistency="strong")
    with pytest.raises(velocity.ConsistencyError, match="cannot mix these consistency levels"):
        one.batch(
            [velocity.BatchOperation("put", name, id="x", fields={}) for name in ("cache", "jobs")]
        )


@pytest.mark.slow
def test_only_local_reads_succeed_without_a_majority(cluster):
    names = list(cluster.nodes)
    one = cluster.nodes[names[0]]
    jobs = one.create_collection("jobs", consistency="strong")
    jobs.put("a", {})
    for name in names[1:]:
        cluster.stop(name)
    with pytest.raises(
        velocity.UnavailableError, match=r"majority of the voters \(n1, n2, n3\) must be running"
    ) as error:
        jobs.put("b", {})
    assert error.value.outcome in ("unknown", "not-applied")
    with pytest.raises(velocity.UnavailableError):
        jobs.get("a")
    assert jobs.get("a", consistency="local").id == "a"
    states = {member.node_id: member.state for member in one.cluster.members()}
    assert states == {names[0]: "alive", names[1]: "dead", names[2]: "dead"}


def test_write_reported_as_not_applied_is_never_applied(tmp_path):
    """The write times out without a leader, and one is elected later."""
    with Cluster(tmp_path, 2) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong")
        cluster.agree()
        for name in ("n1", "n2"):
            cluster.stop(name)
        cluster.settings["timeout"] = 0.1
        jobs = cluster.start("n1")["jobs"]
        with pytest.raises(velocity.UnavailableError) as error:
            jobs.put("a", {})
        assert error.value.outcome == "not-applied"
        cluster.settings["timeout"] = 30
        cluster.start("n2")["jobs"].put("b", {})
        cluster.agree()
        assert jobs.get("a", consistency="local") is None


@pytest.mark.slow
def test_waiting_calls_do_not_block_node_shutdown(tmp_path, monkeypatch):
    """A client writes without a majority, and would wait for an hour."""
    monkeypatch.setattr(serving, "GRACE", 0.1)
    with Cluster(tmp_path, 2, timeout=3600) as cluster:
        one = cluster.nodes["n1"]
        one.create_collection("jobs", consistency="strong")
        cluster.stop("n2")
        with velocity.connect(cluster.addresses["n1"], timeout=3600) as client:
            jobs = client["jobs"]
            errors = []

            def write():
                with pytest.raises(velocity.UnavailableError) as error:
                    jobs.put("a", {})
                errors.append(error.value.outcome)

            thread = threading.Thread(target=write)
            thread.start()
            eventually(one._backend.node.writes.calls)
            cluster.stop("n1")
            join(thread)
            assert errors == ["unknown"]


INVALID = {
    "itself": (
        {"node_id": "a", "peers": {"a": "127.0.0.1:1"}},
        r"peers must not include this node \('a'\)",
    ),
    "duplicate address": (
        {"node_id": "a", "peers": {"b": "127.0.0.1:9"}},
        "two nodes have the same address",
    ),
    "not loopback": (
        {"node_id": "a", "peers": {"b": "10.0.0.1:9"}},
        "10.0.0.1:9 is not a loopback address",
    ),
    "node id": ({"node_id": "a b"}, "a node id must be .* got 'a b'"),
}


@pytest.mark.parametrize("what", INVALID)
def test_invalid_cluster_config_is_rejected(what):
    settings, message = INVALID[what]
    with pytest.raises(velocity.ConfigError, match=message):
        ClusterConfig(listen="127.0.0.1:9", **settings)


def test_node_rejects_garbage_and_keeps_serving(cluster):
    import socket

    host, port = cluster.addresses["n1"].split(":")
    for data in (b"GET / HTTP/1.1\r\n\r\n", b"\xff" * 100, b"\x0c\0\0\0" + bytes(12)):
        with socket.create_connection((host, int(port)), timeout=DEADLINE) as connected:
            connected.sendall(data)
            connected.shutdown(socket.SHUT_WR)
            wait_until_closed(connected)
    assert cluster.nodes["n1"].create_collection("c", consistency="strong").put("a", {}) == 1


@pytest.mark.slow
def test_nothing_is_lost_when_processes_are_killed(tmp_path):
    """Every acknowledged increment is applied once, whether one node is killed or all are."""
    with counted(tmp_path) as (nodes, counting):
        for name in ("n1", "n2", "n3", "n1"):
            counting.wait_for_progress()
            nodes.kill(name)
            nodes.start(name)
        counting.wait_for_progress()
        counting.end()
        nodes.kill_all()
        nodes.start_all()
        check(nodes, counting)


def test_handles_stay_valid_after_a_snapshot_is_installed(tmp_path):
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.nodes["n1"]
        jobs = one.create_collection("jobs", consistency="strong")
        jobs.put("a", {})
        # Wait until the handle reads locally, under a lease.
        eventually(lambda: jobs["a"].version and jobs._local is not None)
        with paused_raft(one._backend.node):
            one._backend.node.replica.db.backup(tmp_path / "snapshot")
            one._backend.node.replica.install(str(tmp_path / "snapshot"))
        assert jobs.put("a", {}) == jobs["a"].version == 2


def test_a_rename_reaches_every_node_and_survives_a_restart(cluster):
    one, two, _ = cluster.nodes.values()
    one.create_collection("old", consistency="strong").put("a", {})
    one.create_collection("scratch", consistency="local")
    one.create_collection("hits", consistency="eventual")
    old = two["old"]
    old.put("b", {})
    cluster.stop("n3")
    for names in (("old", "scratch"), ("scratch", "old"), ("old", "hits")):
        with pytest.raises(velocity.DuplicateKeyError):
            one.rename_collection(*names)
    with pytest.raises(velocity.ConsistencyError, match="eventual collection 'hits' cannot be"):
        one.rename_collection("hits", "views")
    one.rename_collection("old", "new")
    one.rename_collection("scratch", "old")
    for call in (lambda: old.put("c", {}), lambda: old.get("a")):
        with pytest.raises(velocity.NotFoundError):
            call()
    restarted = cluster.start("n3")
    eventually(restarted.cluster.leader)
    assert list(restarted["new"]) == ["a", "b"] and "old" not in restarted
    cluster.agree()
