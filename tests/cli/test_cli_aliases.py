"""Names and abbreviations of release 0.1.0 keep working, but only current names are shown."""

import io
import json
import sys

import pytest

import velocity
from support.cluster.clusters import free_ports
from velocity.py.tools.cli import main
from velocity.py.tools.cli.admin import cluster
from velocity.py.tools.cli.program import make_parser

DATABASE = "--help --data-dir --storage-mode --connect --tls-ca --tls-cert --tls-key"
RELEASED_OPTIONS = {
    "status": f"{DATABASE} --json",
    "stats": f"{DATABASE} --json",
    "compact": f"{DATABASE} --json",
    "verify": f"{DATABASE} --json",
    "collections": f"{DATABASE} --json",
    "drop": f"{DATABASE} --yes",
    "get": f"{DATABASE} --meta --json",
    "put": f"{DATABASE} --ttl --json",
    "delete": f"{DATABASE}",
    "scan": f"{DATABASE} --prefix --start --end --limit --reverse --meta --json",
    "find": f"{DATABASE} --sort --fields --limit --offset --explain --meta --json",
    "count": f"{DATABASE} --json",
    "query": f"{DATABASE} --json",
    "backup": f"{DATABASE} --since --json",
    "restore": f"{DATABASE} --json",
    "repair": "--help --json",
    "import": f"{DATABASE} --json --collection --id-field --auto-id --skip --on-error "
    "--insert-only --dry-run --clean --format --table --encoding --separator "
    "--header --decimal --null --dates",
    "export": f"{DATABASE} --output --format --id-field --schemas",
    "serve": "--help --data-dir --listen --config --storage-mode --slow-query --tls-ca "
    "--tls-cert --tls-key --insecure --http --http-token --json --node-id --peer "
    "--join --metadata",
    "bench": "--help --documents --mode --sync-writes --config --document --dir --save "
    "--against --json",
    "demo": "--help --jobs --trace --workers --keep --mode --json",
    "cluster": "--help",
    "simulate": "--help --seed --schedules --nodes --eventual --json --steps",
    "top": f"{DATABASE} --every --count --json",
    "completion": "--help",
    "shell": f"{DATABASE}",
}


@pytest.fixture
def output(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("users").put("ada", {})

    def output(*arguments):
        assert main(arguments) == 0
        return capsys.readouterr().out

    return output


def outcome(parser, words, capsys):
    """Return the parsed options, or the text that the parser exits with."""
    try:
        return parser.parse_known_args(words)
    except SystemExit:
        return capsys.readouterr()


@pytest.mark.parametrize("command", RELEASED_OPTIONS)
def test_released_options_and_their_abbreviations_are_accepted(command, capsys):
    parser = make_parser().commands[command]
    names = RELEASED_OPTIONS[command].split()
    assert set(names) <= {name for action in parser.arguments for name in action.option_strings}
    for name in names:
        expected = outcome(parser, [name, "1", "a", "b", "c"], capsys)
        for prefix in (name[:length] for length in range(3, len(name))):
            if sum(each.startswith(prefix) for each in names) == 1:
                assert outcome(parser, [prefix, "1", "a", "b", "c"], capsys) == expected, prefix


@pytest.mark.parametrize("command", ["aggregate", "query"])
def test_aggregate_and_its_alias(command, output, monkeypatch):
    assert output(command, "users", '[{"$count": "n"}]') == '{"n": 1}\n'
    monkeypatch.setattr(sys, "stdin", io.StringIO(command + ' users [{"$count": "n"}]'))
    assert output("shell") == '{"n": 1}\n'


def test_interval_and_its_alias():
    parser = make_parser()
    assert parser.parse_args(["top"]).interval == 1
    for option in ("--interval", "--every", "--e"):
        assert parser.parse_args(["top", option, "5"]).interval == 5


def test_text_hides_aliased_keys_and_json_has_both(output):
    text, counters = output("stats"), json.loads(output("stats", "--json"))
    assert "memory_overhead" in text and "memory_beside_cache" not in text
    assert counters["memory_overhead"] == counters["memory_beside_cache"]

    text, checks = output("status"), json.loads(output("status", "--json"))["checks"]
    assert "replica_lag" in text and "following" not in text
    assert checks["replica_lag"] == checks["following"]


def test_cluster_members(output, tmp_path, monkeypatch):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    with velocity.open(tmp_path / "node", cluster=velocity.ClusterConfig("n1", address)):
        member = json.loads(output("cluster", "members", "--connect", address, "--json"))
        monkeypatch.setattr(cluster, "on_terminal", lambda: True)
        table = output("cluster", "members", "--connect", address)
    assert member["error"] == member["trouble"] == ""
    assert table.splitlines()[0].split() == ["node", "address", "state", "role", "lag", "error"]
