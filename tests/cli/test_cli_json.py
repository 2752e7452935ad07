"""With --json, every command that has output prints JSON and nothing else."""

import json

import pytest

import velocity
from support.queues import HOUR
from velocity.py.tools.cli import main
from velocity.py.tools.cli.program import make_parser

# Commands without --json: they have subcommands, no output, a format of their own, or a prompt.
WITHOUT_JSON = {
    "cluster", "colonyos", "completion", "drop", "export", "index", "queue", "rename",
    "migrate-types", "shell", "worker",
}  # fmt: skip

PRINTING = {
    "status": (["status"], {"ok": True, "documents": 3, "collections": 1, "in_use": None}),
    "stats": (["stats"], {"documents": 3}),
    "compact": (["compact"], {}),
    "verify": (["verify"], {"ok": True, "errors": []}),
    "get": (["get", "users", "u1"], {"n": 1}),
    "put": (["put", "users", "u1", '{"n": 5}'], {"id": "u1", "version": 2}),
    "update": (["update", "users", "u1", '{"n": 5}'], {"id": "u1", "version": 2}),
    "delete": (["delete", "users", "u1"], {"deleted": 1}),
    "watch": (["watch", "users", "--since", "0", "--limit", "1"], {"kind": "insert", "id": "u0"}),
    "scan": (["scan", "users", "--limit", "1"], {"id": "u0", "fields": {"n": 0}}),
    "find": (["find", "users", '{"n": 2}'], {"id": "u2", "fields": {"n": 2}}),
    "count": (["count", "users", '{"n": {"$gt": 0}}'], {"count": 2}),
    "aggregate": (["aggregate", "users", '[{"$count": "all"}]'], {"all": 3}),
    "collections": (["collections"], {"name": "users", "documents": 3}),
    "backup": (["backup", "DIR/b.vdb"], {"documents": 3}),
    "restore": (["restore", "-d", "DIR/new", "DIR/saved.vdb"], {"documents": 3}),
    "repair": (["repair", "DIR/data", "DIR/new"], {"ok": True, "documents": 3, "lost": []}),
    "copy": (["copy", "DIR/data", "DIR/new"], {"collections": ["users"], "documents": 3}),
    "import": (["import", "DIR/lines"], {"documents": 1, "dry_run": False, "notes": []}),
    "token": (["token", "read-only"], {}),
    "bench": (["bench", "--documents", "50"], {}),
    "simulate": (["simulate", "--steps", "200"], {"schedules": 1, "broken": 0}),
    "demo": (["demo", "--jobs", "200"], {"ok": True, "jobs": 200}),
    "top": (["top", "--count", "1", "--interval", "0"], {"ok": True, "documents": 3}),
}


@pytest.fixture
def directory(tmp_path, monkeypatch, capfd):
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))
    for number in range(3):
        assert main(["put", "users", f"u{number}", json.dumps({"n": number})]) == 0
    (tmp_path / "lines").write_text('{"collection": "more", "id": "a", "fields": {}}\n')
    assert main(["backup", str(tmp_path / "saved.vdb")]) == 0
    capfd.readouterr()
    return tmp_path


@pytest.mark.parametrize("command", PRINTING)
def test_a_command_prints_json(command, directory, capfd):
    arguments, expected = PRINTING[command]
    arguments = [each.replace("DIR", str(directory)) for each in arguments]
    assert main([*arguments, "--json"]) == 0
    (line,) = capfd.readouterr().out.splitlines()
    found = json.loads(line)
    assert isinstance(found, dict) and found
    assert {name: found.get(name) for name in expected} == expected


def test_init_certs_prints_json(directory, capfd):
    made = directory / "certificates"
    assert main(["cluster", "init-certs", str(made), "n1", "--json"]) == 0
    assert json.loads(capfd.readouterr().out)["files"] == sorted(
        each.name for each in made.iterdir()
    )


QUEUE_ACTIONS = {
    "list": ([], {"name": "emails", "ready": 1, "dead": 1}),
    "show": (["emails"], {"topic": "default", "ready": 1, "dead": 1}),
    "dead": (["emails"], {"id": "a", "body": {"to": "ada"}, "error": "no route"}),
    "revive": (["emails", "a"], {"revived": 1, "skipped": []}),
    "cancel": (["emails", "a", "b"], {"cancelled": 2, "skipped": []}),
    "jobs": (["emails", "--state", "ready"], {"id": "b", "state": "ready"}),
    "job": (["emails", "a"], {"id": "a", "state": "dead", "error": "no route"}),
    "schedules": (["emails"], {"name": "digest", "every": HOUR}),
    "settings": (["emails"], {"backoff": 2}),
    "pause": (["emails"], {"paused": True}),
    "resume": (["emails"], {"paused": False}),
    "purge": (["emails", "--yes"], {"purged": 1}),
}


@pytest.mark.parametrize("action", make_parser().commands["queue"].commands)
def test_an_action_of_queue_prints_json(action, tmp_path, capfd):
    with velocity.open(tmp_path) as db:
        emails = db.queue("emails", lease=HOUR)
        for id in "ab":
            emails.put({"to": "ada"}, id=id)
        emails.claim().fail("no route")
        emails.configure(backoff=2)
        emails.schedule("digest", None, every=HOUR)
    arguments, expected = QUEUE_ACTIONS[action]
    assert main(["queue", action, *arguments, "-d", str(tmp_path), "--json"]) == 0
    assert expected.items() <= json.loads(capfd.readouterr().out).items()


def test_every_command_is_covered():
    commands = make_parser().commands
    assert set(commands) - WITHOUT_JSON == {
        *PRINTING,
        "search",  # test_cli_data_commands.py runs it
        "ui",  # tests/served/test_ui_command.py runs it
        "serve",
    }  # tests/served/test_page.py runs serve
    for name in set(commands) - WITHOUT_JSON:
        assert "--json" in commands[name]._option_string_actions, name
