"""--help is complete, and its examples work."""

import argparse
import io
import re
import shlex
import sys
from pathlib import Path

import pytest

import velocity
from support.cluster.clusters import free_ports
from velocity.py.tools.cli import main
from velocity.py.tools.cli.common.groups import GROUPS
from velocity.py.tools.cli.program import make_parser

PROGRAM = make_parser()
COMMANDS = {
    parser.prog: parser
    for command in PROGRAM.commands.values()
    for parser in (command, *command.commands.values())
}
EXAMPLES = list(dict.fromkeys(each for parser in COMMANDS.values() for each in parser.examples))
LOCAL_EXAMPLES = [
    e for e in EXAMPLES if not re.search("--connect|velocity (ui|worker|(colonyos )?serve)|://", e)
]


def arguments_of(example):
    program, *arguments = shlex.split(example.partition(" > ")[0])
    assert program == "velocity"
    return arguments


@pytest.mark.parametrize("name", COMMANDS)
def test_every_argument_has_help_with_its_default(name):
    for action in COMMANDS[name].arguments:
        is_retired = action.option_strings == ["--native-types"]
        assert action.help and (action.help == argparse.SUPPRESS) == is_retired, action.dest
        assert "by default)" not in action.help, action.dest
        if action.nargs != 0 and action.default not in (None, argparse.SUPPRESS, [], ()):
            assert re.search(r"\(.*default.*\)$", action.help), action.dest


def test_every_command_is_listed_in_one_group():
    grouped = [name for names in GROUPS.values() for name in names]
    assert sorted(grouped) == sorted(PROGRAM.commands)
    listing = PROGRAM.format_help().partition("commands:")[2].partition("Run '")[0]
    expected = [word for title, names in GROUPS.items() for word in (title, *names)]
    assert [
        line.strip(" :").split("  ")[0] for line in listing.splitlines()[1:] if line.strip()
    ] == expected


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_shows_an_example(name):
    parser = COMMANDS[name]
    assert parser.examples
    for example in parser.examples:
        assert example.startswith(f"{name} ")
        assert example in parser.format_help()


@pytest.mark.parametrize("example", EXAMPLES)
def test_every_example_parses(example):
    assert callable(PROGRAM.parse_args(arguments_of(example)).run)


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """A working directory with the database and the CSV files that the examples use."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("VELOCITY_DATA_DIR", raising=False)
    with velocity.open("shop") as db:
        db.create_collection("users").put("ada", {"age": 36, "city": "Oslo"})
        db["users"].create_index("age")
        db.create_collection(
            "articles", velocity.Schema().add_field("title", "string", fulltext=True)
        )
        db.queue("emails").put({"to": "ada@example.com"}, id="welcome-ada")
        db.create_collection("orders").put("a", {"lines": [{"net": "19.90"}], "due": "2026-03-01"})
    Path("may.csv").write_text("Day,Amount\n2026-05-01,$19.90\n")
    Path("people.csv").write_text("email,age\nada@example.com,36\n")


# Files that an example reads, and the examples that write them.
WRITERS = {
    "full.vdb": "velocity backup -d shop full.vdb",
    "incremental.vdb": "velocity backup -d shop incremental.vdb --since full.vdb",
    "shop.jsonl.gz": "velocity export -d shop --schemas -o shop.jsonl.gz",
    "before.json": "velocity bench --documents 1000 --save before.json",
}


@pytest.mark.unsampled
@pytest.mark.parametrize("example", LOCAL_EXAMPLES)
def test_examples_without_a_server_run(example, shop, monkeypatch):
    if "velocity search" in example:
        pytest.importorskip("tantivy")
    monkeypatch.setattr(sys, "stdin", io.StringIO("count users\n"))  # for the shell
    for file, writer in WRITERS.items():
        if file in example and writer != example:
            assert writer in EXAMPLES
            assert main(arguments_of(writer)) == 0
    if "survivor" in example:
        cluster = velocity.ClusterConfig("n1", f"127.0.0.1:{free_ports(1)[0]}")
        velocity.open("survivor", cluster=cluster).close()
    assert main(arguments_of(example)) == 0


@pytest.mark.parametrize(("line", "command"), [("help find", "find"), ("get -h", "get")])
def test_the_shell_shows_the_help_of_a_command(line, command, shop, monkeypatch, capsys):
    monkeypatch.setattr(sys, "stdin", io.StringIO(line))
    assert main(["shell", "-d", "shop"]) == 0
    assert capsys.readouterr().out == PROGRAM.commands[command].format_help()


def test_the_shell_lists_only_its_own_commands(shop, monkeypatch, capsys):
    monkeypatch.setattr(sys, "stdin", io.StringIO("help"))
    assert main(["shell", "-d", "shop"]) == 0
    listed = {line.split()[0] for line in capsys.readouterr().out.splitlines() if line}
    assert {"Data:", "find", "aggregate", "status"} <= listed
    assert not {"Tools:", "bench", "shell", "query"} & listed


@pytest.mark.parametrize("command", [["verify"], ["restore", "full.vdb"]])
def test_connect_is_rejected_by_commands_that_work_on_files(command, shop, capsys):
    with pytest.raises(SystemExit, match="2"):
        main([*command, "--connect", "unix:socket"])
    assert "does not connect to a database" in capsys.readouterr().err
