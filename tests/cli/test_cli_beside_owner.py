"""Commands with -d reach the process that owns the directory, and report only its figures."""

import json
import re
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

import velocity
from support.access import hashed, issue_certificates
from support.cluster.clusters import free_ports
from support.processes.children import spawn
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually
from velocity.py.tools.cli import main
from velocity.py.tools.cli.admin import top
from velocity.py.tools.cli.common import database

TLS = "--tls-ca certs/ca.pem --tls-cert certs/n1.pem --tls-key certs/n1.key"
NODE = "serve --node-id n1 --listen 127.0.0.1:PORT"
GRANTS = "".join(
    f'[[access]]\nrole = "{role}"\ncertificates = ["{name}"]\ntoken_hashes = ["{hashed(role)}"]\n'
    for role, name in (("read-only", "app"), ("admin", "n1"))
)


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(database, "TIMEOUT", DEADLINE)
    monkeypatch.setenv("PYTHONPATH", str(Path(velocity.__file__).parents[1]))
    monkeypatch.delenv("VELOCITY_TOKEN", raising=False)


@pytest.fixture
def run(capsys):
    def run(line, code=0):
        capsys.readouterr()
        assert main([*line.split(), "-d", "data"]) == code
        return capsys.readouterr()

    return run


@contextmanager
def serving(line):
    if "--tls" in line:
        issue_certificates(Path("certs"), "n1")
    words = line.replace("PORT", str(free_ports(1)[0])).split()
    command = [sys.executable, "-m", "velocity", *words, "-d", "data", "--json"]
    with Program(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as server:
        ready = server.stdout.readline()
        assert ready, server.stderr.read()
        if "--node-id" in line and "--config" not in line:  # wait for the election
            eventually(lambda: main(["put", "-d", "data", "first", "a", "{}"]) == 0)
        yield server, json.loads(ready)
        server.terminate()
        assert server.wait(DEADLINE) == 0
    assert not Path("data/velocity.sock").exists()


@pytest.mark.parametrize(
    "line",
    [
        "serve --listen 127.0.0.1:0",
        *(
            pytest.param(line, marks=pytest.mark.slow)
            for line in (
                "serve --listen unix:elsewhere",
                "serve --listen unix:./data/../data/velocity.sock",
                "serve --http 127.0.0.1:0",
                f"serve --listen 127.0.0.1:0 {TLS}",
                NODE,
                f"{NODE} {TLS}",
                "colonyos serve --port 0 --listen 127.0.0.1:0",
            )
        ),
    ],
)
def test_commands_work_beside_a_server(line, run):
    if "colonyos" in line:
        pytest.importorskip("uvloop")
    with serving(line) as (server, ready):
        assert len(ready["addresses"]) == 1
        assert run("put people a {}").out == "1\n"
        assert run('update people a {"n":1}').out == "2\n"
        assert run("index create people n").out == "n_1\n"
        assert "reclaimed" in run("compact").out
        assert json.loads(run("get people a").out) == {"n": 1}
        assert json.loads(run("status --json").out)["in_use"].endswith(f"process {server.pid}")
        assert json.loads(run("stats --json").out)["clients"] > 0
        assert json.loads(run("top --count 1 --interval 0").out)["owner"] == server.pid


@pytest.mark.slow
def test_watch_on_the_directory_of_a_node_agrees_with_the_node(run):
    with serving(NODE) as (_, ready), velocity.connect(*ready["addresses"], timeout=DEADLINE) as db:
        for level in ("local", "strong", "eventual"):
            with db.create_collection(level, consistency=level).watch() as changes:
                db[level].put("a", {})
                db[level].put("b", {})
                first, second = next(changes), next(changes)
            out = run(f"watch {level} --since {first.sequence} --limit 1").out
            assert (json.loads(out)["id"], json.loads(out)["sequence"]) == ("b", second.sequence)


@pytest.mark.parametrize(
    "line", ["serve --listen 127.0.0.1:0", pytest.param(f"{NODE} {TLS}", marks=pytest.mark.slow)]
)
@pytest.mark.slow
def test_the_grants_of_the_server_apply(line, run, monkeypatch):
    Path("access.toml").write_text(GRANTS)
    with serving(f"{line} --config access.toml"):
        assert "VELOCITY_TOKEN" in run("put people a {}", code=2).err
        out, err = run("stats --json")
        assert json.loads(out)["memory_usage"] is None and "permission denied" in err
        monkeypatch.setenv("VELOCITY_TOKEN", "admin")
        eventually(lambda: main(["put", "-d", "data", "people", "a", "{}"]) == 0)
        monkeypatch.setenv("VELOCITY_TOKEN", "read-only")
        assert "requires the role 'read-write'" in run("delete people a", code=2).err
        assert json.loads(run("stats --json").out)["memory_usage"] > 0
        assert run("count people").out == "1\n"


def test_figures_of_an_owner_without_a_socket_are_unavailable(run, tmp_path):
    run("put people a {}")
    owner = spawn("hold", str(tmp_path / "data"), "persistent")
    try:
        owner.read_ack()
        sample = json.loads(run("top --count 1 --interval 0").out)
        assert sample["rates"]["reads"] is sample["reads"] is sample["memory"] is None
        assert (sample["documents"], sample["calls"]) == (1, {})
        assert f"process {owner.pid}" in sample["unavailable"]
        out, err = run("stats")
        assert re.search(r"^uptime +unavailable$", out, re.MULTILINE) and "share=True" in err
        assert "cover only the files" in run("status").out
    finally:
        owner.kill()


def test_a_closed_database_has_no_activity(run):
    run("put people a {}")
    counters = json.loads(run("stats --json").out)
    assert counters["memory_usage"] == counters["uptime"] == 0 < counters["disk_usage"]


@pytest.mark.slow
def test_top_follows_an_owner_that_starts_and_exits(run, monkeypatch):
    run("put people a {}")
    with ExitStack() as stack:

        def read():
            with velocity.connect("unix:data/velocity.sock") as db:
                assert all(db["people"].get("a") is not None for _ in range(5))

        start = serving("serve --storage-mode memory-first")  # it has no cache that counts reads
        steps = iter([lambda: stack.enter_context(start), read, stack.close])
        clock = SimpleNamespace(time=time.time, sleep=lambda seconds: next(steps)())
        monkeypatch.setattr(top, "time", clock)
        started, busy, ended = map(json.loads, run("top --count 3").out.splitlines())
    assert started["rates"]["reads"] is ended["rates"]["reads"] is ended["owner"] is None
    assert busy["reads"] - started["reads"] == 5 and busy["owner"] == started["owner"]


def test_stats_has_units_for_people_and_exact_numbers_for_scripts(run):
    with velocity.open("data", storage_mode="persistent", share=True) as db:
        db.create_collection("people").put("a", {"text": "x" * 2000})
        exact = json.loads(run("stats --json").out)
        units = dict(line.split(None, 1) for line in run("stats").out.splitlines())
        assert exact["live_bytes"] == db.stats().live_bytes
    assert (units["live_bytes"], units["documents"]) == ("2.0 KiB", "1")
    assert units["index_progress"] == "100.0 %" and units["uptime"].endswith("s")
