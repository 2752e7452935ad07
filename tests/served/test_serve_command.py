"""`velocity serve` as a process of its own."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from urllib.request import urlopen

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE


@contextmanager
def serving(*arguments, cwd, data_dir_variable=""):
    """The process, and the addresses that it said."""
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


def ended(process):
    """How a process ended that was asked to: exit code and what it said last."""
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
            assert ended(process) == (0, "", stored_in(tmp_path / "data"))
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        assert db["users"]["a"]["n"] == 1
    assert not (tmp_path / "s").exists()


def test_slow_queries_are_said(tmp_path):
    with serving("-d", tmp_path / "data", "--slow-query", "0", cwd=tmp_path) as (process, said):
        with velocity.connect(said[1]) as db:
            db.create_collection("users").find({"n": 1})
        code, out, err = ended(process)
    assert (code, out) == (0, "") and "slow query: users.find({'n': 1}) took" in err


def test_it_is_ready_as_json(tmp_path):
    with serving("-d", tmp_path / "data", "--json", cwd=tmp_path) as (process, said):
        found = json.loads(" ".join(said))
        assert ended(process)[0] == 0
    assert found == {
        "ready": True,
        "addresses": [f"unix:{tmp_path}/data/velocity.sock"],
        "page": None,
        "data_dir": str(tmp_path / "data"),
        "storage_mode": "persistent",
    }


def test_the_socket_is_in_the_directory_unless_said(tmp_path):
    with serving("-d", tmp_path / "data", cwd=tmp_path) as (process, said):
        assert said == ["ready", f"unix:{tmp_path}/data/velocity.sock"]
        with velocity.connect(said[1]) as db:
            assert db.list_collections() == []
        assert ended(process)[0] == 0


def test_settings_of_a_file_and_instead_of_them(tmp_path):
    (tmp_path / "node.toml").write_text(
        'data_dir = "one"\nstorage_mode = "hybrid"\nsync_writes = true\n'
    )
    with serving("--config", "node.toml", "-d", "two", cwd=tmp_path) as (process, said):
        assert said[0] == "ready"
        assert ended(process)[2].endswith(
            "is overridden by --data-dir\n" + stored_in(tmp_path / "two", "hybrid")
        )
    assert (tmp_path / "two" / "MANIFEST").exists()
    assert not (tmp_path / "one").exists()


def test_the_variable_applies_with_a_config_file(tmp_path):
    (tmp_path / "node.toml").write_text("slow_query = 0.5\n")
    with serving(
        "--config", "node.toml", "--listen", "127.0.0.1:0", cwd=tmp_path, data_dir_variable="data"
    ) as (process, said):
        with velocity.connect(said[1]) as db:
            db.create_collection("users").put("a", {})
        assert ended(process) == (0, "", stored_in(tmp_path / "data"))
    with velocity.open(tmp_path / "data") as db:
        assert "a" in db["users"]


def test_the_page_is_named_last(tmp_path):
    with serving("-d", "data", "--http", "127.0.0.1:0", cwd=tmp_path) as (process, (ready, _, url)):
        with urlopen(f"{url}health", timeout=DEADLINE) as answer:
            assert answer.status == 200
        assert ended(process) == (0, "", stored_in(tmp_path / "data"))


def test_memory_only(tmp_path):
    with serving("--storage-mode", "memory-only", "--listen", "127.0.0.1:0", cwd=tmp_path) as (
        process,
        said,
    ):
        with velocity.connect(said[1]) as db:
            db.create_collection("users").put("a", {})
        code, _, err = ended(process)
    assert code == 0 and "nothing is stored" in err
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize(
    ("arguments", "text"),
    {
        (): "no data directory given",
        ("-d", "x", "--listen", "nowhere"): "allowed are HOST:PORT",
        ("-d", "x", "--listen", "0.0.0.0:0"): "beyond this machine",
        ("-d", "x", "--storage-mode", "fast"): "invalid choice",
        ("--config", "none.toml"): "cannot be read",
        ("--storage-mode", "memory-only"): "no address given",
        ("--storage-mode", "memory-only", "-d", "x", "--listen", "127.0.0.1:0"): "data_dir",
    }.items(),
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else "",
)
def test_bad_input_is_one_line(arguments, text, tmp_path):
    with serving(*arguments, cwd=tmp_path) as (process, said):
        assert said == []
        err = process.stderr.read()
        assert process.wait(DEADLINE) == 2
        assert text in err and err.count("\n") == 1


def test_a_directory_that_is_open_elsewhere(tmp_path):
    with velocity.open(tmp_path / "data"), serving("-d", "data", cwd=tmp_path) as (process, said):
        assert said == []
        err = process.stderr.read()
        assert process.wait(DEADLINE) == 2 and str(os.getpid()) in err and err.count("\n") == 1


def test_who_shares_its_directory_is_served(tmp_path):
    with (
        serving("--data-dir", "data", cwd=tmp_path),
        velocity.open(tmp_path / "data", storage_mode="persistent", share=True) as db,
    ):
        assert db.create_collection("users").put("a", {}) == 1
        assert db.owner != os.getpid()


def test_a_signal_that_another_thread_gets_ends_it_too(tmp_path):
    program = """
import signal, sys, threading
from velocity.py.cli import main
from velocity.py.cli.serving import serve
serve.HEALTH_CHECK_INTERVAL = 3600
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
