"""`velocity serve` as a process of its own."""

import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
from contextlib import contextmanager
from urllib.request import urlopen

import pytest

import velocity
from support.access import issue_certificates
from support.console import fetch
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.py.tools.cli import main


@contextmanager
def serving(*arguments, cwd, data_dir_variable=""):
    """Yield the process and the words of its ready message."""
    command = [sys.executable, "-m", "velocity", "serve", *map(str, arguments)]
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(velocity.__file__))}
    environment["VELOCITY_DATA_DIR"] = data_dir_variable
    with Program(
        command, cwd=cwd, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            yield process, process.stdout.readline().split()
        finally:
            process.kill()


def terminate(process):
    """Send SIGTERM, and return the exit code and the remaining stdout and stderr."""
    process.send_signal(signal.SIGTERM)
    out, err = process.communicate()
    return process.returncode, out, err


def stored_in(directory, mode="persistent"):
    return f"velocity serve: data is stored in {directory} ({mode} mode)\n"


def test_serve_until_sigterm(tmp_path):
    with serving(
        "--data-dir",
        "data",
        "--listen",
        "127.0.0.1:0",
        "--listen",
        f"unix:{tmp_path}/s",
        cwd=tmp_path,
    ) as (
        process,
        (ready, tcp, unix),
    ):
        assert (ready, unix) == ("ready", f"unix:{tmp_path}/s")
        with velocity.connect(tcp) as one, velocity.connect(unix) as other:
            one.create_collection("users").put("a", {"n": 1})
            assert other["users"]["a"].to_dict() == {"n": 1}
            assert terminate(process) == (0, "", stored_in(tmp_path / "data"))
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        assert db["users"]["a"]["n"] == 1
    assert not (tmp_path / "s").exists()


def test_slow_queries_are_logged(tmp_path):
    with serving("-d", tmp_path / "data", "--slow-query", "0", cwd=tmp_path) as (process, words):
        with velocity.connect(words[1]) as db:
            db.create_collection("users").find({"n": 1})
        code, out, err = terminate(process)
    assert (code, out) == (0, "") and "slow query: users.find({'n': ?}) took" in err


@pytest.mark.slow
def test_ready_message_as_json(tmp_path):
    with serving("-d", tmp_path / "data", "--json", cwd=tmp_path) as (process, words):
        found = json.loads(" ".join(words))
        assert terminate(process)[0] == 0
    assert found == {
        "ready": True,
        "addresses": [f"unix:{tmp_path}/data/velocity.sock"],
        "page": None,
        "page_token": None,
        "data_dir": str(tmp_path / "data"),
        "storage_mode": "persistent",
    }


@pytest.mark.slow
def test_socket_is_in_the_data_directory_by_default(tmp_path):
    with serving("-d", tmp_path / "data", cwd=tmp_path) as (process, words):
        assert words == ["ready", f"unix:{tmp_path}/data/velocity.sock"]
        with velocity.connect(words[1]) as db:
            assert db.list_collections() == []
        assert terminate(process)[0] == 0


@pytest.mark.slow
def test_flags_override_the_config_file(tmp_path):
    (tmp_path / "node.toml").write_text(
        'data_dir = "one"\nstorage_mode = "hybrid"\nsync_writes = true\n'
    )
    with serving("--config", "node.toml", "-d", "two", cwd=tmp_path) as (process, words):
        assert words[0] == "ready"
        assert terminate(process)[2] == stored_in(tmp_path / "two", "hybrid")
    assert (tmp_path / "two" / "MANIFEST").exists()
    assert not (tmp_path / "one").exists()


@pytest.mark.slow
def test_data_dir_variable_applies_with_a_config_file(tmp_path):
    (tmp_path / "node.toml").write_text("slow_query = 0.5\n")
    with serving(
        "--config", "node.toml", "--listen", "127.0.0.1:0", cwd=tmp_path, data_dir_variable="data"
    ) as (process, words):
        with velocity.connect(words[1]) as db:
            db.create_collection("users").put("a", {})
        assert terminate(process) == (0, "", stored_in(tmp_path / "data"))
    with velocity.open(tmp_path / "data") as db:
        assert "a" in db["users"]


def test_web_ui_url_is_printed_last(tmp_path):
    with serving("-d", "data", "--http", "127.0.0.1:0", cwd=tmp_path) as (process, (ready, _, url)):
        token = url.partition("/#token=")[2]
        assert fetch(url, "health", None)["ok"] and fetch(url, "collections", token) == []
        assert terminate(process) == (0, "", stored_in(tmp_path / "data"))


def test_memory_only(tmp_path):
    with serving("--storage-mode", "memory-only", "--listen", "127.0.0.1:0", cwd=tmp_path) as (
        process,
        words,
    ):
        with velocity.connect(words[1]) as db:
            db.create_collection("users").put("a", {})
        code, _, err = terminate(process)
    assert code == 0 and "nothing is stored" in err
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize(
    ("arguments", "text"),
    {
        (): "no data directory given",
        ("-d", "x", "--listen", "nowhere"): "address must be HOST:PORT",
        ("-d", "x", "--listen", "0.0.0.0:0"): "0.0.0.0:0 is not a loopback address",
        ("-d", "x", "--storage-mode", "fast"): "invalid choice",
        ("--config", "none.toml"): "none.toml: cannot read the configuration file",
        ("--storage-mode", "memory-only"): "no address given",
        ("--storage-mode", "memory-only", "-d", "x", "--listen", "127.0.0.1:0"): "data_dir",
    }.items(),
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else "",
)
@pytest.mark.slow
def test_invalid_input_prints_one_error_line(arguments, text, tmp_path):
    with serving(*arguments, cwd=tmp_path) as (process, words):
        assert words == []
        err = process.stderr.read()
        assert process.wait(DEADLINE) == 2
        assert text in err and err.count("\n") == 1


def test_locked_directory_is_reported_with_the_owner_pid(tmp_path):
    with velocity.open(tmp_path / "data"), serving("-d", "data", cwd=tmp_path) as (process, words):
        assert words == []
        err = process.stderr.read()
        assert process.wait(DEADLINE) == 2 and str(os.getpid()) in err and err.count("\n") == 1


def test_process_with_share_true_connects_to_the_server(tmp_path):
    with (
        serving("--data-dir", "data", cwd=tmp_path),
        velocity.open(tmp_path / "data", storage_mode="persistent", share=True) as db,
    ):
        assert db.create_collection("users").put("a", {}) == 1
        assert db.owner != os.getpid()


def test_signal_delivered_to_another_thread_stops_the_server(tmp_path):
    program = """
import signal, sys, threading
from velocity.py.tools.cli import main
from velocity.py.tools.cli.serving import service
service.HEALTH_CHECK_INTERVAL = 3600
threading.Thread(target=threading.Event().wait, daemon=True).start()
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
sys.exit(main(sys.argv[1:]))
"""
    command = [
        sys.executable,
        "-c",
        program,
        "serve",
        "-d",
        tmp_path / "data",
        "--listen",
        f"unix:{tmp_path}/s",
    ]
    root = os.path.dirname(os.path.dirname(velocity.__file__))
    with Program(command, cwd=root, stdout=subprocess.PIPE, text=True) as process:
        with velocity.connect(process.stdout.readline().split()[1]) as db:
            assert db.list_collections() == []
        process.terminate()
    assert process.returncode == 0


def test_a_generated_token_works_with_its_printed_grant(tmp_path, capsys):
    assert main(["token", "read-write", "-c", "jobs", "-c", 'ü"\\']) == 0
    first, grant = capsys.readouterr().out.split("\n\n")
    token = first.removeprefix("token: ")
    assert token not in grant
    (tmp_path / "server.toml").write_text(grant, encoding="utf-8")
    config = velocity.Config.from_file(tmp_path / "server.toml", data_dir="data")
    assert config.access[0].collections[1] == 'ü"\\'
    arguments = "-d", "data", "--config", "server.toml", "--listen", "127.0.0.1:0"
    with serving(*arguments, cwd=tmp_path) as (_, (_, address)):
        with pytest.raises(velocity.PermissionDeniedError, match="requires a token"):
            velocity.connect(address, timeout=DEADLINE)
        with velocity.connect(address, token=token, timeout=DEADLINE) as client:
            assert client.create_collection("jobs").put("a", {}) == 1
            with pytest.raises(velocity.PermissionDeniedError):
                client.create_collection("users")


def test_sighup_reloads_the_certificates(tmp_path):
    old, new = (issue_certificates(tmp_path / each, "server")["server"] for each in ("old", "new"))
    flags = "--tls-ca", old.ca, "--tls-cert", old.cert, "--tls-key", old.key
    addresses = "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"
    with serving("-d", "data", *flags, *addresses, cwd=tmp_path) as (process, (_, address, url)):
        assert "data is stored" in process.stderr.readline()
        old.key.write_text("invalid")
        process.send_signal(signal.SIGHUP)
        logged = process.stderr.readline() + process.stderr.readline()
        assert "cannot reload the TLS certificates" in logged
        assert "web console: the previous certificate stays in use" in logged
        shutil.copytree(tmp_path / "new", tmp_path / "old", dirs_exist_ok=True)
        process.send_signal(signal.SIGHUP)
        with velocity.connect(address, tls=new, timeout=DEADLINE) as client:
            assert client.list_collections() == []
        with urlopen(
            url, timeout=DEADLINE, context=ssl.create_default_context(cafile=new.ca)
        ) as page:
            assert page.status == 200
        assert terminate(process)[0] == 0


@pytest.mark.slow
def test_sighup_reloads_the_certificate_of_an_attached_console(tmp_path):
    old, new = (issue_certificates(tmp_path / each, "server")["server"] for each in ("old", "new"))
    flags = "--http", "127.0.0.1:0", "--tls-cert", old.cert, "--tls-key", old.key
    with (
        velocity.open(tmp_path / "data", share=True),
        serving("-d", "data", *flags, cwd=tmp_path) as (process, (_, _, url)),
    ):

        def status_with(ca):
            context = ssl.create_default_context(cafile=ca)
            with urlopen(url, timeout=DEADLINE, context=context) as page:
                return page.status

        assert "serves only the web console" in process.stderr.readline()
        shutil.copy(new.cert, old.cert)
        process.send_signal(signal.SIGHUP)
        assert "the previous certificate stays in use" in process.stderr.readline()
        assert status_with(old.ca) == 200
        shutil.copy(new.key, old.key)
        process.send_signal(signal.SIGHUP)
        assert status_with(new.ca) == 200
        assert terminate(process)[0] == 0
