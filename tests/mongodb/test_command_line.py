"""Every command with --connect mongodb://..."""

import io
import json
import os
import subprocess
import sys

import pytest

import velocity
from support.mongodb import TIMEOUT
from support.processes.terminal import run_on_terminal
from support.waiting import DEADLINE
from velocity.py.tools.cli import main

PROGRAM = [sys.executable, "-m", "velocity"]


@pytest.fixture
def run(url, capsys, tmp_path, monkeypatch):
    """Run a command, check its exit code, and return its output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))

    def run(*words, code=0):
        result = main([*words, "--connect", url, "--timeout", str(TIMEOUT)])
        out, err = capsys.readouterr()
        assert result == code, err
        return err if code else out

    return run


def test_commands_on_documents(run, monkeypatch):
    assert run("put", "users", "ada", '{"age": 36}') == "1\n"
    assert run("put", "users", "bob", '{"age": 7}', "--ttl", "3600") == "1\n"
    assert json.loads(run("get", "users", "ada")) == {"age": 36}
    assert "expires" in json.loads(run("get", "users", "bob", "--meta"))
    assert json.loads(run("scan", "users", "--reverse", "--limit", "1"))["id"] == "bob"
    assert json.loads(run("find", "users", '{"age": {"$gt": 18}}'))["id"] == "ada"
    assert "plan" in json.loads(run("find", "users", '{"age": 7}', "--explain"))
    assert run("count", "users") == "2\n"
    assert json.loads(run("aggregate", "users", '[{"$count": "n"}]')) == {"n": 2}
    assert run("aggregate", "users", '[{"$out": "copy"}]') == ""
    assert run("collections") == "copy\nusers\n"
    monkeypatch.setattr(sys, "stdin", io.StringIO("delete users bob\ncount users\n"))
    assert run("shell") == "1\n"
    assert "not found" in run("delete", "users", "bob", code=1)
    assert run("drop", "users", "--yes") == ""
    assert "does not exist" in run("get", "users", "ada", code=1)


def test_export_and_import_keep_a_collection_unsharded(run, db, tmp_path):
    run("put", "jobs", "a", '{"n": 1}', "--unsharded")
    run("export", "--schemas", "-o", "jobs.jsonl")
    run("drop", "jobs", "--yes")
    assert run("import", "jobs.jsonl", "--dry-run") == "1 document would be imported\n"
    assert run("import", "jobs.jsonl") == "1 document imported\n"
    (tmp_path / "rows.csv").write_text("n,m\n1,2\n3,4\n")
    run("import", "rows.csv", "-c", "rows", "--auto-id", "--unsharded")
    assert db["jobs"]["a"].fields == {"n": 1}
    assert not db["jobs"].shard and not db["rows"].shard
    assert sorted(db.stats().extra["shard_documents"].values()) == [1, 2]


def test_administration(run, db):
    db.create_collection("users").put_many((f"u{n}", {}) for n in range(50))
    assert run("status").startswith("ok\n")
    assert "shard_documents.shard1" in run("stats") and "memory_usage" not in run("stats")
    stats = json.loads(run("stats", "--json"))
    assert (stats["documents"], stats["memory_usage"]) == (50, None)
    sample = json.loads(run("top", "--count", "1", "--interval", "0"))
    assert sample["ok"] and sum(sample["shards"].values()) == sample["documents"] == 50
    assert sample["rates"] == {"growth": 0}
    assert "reclaimed" in run("compact")
    assert "50 documents" in run("backup", "full.vdb")
    assert "50 documents" in run("backup", "next.vdb", "--since", "full.vdb")
    assert main(["restore", "-d", "restored", "full.vdb", "next.vdb"]) == 0
    with velocity.open("restored") as restored:
        assert len(restored["users"]) == 50


@pytest.mark.parametrize(
    "action",
    ["members", "check", "add n4 127.0.0.1:1", "remove n4", "transfer-leader n2", "resync n2"],
)
def test_cluster_commands_are_rejected(run, action):
    assert "MongoDB's tools" in run("cluster", *action.split(), code=2)


def test_the_url_can_be_in_the_environment(db, url):
    db.create_collection("users").put("ada", {})
    host, name = url.removeprefix("mongodb://").split("/")
    port = host.rpartition(":")[2]
    several = f"mongodb://{host},localhost:{port}/{name}?appname=a,b&retryWrites=true"
    environment = os.environ | {"VELOCITY_CONNECT": several, "VELOCITY_TOKEN": "of another server"}
    command = [*PROGRAM, "top", "--count", "1", "--interval", "0", "--timeout", str(TIMEOUT)]
    code, screen = run_on_terminal(command, env=environment)
    assert code == 0 and "healthy" in screen and "shard1" in screen, screen


def test_a_rejected_password_is_not_shown(url):
    with_password = url.replace("://", "://ada:hunter2@")
    command = [*PROGRAM, "stats", "--connect", with_password, "--timeout", str(TIMEOUT)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE)
    assert result.returncode == 2 and result.stderr.count("\n") == 1
    assert "hunter2" not in result.stdout + result.stderr
