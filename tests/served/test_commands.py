"""Commands, including backup, on a served database with --connect."""

import json

import pytest

import velocity
from velocity.py.tools.cli import main


@pytest.fixture
def run(served, capsys):
    """Runs a command on the served database. Returns the exit code, stdout and stderr."""

    def run(command, *arguments):
        code = main([command, *map(str, arguments), "--connect", served[0]])
        return code, *capsys.readouterr()

    return run


def test_commands_on_documents(run, served, tmp_path):
    assert run("put", "users", "a", '{"n": 1}') == (0, "1\n", "")
    assert json.loads(run("get", "users", "a")[1]) == {"n": 1}
    lines = tmp_path / "more.jsonl"
    lines.write_text('{"id": "b", "n": 2}\n{"id": "c", "n": 3}\n')
    assert run("import", lines, "-c", "users", "--id-field", "id")[0] == 0
    assert [json.loads(line)["fields"]["n"] for line in run("scan", "users")[1].splitlines()] == [
        1,
        2,
        3,
    ]
    assert run("export", "-o", tmp_path / "all.jsonl")[0] == 0
    assert len((tmp_path / "all.jsonl").read_text().splitlines()) == 3
    assert run("delete", "users", "a")[0] == 0
    assert len(served[1]["users"]) == 2


def test_commands_on_the_database(run):
    assert run("status")[1].startswith("ok\n")
    assert json.loads(run("stats", "--json")[1])["documents"] == 0
    assert run("compact")[0] == 0


def test_connect_and_data_dir_are_mutually_exclusive(run, tmp_path):
    code, _, text = run("status", "-d", tmp_path)
    assert (code, text) == (
        2,
        "velocity status: --connect and --data-dir cannot be used together\n",
    )


@pytest.mark.slow
def test_missing_socket_is_reported(tmp_path, capsys):
    assert main(["stats", "--connect", f"unix:{tmp_path}/none"]) == 2
    assert "socket file not found" in capsys.readouterr().err


def test_backup_is_written_by_the_client(run, served, tmp_path):
    address, db = served
    db.create_collection("users").put_many(
        (f"u{n}", {"text": "x" * 999, "n": n}) for n in range(9000)
    )
    first, second = tmp_path / "first.vdb", tmp_path / "second.vdb"
    assert run("backup", first)[0] == 0
    with velocity.connect(address) as remote:
        remote["users"].put("u5", {"n": -5})
        assert remote.backup(second, since=first).changes == 1
    velocity.restore([first, second], tmp_path / "copy")
    with velocity.open(tmp_path / "copy") as copy:
        assert len(copy["users"]) == 9000
        assert copy["users"]["u5"].fields == {"n": -5}
