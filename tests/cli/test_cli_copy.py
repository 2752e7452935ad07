"""The command copy: its output, exit codes, signals, and resuming after SIGKILL."""

from __future__ import annotations

import signal

import pytest

import velocity
from support.copying import MARKER, check_kills, command, contents, fill, read_until
from support.waiting import DEADLINE
from velocity.py.cli import main


@pytest.fixture
def source(tmp_path, monkeypatch):
    """A directory that its owner keeps open."""
    monkeypatch.chdir(tmp_path)
    with velocity.open("shop") as db:
        fill(db)
        db.flush()
        yield db


def test_output_and_exit_codes(source, capsys):
    assert main(["copy", "shop", "new", "-c", "users"]) == 0
    out, err = capsys.readouterr()
    assert out == "copied and verified 1 collection: 20 documents, 20 writes\n"
    assert err.splitlines() == ["copying users: 20 of 20", "verifying users: 20 of 20"]
    assert main(["delete", "-d", "new", "users", "u1"]) == 0
    for words, code, message in [
        (["shop", "new"], 2, "pass --overwrite"),
        (["shop", "./shop/"], 2, "different databases"),
        (["absent", "new"], 2, "database not found"),
        (["shop", "new", "--unsharded", "jobs"], 1, "'jobs' does not exist"),
        (["shop", "new", "--overwrite"], 0, "verifying users"),
    ]:
        assert main(["copy", *words]) == code
        assert message in capsys.readouterr().err


def test_a_shared_target_is_written_through_its_owner(source):
    with velocity.open("new", share=True) as target, command("shop", "new") as program:
        assert program.wait(DEADLINE) == 0, program.stderr.read()
        assert contents(target) == contents(source)


@pytest.mark.parametrize("stop", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.slow)])  # fmt: skip
def test_the_cut_over(source, stop):
    with command("shop", "new", "--follow") as program:
        read_until(program, "caught up")
        source["users"].put("last", {"seat": 99})
        source.create_collection("later").put("a", {})
        source.flush()
        program.send_signal(stop)
        assert program.wait(DEADLINE) == 0, program.stderr.read()
        assert program.stdout.read().startswith("copied and verified 3 collections")
    with velocity.open("new") as target:
        assert contents(target) == contents(source)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["directory", "server"])
def test_resuming_after_kills(source, kind):
    source.create_collection("wide").put_many((f"w{n}", {"n": n}) for n in range(30_000))
    source.flush()
    if kind == "directory":
        check_kills(source, "shop", "new", 8, 0.04)
    with velocity.open("new") as target:
        if kind == "server":
            with velocity.serve(target, "127.0.0.1:0") as server:
                check_kills(source, "shop", server.addresses[0], 8, 0.04)
        assert MARKER not in target and contents(target) == contents(source)
