"""The command copy: its output, exit codes, signals, and resuming after SIGKILL."""

import os
import signal
import subprocess
import sys

import pytest

import velocity
from support.certificates import Authority
from support.copying import MARKER, check_kills, command, contents, fill, interrupt, read_until
from support.handshakes import rejecting_server
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.copying import mirror, pages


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
    ends = f"from {os.path.abspath('shop')} to {os.path.abspath('new')}"
    assert out == f"copied and verified 1 collection {ends}: 20 documents, 20 writes\n"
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
        error = capsys.readouterr().err
        assert message in error and "copy is unfinished" not in error


def test_a_url_without_a_scheme_does_not_become_a_directory(source, capsys):
    for place in ("db.invalid:27017/shop", "a.invalid:27017,b.invalid/shop"):
        assert main(["copy", "shop", place]) == 2
        assert f"Did you mean mongodb://{place}?" in capsys.readouterr().err
    assert os.listdir() == ["shop"]
    assert main(["copy", "shop", "./db.invalid:27017/shop"]) == 0


def test_progress_ends_with_the_full_count(source, capsys, monkeypatch):
    monkeypatch.setattr(mirror, "STEP", 0)
    monkeypatch.setattr(pages, "PAGE_FIRST", 1)
    assert main(["copy", "shop", "new", "-c", "users"]) == 0
    lines = capsys.readouterr().err.splitlines()
    assert lines[0] == "copying users: 1 of 20" and "copying users: 20 of 20" in lines


def test_resuming_reports_deletions(source, capsys):
    with velocity.open("new") as target:
        interrupt("shop", target)
        target["things"].put("order", {})
    assert main(["copy", "shop", "new"]) == 2
    assert "To discard these writes and resume, pass --overwrite" in capsys.readouterr().err
    assert main(["copy", "shop", "new", "--overwrite"]) == 0
    assert capsys.readouterr().out.endswith("\ndeleted 1 document that only the target had\n")


def test_each_end_has_its_own_certificates(source, tmp_path):
    old, new = Authority(tmp_path / "old", "a"), Authority(tmp_path / "new", "a")

    def flags(prefix, authority):
        tls = authority.tls("a")
        return [f"--{prefix}-{name}={getattr(tls, name)}" for name in ("ca", "cert", "key")]

    with velocity.open() as target, velocity.serve(source, "127.0.0.1:0", tls=old.tls("a")) as one:
        with velocity.serve(target, "127.0.0.1:0", tls=new.tls("a")) as other:
            words = ["copy", *one.addresses, *other.addresses, *flags("tls", old)]
            assert main([*words, *flags("to-tls", new)]) == 0
        assert contents(target) == contents(source)


@pytest.mark.parametrize(
    ("line", "token"),
    [
        ("SERVER new --token-file one --to-token-file other", "one"),
        ("shop SERVER --token-file one --to-token-file other", "other"),
        ("shop SERVER --token-file one", "one"),
    ],
)
def test_each_end_has_its_own_token(source, tmp_path, line, token):
    for name in ("one", "other"):
        (tmp_path / name).write_text(name)
    with rejecting_server() as (address, options):
        assert main(["copy", *line.replace("SERVER", address).split()]) == 2
    assert options.result(DEADLINE)["token"] == token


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


def test_a_hangup_leaves_the_copy_unfinished(source):
    previous = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # a child inherits nohup
    try:
        program = command("shop", "new", "--follow")
    finally:
        signal.signal(signal.SIGHUP, previous)
    with program:
        read_until(program, "caught up")
        program.send_signal(signal.SIGHUP)
        assert program.wait(DEADLINE) == 128 + signal.SIGHUP
        assert "the copy is unfinished" in program.stderr.read()


def test_a_second_signal_leaves_the_copy_unfinished(source, capsys, monkeypatch):
    def step(self, pool, repairs):
        signal.raise_signal(signal.SIGINT)
        signal.raise_signal(signal.SIGTERM)
        pytest.fail("the copy continued")

    monkeypatch.setattr(mirror.Mirror, "step", step)
    with pytest.raises(SystemExit) as exit:
        main(["copy", "shop", "new", "--follow"])
    assert exit.value.code == 128 + signal.SIGTERM
    assert "the copy is unfinished" in capsys.readouterr().err
    with velocity.open("new") as target:
        assert MARKER in target


@pytest.mark.slow
def test_a_closed_pipe_is_not_a_success(source):
    reader, writer = os.pipe()
    os.close(reader)
    words = [sys.executable, "-m", "velocity", "copy", "shop", "new"]
    with open(writer, "wb") as pipe, Program(words, stdout=subprocess.PIPE, stderr=pipe) as program:
        assert program.wait(DEADLINE) != 0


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
