"""URLs as arguments and in the environment. No message shows their passwords."""

import io
import os
import sys

import pytest

import velocity
from support.access import GRANTS
from support.crash.files import state
from support.processes.terminal import run_on_terminal
from support.waiting import DEADLINE
from velocity.py.tools.cli import main

MISPLACED = [
    "URL", "stat --connect URL", "stats URL", "stats --conect=URL", "stats --connectURL",
    "stats -d shop URL", "-d URL stats", "verify -d URL", "restore -d new URL", "repair URL new",
    "backup -d shop URL", "import -d shop URL", "export -d shop -o URL", "count -d shop URL",
    "scan -d shop users --limit URL", "export -d shop --format URL", "cluster URL",
    "bench --connect URL", "serve --connect URL", "verify --connect URL", "stats --connect URL",
    "copy shop URL", "copy URL shop", "copy shop new URL",
]  # fmt: skip
# None of them is valid, so no command opens a connection.
URLS = [
    "mongdb://ada:hunter2@localhost/shop",
    "mongodb:/ada:hunter2@localhost:1/shop",
    "mongodb//ada:hunter2@localhost:1/shop",
    "ada:hunter2@localhost:1/shop",
    "mongdb://ada:" + "hunter2" * 20 + "@localhost/shop",
    "mongdb://ada:a@b:c/d  '\"\\hunter2@localhost/shop",
    "mongdb://localhost/shop?tlsCertificateKeyFilePassword=hunter2&tls=true",
]


@pytest.fixture(autouse=True)
def shop(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("VELOCITY_DATA_DIR", raising=False)
    with velocity.open("shop") as db:
        db.create_collection("users").put("ada", {})


def exit_code(words):
    try:
        return main(words)
    except SystemExit as end:
        return end.code


@pytest.mark.slow
@pytest.mark.parametrize("line", MISPLACED)
def test_errors_do_not_show_a_password(line, capsys):
    for url in URLS:
        assert exit_code([word.replace("URL", url) for word in line.split()]) in (1, 2)
        out, err = capsys.readouterr()
        assert err and "hunter" not in out + err


def test_a_url_does_not_become_a_directory(capsys):
    assert main(["put", "-d", URLS[0], "users", "ada", "{}"]) == 2
    assert "Pass it to --connect" in capsys.readouterr().err
    for url in [*URLS, "mongodb//localhost/shop", "mongodb:localhost/shop"]:
        assert main(["copy", "shop", url]) == 2
    assert os.listdir() == ["shop"]


def test_the_shell_does_not_show_a_password(monkeypatch, capsys):
    monkeypatch.setattr(sys, "stdin", io.StringIO("mongodb://eve:hunter3@localhost/shop\n"))
    assert main(["shell", "-d", "shop"]) == 2
    assert "unknown command 'mongodb://eve:***@localhost/shop'" in capsys.readouterr().err


def test_the_history_omits_lines_with_a_password(tmp_path):
    lines = f"count users\nstats --connect {URLS[0]}\nexit\n".encode()
    command = [sys.executable, "-m", "velocity", "shell", "-d", "shop"]
    run_on_terminal(command, answer=lines, env=os.environ | {"XDG_STATE_HOME": str(tmp_path)})
    history = (tmp_path / "velocity" / "history").read_text()
    assert "count" in history and "hunter" not in history


def test_the_address_can_be_in_the_environment(monkeypatch, capsys):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        monkeypatch.setenv("VELOCITY_CONNECT", server.addresses[0])
        assert main(["put", "users", "bob", "{}"]) == 0
        assert list(db["users"]) == ["bob"]
        assert main(["get", "-d", "shop", "users", "ada"]) == 0
        monkeypatch.setenv("VELOCITY_DATA_DIR", "shop")
        assert main(["verify"]) == 0
        assert main(["delete", "users", "bob"]) == 2
        assert "are both set" in capsys.readouterr().err


def test_connect_accepts_the_url_of_a_directory(tmp_path, capsys):
    with velocity.from_url("velocity://./shop") as db:
        url = f"velocity://{tmp_path}/shop?share=true&lock_timeout=0"
        assert main(["put", "--connect", url, "users", "bob", "{}"]) == 0
        assert "bob" in db["users"]
    before = state(tmp_path / "shop")
    assert main(["get", "--connect", url, "users", "bob"]) == 0
    assert state(tmp_path / "shop") == before
    for command in (["collections"], ["drop", "users", "--yes"]):
        assert main([*command, "--connect", "velocity://./missing"]) in (1, 2)
    assert os.listdir() == ["shop"]
    assert main(["put", "--connect", "velocity://./new", "users", "bob", "{}"]) == 0
    assert main(["get", "-d", "new", "users", "bob"]) == 0


def test_connect_accepts_a_url_with_parameters(tmp_path, monkeypatch, capsys):
    (tmp_path / "token").write_text("admin")
    with velocity.open(access=GRANTS) as db, velocity.serve(db, "127.0.0.1:0") as server:
        url = f"velocity://{server.addresses[0]}?timeout={DEADLINE}"
        put = "put", "users", "bob", "{}", "--connect"
        monkeypatch.setenv("VELOCITY_TOKEN", "admin")
        assert main([*put, url]) == 0
        assert main([*put, f"{url}&token=read-only"]) == 2
        assert main([*put, f"{url}&token=read-only", "--token-file", "token"]) == 0
        assert main([*put, f"{url}&token=hunter2&colour=red"]) == 2
        assert db["users"]["bob"].version == 2
    assert "hunter" not in capsys.readouterr().err
