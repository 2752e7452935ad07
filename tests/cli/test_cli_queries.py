"""find, count, aggregate, collections and drop: JSON lines in a pipe, tables on a terminal."""

import io
import json
import re
import subprocess
import sys
from datetime import UTC, datetime

import pytest

import velocity
from support.processes.terminal import run_on_terminal
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.cli.common.table import one_line, print_table, width_of
from velocity.py.tools.cli.common.values import print_rows


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        users = db.create_collection("users")
        users.put_many((f"u{n}", {"n": n, "city": "Oslo" if n % 2 else "東京"}) for n in range(6))
        users.create_index("n")
        db.create_collection("jobs", {"fields": {"state": {"type": "string"}}})
    return tmp_path / "data"


def lines(capsys, *arguments):
    assert main(list(arguments)) == 0
    return [json.loads(line) for line in capsys.readouterr().out.splitlines()]


def on_terminal(*arguments, **options):
    return run_on_terminal([sys.executable, "-m", "velocity", *arguments], **options)


def test_a_backup_shows_its_progress(data, tmp_path):
    code, text = on_terminal("backup", str(tmp_path / "backup"))
    assert code == 0 and "backup: 100%" in text


def test_find(data, capsys):
    found = lines(capsys, "find", "users", '{"n": {"$gte": 2}}', "--sort", "-n", "--limit", "2")
    assert [each["id"] for each in found] == ["u5", "u4"]
    found = lines(capsys, "find", "users", "--sort", "n", "--offset", "5", "--fields", "city")
    assert found == [{"id": "u5", "fields": {"city": "Oslo"}}]
    assert lines(capsys, "find", "users", '{"n": 1}', "--meta")[0]["version"] == 1
    assert main(["find", "users", '{"n": 1}', "--explain"]) == 0
    assert json.loads(capsys.readouterr().out)["index"] == ["n_1"]


def test_count_and_query(data, capsys):
    assert lines(capsys, "count", "users") == [6]
    assert lines(capsys, "count", "users", '{"city": "Oslo"}') == [3]
    groups = lines(
        capsys, "aggregate", "users", '[{"$group": {"_id": "$city", "n": {"$sum": "$n"}}}]'
    )
    assert sorted(groups, key=str) == [{"_id": "Oslo", "n": 9}, {"_id": "東京", "n": 6}]
    assert lines(capsys, "aggregate", "users", '[{"$match": {"n": 1}}, {"$out": "few"}]') == []
    assert lines(capsys, "count", "few") == [1]


def test_collections_and_drop(data, capsys):
    jobs, users = lines(capsys, "collections", "--json")
    assert jobs["schema"]["fields"]["state"]["type"] == "STRING"
    assert (users["documents"], users["indexes"][0]["fields"]) == (6, ["n"])
    assert main(["collections"]) == 0
    assert capsys.readouterr().out == "jobs\nusers\n"
    assert main(["drop", "users", "--yes"]) == 0
    assert main(["drop", "users", "--yes"]) == 1
    assert (
        "collection 'users' does not exist. Existing collections: jobs" in capsys.readouterr().err
    )


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["find", "users", "{n: 1}"], "invalid JSON"),
        (["find", "users", '{"$near": 1}'], "$near"),
        (["aggregate", "users", "{}"], "the pipeline must be a JSON array, got object"),
        (["aggregate", "users", '["$match"]'], "stage 0"),
        (["drop", "users"], "Pass --yes to confirm"),
    ],
)
def test_bad_input(data, capsys, monkeypatch, arguments, message):
    monkeypatch.setattr(sys, "stdin", None)
    assert main(arguments) == 2
    out, err = capsys.readouterr()
    assert out == "" and err.count("\n") == 1 and message in err


