"""An export without a warning is imported unchanged, and ordinary documents cause no warning."""

import itertools
import json
import math
import random
import sqlite3
import struct
from contextlib import closing
from datetime import UTC, datetime, timedelta, timezone

import pytest

import velocity
from velocity.py.tools.cli import main

for library in ("bson", "msgpack", "openpyxl", "pyarrow", "ruamel.yaml"):
    pytest.importorskip(library)

FORMATS = ["json", "msgpack", "bson", "yaml", "sqlite", "xlsx", "parquet", "arrow"]
TEXTS = [
    "Oslo", "Åse Ø", "日本語 😀", "007", "1.0", "1e3", "-5", "+47 912", "1_000", "0x1F", "12:30",
    "NO", "yes", "n", "null", "~", "true", "2024-02-29", "2024-02-29T12:00:00Z", "=1+1", "'=1",
    "#N/A", "total", "a: b", "a #b", "- a", "[1]", '{"a": 1}', "<<", "=", "<a>&amp;", "two\nlines",
    " padded ", "a.b", "x005F_", ".inf", "_1",
]  # fmt: skip
ODD_TEXTS = [
    "", " ", "\0", "a\r\nb", "\t", "\x1b[0m", "\x7f\x85", "\u2028", "\ufeff", "\uffff", "_x000D_",
    "_x0041\r", "_x005F_x000D_", "OSLO", "k" * 200,
]  # fmt: skip
ODD_NUMBERS = [
    2**53 + 1, 2**63 - 1, -(2**63), -0.0, 1e22, 5e-324, 1.7976931348623157e308, math.inf, math.nan,
]  # fmt: skip
ODD_TIMES = [
    datetime(1, 1, 1, tzinfo=UTC),
    datetime(1, 1, 1, tzinfo=timezone(timedelta(hours=5))),
    datetime(9999, 12, 31, 23, 59, 59, 999999, tzinfo=UTC),
    datetime(1969, 12, 31, 23, 59, 59, 1000, tzinfo=timezone(timedelta(minutes=-30))),
    datetime(1890, 1, 1, tzinfo=timezone(timedelta(seconds=3208))),
]
LOOKALIKES = [
    {}, [], [[]], [None], {"$date": 1}, {"$time": "x"}, {"$object": {"$oid": "a"}},
    {"$binary": "AA==", "$type": "00"}, {"$ref": "a", "$id": 1}, {"$ref": "a", "$id": 1, "$db": None},
]  # fmt: skip
SCALARS = [
    lambda rng: rng.choice(TEXTS),
    lambda rng: rng.randint(-(10**12), 10**12),
    lambda rng: rng.choice([rng.random(), float(rng.randrange(9)), 10.0 ** rng.randint(-30, 30)]),
    lambda rng: rng.random() < 0.5,
]
RICH = [  # ordinary in every format but Excel
    lambda rng: datetime(2024, 1, 1, tzinfo=UTC) + timedelta(milliseconds=rng.randrange(10**12)),
    lambda rng: rng.randbytes(rng.randrange(5)),
    lambda rng: rng.sample(TEXTS, rng.randrange(3)),
    lambda rng: {"city": rng.choice(TEXTS), "at": [{"x": rng.random()}]},
]
ODD = [
    *(lambda rng, v=v: rng.choice(v) for v in (ODD_TEXTS, ODD_NUMBERS, ODD_TIMES, LOOKALIKES)),
    lambda rng: rng.choice(SCALARS + RICH)(rng),
    lambda rng: [rng.choice(SCALARS + RICH + ODD[:4])(rng) for _ in range(rng.randrange(3))],
    lambda rng: {rng.choice(TEXTS + ODD_TEXTS): rng.choice(SCALARS + ODD)(rng)},
]


def generate(rng, makers, texts, missing=0.0):
    columns = {name: rng.choice(makers) for name in rng.sample(texts, rng.randint(1, 3))}
    return {
        id: {
            name: None if rng.random() < 0.1 else make(rng)
            for name, make in columns.items()
            if rng.random() >= missing
        }
        for id in rng.sample([text for text in texts if text], rng.randint(1, 4))
    }


def ordinary(seed, format):
    return generate(random.Random(seed), SCALARS + ([] if format == "xlsx" else RICH), TEXTS)


