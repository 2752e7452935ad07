"""After a lost majority: `velocity cluster recover`, and the backup and export of a survivor."""

import itertools
import json
import os
import shutil
import time

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.nodes import Nodes
from support.processes.children import run_in_fork
from support.waiting import eventually
from velocity import ClusterConfig
from velocity._core import engine
from velocity.py.cluster.recover import recover
from velocity.py.cluster.replay import open_stopped
from velocity.py.tools.cli import main

TIMEOUT = 60
EXPECTED = {
    "cache": {"k": {}},
    "jobs": {"early": {"n": 2}, "late": {"n": 3}},
    "logs": {"merged": {}, "unsent": {}},
    "new": {"a": {}},
}


def contents(db):
    return {name: {each.id: each.fields for each in db[name].scan()} for name in db}


def files(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def replace_directory(source, target):
    shutil.rmtree(target)
    shutil.copytree(source, target)


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    """A stopped cluster of three voters and the learner n4.

    The replicas of n1 and n4 lack the last entries of their logs, and each of these nodes has an
    eventual write that it could not send.
    """
    directory, survivors = tmp_path_factory.mktemp("stopped"), ("n1", "n4")
    with Cluster(directory, 4, timeout=TIMEOUT) as cluster:
        writer = cluster.nodes["n2"]
        writer.create_collection("jobs", consistency="strong").put("early", {"n": 1})
        writer.create_collection("logs", consistency="eventual")
        for name in survivors:
            assert cluster.nodes[name]["jobs"]["early"]
            cluster.stop(name)
            shutil.copytree(directory / name, directory / f"{name}.early")
            cluster.start(name)
        writer["jobs"].update("early", {"$inc": {"n": 1}})
        writer["jobs"].put("late", {"n": 3})
        writer["jobs"].create_index("n")
        writer.create_collection("new", consistency="quorum").put("a", {})
        writer["logs"].put("merged", {})
        for db in map(cluster.nodes.get, survivors):
            eventually(lambda db=db: "merged" in db["logs"])
            assert "a" in db["new"]
            db.create_collection("cache", consistency="local").put("k", {})
        cluster.stop("n2")
        cluster.stop("n3")
        for name in survivors:
            cluster.nodes[name]["logs"].put("unsent", {})
            cluster.stop(name)
            shutil.copytree(directory / name, directory / f"{name}.late")
            replace_directory(
                directory / f"{name}.early/replicated", directory / name / "replicated"
            )
    return directory


@pytest.fixture
def cluster(stopped, tmp_path):
    """A copy of that cluster, with no node running."""
    shutil.copytree(stopped, tmp_path, dirs_exist_ok=True)
    cluster = Cluster(tmp_path, 4, timeout=TIMEOUT, storage_mode="persistent")
    yield cluster
    cluster.__exit__()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["n1", "n4"], ids=["voter", "learner"])
def test_survivor_becomes_a_cluster_that_its_peers_can_join(cluster, tmp_path, capsys, name):
    assert main(["cluster", "recover", "-d", str(tmp_path / name), "--json"]) == 0
    report = json.loads(capsys.readouterr().out)
    assert report["removed"] == sorted({"n1", "n2", "n3", "n4"} - {name})
    assert report["node_id"] == name and report["entries"] >= 5

    db = cluster.start(name)  # with its former peers in its settings
    assert contents(db) == EXPECTED
    assert [(each.node_id, each.role) for each in db.cluster.members()] == [(name, "leader")]
    assert db.cluster._ask("number") == report["cluster_id"]

    term, returned = db.stats().extra["term"], cluster.start("n3")

    def is_rejected():
        errors = {each.node_id: each.error for each in returned.cluster.members()}
        return "different clusters" in errors[name]

    eventually(is_rejected)
    shutil.rmtree(tmp_path / "n2")
    joined = cluster.join("n2", name)
    assert contents(joined) == {key: EXPECTED[key] for key in ("jobs", "logs", "new")}
    joined["jobs"].put("after", {})
    joined["logs"].put("after", {})
    eventually(lambda: "after" in db["logs"])
    assert "after" in db["jobs"] and db.stats().extra["term"] == term


def position(directory, capsys):
    assert main(["cluster", "position", "-d", str(directory), "--json"]) == 0
    found = json.loads(capsys.readouterr().out)
    return found["term"], found["index"]


