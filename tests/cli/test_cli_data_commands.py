"""index, rename, update, search and watch, on a directory and through a server."""

import json
import os
import signal
import subprocess
import sys
from contextlib import ExitStack

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, read_some
from velocity.py.tools.cli import main
from velocity.py.tools.cli.data import search

USERS = {"ada": {"age": 36, "tags": [1, 5]}, "bob": {"age": 17}, "cy": {"age": 50}}


@pytest.fixture(params=["directory", "server"])
def place(request, tmp_path):
    """The arguments that select the database."""
    with ExitStack() as stack:
        db = stack.enter_context(velocity.open(tmp_path / "data", storage_mode="persistent"))
        db.create_collection("users").put_many(USERS.items())
        schema = velocity.Schema().add_field("title", "string", fulltext=True)
        titles = {"fox": "The <b>quick</b> & brown fox", "bear": "A quick bear", "owl": "An owl"}
        db.create_collection("articles", schema).put_many(
            (id, {"title": title}) for id, title in titles.items()
        )
        if request.param == "server":
            server = stack.enter_context(velocity.serve(db, "127.0.0.1:0"))
            yield ["--connect", *server.addresses, f"--timeout={DEADLINE}"]
        else:
            db.close()
            yield ["-d", str(tmp_path / "data")]


@pytest.fixture
def run(place, capsys):
    def run(command, *arguments, code=0):
        """Return the output, or the error if one is expected."""
        assert main([command, *place, *arguments]) == code
        out, err = capsys.readouterr()
        return err if code else out

    return run


def parsed(text):
    return [json.loads(line) for line in text.splitlines()]


@pytest.mark.slow
def test_indexes(run):
    assert run("index", "create", "users", "age,-name") == "age_1_name_-1\n"
    assert run("index", "create", "users", '{"age": 1, "name": -1}') == "age_1_name_-1\n"
    assert run("index", "create", "users", "age:1,name:-1") == "age_1_name_-1\n"
    assert run("index", "create", "users", "--", "-tags") == "tags_-1\n"
    partial = "--unique", "--where", '{"age": {"$gt": 18}}', "--name", "adults", "--json"
    assert parsed(run("index", "create", "users", '["age"]', *partial)) == [{"name": "adults"}]
    assert run("index").splitlines()[2] == 'users\tadults\tage\tyes\t{"age": {"$gt": 18}}\t2'
    assert "both have None" in run("index", "create", "users", "missing", "--unique", code=2)
    run("index", "drop", "users", "adults")
    assert "adults" in run("index", "drop", "users", "adults", code=1)
    found = parsed(run("index", "list", "users", "--json"))
    assert [(each["fields"], each["multikey"]) for each in found] == [
        (["age", "-name"], False),
        (["-tags"], True),
    ]


def test_rename(run):
    assert "already exists" in run("rename", "users", "articles", code=2)
    assert run("rename", "users", "people") == ""
    assert (run("collections"), run("count", "people")) == ("articles\npeople\n", "3\n")
    assert "'users' does not exist" in run("rename", "users", "others", code=1)


@pytest.mark.slow
def test_update(run):
    def fields(id):
        return json.loads(run("get", "users", id))

    assert run("update", "users", "bob", '{"city": "Oslo"}') == "2\n"
    assert (
        run("update", "users", "--filter", '{"age": {"$gt": 18}}', '{"$inc": {"age": 1}}') == "2\n"
    )
    run(
        "update",
        "users",
        "bob",
        '[{"$set": {"twice": {"$multiply": ["$age", 2]}}}]',
        "--ttl",
        "9999",
    )
    assert fields("bob") == {"age": 17, "city": "Oslo", "twice": 34}
    assert "expires" in json.loads(run("get", "users", "bob", "--meta"))
    elements = "--array-filters", '[{"big": {"$gt": 2}}]'
    run("update", "users", "ada", '{"$set": {"tags.$[big]": 0}}', *elements)
    assert fields("ada") == {"age": 37, "tags": [1, 0]}
    limited = run("update", "users", "--filter", "{}", '{"x": 1}', "--limit", "1", "--json")
    assert (parsed(limited), run("count", "users", '{"x": 1}')) == ([{"updated": 1}], "1\n")
    assert "nobody" in run("update", "users", "nobody", "{}", code=1)


def test_upsert(run):
    increment = '{"$inc": {"n": 1}}', "--upsert"
    assert [run("update", "visits", "home", *increment) for _ in range(2)] == ["1\n", "2\n"]
    assert run("update", "visits", "--filter", '{"page": "faq"}', *increment) == "1\n"
    found = parsed(run("find", "visits", "--sort", "n"))
    assert [each["fields"] for each in found] == [{"page": "faq", "n": 1}, {"n": 2}]


@pytest.mark.parametrize("place", ["directory"], indirect=True)
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["update", "users", '{"x": 1}'], "no documents selected"),
        (["update", "users", "ada", "{}", "--filter", "{}"], "cannot be used together"),
        (["update", "users", '{"age": 17}', '{"x": 1}', "--upsert"], "Pass a filter with --filter"),
        (["update", "users", "ada", '{"home.city": "Oslo"}'], "$set"),
        (["update", "users", "ada", "5"], "must be a JSON object or array"),
        (["update", "users", "ada", '{"$ink": {"age": 1}}'], "$inc"),
        (["update", "users", "ada", "{}", "--limit", "1"], "--limit requires --filter"),
        (["update", "users", "ada", '{"x": 1}', "--array-filters", "5"], "array_filters"),
        (["update", "users", "--filter", "{}", "{}", "--ttl", "1"], "--ttl requires an id"),
        (["index", "create", "users", '{"age": "text"}'], "age"),
        (["index", "create", "users", "age,"], "''"),
        (["index", "create", "users", "age", "--where", "[]"], "--where must be a JSON object"),
        (["watch", "users", "--since", "999"], "999"),
        (["watch", "users", "--limit", "-1"], "--limit must be at least 0"),
    ],
)
def test_bad_input_changes_nothing(run, arguments, message):
    error = run(*arguments, code=2)
    assert message in error and error.count("\n") == 1
    assert {each["id"]: each["fields"] for each in parsed(run("scan", "users"))} == USERS
    assert run("index") == ""