def exact(value):
    """Return a form in which 1, 1.0 and True differ, and so do zeros and UTC offsets."""
    if isinstance(value, dict):
        return {name: exact(item) for name, item in value.items()}
    if isinstance(value, list):
        return [exact(item) for item in value]
    if isinstance(value, float):
        return "nan" if math.isnan(value) else struct.pack("d", value), float
    return (value.isoformat(), datetime) if isinstance(value, datetime) else (value, type(value))


@pytest.fixture
def export(tmp_path, capsys):
    """Export documents from a new database. Return the exit code, the messages and the file."""
    numbers = itertools.count()

    def export(documents, format, *options, **put):
        directory = tmp_path / str(next(numbers))
        with velocity.open(directory) as db:
            db.create_collection("c").put_many(documents.items(), **put)
        file = directory.with_suffix(f".{format}")
        code = main(["export", "-d", str(directory), "-o", str(file), *options])
        return code, capsys.readouterr().err, file

    return export


def imported(file, capsys, id_field):
    """Return the documents of a file, without their id field."""
    directory = f"{file}.copy"
    code = main(["import", str(file), "-d", directory, "-c", "c", "--id-field", id_field])
    error = capsys.readouterr().err
    assert code == 0, error
    with velocity.open(directory) as db:
        found = {document.id: dict(document.fields) for document in db["c"].scan()}
    assert [fields.pop(id_field) for fields in found.values()] == list(found)
    return found


@pytest.mark.slow
@pytest.mark.parametrize("format", FORMATS)
def test_ordinary_documents_round_trip_without_a_warning(format, export, capsys):
    for seed in range(4):
        documents, id_field = ordinary(seed, format), ["_id", "key"][seed % 2]
        code, messages, file = export(documents, format, "--id-field", id_field)
        assert (code, messages) == (0, ""), seed
        assert exact(imported(file, capsys, id_field)) == exact(documents), seed


@pytest.mark.slow
@pytest.mark.parametrize("format", FORMATS)
def test_export_without_a_warning_is_imported_unchanged(format, export, capsys):
    silent = 0
    for seed in range(50):
        rng = random.Random(seed)
        texts = TEXTS + ODD_TEXTS * (seed % 2)
        documents = generate(rng, SCALARS + RICH + ODD, texts, missing=0.03)
        code, messages, file = export(documents, format, "--id-field", "_id")
        assert code == 0 or (code == 2 and messages and not file.exists()), seed
        if not messages:
            silent += 1
            assert exact(imported(file, capsys, "_id")) == exact(documents), seed
    assert silent >= 3


def read_with_another_library(file, format):
    if format == "yaml":
        return pytest.importorskip("yaml").safe_load(file.read_text(encoding="utf-8"))
    if format == "xlsx":
        names, *rows = pytest.importorskip("openpyxl").load_workbook(file).active.values
        return [dict(zip(names, row)) for row in rows]
    module = pytest.importorskip("pyarrow.parquet" if format == "parquet" else "pyarrow.feather")
    return module.read_table(file).to_pylist()


@pytest.mark.parametrize("format", ["yaml", "xlsx", "parquet", "arrow"])
def test_other_libraries_read_the_same_values(format, export):
    every_text = {text: {"text": text, "float": 10.0**n} for n, text in enumerate(TEXTS)}
    for documents in [every_text, *(ordinary(seed, format) for seed in range(3))]:
        rows = read_with_another_library(export(documents, format)[2], format)
        assert exact({row.pop("_id"): row for row in rows}) == exact(documents)


NOON = datetime(2024, 2, 29, 12, tzinfo=timezone(timedelta(hours=1)))
WARNINGS = [
    ("parquet", [2**53 + 1, 1.5], "column 'v' is exported as strings"),
    ("arrow", [[1], [1.5]], "integers among floats are exported as floats: field 'v'"),
    ("parquet", [{"a": 1}, {"b": 1}], "missing fields are exported as null: fields 'v.a', 'v.b'"),
    ("parquet", [NOON], "datetimes are converted to UTC: field 'v'"),
    ("arrow", [json.loads("[" * 100 + "]" * 100)], "column 'v' is exported as strings"),
    ("bson", [[NOON]], "datetimes are converted to UTC: field 'v' (first in document '0')"),
    ("sqlite", [1.5, math.nan], "NaN becomes null: field 'v' (first in document '1')"),
    ("sqlite", [True, 2], "booleans among other types become 0 and 1"),
    ("xlsx", [[1]], "lists, objects, bytes and datetimes become strings"),
]


