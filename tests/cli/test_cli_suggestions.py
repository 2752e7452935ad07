"""Errors suggest the nearest name, and give advice in terms of the command line."""

import io
import sys
from pathlib import Path

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.processes.children import spawn
from velocity.py.tools.cli import main


@pytest.fixture
def error_of(tmp_path, monkeypatch, capsys):
    """Run a command that must fail, and return its one line of standard error."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("VELOCITY_DATA_DIR", raising=False)
    with velocity.open("shop") as db:
        db.create_collection("users")

    def error_of(command, code=2):
        try:
            assert main(command.split()) == code
        except SystemExit as end:
            assert end.code == code
        (line,) = capsys.readouterr().err.splitlines()
        return line

    return error_of


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("srve", "velocity: unknown command 'srve'. Did you mean 'serve'?"),
        ("-d shop agregate", "velocity: unknown command 'agregate'. Did you mean 'aggregate'?"),
        ("paint", "velocity: unknown command 'paint'"),
        ("--verison", "velocity: unknown option '--verison'. Did you mean '--version'?"),
        ("cluster membrs", "velocity cluster: unknown action 'membrs'. Did you mean 'members'?"),
        ("find users --limt 1", "velocity find: unknown option '--limt'. Did you mean '--limit'?"),
        ("find users -limit=1", "velocity find: unknown option '-limit'. Did you mean '--limit'?"),
        ("top --intervl 1", "velocity top: unknown option '--intervl'. Did you mean '--interval'?"),
        ("help find", "velocity: unknown command 'help'. Did you mean '--help'?"),
        ("dump", "velocity: unknown command 'dump'. Did you mean 'export'?"),
        ("--json find users", "velocity: unknown option '--json'. Put it after the command"),
        ("cluster members -x", "velocity cluster members: unknown option '-x'"),
        (
            "import -d shop people p.csv",
            "velocity import: unexpected argument 'p.csv'. Name the collection with -c",
        ),
        (
            "import --format cvs",
            "velocity import: argument --format: invalid choice 'cvs'. Did you mean 'csv'?",
        ),
        (
            "cluster members --jsn",
            "velocity cluster members: unknown option '--jsn'. Did you mean '--json'?",
        ),
        (
            "get users -a",
            "velocity get: unknown option '-a'. Put -- before an argument that starts with '-'",
        ),
        (
            "top --co 1",
            "velocity top: ambiguous option '--co'. Did you mean '--connect' or '--count'?",
        ),
        (
            "export --format parqet",
            "velocity export: argument --format: invalid choice 'parqet'. Did you mean 'parquet'?",
        ),
        (
            "import --on-error x",
            "velocity import: argument --on-error: invalid choice 'x'. "
            "Expected one of 'stop', 'skip'",
        ),
        (
            "completion bsh",
            "velocity completion: argument shell: invalid choice 'bsh'. Did you mean 'bash'?",
        ),
        ("scan users --limit x", "velocity scan: argument --limit: must be an integer, got 'x'"),
        ("stats shop", "velocity stats: unexpected argument 'shop'. Did you mean -d shop?"),
        ("stats -d shop users", "velocity stats: unexpected argument 'users'"),
        ("bench shop", "velocity bench: unexpected argument 'shop'"),
    ],
)
def test_invalid_arguments(command, message, error_of):
    assert error_of(command) == f"{message} (see {message.partition(':')[0]} --help)"


def test_a_misspelt_collection(error_of):
    assert error_of("count -d shop user", 1).endswith("does not exist. Did you mean 'users'?")
    assert error_of("count -d shop jobs", 1).endswith("does not exist. Existing collections: users")


def test_a_misspelt_id_field(error_of):
    Path("people.json").write_text('{"email": "ada@example.com"}')
    error = error_of("import -d shop people.json -c people --id-field emial")
    assert "id field 'emial' not found. Did you mean 'email'?" in error


@pytest.mark.parametrize(
    ("toml", "fragment"),
    [
        ('data_dri = "shop"', "Did you mean 'data_dir'?"),
        ('data_dir = "shop"\ncache-size = 1', "Did you mean 'cache_size'?"),
        ('data_dir = "shop"\nstorage_mode = "persistant"', "Did you mean 'persistent'?"),
        ('data_dir = "shop"\nsync_writes = 5', "sync_writes"),
    ],
)
def test_an_invalid_setting_names_its_file(toml, fragment, error_of):
    Path("settings.toml").write_text(toml)
    error = error_of("serve --config settings.toml")
    assert error.startswith("velocity serve: settings.toml: ")
    assert fragment in error


@pytest.mark.parametrize(
    ("line", "fragment"),
    [
        ("fnd users", "unknown command 'fnd'. Did you mean 'find'?"),
        ("help fnd", "unknown command 'fnd'. Did you mean 'find'?"),
        ("exti", "unknown command 'exti'. Did you mean 'exit'?"),
        ("paint", "unknown command 'paint'. Type 'help' to list the commands"),
        ("bench", "command 'bench' is not available in the shell"),
        ("find users --limt 1", "Did you mean '--limit'?"),
    ],
)
def test_in_the_shell(line, fragment, error_of, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.StringIO(line))
    assert fragment in error_of("shell -d shop")


def test_advice_for_a_locked_directory(error_of, tmp_path):
    owner = spawn("hold", str(tmp_path / "shop"), "persistent")
    try:
        owner.read_ack()
        error = error_of("put -d shop users ada {}")
    finally:
        owner.kill()
    assert "Stop that process" in error and "read_only" not in error


def test_advice_for_an_address_that_requires_tls(error_of):
    error = error_of("serve -d shop --listen 0.0.0.0:1")
    assert "--tls-ca, --tls-cert and --tls-key" in error and "--insecure" in error
    assert "TLSConfig" not in error and "insecure=True" not in error


def test_advice_for_the_directory_of_a_node(error_of):
    (port,) = free_ports(1)
    with velocity.open("node", cluster=velocity.ClusterConfig("n1", f"127.0.0.1:{port}")) as db:
        db.create_collection("users")
    error = error_of("put -d node users ada {}")
    assert "connect to the node with --connect" in error and "ClusterConfig" not in error


@pytest.mark.parametrize(
    ("address", "advice"),
    [
        (
            "http://127.0.0.1:1",
            "HTTP serves only the web console. Use the server's --listen address",
        ),
        ("velocity://127.0.0.1:1?timeot=3", "Did you mean 'timeout'?"),
        ("127.0.0.1:1,127.0.0.1:2", "use velocity://HOST:PORT,HOST:PORT"),
    ],
)
def test_advice_for_an_invalid_address(address, advice, error_of):
    assert advice in error_of(f"count users --connect {address}")


@pytest.mark.parametrize("action", ["members", "add n2 127.0.0.1:1", "remove n2"])
def test_advice_for_a_server_that_is_not_a_node(action, error_of):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        (address,) = server.addresses
        error = error_of(f"cluster {action} --connect {address}")
    assert f"the server at {address} is not a cluster node. Start it with" in error
