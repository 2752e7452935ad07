"""Every command takes its data directory with -d, and its collection with -c."""

import json
import subprocess
import sys
from contextlib import suppress

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.importing import run
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.cli.program import make_parser

PROGRAM = make_parser()
COMMANDS = {
    parser.prog.removeprefix("velocity "): parser
    for command in PROGRAM.commands.values()
    for parser in command.commands.values() or [command]
}
WITHOUT_DATABASE = {"bench", "cluster init-certs", "completion", "demo", "simulate", "token"}
WITH_COLLECTION = [
    name
    for name, parser in COMMANDS.items()
    if any(action.dest.startswith("collection") for action in parser.arguments)
]


def other_arguments(name):
    """Return a value for each required argument other than the collection."""
    words = []
    for action in COMMANDS[name].arguments:
        if action.required and action.nargs != "*" and action.dest != "collection":
            words += [*action.option_strings[:1], next(iter(action.choices or [action.dest]))]
    return words


def parsed(*words):
    return vars(PROGRAM.parse_args(words))


@pytest.mark.parametrize("name", sorted(COMMANDS.keys() - WITHOUT_DATABASE))
def test_every_command_takes_the_directory_with_d(name):
    rest = [*other_arguments(name), *(["-c", "users"] if name in WITH_COLLECTION else [])]
    options = parsed(*name.split(), "-d", "shop", *rest)
    assert options["data_dir"] == "shop"
    assert parsed("-d", "shop", *name.split(), *rest) == options
    assert parsed(*name.split(), *rest, "--data-dir", "shop") == options


@pytest.mark.parametrize("name", WITH_COLLECTION)
def test_every_command_takes_the_collection_with_c(name):
    command, rest = name.split(), other_arguments(name)
    options = parsed(*command, "-c", "users", *rest)
    assert options.get("collection", options.get("collections")) in ("users", ["users"])
    assert parsed(*command, *rest, "--collection", "users") == options
    assert parsed(*command, *rest, "--collection=users") == options
    if name not in ("import", "copy", "token"):
        assert parsed(*command, "users", *rest) == options


@pytest.mark.parametrize("name", WITH_COLLECTION)
def test_examples_name_the_collection_with_c(name):
    for example in COMMANDS[name].examples:
        assert "users" not in example.split() or "-c users" in example


@pytest.mark.parametrize(
    ("words", "name", "value"),
    [
        (["find", "users", "--sort", "-c"], "sort", ["-c"]),
        (["find", "-c", "users", "--sort", "-city"], "sort", ["-city"]),
        (["find", "users", "--con", "host:1"], "connect", "host:1"),
        (["search", "users", "-cats dogs"], "text", "-cats dogs"),
        (["get", "-c", "users", "--", "-c"], "id", "-c"),
        (["get", "-c", "-users", "ada"], "collection", "-users"),
        (["export", "-c", "a", "-c", "b"], "collection", ["a", "b"]),
        (["index", "-c", "users"], "collection", "users"),
        (["aggregate", "-c", "users", "[]"], "collection", "users"),
    ],
)
def test_words_that_resemble_the_option(words, name, value):
    assert parsed(*words)[name] == value


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("put -d shop users -cat {}", "Put -- before"),
        ("get -d shop -c a -c b", "takes one collection"),
        ("get -d shop users -c", "expected one argument"),
        ("repair saved", "either -d DIR TO, or FROM TO"),
        ("copy -d shop one two", "either -d DIR TO, or FROM TO"),
    ],
)
def test_ambiguous_selections_are_rejected(line, message, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    code, errors = run(*line.split())
    assert code == 2 and message in errors


@pytest.mark.parametrize("command", ["copy", "repair"])
@pytest.mark.parametrize("form", ["{} -d shop new", "-d shop {} new", "{} shop new"])
def test_the_directory_is_the_source(command, form, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert run("put", "-d", "shop", "-c", "users", "ada", "{}")[0] == 0
    assert run(*form.format(command).split())[0] == 0
    assert run("get", "-d", "new", "-c", "users", "ada")[0] == 0


@pytest.mark.slow
def test_a_running_node_is_reached_through_its_directory(tmp_path):
    cluster = velocity.ClusterConfig("n1", f"127.0.0.1:{free_ports(1)[0]}")
    with velocity.open(tmp_path / "node", cluster=cluster) as db:
        db.create_collection("users", consistency="strong")  # waits for a leader
        command = [sys.executable, "-m", "velocity", "cluster", "members", "-d", "node", "--json"]
        printed = subprocess.check_output(command, cwd=tmp_path, timeout=DEADLINE)
    assert json.loads(printed)["node_id"] == "n1"
    velocity.open(tmp_path / "plain").close()
    code, errors = run("cluster", "members", "-d", tmp_path / "plain")
    assert code == 2 and "is not a cluster node's directory" in errors


def test_a_forgotten_collection_is_named(tmp_path, capfd):
    with suppress(SystemExit):
        main(["get", "-d", str(tmp_path), "ada"])
    assert "Without -c NAME" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "fails"), [('{"n":1}', True), ('{"n":1} --sort _id', False), ("{}", False)]
)
def test_an_offset_with_a_filter_requires_a_sort(tmp_path, capfd, arguments, fails):
    with velocity.open(tmp_path) as db:
        db.create_collection("c").put_many({"a": {"n": 1}, "b": {"n": 1}})
    code = main(["find", "-d", str(tmp_path), "-c", "c", "--offset", "1", *arguments.split()])
    out, err = capfd.readouterr()
    assert (code != 0, out.count("\n"), "requires a sort" in err) == (fails, not fails, fails)