def test_search(run, monkeypatch):
    pytest.importorskip("tantivy")
    assert [hit["id"] for hit in parsed(run("search", "articles", "quick fox"))] == ["fox", "bear"]
    (hit,) = parsed(run("search", "articles", "quick -fox", "--fields", "title^2", "--limit", "1"))
    assert hit["highlights"] == {"title": "A <b>quick</b> bear"} and hit["score"] > 0
    assert hit["fields"] == {"title": "A quick bear"}
    assert "fulltext=True" in run("search", "users", "ada", code=2)
    monkeypatch.setattr(search, "on_terminal", lambda: True)
    assert "  The <b>quick</b> & brown fox" in run("search", "articles", "fox")
    assert [hit["id"] for hit in parsed(run("search", "articles", "fox", "--json"))] == ["fox"]


def test_watch_resumes_after_each_line(run):
    run("update", "users", "--filter", "{}", '{"$inc": {"age": 1}}')
    run("delete", "users", "bob")
    events = parsed(run("watch", "users", "--since", "0", "--limit", "7"))
    assert [event["kind"] for event in events] == [*["insert"] * 3, *["update"] * 3, "delete"]
    for event, following in zip(events, events[1:]):
        resumed = run("watch", "users", "--since", event["resume"], "--limit", "1")
        assert parsed(resumed) == [following]
    since = "--since", str(events[0]["sequence"])
    found = parsed(run("watch", "users", '{"age": 51}', *since, "--limit", "2"))
    assert [(each["id"], each["fields"]) for each in found] == [("cy", {"age": 51}), ("bob", None)]


@pytest.mark.parametrize("end", ["SIGINT", "closed pipe"])
@pytest.mark.slow
def test_watch_prints_each_change_at_once_and_ends_quietly(place, run, end):
    command = [sys.executable, "-m", "velocity", "watch", *place, "users"]
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONUNBUFFERED"}
    ours, theirs = os.pipe()
    with (
        open(ours, "rb") as pipe,
        Program(
            command,
            stdout=theirs,
            stderr=subprocess.PIPE,
            text=True,
            env=environment,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        ) as watch,
    ):
        os.close(theirs)
        assert watch.stderr.readline().startswith("watching 'users'")
        run("put", "users", "dee", '{"n": 1234567890123456789}')
        assert json.loads(read_some(ours))["fields"] == {"n": 1234567890123456789}
        if end == "SIGINT":
            watch.send_signal(signal.SIGINT)
        else:
            pipe.close()
        assert (watch.wait(DEADLINE), watch.stderr.read()) == (0, "")


def test_delete_with_a_filter(run):
    adults = '{"age": {"$gte": 18}}'
    assert "Pass an id, or --filter" in run("delete", "users", code=2)
    assert "cannot be used together" in run("delete", "users", "ada", "--filter", "{}", code=2)
    assert "Pass a filter with --filter" in run("delete", "users", adults, code=1)
    assert run("delete", "users", "--filter", adults, "--limit", "1") == "1\n"
    assert run("delete", "users", "--filter", adults, "--json") == '{"deleted": 1}\n'
    assert json.loads(run("scan", "users"))["id"] == "bob"


def test_delete_requires_confirmation_after_a_warning(run):
    command = "delete", "users", "--filter", '{"id": {"$ne": "ada"}}'
    error = run(*command, code=2)
    assert "Use '_id'" in error and "Pass --yes" in error
    update = "update", *command[1:], '{"age": 1}'
    assert "Pass --yes" in run(*update, code=2) and run("count", "users", '{"age": 1}') == "0\n"
    assert run(*command, "--yes") == "3\n"


@pytest.mark.parametrize(
    "command",
    [
        ["find", "users", "--sort", "-id"],
        ["count", "users", '{"$or": [{"id": {"$regex": "a"}}]}'],
        ["aggregate", "users", '[{"$match": {"id": "ada"}}]'],
        ["update", "users", "--filter", '{"id": "ada"}', '{"age": 1}', "--yes"],
    ],
)
def test_id_without_an_underscore_warns_unless_it_is_a_field(run, place, capsys, command):
    assert main([*command, *place]) == 0
    assert "Use '_id'" in capsys.readouterr().err
    run("update", "users", "cy", '{"id": 3}')
    assert main([*command, *place]) == 0
    assert capsys.readouterr().err == ""


def test_values_may_be_written_as_in_the_tools_of_mongodb(run):
    literal = {"$date": "soon"}
    fields = {
        "at": {"$date": "2026-03-01T00:00:00Z"},
        "n": {"$numberLong": "5"},
        "x": {"$object": literal},
    }
    run("update", "users", "bob", json.dumps(fields))
    stored = {"age": 17, "at": {"$time": "2026-03-01T00:00:00+00:00"}, "n": 5, "x": fields["x"]}
    assert json.loads(run("get", "users", "bob")) == stored
    assert run("count", "users", '{"at": {"$gte": {"$date": 0}}}') == "1\n"
    assert "invalid $date" in run("count", "users", '{"at": {"$date": "soon"}}', code=2)
