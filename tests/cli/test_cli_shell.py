"""shell: what a line means, what Tab offers, and the prompt on a terminal."""

from __future__ import annotations

import io
import os
import pty
import sys

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, read_some
from velocity.py.cli import main
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.tools.shell import split


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("users").put("a b", {"n": 1})
        db.create_collection("unused")
    return tmp_path / "data"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("  find users  ", ["find", "users"]),
        (
            'find users {"a": {"$gt": 1}} --sort -a',
            ["find", "users", '{"a": {"$gt": 1}}', "--sort", "-a"],
        ),
        ('query u [{"$count": "n} ]"}]', ["query", "u", '[{"$count": "n} ]"}]']),
        ("get users 'a b'", ["get", "users", "a b"]),
        ('put users x\'y {"t": "it\'s"}', ["put", "users", "x'y", '{"t": "it\'s"}']),
        ("", []),
    ],
)
def test_words_of_a_line(line, words):
    assert split(line) == words


@pytest.mark.parametrize("line", ["find users {a: 1}", "get users 'a", '["', "[" * 100_000])
def test_lines_that_mean_nothing(line):
    with pytest.raises(InputError):
        split(line)


def test_a_file_of_commands(data, monkeypatch, capsys):
    said = 'put users c {"n": 3}\nnonsense\nshell\ncount users {"n": 3}\nget users \'a b\'\nfind none\nexit\ncount users\n'
    monkeypatch.setattr(sys, "stdin", io.StringIO(said))
    assert main(["shell"]) == 1
    out, err = capsys.readouterr()
    assert out.split() == ["1", "1", "{", '"n":', "1", "}"]
    assert err.splitlines()[0] == "there is no 'nonsense' here: help lists the commands"
    assert "there is no collection 'none'" in err.splitlines()[-1]


def test_a_prompt_with_tab_and_history(data, tmp_path):
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "velocity", "shell"]
    with Program(command, stdin=theirs, stdout=theirs, stderr=theirs) as shell:
        os.close(theirs)
        seen = b""

        def until(text):
            nonlocal seen
            while text not in seen:
                seen += read_some(ours)
            seen = seen.partition(text)[2]

        until(b"velocity> ")
        os.write(ours, b"coun\tus\t\n")  # count users
        until(b"1\r\n")
        until(b"velocity> ")
        os.write(ours, b"exit\n")
        until(b"exit")
        shell.wait(DEADLINE)
    os.close(ours)
    assert "count users" in (tmp_path / "state" / "velocity" / "history").read_text()