@pytest.mark.slow
@pytest.mark.parametrize("format, values, warning", WARNINGS, ids=range(len(WARNINGS)))
def test_warning_names_the_field_and_the_change(format, values, warning, export, capsys):
    code, messages, file = export({str(n): {"v": v} for n, v in enumerate(values)}, format)
    assert code == 0 and warning in messages
    assert len(imported(file, capsys, "_id")) == len(values)


def test_excel_escapes_characters_that_xml_cannot_hold(export, capsys):
    documents = {str(n): {"v": f"a{text}"} for n, text in enumerate(ODD_TEXTS)}
    _, messages, file = export(documents, "xlsx")
    assert "are escaped" in messages and imported(file, capsys, "_id") == documents


@pytest.mark.slow
def test_repetitive_workbook_is_not_taken_for_a_zip_bomb(export, capsys):
    documents = {str(n): {"v": "x" * 32_000} for n in range(600)}
    _, messages, file = export(documents, "xlsx")
    assert messages == "" and imported(file, capsys, "_id") == documents


@pytest.mark.slow
@pytest.mark.parametrize("format", ["json", "msgpack", "bson", "yaml", "sqlite"])
def test_document_of_the_greatest_depth(format, export, capsys):
    documents = {"a": json.loads('{"v":' * 128 + "1" + "}" * 128)}
    _, messages, file = export(documents, format, "--id-field", "_id")
    assert messages == "" and imported(file, capsys, "_id") == documents


def test_lost_expiry_times_are_reported(export):
    assert "expiry times are not exported" in export({"a": {}}, "yaml", ttl=3600)[1]
    assert export({"a": {}}, "json", ttl=3600)[1] == ""


@pytest.mark.slow
@pytest.mark.parametrize("format", FORMATS)
def test_empty_collection(format, export, capsys):
    code, messages, file = export({}, format, "--id-field", "_id")
    assert (code, messages) == (0, "")
    assert main(["import", str(file), "-d", f"{file}.copy", "-c", "c", "--id-field", "_id"]) == 0
    assert capsys.readouterr().out == "0 documents imported\n"


PEOPLE = {"eve": {"age": 52}, "bob": {"age": 17, "school": "A"}, "ada": {"age": 36}}
ADULTS = "--filter", '{"age": {"$gte": 18}}'


def test_filter_selects_documents_in_id_order(export):
    records = map(json.loads, export(PEOPLE, "json", *ADULTS)[2].read_text().splitlines())
    assert [record["id"] for record in records] == ["ada", "eve"]
    code, messages, file = export(PEOPLE, "sqlite", *ADULTS)
    with closing(sqlite3.connect(file)) as connection:
        assert connection.execute("SELECT * FROM c").fetchall() == [("ada", 36), ("eve", 52)]
    assert (code, messages) == (0, "")


@pytest.mark.parametrize("filter", ["{", "[1]", '{"age": {"$gtt": 1}}'])
def test_invalid_filter_writes_no_file(filter, export):
    code, messages, file = export(PEOPLE, "json", "--filter", filter)
    assert code == 2 and len(messages.splitlines()) == 1 and not file.exists()


def test_several_collections_in_one_file(tmp_path, capsys):
    names = ["n" * 40, "N" * 31 + "2"]
    with velocity.open(tmp_path / "data") as db:
        for name in names:
            db.create_collection(name).put("a", {})
    command = ["export", "-d", str(tmp_path / "data"), *names]
    assert main([*command, "--id-field", "_id", "-o", str(tmp_path / "out.json")]) == 2
    assert "requires exactly one collection" in capsys.readouterr().err
    assert not (tmp_path / "out.json").exists()
    assert main([*command, "-o", str(tmp_path / "out.xlsx")]) == 0
    sheets = pytest.importorskip("openpyxl").load_workbook(tmp_path / "out.xlsx").sheetnames
    assert sheets == ["n" * 31, "N" * 29 + " 2"]
