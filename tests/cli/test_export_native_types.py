"""Decimals, dates and naive datetimes survive export and import, or the export warns."""

import json
import random
from datetime import date, datetime, timedelta
from decimal import Decimal

import pytest

import velocity
from velocity.py.tools.cli import main
from velocity.py.tools.formats.readers import FORMATS

for library in "bson", "msgpack", "ruamel.yaml":
    pytest.importorskip(library)
openpyxl = pytest.importorskip("openpyxl")
parquet = pytest.importorskip("pyarrow.parquet")

ROW = {"net": Decimal("-19.90"), "day": date(2026, 3, 1), "at": datetime(2026, 3, 1, 9, 30)}
LOOKALIKE = {"$numberDecimal": "1.0"}
PLAIN = "-c", "c", "--id-field", "_id"
TYPES = {
    **dict.fromkeys(("csv", "tsv", "yaml"), ("--types", "net=decimal")),
    "bson": ("--types", "day=date,at=naive_time"),
}


@pytest.fixture
def run(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def run(*arguments, code=0):
        got, error = main(list(arguments)), capsys.readouterr().err
        assert got == code, error
        return error

    return run


def store(rows):
    with velocity.open("source") as db:
        db.create_collection("c").put_many({f"k{n:03}": row for n, row in enumerate(rows)})


def copied():
    with velocity.open("copy") as db:
        return [{n: v for n, v in each.fields.items() if n != "_id"} for each in db["c"].scan()]


@pytest.mark.parametrize("format", FORMATS)
def test_ordinary_values_return_exactly(format, run):
    rng, rows = random.Random(1), [ROW, dict.fromkeys(ROW)]
    for _ in range(100):
        at = datetime(1900, 3, 1) + timedelta(milliseconds=rng.randrange(25 * 10**13))
        rows.append({"net": Decimal(rng.randrange(10**15)).scaleb(-2), "day": at.date(), "at": at})
    store(rows)
    warning = run("export", "-d", "source", "-o", f"c.{format}", "--id-field", "_id")
    assert bool(warning) == (format in TYPES), warning
    run("import", f"c.{format}", "-d", "copy", *PLAIN, *TYPES.get(format, ()))
    assert repr(copied()) == repr(rows)


@pytest.mark.parametrize("format", FORMATS)
def test_each_field_that_changes_is_named_in_a_warning(format, run):
    columns = {
        "long": [Decimal("9" * 34), Decimal("1E-30")],
        "power": [Decimal("1E+3"), Decimal("0E+50")],
        "ints": [Decimal("1.5"), -(2**63)],
        "floats": [Decimal("1.5"), 1.5],
        "days": [date.min, date.max],
        "times": [datetime.min, datetime.max],
        "both": [ROW["day"], datetime(2026, 3, 1)],
        "texts": ["2026-03-01", "2026-03-02"],
        "nested": [[ROW], []],
        "lookalike": [LOOKALIKE, {"$time": ROW["net"]}],
    }
    store([dict(zip(columns, row)) for row in zip(*columns.values())])
    warning = run("export", "-d", "source", "-o", f"c.{format}", "--id-field", "_id")
    run("import", f"c.{format}", "-d", "copy", *PLAIN)
    rows = copied()
    for name, values in columns.items():
        assert repr([row[name] for row in rows]) == repr(values) or f"'{name}" in warning, name


@pytest.mark.parametrize("name", ["c.jsonl", "c.msgpack"])
@pytest.mark.parametrize("rows", [[], [{**ROW, "a": LOOKALIKE, "b": {"$bytes": ROW["net"]}}]])
def test_records_return_exactly(name, rows, run):
    store(rows)
    run("export", "-d", "source", "-o", name, *([] if rows else ["--schemas"]))
    run("import", name, "-d", "copy")
    assert repr(copied()) == repr(rows)
    with velocity.open("copy") as db:
        assert db["c"].native_types


def test_schema_defaults_index_filters_and_the_filter_have_native_types(run):
    schema = velocity.Schema("c").add_field(
        "net", velocity.FieldType.DECIMAL, default=Decimal("0.00")
    )
    with velocity.open("source") as db:
        items = db.create_collection("c", schema)
        items.create_index("net", where={"net": {"$gt": ROW["net"]}})
        items.put_many({"a": {}, "b": {"net": 5}})
        definition = repr((items.schema, items.indexes[0].where))
    filter = json.dumps({"net": {"$lt": LOOKALIKE}})
    run("export", "-d", "source", "-o", "c.jsonl", "--schemas", "--filter", filter)
    run("import", "c.jsonl", "-d", "copy")
    with velocity.open("copy") as db:
        assert repr((db["c"].schema, db["c"].indexes[0].where)) == definition
        assert list(db["c"]) == ["a"]


def test_other_programs_see_numbers_and_dates(run):
    store([ROW])
    for name in "c.xlsx", "c.parquet":
        run("export", "-d", "source", "-o", name)
    _, cells = openpyxl.load_workbook("c.xlsx").active.values
    assert cells[1:] == (-19.9, datetime(2026, 3, 1), ROW["at"])
    types = list(map(str, parquet.read_schema("c.parquet").types[1:]))
    assert types == ["decimal128(38, 2)", "date32[day]", "timestamp[us]"]


def test_decimals_that_fit_no_arrow_type_are_an_error(run):
    store([{"v": Decimal("1E+80")}])
    assert "need 81 digits" in run("export", "-d", "source", "-o", "c.parquet", code=2)
