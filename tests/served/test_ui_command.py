"""`velocity ui` attaches to whatever runs a database, and follows it through restarts."""

import json
import os
import shutil
import ssl
import subprocess
import sys
from contextlib import contextmanager
from urllib.request import Request, urlopen

import pytest

import velocity
from support.access import GRANTS, issue_certificates
from support.cluster.clusters import free_ports
from support.console import attached, fetch, request
from support.processes.programs import Program
from support.queues import HOUR
from support.waiting import DEADLINE, eventually
from velocity.py.tools.cli import main
from velocity.py.tools.cli.common import database
from velocity.py.tools.console import sampler
from velocity.py.tools.console.sources import Source
from velocity.py.wire.errors import unavailable

APPLICATION = """
import sys, velocity
db = velocity.open(sys.argv[1], share=sys.argv[2] == "share", storage_mode="hybrid")
db.create_collection("users", if_not_exists=True).put(sys.argv[2], {})
db["users"].get(sys.argv[2])
db.flush()
print("ready", flush=True)
sys.stdin.read()
"""


@pytest.fixture(autouse=True)
def fast_samples(monkeypatch):
    monkeypatch.setattr(sampler, "INTERVAL", 0.02)


@contextmanager
def running(*arguments):
    """Yield a Python process and its first line. It is killed afterwards."""
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(velocity.__file__))}
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with Program(
        [sys.executable, *map(str, arguments)], env=environment, text=True, **pipes
    ) as run:
        try:
            line = run.stdout.readline()
            assert line, run.stderr.read()
            yield run, line
        finally:
            run.kill()


def wait_for_info(url, **expected):
    def matching():
        info = fetch(url, "info")
        return expected.items() <= info.items() and info

    return eventually(matching)


def wait_for_ids(url, ids):
    def found():
        return request(url, "documents", collection="users")[1].get("documents", [])

    eventually(lambda: [each["id"] for each in found()] == ids)


def create(path, id):
    with velocity.open(path) as db:
        db.create_collection("users").put(id, {})


def test_a_stopped_directory_stays_free_and_an_unshared_owner_has_no_figures(tmp_path):
    create(data := tmp_path / "shop", "first")
    with attached(data) as url:
        wait_for_info(url, name="shop", access="files", limitation=None, uptime=None, mode=None)
        with running("-c", APPLICATION, data, "alone") as (application, _):
            wait_for_ids(url, ["alone", "first"])
            info = wait_for_info(
                url, access="files", pid=application.pid, uptime=None, version=None
            )
            assert "share=True" in info["limitation"]
            assert fetch(url, "health")["checks"]["owner"] == "ok"
            stats = fetch(url, "stats")
            assert stats["documents"] == 2 and stats["disk_usage"] > 0
            assert {stats[n] for n in ("memory_usage", "cache_hits", "uptime", "writes")} == {None}
            assert (fetch(url, "calls"), fetch(url, "slow-queries")) == ({}, [])
            assert request(url, "metrics")[0] == 501
            shown = {name for point in fetch(url, "history")["points"] for name in point}
            assert not shown & {"reads", "written", "memory_usage", "hit_ratio", "clients"}


def test_health_after_the_owner_is_killed_needs_no_sample(tmp_path, monkeypatch):
    monkeypatch.setattr(sampler, "INTERVAL", HOUR)
    monkeypatch.setattr(database, "TIMEOUT", HOUR)  # waiting for the owner would fail the request
    with running("-c", APPLICATION, tmp_path, "share") as (owner, _), attached(tmp_path) as url:
        assert "owner" not in fetch(url, "health")["checks"]
        owner.kill()
        owner.wait(DEADLINE)
        assert (
            fetch(url, "health")["checks"]["owner"] == "warning: no process has the database open"
        )
        assert request(url, "metrics")[0] == 501


def test_a_deleted_directory_is_reported_as_such(tmp_path):
    data = tmp_path / "shop"
    with running("-c", APPLICATION, data, "share") as (owner, _), attached(data) as url:
        shutil.rmtree(data)
        owner.kill()
        owner.wait(DEADLINE)
        wait_for_info(url, error=f"{data}: database not found")
        assert request(url, "health") == (503, {"error": f"{data}: database not found"})


def test_an_outage_has_no_advice_about_writes():
    with velocity.open() as db:
        error = unavailable("no reply", "unknown", remedy="Check x")
        assert Source(db).subject.message_of(error) == "no reply. Check x"


def test_a_directory_that_is_replaced(tmp_path):
    create(data := tmp_path / "shop", "old")
    with attached(f"velocity://{data}") as url:
        wait_for_ids(url, ["old"])
        shutil.rmtree(data)
        eventually(lambda: request(url, "readyz")[1].get("reason") == "unreachable")
        create(tmp_path / "restored", "new")
        (tmp_path / "restored").rename(data)
        wait_for_ids(url, ["new"])


