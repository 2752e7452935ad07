"""A standalone directory bootstraps a cluster, and a node's directory is readable on its own."""

import shutil

import pytest

import velocity
from support.cluster.clusters import Cluster
from velocity import ClusterConfig, Config, FieldType, Schema, VelocityDB
from velocity.py.tools.cli import main


def documents(collection):
    return [
        (d.id, d.fields, d.version, d.created, d.modified, d.expires) for d in collection.scan()
    ]


@pytest.fixture
def directory(tmp_path):
    with VelocityDB(Config(tmp_path / "n1")) as db:
        schema = Schema("jobs").add_field("n", FieldType.INT, unique=True)
        jobs = db.create_collection("jobs", schema, consistency="strong")
        jobs.create_index("state")
        jobs.put("a", {"n": 1, "state": "waiting"})
        jobs.update("a", {"n": 2})
        jobs.put("b", {"n": 3}, ttl=1000)
        db.create_collection("cache").put("k", {})
        logs = db.create_collection("logs", consistency="eventual")
        logs.put_many((f"l{n}", {"n": n}) for n in range(300))
        logs.update("l0", {"n": -1})
    return tmp_path / "n1"


def init(directory, *local):
    flags = [f"--local={name}" for name in local]
    return main(["cluster", "init", "-d", str(directory), "--node-id", "n1", *flags])


def levels(db):
    return {name: db[name].consistency for name in db}


def test_standalone_directory_bootstraps_a_cluster(tmp_path, directory):
    with VelocityDB(Config(directory)) as db:
        before = documents(db["jobs"])
    old = {path.name: path.read_bytes() for path in directory.iterdir() if path.is_file()}
    assert init(directory, "cache") == 0
    with Cluster(tmp_path, 1) as cluster:
        one = cluster.nodes["n1"]
        assert documents(one["jobs"]) == before
        assert len(one["cache"]) == 1
        logs = {each.id: (each.version, each.fields) for each in one["logs"].scan()}
        assert len(logs) == 300 and logs["l0"] == (2, {"n": -1})
        two = cluster.join("n2", "n1")
        assert {each.id: (each.version, each.fields) for each in two["logs"].scan()} == logs
        assert documents(two["jobs"]) == before and "cache" not in two
        with pytest.raises(velocity.UniqueError):
            two["jobs"].put("c", {"n": 3})
        two["jobs"].update("a", {"n": 7})
        cluster.agree()
        assert (one.stats().documents, one.stats().collections) == (303, 3)
        assert one.health().checks["cluster"] == "ok: the leader is n1" and one.health().ok
        assert two.backup(tmp_path / "all.vdb").documents == 302
        with velocity.connect(cluster.addresses["n1"]) as client:
            assert client.backup(tmp_path / "client.vdb").documents == 303
            with pytest.raises(velocity.BackupError, match="does not support incremental backups"):
                client.backup(tmp_path / "more.vdb", since=tmp_path / "client.vdb")
        velocity.restore(tmp_path / "client.vdb", tmp_path / "restored")
        with VelocityDB(Config(tmp_path / "restored")) as restored:
            assert (
                documents(restored["jobs"]) == documents(one["jobs"])
                and len(restored["cache"]) == 1
            )
        assert not list(directory.glob(".backup-*"))
        two.cluster.leave()
        velocity.restore(tmp_path / "all.vdb", tmp_path / "alone")
        with VelocityDB(Config(tmp_path / "alone")) as alone:
            assert documents(alone["jobs"]) == documents(one["jobs"])
        assert not list(directory.glob("replicated.*"))
        cluster.stop("n1")
        # Simulate a crash before the old collections were dropped.
        for path in directory.iterdir():
            if path.is_file():
                path.unlink()
        for name, data in old.items():
            (directory / name).write_bytes(data)
        again = cluster.start("n1")
        assert again["jobs"]["a"]["n"] == 7
        assert again.list_collections() == ["cache", "jobs", "logs"]
        assert len(again["logs"]) == 300


@pytest.mark.parametrize("with_init", [True, False])
def test_local_collections_become_strong(tmp_path, directory, with_init):
    with VelocityDB(Config(directory)) as db:
        db["cache"].create_index("n", unique=True)
        db["cache"].put("k", {"n": 1}, ttl=1000)
        before = documents(db["cache"])
    assert not with_init or init(directory) == 0
    with Cluster(tmp_path, 1) as cluster:
        two = cluster.join("n2", "n1")
        expected = {"cache": "strong", "jobs": "strong", "logs": "eventual"}
        assert levels(two) == levels(cluster.nodes["n1"]) == expected
        assert documents(two["cache"]) == before
        with pytest.raises(velocity.UniqueError):
            two["cache"].put("other", {"n": 1})