def test_position_is_the_last_entry_of_the_log_or_the_replica(cluster, tmp_path, capsys):
    before = files(tmp_path / "n1")
    term, index = newest = position(tmp_path / "n1", capsys)
    assert (
        position(tmp_path / "n1.early", capsys) < newest == position(tmp_path / "n1.late", capsys)
    )
    assert main(["cluster", "position", "-d", str(tmp_path / "n1")]) == 0
    assert capsys.readouterr().out.endswith(f": term {term}, index {index}\n")
    assert files(tmp_path / "n1") == before

    early = position(tmp_path / "n1.early", capsys)
    replace_directory(tmp_path / "n1.late/replicated", tmp_path / "n1.early/replicated")
    assert early < position(tmp_path / "n1.early", capsys) <= newest


def test_position_ignores_elections_without_entries(cluster, tmp_path, capsys):
    before = position(tmp_path / "n1", capsys)
    with open_stopped(str(tmp_path / "n1")) as (log, _):
        log.setCurrentTerm(log.term + 5, None)
        log.save_divergence("outvoted", "its checksum differs")
        log.sync()
    assert position(tmp_path / "n1", capsys) == before
    assert main(["cluster", "position", "-d", str(tmp_path / "n1")]) == 0
    assert capsys.readouterr().out.endswith(", diverged\n")


def test_lag_includes_the_time_before_the_start(cluster):
    started = time.monotonic()
    assert cluster.start("n1").stats().lag > time.monotonic() - started


def test_recovery_can_be_repeated(cluster, tmp_path, capsys):
    for removed in ("n2, n3, n4", "none"):
        assert main(["-d", str(tmp_path / "n1"), "cluster", "recover"]) == 0
        printed = capsys.readouterr().out
        assert (
            "node n1 is the only member" in printed and f"members removed: {removed}\n" in printed
        )
    assert contents(cluster.start("n1")) == EXPECTED


@pytest.mark.parametrize("ahead", ["replicated", "eventual"])
def test_part_of_the_state_can_be_ahead_of_the_log(cluster, tmp_path, ahead):
    """As after a crash during the installation of a snapshot."""
    replace_directory(tmp_path / "n1.late" / ahead, tmp_path / "n1.early" / ahead)
    replace_directory(tmp_path / "n1.early", tmp_path / "n1")
    recover(str(tmp_path / "n1"))
    db = cluster.start("n1")
    shutil.rmtree(tmp_path / "n2")
    cluster.join("n2", "n1")["logs"].put("after", {})
    eventually(lambda: "after" in db["logs"])
    assert db["jobs"]["early"]["n"] == (2 if ahead == "replicated" else 1)


def recover_until(directory, syncs):
    """Run a recovery that is killed before that many syncs. Return whether it finished first."""

    def work():
        counter = itertools.count(1)

        def watch(point, path, to, done, error):
            if point == "sync" and not done and next(counter) == syncs:
                os._exit(0)

        engine.file_watch(watch)
        recover(str(directory))
        raise StopIteration

    outcome = run_in_fork(work)
    assert outcome in ("", "StopIteration")
    return bool(outcome)


@pytest.mark.slow
def test_recovery_that_is_killed_can_be_repeated(stopped, tmp_path):
    for syncs in itertools.count(1):
        directory = shutil.copytree(stopped / "n1", tmp_path / str(syncs))
        finished = recover_until(directory, syncs)
        recover(str(directory))
        with velocity.open(directory) as db:
            assert contents(db) == EXPECTED
        if finished:
            break
    assert syncs > 3


@pytest.mark.slow
def test_removed_node_can_be_recovered(tmp_path):
    with Cluster(tmp_path, 1, timeout=TIMEOUT) as cluster:
        cluster.nodes["n1"].create_collection("jobs", consistency="strong").put("a", {})
        db = cluster.join("n2", "n1")
        db.cluster.leave()
        eventually(lambda: db._backend.node.left)
        cluster.stop("n2")
    assert recover(str(tmp_path / "n2")).removed == ["n1"]
    settings = ClusterConfig("n2", cluster.addresses["n2"])
    with velocity.open(tmp_path / "n2", cluster=settings, timeout=TIMEOUT) as db:
        assert contents(db) == {"jobs": {"a": {}}}


@pytest.mark.parametrize("action", ["position", "recover"])
def test_other_directories_are_rejected(tmp_path, capsys, action):
    velocity.open(tmp_path / "standalone").close()
    before = files(tmp_path)
    for name, message in ("missing", "database not found"), ("standalone", "it has no Raft log"):
        assert main(["cluster", action, "-d", str(tmp_path / name)]) == 2
        assert message in capsys.readouterr().err
    assert files(tmp_path) == before and not (tmp_path / "missing").exists()