@pytest.mark.slow
def test_a_shared_directory_through_a_restart(tmp_path):
    create(data := tmp_path / "shop", "first")
    with attached(data) as url:
        for _ in range(2):
            wait_for_info(url, access="files", limitation=None, error=None)
            with running("-c", APPLICATION, data, "share") as (application, _):
                wait_for_info(
                    url, access="client", pid=application.pid, mode="hybrid", location=str(data)
                )
                assert fetch(url, "info")["version"] == velocity.__version__
                eventually(lambda: request(url, "stats")[1].get("writes"))
        assert any(point.get("restart") for point in fetch(url, "history")["points"])


@pytest.mark.slow
def test_a_tls_server_through_a_restart(tmp_path):
    tls = issue_certificates(tmp_path / "tls", "server", "client")
    address = f"127.0.0.1:{free_ports(1)[0]}"
    flags = [f"--tls-{name}={getattr(tls['client'], name)}" for name in ("ca", "cert", "key")]

    @contextmanager
    def server(id):
        with velocity.open() as db:
            db.create_collection("users").put(id, {})
            velocity.serve(db, address, tls=tls["server"])
            yield db

    with server("old") as db, attached(address, *flags, "--timeout=2") as url:
        wait_for_ids(url, ["old"])
        db.close()
        eventually(lambda: fetch(url, "history")["interrupted"])
        assert fetch(url, "info")["location"] == address and fetch(url, "livez")["ok"]
        assert request(url, "health")[0] == request(url, "metrics")[0] == 503
        with server("new"):
            wait_for_ids(url, ["new"])
            eventually(lambda: any(p.get("restart") for p in fetch(url, "history")["points"]))


def test_the_token_of_the_database_protects_the_console():
    with velocity.open(access=GRANTS) as db:
        for name in ("jobs", "secrets"):
            db.create_collection(name)
        [address] = velocity.serve(db, "127.0.0.1:0").addresses
        target = f"velocity://{address}?token=reporter&timeout={DEADLINE}"
        with running("-m", "velocity", "ui", target, "--http=127.0.0.1:0", "--json") as (ui, line):
            url = json.loads(line)["page"]
            assert request(url, "collections")[0] == request(url, "info", "admin")[0] == 401
            assert [each["name"] for each in fetch(url, "collections", "reporter")] == ["jobs"]
            assert request(url, "stats", "reporter")[0] == 403
            info = fetch(url, "info", "reporter")
            assert info["error"] is None and "reporter" not in json.dumps(info)
            ui.terminate()
            assert ui.wait(DEADLINE) == 0


@pytest.mark.slow
def test_the_console_over_https(tmp_path):
    create(tmp_path / "shop", "a")
    tls = issue_certificates(tmp_path / "tls", "web")["web"]
    flags = "--http=127.0.0.1:0", f"--http-cert={tls.cert}", f"--http-key={tls.key}"
    with running("-m", "velocity", "ui", tmp_path / "shop", *flags) as (_, line):
        context = ssl.create_default_context(cafile=tls.ca)
        url, token = line.split()[1].split("#token=")
        info = Request(f"{url}info", headers={"Authorization": f"Bearer {token}"})
        with urlopen(info, timeout=DEADLINE, context=context) as response:
            assert json.load(response)["name"] == "shop"


def test_serve_beside_an_application_that_shares(tmp_path):
    with velocity.open(tmp_path, share=True) as db:
        db.create_collection("users").put("a", {})
        arguments = "serve", "-d", tmp_path, "--http=127.0.0.1:0", "--json"
        with running("-m", "velocity", *arguments) as (_, line):
            url, token = json.loads(line)["page"], json.loads(line)["page_token"]
            assert request(url, "info", None)[0] == 401
            info = fetch(url, "info", token)
            assert (info["pid"], info["mode"]) == (os.getpid(), "memory-first")
            found = fetch(url, "documents", token, collection="users")["documents"]
            assert [each["id"] for each in found] == ["a"]


@pytest.mark.parametrize("flag", ["--slow-query=0", "--storage-mode=persistent"])
def test_serve_beside_an_application_rejects_the_flags_of_an_owner(tmp_path, capsys, flag):
    with running("-c", APPLICATION, tmp_path, "share"):
        assert main(["serve", "-d", str(tmp_path), "--http=127.0.0.1:0", flag]) == 2
    assert f"velocity ui {tmp_path}" in capsys.readouterr().err


def test_serve_beside_an_unshared_application_names_the_command(tmp_path, capsys):
    with running("-c", APPLICATION, tmp_path, "alone"):
        assert main(["serve", "-d", str(tmp_path), "--http=127.0.0.1:0"]) == 2
    assert f"velocity ui {tmp_path}" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["none"], "none: database not found"),
        ([], "no data directory given"),
        ([".", "-d", "."], "either as an argument or with -d"),
        ([".", "--http-cert", "x"], "must be used together"),
        ([".", "--http", "0.0.0.0:0"], "requires a TLS certificate, its key and a token"),
        (["unix:none", "--timeout", "0.01"], "none"),
    ],
)
def test_invalid_arguments(arguments, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    try:
        code = main(["ui", "--http", "127.0.0.1:0", *arguments])
    except SystemExit as exit:
        code = exit.code
    out, err = capsys.readouterr()
    assert (code, out, err.count("\n")) == (2, "", 1) and message in err
    assert not list(tmp_path.iterdir())
