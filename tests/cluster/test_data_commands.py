"""The commands that write documents, on the replicated collections of a cluster."""

import json
from datetime import UTC, datetime

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.waiting import eventually
from velocity.py.tools.cli import main

pytestmark = pytest.mark.slow

LEVELS = ["strong", "quorum", "eventual"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    with Cluster(directory, 2, timeout=60, storage_mode="persistent") as cluster:
        replica = cluster.nodes["n2"]._backend.node.replica
        eventually(lambda: "n2" in replica.members.info)  # its directory has its address
        yield cluster


@pytest.fixture(params=["--connect", "--data-dir"])
def run(request, cluster, capsys, tmp_path, monkeypatch):
    """Run a command on n2 in an empty working directory, and return its output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    target = cluster.addresses["n2"] if request.param == "--connect" else cluster.directory / "n2"

    def run(*arguments, code=0):
        assert main([*arguments, request.param, str(target)]) == code
        return capsys.readouterr()

    yield run
    db = cluster.nodes["n1"]
    for name in db.list_collections():
        db.drop_collection(name)


def write_lines(path, values):
    path.write_text("".join(f"{json.dumps(each)}\n" for each in values))


def create(cluster, name, level, schema=None):
    """Create a collection through n2, and return it as n1 has it."""
    cluster.nodes["n2"].create_collection(name, schema, consistency=level)
    return cluster.nodes["n1"][name]


@pytest.mark.parametrize("level", LEVELS)
def test_put_delete_and_drop(cluster, run, level):
    jobs = create(cluster, "jobs", level)
    assert run("put", "jobs", "a", '{"n": 1}', "--ttl", "1000").out == "1\n"
    assert eventually(lambda: jobs.get("a")).expires is not None
    run("delete", "jobs", "a")
    eventually(lambda: "a" not in jobs)
    run("delete", "jobs", "a", code=1)
    run("drop", "jobs", "--yes")
    assert "jobs" not in cluster.nodes["n1"]


@pytest.mark.parametrize("level", LEVELS)
def test_import_options(cluster, run, tmp_path, level):
    jobs = create(cluster, "jobs", level, {"fields": {"k": "string", "n": "int"}})
    run("put", "jobs", "a", '{"k": "a", "n": 0}')
    (tmp_path / "jobs.csv").write_text("k,n\na,1\nb,2\n")
    write_lines(
        tmp_path / "bad.jsonl", [{"k": "a", "n": 4}, {"k": "c", "n": ""}, {"k": "d", "n": 5}]
    )
    by_id = ["-c", "jobs", "--id-field", "k"]

    assert run("import", "jobs.csv", *by_id, "--dry-run").out.endswith(
        "\n2 documents would be imported\n"
    )
    assert run("import", "jobs.csv", *by_id, "--insert-only").out == "1 document imported\n"
    printed = run("import", "bad.jsonl", *by_id, "--insert-only", "--on-error", "skip", code=1)
    assert "line 2: " in printed.err and "because their id exists: 1\n" in printed.err
    expected = {"a": 0, "b": 2, "d": 5}
    eventually(lambda: {each.id: each["n"] for each in jobs.scan()} == expected)
    assert run("import", "jobs.csv", "-c", "jobs", "--auto-id").out == "2 documents imported\n"
    eventually(lambda: len(jobs) == 5)


def test_repeated_import_generates_the_same_ids(cluster, run, tmp_path, monkeypatch):
    jobs = create(cluster, "jobs", "strong", {"fields": {"n": "int"}})
    write_lines(tmp_path / "jobs.jsonl", [{"n": 1}, {"n": 2}])
    arguments = ["import", "jobs.jsonl", "-c", "jobs", "--auto-id"]

    def interrupt(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr("tqdm.tqdm.update", interrupt)
        assert "Resume with --skip 2" in run(*arguments, code=130).err
    run(*arguments)
    assert len(jobs) == 2


def test_import_of_more_than_one_log_entry(cluster, run, tmp_path):
    blobs = create(cluster, "blobs", "strong")
    write_lines(tmp_path / "big.jsonl", ({"k": n, "text": "x" * 100_000} for n in range(100)))
    assert run("import", "big.jsonl", "-c", "blobs", "--id-field", "k").err == ""
    assert len(blobs) == 100


def test_import_of_an_export_with_all_levels(cluster, run, tmp_path):
    with velocity.open(tmp_path / "source") as source:
        for level in ["local", *LEVELS]:
            collection = source.create_collection(level, consistency=level)
            collection.create_index("n")
            collection.put_many((f"d{n}", {"n": n}) for n in range(30))
            collection.put("expiring", {}, ttl=1000)
    assert main(["export", "-d", "source", "--schemas", "-o", "all.msgpack"]) == 0
    assert run("import", "all.msgpack").out == "124 documents imported\n"
    for level in ["local", *LEVELS]:
        collection = cluster.nodes["n1"][level]
        eventually(lambda collection=collection: len(collection) == 31)
        assert collection.consistency == level.replace("local", "strong")
        assert len(collection.indexes) == 1
        assert collection["expiring"].expires > datetime.now(UTC)
    assert run("import", "all.msgpack").out == "124 documents imported\n"


def test_put_and_import_create_replicated_collections(cluster, run, tmp_path):
    write_lines(tmp_path / "lines.jsonl", [{"k": "a"}])
    assert run("put", "single", "a", "{}").err == ""
    assert run("import", "lines.jsonl", "-c", "imported", "--id-field", "k").err == ""
    for name in ("single", "imported"):
        collection = cluster.nodes["n1"][name]
        assert collection.consistency == "strong" and "a" in collection


def test_writes_without_a_majority(tmp_path, capsys):
    with Cluster(tmp_path, 2, timeout=60) as cluster:
        for level in ("strong", "eventual"):
            cluster.nodes["n1"].create_collection(level, consistency=level)
    cluster.settings = {"timeout": 0.2, "default_consistency": "eventual"}
    file = tmp_path / "lines.jsonl"
    write_lines(file, [{"k": "a"}, {"k": "b"}])
    connection = ["--connect", cluster.addresses["n1"]]
    importing = ["import", str(file), "--id-field", "k", "--on-error", "skip", *connection]
    with cluster.start("n1") as db:
        assert main(["put", "eventual", "c", "{}", *connection]) == 0
        assert main([*importing, "-c", "eventual"]) == 0
        assert len(db["eventual"]) == 3
        assert main([*importing, "-c", "strong"]) == 2
    assert "invalid documents" not in capsys.readouterr().err


def test_imported_queues_and_locks_are_replicated(cluster, run):
    with velocity.open("old") as db, db.lock("nightly"):
        db.queue("emails").put("first", key="k")
        db.queue("emails").put("second", key="k")
    assert main(["export", "-d", "old", "-o", "all.jsonl"]) == 0
    run("import", "all.jsonl")
    db = cluster.nodes["n1"]
    assert [job.body for job in db.queue("emails").claim_many(2, renew=False)] == ["first"]
    assert db.lock("nightly").acquire(0, renew=False)
    assert not cluster.nodes["n2"].lock("nightly").acquire(0)


def test_the_jobs_in_a_local_collection_do_not_become_a_queue(cluster):
    with velocity.open() as source:
        source.queue("q").put("hello", id="a")
        fields = source["q"]["a"].fields
    db = cluster.nodes["n1"]
    db.create_collection("q", consistency="local").put("a", fields)
    with pytest.raises(velocity.ConsistencyError, match="other nodes do not share it"):
        db.queue("q")
    assert db.queue("q", consistency="local").claim(renew=False).body == "hello"
    db.drop_collection("q")
