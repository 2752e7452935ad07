"""Exports are safe to open in a spreadsheet, and import restores their names, values and schemas."""

import csv
import json
import math
from datetime import UTC, datetime

import pytest

import velocity
from velocity.py.tools.cli import main
from velocity.py.tools.formats.selection import Selection

FORMULAS = ["=1+1", "@SUM(A1)", "+A1", "-A1", "'=1", "''@x", "＝1+1", '=a,"b";c']
PADDED = [" =1+1", "\t=1+1", "\n=1+1", "\u00a0@x"]  # values only: import trims column names
TIME = datetime(2024, 1, 1, 0, 0, 0, 1, tzinfo=UTC)
LOOKALIKES = [{"$time": TIME.isoformat()}, {"$bytes": "no base64"}, {"$object": {}}]
DEFAULTS = [
    ("time", TIME), ("bytes", b"\0"), ("float", -math.inf), ("float", math.nan), ("float", 1.0),
    ("int", 2**63 - 1), ("bool", False), ("string", ""), ("array", [TIME, {"a": [b"", math.inf]}]),
    ("array", LOOKALIKES), *(("object", each) for each in LOOKALIKES),
]  # fmt: skip


@pytest.fixture(autouse=True)
def workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("format", ["csv", "tsv", "xlsx"])
def test_no_cell_is_a_formula(format):
    openpyxl = pytest.importorskip("openpyxl")
    documents = {text: {"=id": text, **dict.fromkeys(FORMULAS, text)} for text in FORMULAS + PADDED}
    with velocity.open("old") as db:
        db.create_collection("t").put_many(documents.items())
    assert main(["export", "-d", "old", "t", "-o", f"out.{format}", "--id-field", "=id"]) == 0
    if format == "xlsx":
        assert {
            cell.data_type for row in openpyxl.load_workbook("out.xlsx").active for cell in row
        } == {"s"}
    else:
        with open(f"out.{format}", encoding="utf-8-sig", newline="") as file:
            assert {
                cell[0]
                for row in csv.reader(file, delimiter="," if format == "csv" else "\t")
                for cell in row
            } == {"'"}
    assert main(["import", "-d", "new", f"out.{format}", "-c", "t", "--id-field", "=id"]) == 0
    with velocity.open("new") as db:
        assert {each.id: each.fields for each in db["t"].scan()} == documents


@pytest.mark.parametrize("format", ["json", "msgpack"])
def test_schemas_and_indexes_with_every_type_of_value(format):
    pytest.importorskip(format)
    schemas = {"t": velocity.Schema("t"), "no fields": velocity.Schema("no fields", strict=True)}
    for number, (kind, default) in enumerate(DEFAULTS):
        schemas["t"].add_field(f"f{number}", kind, default=default)
    where = {"f0": {"$gte": TIME}, "f1": {"$in": [b"\0"]}, "f2": {"$lt": math.inf}}
    with velocity.open("old") as db:
        for name, schema in schemas.items():
            db.create_collection(name, schema)
        db["t"].create_index("-f5", where=where)
    assert main(["export", "-d", "old", "--schemas", "--format", format, "-o", "all"]) == 0
    assert main(["import", "-d", "new", "all"]) == 0
    with velocity.open("new") as db:
        assert {name: repr(db[name].schema) for name in db} == {
            name: repr(each) for name, each in schemas.items()
        }
        assert [(each.fields, each.where) for each in db["t"].indexes] == [(("-f5",), where)]


def import_line(**changes):
    with open("all", "w") as file:
        json.dump(
            {"collection": "t", "consistency": "local", "schema": None, "indexes": [], **changes},
            file,
        )
    return main(["import", "-d", "new", "all"])


def test_a_default_is_literal():
    assert import_line(schema={"fields": {"v": {"type": "ARRAY", "default": LOOKALIKES}}}) == 0
    with velocity.open("new") as db:
        assert db["t"].schema["v"].default == LOOKALIKES


@pytest.mark.parametrize("changes", [{"indexes": None}, {"indexes": [{}]}, {"schema": 1}])
def test_a_malformed_schema_line(changes, capsys):
    assert import_line(**changes) == 2
    assert "line 1" in capsys.readouterr().err


@pytest.mark.parametrize("count", [0, 1, 3000])
def test_an_export_does_not_follow_a_writer_of_ascending_ids(count):
    with velocity.open() as db:
        events, ids = db.create_collection("events"), [f"{n:05}" for n in range(count)]
        events.put_many((id, {}) for id in ids)
        for id, document in zip(ids, Selection(events, {}, "_id").documents(), strict=True):
            assert document.id == id
            events.put(f"later{id}", {})