@pytest.mark.slow
def test_killed_follower_keeps_every_acknowledged_write(tmp_path, capsys):
    with Nodes(tmp_path) as nodes:
        nodes.start_all()
        with nodes.connect() as db:
            eventually(lambda: all(each.role != "learner" for each in db.cluster.members()))
        leader = nodes.leader()
        survivor, third = sorted(set(nodes.processes) - {leader})
        directory = tmp_path / survivor / "data"
        assert main(["cluster", "recover", "-d", str(directory)]) == 2
        assert "Stop the node before you recover it" in capsys.readouterr().err
        nodes.kill(third)
        with velocity.connect(nodes.address(leader), timeout=TIMEOUT) as db:
            jobs = db.create_collection("jobs", consistency="strong")
            jobs.put_many((f"j{n}", {}) for n in range(1000))
            nodes.kill(leader)
        assert main(["backup", str(tmp_path / "running.vdb"), "-d", str(directory)]) == 0
        assert velocity.restore(tmp_path / "running.vdb", tmp_path / "restored") == 1000
        nodes.kill(survivor)
        assert main(["cluster", "recover", "-d", str(directory)]) == 0
        nodes.start(survivor, join=leader)
        with nodes.connect() as db:
            assert len(db["jobs"]) == 1000


@pytest.mark.parametrize("served", [False, True])
def test_backup_includes_the_log_and_leaves_the_directory_alone(cluster, tmp_path, served):
    directory, file = tmp_path / "n1", tmp_path / "out" / "backup.vdb"
    file.parent.mkdir()
    before = files(directory)
    with velocity.open(directory) as db:
        assert "late" not in db["jobs"]
        if served:
            with velocity.serve(db, "127.0.0.1:0") as server:
                with velocity.connect(*server.addresses, timeout=TIMEOUT) as client:
                    client.backup(file)
        else:
            db.backup(file)
    assert files(directory) == before and list(file.parent.iterdir()) == [file]
    velocity.restore(file, tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        assert contents(db) == EXPECTED


def test_backup_includes_eventual_writes_that_are_only_in_the_log(cluster, tmp_path):
    replace_directory(tmp_path / "n1.early/eventual", tmp_path / "n1.late/eventual")
    assert main(["backup", str(tmp_path / "backup.vdb"), "-d", str(tmp_path / "n1.late")]) == 0
    velocity.restore(tmp_path / "backup.vdb", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        assert "merged" in db["logs"]


def test_backup_of_a_running_node_includes_uncommitted_entries(cluster, tmp_path):
    db = cluster.start("n1")  # without a majority, it cannot apply the rest of its log
    assert db["jobs"].get("late", consistency="local") is None
    assert main(["backup", str(tmp_path / "backup.vdb"), "-d", str(tmp_path / "n1")]) == 0
    velocity.restore(tmp_path / "backup.vdb", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as restored:
        assert contents(restored) == EXPECTED


def test_export_includes_the_log(cluster, tmp_path):
    file, before = str(tmp_path / "all.jsonl"), files(tmp_path / "n1")
    assert main(["export", "-d", str(tmp_path / "n1"), "--schemas", "-o", file]) == 0
    assert files(tmp_path / "n1") == before
    assert main(["import", file, "-d", str(tmp_path / "imported")]) == 0
    with velocity.open(tmp_path / "imported") as db:
        assert contents(db) == EXPECTED
        assert db["jobs"].consistency == "strong" and len(db["jobs"].indexes) == 1


@pytest.mark.parametrize("behind", [["replicated"], ["eventual"], ["replicated", "eventual"]])
def test_backup_applies_the_log_to_collections_that_follow_a_dropped_one(tmp_path, behind):
    levels = {"dropped": "strong", "jobs": "strong", "users": "quorum", "logs": "eventual"}
    with Cluster(tmp_path, 1, timeout=TIMEOUT) as cluster:
        db = cluster.nodes["n1"]
        for name, level in levels.items():
            db.create_collection(name, consistency=level).put("early", {})
        db.drop_collection("dropped")
        cluster.stop("n1")
        shutil.copytree(tmp_path / "n1", tmp_path / "early")
        db = cluster.start("n1")
        db["jobs"].put("late", {})
        db["users"].delete("early")
    for part in behind:
        replace_directory(tmp_path / "early" / part, tmp_path / "n1" / part)
    with velocity.open(tmp_path / "n1") as db:
        db.backup(tmp_path / "backup")
    velocity.restore(tmp_path / "backup", tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        assert contents(db) == {
            "jobs": {"early": {}, "late": {}},
            "users": {},
            "logs": {"early": {}},
        }