def test_an_interrupted_conversion_keeps_the_choice_of_local_collections(tmp_path, directory):
    with VelocityDB(Config(directory)) as db:
        db.create_collection("users").put("ada", {})
    converted = shutil.copytree(directory, tmp_path / "converted")
    assert init(converted, "cache") == 0
    (converted / "replicated").rename(directory / "replicated")  # no original is dropped yet
    with Cluster(tmp_path, 1) as cluster:
        db = cluster.nodes["n1"]
        assert (db["cache"].consistency, db["users"].consistency) == ("local", "strong")
        assert "k" in db["cache"] and "ada" in db["users"]


@pytest.mark.parametrize(
    ("name", "message"), [("cach", "Did you mean 'cache'"), ("jobs", "got 'strong'")]
)
def test_only_a_local_collection_can_stay_local(directory, capsys, name, message):
    assert init(directory, name) == 2
    assert message in capsys.readouterr().err
    with VelocityDB(Config(directory)) as db:
        assert db["cache"].consistency == "local" and db["jobs"].put("c", {"n": 9})


def test_local_collections_of_a_founder_with_peers_require_a_local_default(tmp_path):
    with VelocityDB(Config(tmp_path / "n1")) as db:
        db.create_collection("seats").put("12A", {})
    cluster = Cluster(tmp_path, 2)
    with pytest.raises(velocity.ConfigError, match=r"\(seats\), so this node must be the only"):
        cluster.start("n1")
    cluster.settings = {"default_consistency": "local"}
    with cluster.start("n1") as db:
        assert db["seats"].consistency == "local" and "12A" in db["seats"]


def test_directory_with_replicated_collections_must_bootstrap_alone(tmp_path, directory):
    address = "127.0.0.1:9"
    for settings, message in (
        ({"join": "127.0.0.1:8"}, r"\(jobs, logs\), so this node cannot join a cluster"),
        ({"peers": {"n2": "127.0.0.1:8"}}, r"\(cache, jobs, logs\), so this node must be the only"),
    ):
        with pytest.raises(velocity.ConfigError, match=message):
            VelocityDB(Config(directory, cluster=ClusterConfig("n1", address, **settings)))
    with VelocityDB(Config(directory)) as db:
        db["jobs"].put("c", {"n": 9})


def test_offline_node_directory_can_be_served(tmp_path, directory):
    assert init(directory, "cache") == 0
    with Cluster(tmp_path, 1):
        pass
    with (
        VelocityDB(Config(directory)) as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses) as client,
    ):
        for name, id in ("cache", "k"), ("jobs", "a"), ("logs", "l0"):
            assert documents(client[name]) == documents(db[name])
            assert client[name][id] == db[name][id]
            with client[name].watch() as changes:
                assert changes.next(0) is None
            with pytest.raises(velocity.ReadOnlyError):
                client[name].put(id, {})


def test_offline_node_directory_is_read_only(tmp_path, directory):
    assert init(directory, "cache") == 0
    with Cluster(tmp_path, 1) as cluster:
        before = documents(cluster.nodes["n1"]["jobs"])
    with VelocityDB(Config(directory)) as db:
        assert db.list_collections() == ["cache", "jobs", "logs"]
        assert db["logs"]["l0"]["n"] == -1 and len(db["logs"]) == 300
        assert documents(db["jobs"]) == before
        assert db.backup(tmp_path / "all.vdb").documents == db.stats().documents == 303
        assert db.health().ok and velocity.verify(directory).ok
        assert db.count("jobs", {"n": {"$gt": 2}}) == 1
        for write in (
            lambda: db["jobs"].put("x", {}),
            lambda: db.put("cache", "x", {}),
            lambda: db["cache"].update("k", {"$set": {"n": 1}}),
            lambda: db.create_collection("more"),
            lambda: db.batch([]),
        ):
            with pytest.raises(
                velocity.ReadOnlyError, match="directory of a cluster node is read-only"
            ):
                write()
    corrupt = next((directory / "replicated").glob("*.seg"))
    data = bytearray(corrupt.read_bytes())
    data[len(data) // 2] ^= 1
    corrupt.write_bytes(data)
    assert str(corrupt) in velocity.verify(directory).errors[0]
