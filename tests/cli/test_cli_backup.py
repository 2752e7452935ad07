"""The backup, restore and repair commands, and commands on a directory that a program shares."""

import json
import subprocess
import sys
import threading

import pytest

import velocity
from support.threads import running
from support.waiting import DEADLINE
from velocity.py.tools.cli import main


@pytest.fixture
def run(tmp_path, capsys, monkeypatch):
    """Run a command in the test's directory. Return (exit code, stdout, stderr)."""
    monkeypatch.chdir(tmp_path)

    def run(*arguments):
        try:
            code = main([str(argument) for argument in arguments])
        except SystemExit as end:
            code = end.code
        captured = capsys.readouterr()
        return code, captured.out, captured.err

    return run


@pytest.fixture
def filled(run, tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users").put_many((f"u{n}", {"n": n}) for n in range(1000))
    return run


def test_backup_and_restore(filled, tmp_path):
    code, out, _ = filled("backup", "mon", "-d", "data")
    assert code == 0 and out.startswith("mon: 1,000 documents, ")
    assert filled("put", "users", "new", "{}", "-d", "data")[0] == 0
    code, out, _ = filled("backup", "tue", "--since", "mon", "-d", "data")
    assert code == 0 and out.startswith("tue: 1 change, ")
    assert filled("verify", "-d", "tue") == (0, "ok: 1 record read\n", "")
    assert filled("restore", "mon", "tue", "-d", "again") == (0, "again: 1,001 documents\n", "")
    assert json.loads(filled("get", "users", "u7", "-d", "again")[1]) == {"n": 7}
    code, _, err = filled("restore", "mon", "-d", "again")
    assert (code, err.count("\n")) == (2, 1) and "is not empty" in err
    code, _, err = filled("restore", "tue", "-d", "third")
    assert (code, err.count("\n")) == (2, 1) and "List the backups in order" in err
    (tmp_path / "mon").write_bytes((tmp_path / "mon").read_bytes()[:-1])
    code, _, err = filled("restore", "mon", "-d", "third")
    assert (code, err.count("\n")) == (1, 1) and "truncated" in err
    assert filled("verify", "-d", "mon")[0] == 1


def test_full_backup_counts_a_concurrently_updated_document_once(run, tmp_path):
    done = threading.Event()

    def update():
        while not done.is_set():
            users.put_many((str(n), {}) for n in range(10))

    with velocity.open(tmp_path / "data", share=True) as db:
        users = db.create_collection("users")
        users.put_many((str(n), {}) for n in range(50_000))
        with running(update):
            try:
                _, out, err = run("backup", "mon", "-d", "data")
            finally:
                done.set()
    assert out.startswith("mon: 50,000 documents, "), err


def test_repair(filled, tmp_path):
    assert filled("repair", "data", "saved") == (0, "saved: 1,000 documents\n", "")
    (tmp_path / "data" / "MANIFEST").unlink()
    code, out, _ = filled("repair", "data", "more")
    assert code == 1
    assert out == f"lost: {tmp_path}/data/MANIFEST\nmore: 1,000 documents\n"


def test_commands_write_through_an_owner_only_with_share(filled, tmp_path):
    command = [sys.executable, "-m", "velocity", "put", "users", "a", '{"n": 1}', "-d", "data"]
    for share, code in ((False, 2), (True, 0)):
        with velocity.open(tmp_path / "data", share=share) as db:
            done = subprocess.run(
                command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE
            )
            assert done.returncode == code, done.stderr
            assert ("is open in process" in done.stderr) != share
            assert ("a" in db["users"]) == share