@pytest.mark.slow
def test_tables_on_a_terminal(data):
    code, text = on_terminal("find", "users", "--sort", "n", "--limit", "2")
    assert code == 0
    assert text.splitlines() == [
        "_id  n  city",
        "───  ─  ────",
        "u0   0  東京",
        "u1   1  Oslo",
        "showing 2 of 6. Use --limit for more",
    ]
    assert on_terminal("find", "users", '{"n": 9}')[1] == "no results\n"
    text = on_terminal("collections")[1]
    assert [line.split() for line in text.splitlines()[2:]] == [
        ["jobs", "0", "local"],
        ["users", "6", "local", "n_1"],
    ]
    assert on_terminal("find", "users", '{"n": 1}', "--json")[1].startswith('{"id": "u1"')


def test_drop_prompts_on_a_terminal(data):
    code, text = on_terminal("drop", "users", answer=b"n\n")
    assert (code, "drop 'users' with 6 documents? [y/N]" in text) == (2, True)
    assert on_terminal("drop", "users", answer=b"y\n")[0] == 0
    with velocity.open(data, read_only=True) as db:
        assert db.list_collections() == ["jobs"]


def test_control_characters_in_messages_are_escaped(capsys):
    assert main(["count", "-d", "no\x1b[31mwhere", "users"]) == 2
    assert capsys.readouterr().err == "velocity count: no\\x1b[31mwhere: database not found\n"


def test_control_characters_are_escaped(capsys):
    assert one_line("a\x1b[2Jb\x9b\u202ec\n東") == "a\\x1b[2Jb\\x9b\\u202ec\\n東"
    assert width_of("東e\u0301x") == 4


def test_a_table_in_an_encoding_without_line_characters(monkeypatch):
    monkeypatch.setenv("COLUMNS", "12")
    monkeypatch.setattr(sys, "stdout", out := io.TextIOWrapper(io.BytesIO(), "ascii"))
    print_rows([{"n": "x" * 30}], leading=[{"id": "a"}])
    out.seek(0)
    assert out.read().split() == ["_id", "n", "---", "-------", "a", "xxxxxx~"]


def test_cells_are_readable_and_aligned(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "100")
    time = datetime(2024, 2, 29, 12, tzinfo=UTC)
    rows = [{"id": "[b]x[/b] :cat:", "n": 2**62, "at": time}, {"id": "東京", "n": 5, "at": [time]}]
    print_rows(rows, leading=[{"id": "a"}, {"id": "\x1b[2J"}])
    assert [line.rstrip() for line in capsys.readouterr().out.splitlines()] == [
        "_id      id                                n  at",
        "───────  ──────────────  ───────────────────  ────────────────────────",
        "a        [b]x[/b] :cat:  4611686018427387904  2024-02-29 12:00:00Z",
        '\\x1b[2J  東京                              5  ["2024-02-29 12:00:00Z"]',
    ]


@pytest.mark.slow
def test_colour_on_a_terminal_never_comes_from_a_document(data):
    fields = {"n": 7, "text": "[red]a\x1b[41m\x9b41m\u202e"}
    assert main(["put", "users", "x", json.dumps(fields)]) == 0
    table = on_terminal("find", "users", '{"n": 7}', colour=True)[1]
    assert "\x1b[36m7" in table and r"[red]a\x1b[41m\x9b41m\u202e" in table
    coloured = on_terminal("get", "users", "x", colour=True)[1]
    plain = re.sub(r"\x1b\[[\d;]*m", "", coloured)
    assert plain != coloured and plain.isascii() and json.loads(plain) == fields


def test_output_to_a_pipe_does_not_import_the_extra(data):
    program = (
        "import sys; from velocity.py.tools.cli import main; main(['find', 'users']);"
        "sys.exit(bool({'json5', 'prompt_toolkit', 'shtab'} & sys.modules.keys()))"
    )
    subprocess.run([sys.executable, "-c", program], check=True, timeout=DEADLINE)


def test_tables_are_never_wider_than_the_terminal(capsys, monkeypatch):
    rows = [["a" * 50, "東" * 50, "c"], ["", "b", "x" * 500]]
    for columns in range(8, 140):
        monkeypatch.setenv("COLUMNS", str(columns))
        print_table(["one", "two", "three"], rows)
        *table, last = capsys.readouterr().out.splitlines()
        assert len(table) >= 3
        if not last.startswith("columns not shown"):
            table.append(last)
        assert max(map(width_of, table)) <= columns
