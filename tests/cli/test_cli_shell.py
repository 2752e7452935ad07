"""The shell: line parsing, tab completion and the interactive prompt."""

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
def test_split_into_words(line, words):
    assert split(line) == words


@pytest.mark.parametrize("line", ["find users {a: 1}", "get users 'a", '["', "[" * 100_000])
def test_split_rejects_malformed_lines(line):
    with pytest.raises(InputError):
        split(line)


def test_commands_from_stdin(data, monkeypatch, capsys):
    commands = 'put users c {"n": 3}\nnonsense\nshell\ncount users {"n": 3}\nget users \'a b\'\nfind none\nexit\ncount users\n'
    monkeypatch.setattr(sys, "stdin", io.StringIO(commands))
    assert main(["shell"]) == 1
    out, err = capsys.readouterr()
    assert out.split() == ["1", "1", "{", '"n":', "1", "}"]
    assert err.splitlines()[0] == "unknown command 'nonsense'. Type 'help' to list the commands"
    assert "collection 'none' does not exist" in err.splitlines()[-1]


def test_prompt_has_tab_completion_and_history(data, tmp_path):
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
