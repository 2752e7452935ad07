"""Imports into legacy collections, and of their exports. Strings and native values never mix."""

import json
import sqlite3
from contextlib import closing
from dataclasses import replace
from datetime import date
from decimal import Decimal
from pathlib import Path

import pytest

import velocity
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.importing import run
from velocity.backend import register_backend

LOOKALIKE = {"$numberDecimal": "1.50"}
OLD = {"net": "19.90", "day": "2026-03-01", "odd": LOOKALIKE}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def legacy():
    with velocity.open("db") as db:
        db._create_legacy("c").put("a", OLD)


def load(text, options="", name="file"):
    Path(name).write_text(text)
    return run("import", name, "-d", "db", *options.split())


def stored(path="db"):
    with velocity.open(path) as db:
        return {each.id: each.to_dict() for each in db["c"].scan()}


def is_native(path="db"):
    with velocity.open(path) as db:
        return db["c"].native_types


def lines(*values):
    return "".join(json.dumps({"collection": "c", **each}) + "\n" for each in values)


def record(id, value):
    return {"id": id, "fields": {"v": value}}


def test_dates_continue_a_field_of_strings(legacy):
    assert load("k,day,n\nb,2026-04-01,1.5\n", "-c c --id-field k") == (0, "")
    assert stored()["b"] == {"k": "b", "day": "2026-04-01", "n": 1.5}


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("k,day\nb,31/03/2026\n", ""),
        ("k,day\nb,31/03/26\n", "--date-format day=%d/%m/%y"),
        ("k,day\nb,2026-03-31\n", "--types day=date"),
        ("k,due\nb,2026-03-31 09:30\n", ""),
        ("k,fee\nb,1.50\n", "--types fee=decimal"),
        ('{"k": "b"}\n{"k": "c", "fee": [{"$numberDecimal": "1.50"}]}', ""),
    ],
)
def test_a_native_value_stops_the_import(text, options, legacy):
    code, messages = load(text, f"-c c --id-field k {options}")
    assert code == 2 and "migrate_types()" in messages
    assert stored() == {"a": OLD}


def test_a_declared_string_field_keeps_one_notation_of_dates():
    with velocity.open("db") as db:
        db._create_legacy("c", velocity.Schema().add_field("day", "string")).put("a", OLD)
    text = "k,day\nb,31/03/2026\n"
    code, messages = load(text, "-c c --id-field k --date-format day=%d/%m/%Y")
    assert code == 2 and "the schema requires strings" in messages
    code, messages = load(text, "-c c --id-field k")
    assert code == 2 and "migrate_types()" in messages and "--types day=string" in messages
    assert load(text, "-c c --id-field k --types day=string")[0] == 0


def test_an_export_with_decimals_is_rejected(legacy):
    code, messages = load(lines({"native_types": True}, record("b", 1), record("c", LOOKALIKE)))
    assert code == 2 and "migrate_types()" in messages and stored() == {"a": OLD}


@pytest.mark.parametrize("options", [[], ["--schemas"]], ids=str)
def test_an_export_with_its_definition_stays_legacy(options, legacy):
    assert run("export", "-d", "db", "-o", "all.jsonl", *options) == (0, "")
    assert run("import", "all.jsonl", "-d", "copy") == (0, "")
    assert stored("copy") == {"a": OLD} and is_native("copy") == (not options)


def test_an_exported_queue_gets_native_types():
    with velocity.open("db") as db:
        db._create_legacy("c", consistency="strong")
        db.queue("c").put(LOOKALIKE)
    assert run("export", "-d", "db", "-o", "all.jsonl") == (0, "")
    assert run("import", "all.jsonl", "-d", "copy") == (0, "")
    with velocity.open("copy") as db:
        assert db["c"].native_types and db.queue("c").claim().body == LOOKALIKE


@pytest.mark.parametrize("value", [LOOKALIKE, {"$numberDecimal": [LOOKALIKE]}], ids=str)
def test_an_earlier_export_does_not_escape_the_name_of_decimals(value):
    code, messages = load(lines(record("a", value), record("b", {"$object": {"$time": value}})))
    assert code == 0 and "ordinary field name" in messages and is_native()
    assert stored() == {"a": {"v": value}, "b": {"v": {"$time": value}}}


@pytest.mark.parametrize("skip", [0, 1])
def test_nor_does_one_with_schemas(skip):
    line = {"consistency": "local", "schema": None, "indexes": []}
    assert load(lines(line, record("a", LOOKALIKE)), f"--skip {skip}") == (0, "")
    assert stored() == {"a": {"v": LOOKALIKE}} and is_native() == bool(skip)


def test_nor_does_an_sqlite_file():
    with closing(sqlite3.connect("old.sqlite")) as connection, connection:
        connection.execute("CREATE TABLE c (k, v JSON TEXT)")
        connection.execute("INSERT INTO c VALUES ('a', ?)", [json.dumps(LOOKALIKE)])
    assert run("import", "old.sqlite", "-d", "db", "-c", "c", "--id-field", "k") == (0, "")
    assert stored()["a"]["v"] == LOOKALIKE


@pytest.mark.parametrize(("flag", "value"), [(True, Decimal("1.50")), (False, LOOKALIKE)])
def test_records_without_their_line_do_not_guess_among_decimals(flag, value):
    load(lines({"native_types": True}, record("a", LOOKALIKE)))
    assert load(lines(record("b", {"$time": "2026-03-01"}))) == (0, "")
    code, messages = load(lines(record("c", LOOKALIKE)))
    assert code == 2 and '{"collection": "c", "native_types": true}' in messages
    assert load(lines({"native_types": flag}, record("c", LOOKALIKE))) == (0, "")
    assert [each["v"] for each in stored().values()] == [Decimal("1.50"), date(2026, 3, 1), value]


def test_the_output_of_scan_has_decimals():
    assert load(json.dumps(record("a", LOOKALIKE)), "-c c") == (0, "")
    assert stored() == {"a": {"v": Decimal("1.50")}}


class PlainBackend(SQLiteBackend):
    capabilities = replace(SQLiteBackend.capabilities, native_types=False)


def test_a_backend_without_native_types_gets_all_documents_or_none(tmp_path):
    register_backend("plain", PlainBackend)
    Path("file").write_text(lines({"native_types": True}, record("a", 1), record("b", LOOKALIKE)))
    command = "import", "file", "--connect", f"plain://{tmp_path}/plain.db"
    with velocity.connect(command[-1]) as db:
        code, messages = run(*command)
        assert code == 2 and "line 3" in messages and db.list_collections() == []
        assert run(*command, "--on-error", "skip")[0] == 1 and list(db["c"]) == ["a"]
