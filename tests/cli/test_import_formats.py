"""import and export of tables and typed files, as spreadsheets and other databases write them."""

import bz2
import datetime as dt
import gzip
import io
import json
import lzma
import re
import sqlite3
from compression import zstd
from contextlib import closing
from decimal import Decimal
from uuid import UUID

import pytest

import velocity
from velocity._core.usage import unchecked
from velocity.py.tools.cli import main

bson = pytest.importorskip("bson")
openpyxl = pytest.importorskip("openpyxl")
pa = pytest.importorskip("pyarrow")
feather = pytest.importorskip("pyarrow.feather")
parquet = pytest.importorskip("pyarrow.parquet")
UTC = dt.UTC
# test_import_guesses.py and test_import_plan.py test these notes.
DIALECT = (
    "the delimiter is|spaces after|is read as a number with|dates are converted"
    "|loses its trailing|cells are all empty|are stored as strings|the stored documents have"
)


@pytest.fixture
def load(tmp_path, capsys, monkeypatch):
    """Import a string or bytes. Return (exit code, stdout, stderr)."""
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))

    def load(data, *options, name="file"):
        (tmp_path / name).write_bytes(data if isinstance(data, bytes) else data.encode())
        code = main(["import", str(tmp_path / name), "-c", "c", *options])
        captured = capsys.readouterr()
        return code, captured.out, captured.err

    return load


@pytest.fixture
def rows(tmp_path, load):
    """Import a file whose documents have an `id`. Return the documents in order."""

    def rows(data, *options, name="file", message=""):
        code, _, err = load(data, "--id-field", "id", *options, name=name)
        notes = [
            note
            for note in err.splitlines()
            if not re.search(f"existing documents replaced|is imported as strings|{DIALECT}", note)
        ]
        assert (code, notes) == (0, [f"velocity import: {message}"] if message else [])
        with velocity.open(tmp_path / "data") as db:
            return [document.fields for document in db["c"].scan()]

    return rows


CLEAN = "id,name,age,city\n1,Anna,30,Oslo\n2,Bo,41,Århus\n"
DOCUMENTS = [
    {"id": 1, "name": "Anna", "age": 30, "city": "Oslo"},
    {"id": 2, "name": "Bo", "age": 41, "city": "Århus"},
]
SAVED = {
    "as it is": CLEAN.encode(),
    "byte-order mark": CLEAN.encode("utf-8-sig"),
    "tabs": CLEAN.replace(",", "\t").encode(),
    "semicolons": CLEAN.replace(",", ";").encode(),
    "for Excel": b"sep=;\r\n" + CLEAN.replace(",", ";").replace("\n", "\r\n").encode(),
    "bars": CLEAN.replace(",", "|").encode(),
    "old line ends": CLEAN.replace("\n", "\r").encode(),
    "quoted": ('"id","name","age","city"\n"1","Anna","30","Oslo"\n"2","Bo","41","Århus"').encode(),
    "a space after each comma": CLEAN.replace(",", ", ").encode(),
    "empty rows": CLEAN.replace("\n", "\n\n,,,\n").encode(),
    "empty columns": CLEAN.replace("\n", ",,\n").encode(),
    "gzip": gzip.compress(CLEAN.encode()),
    "bzip2": bz2.compress(CLEAN.encode()),
    "xz": lzma.compress(CLEAN.encode()),
    "zstd": zstd.compress(CLEAN.encode()),
}


@pytest.mark.parametrize("saved", SAVED)
def test_csv_dialects_encodings_and_compression(saved, rows):
    assert rows(SAVED[saved]) == DOCUMENTS


def test_title_rows_above_the_header_are_skipped(rows):
    title = "Members of the club,,,\nprinted on Monday,,,\n,,,\n"
    message = (
        "skipped 2 rows above the header ('Members of the club', 'printed on Monday'): line 4 is "
        "used as the header ('id', 'name', 'age', 'city'). Use --header-row to change that"
    )
    assert rows(title + CLEAN, message=message) == DOCUMENTS


def test_table_without_header_requires_the_header_option(load, rows):
    body = CLEAN.split("\n", 1)[1]
    code, _, err = load(body, "--id-field", "id")
    assert code == 2 and "line 1: expected a column name, got '1'" in err
    assert rows(body, "--header", "id,name,age,city") == DOCUMENTS


def test_float_ids_from_spreadsheets_become_integers(load, tmp_path):
    assert load("ID,N\n1.0,a\n2.0,b\n", "--id-field", "id")[0] == 0
    with velocity.open(tmp_path / "data") as db:
        assert list(db["c"]) == ["1", "2"]


def test_non_utf8_file_requires_the_encoding_option(load, rows):
    code, _, err = load(CLEAN.encode("windows-1252"), "--id-field", "id")
    assert (
        code == 2
        and "line 3: the file is not valid UTF-8" in err
        and "--encoding windows-1252" in err
    )
    assert rows(CLEAN.encode("windows-1252"), "--encoding", "windows-1252") == DOCUMENTS


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_utf16_file_requires_the_encoding_option(encoding, load, rows):
    code, _, err = load(CLEAN.replace("Å", "A").encode(encoding), "--auto-id")
    assert code == 2 and "line 1: " in err and "--encoding utf-16" in err
    assert rows(CLEAN.encode(encoding), "--encoding", encoding) == DOCUMENTS


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(("encoding", "invalid"), [("utf-8", b"\xe5"), ("utf-16", b"1")])
def test_an_encoding_error_names_its_line_in_a_long_file(encoding, invalid, end, load):
    data = (f"id,name{end}" + f"1,Åse{end}" * 40_000).encode(encoding) + invalid
    code, _, err = load(data, "--auto-id", "--no-guess", "--encoding", encoding)
    assert code == 2 and f"line 40002: the file is not valid {encoding.upper()}" in err


CELLS = {
    "integers": (["0", "-12", "9007199254740993"], [0, -12, 9007199254740993]),
    "with zeros": (["0150", "7030"], ["0150", "7030"]),
    "telephone": (["+4791234567", "12"], ["+4791234567", "12"]),
    "too long": (["12345678901234567890", "1"], ["12345678901234567890", "1"]),
    "floats": (["1.5", "2", "1e999"], ["1.5", "2", "1e999"]),
    "points": (["1.5", "2", "-0.25"], [1.5, 2.0, -0.25]),
    "points alone": ([".5", "-.25", "2"], [0.5, -0.25, 2.0]),
    "three decimals": (["1.234", "20.5"], [1.234, 20.5]),
    "thousands": (['"1,234,567"', "5"], [1234567.0, 5.0]),
    "integers that floats do not keep": (
        ["9007199254740993", "0.5", "1.5E+300"],
        [9007199254740993, 0.5, 1.5e300],
    ),
    "long thousands": (['"9,007,199,254,740,993"', "0.5"], [9007199254740993, 0.5]),
    "exponents of codes": (["12E5", "13"], ["12E5", "13"]),
    "powers": (["5E-01", "-2.5E+00", "1E+12"], [0.5, -2.5, 1e12]),
    "powers among integers": (["5E-01", "7"], [0.5, 7.0]),
    "powers alone": (["5E-01", "1E+12"], ["5E-01", "1E+12"]),
    "infinities among integers": (["-inf", "7"], [float("-inf"), 7.0]),
    "signs as typeset, and wide digits": (["\u22123.25", "１２３４．５"], [-3.25, 1234.5]),
    "brackets alone": (["(3)", "(4)"], ["(3)", "(4)"]),
    "since a year": (["2015", "2019-"], ["2015", "2019-"]),
    "booleans": (["true", "FALSE"], [True, False]),
    "yes": (["yes", "no"], ["yes", "no"]),
    "a word among numbers": (["1", "n/a"], ["1", "n/a"]),
    "empty": (["1", "", "3"], [1, None, 3]),
    "spaces": (["  1", "2 "], [1, 2]),
    "times": (
        ["2024-02-29T12:00:00Z", "2024-02-29 12:00+01:00"],
        [dt.datetime(2024, 2, 29, 12, tzinfo=UTC), dt.datetime(2024, 2, 29, 11, tzinfo=UTC)],
    ),
    "dates": (["2024-02-29", "2024-03-01"], [dt.date(2024, 2, 29), dt.date(2024, 3, 1)]),
    "day first": (["13/02/2024", "1/2/2024"], [dt.date(2024, 2, 13), dt.date(2024, 2, 1)]),
    "month first": (
        ["02/13/2024 9:30 PM", "1/2/2024 12:05 AM"],
        [dt.datetime(2024, 2, 13, 21, 30), dt.datetime(2024, 1, 2, 0, 5)],
    ),
    "hours of one digit": (
        ["13/2/2024 9:30", "1/2/2024 10:05:07"],
        [dt.datetime(2024, 2, 13, 9, 30), dt.datetime(2024, 2, 1, 10, 5, 7)],
    ),
    "no such hour": (["13/2/2024 13:30 PM", "13/2/2024"], ["13/2/2024 13:30 PM", "13/2/2024"]),
    "both first": (["13/02/2024", "02/13/2024"], ["13/02/2024", "02/13/2024"]),
    "dotted": (
        ["01.02.2024", "03.04.2024 10:00"],
        [dt.datetime(2024, 2, 1), dt.datetime(2024, 4, 3, 10)],
    ),
    "named": (["4 Mar 2024", '"March 5, 2024"'], [dt.date(2024, 3, 4), dt.date(2024, 3, 5)]),
    "no such day": (["31/02/2024", "13/02/2024"], ["31/02/2024", "13/02/2024"]),
}


@pytest.mark.parametrize("kind", CELLS)
def test_column_type_inference(kind, rows):
    cells, values = CELLS[kind]
    table = "id,v\n" + "".join(f"{n},{cell}\n" for n, cell in enumerate(cells))
    assert [row["v"] for row in rows(table)] == values


def test_space_separated_columns(rows, load):
    table = "id  name   age\n 1  Anna    30\n 2  Bo       4\n"
    assert rows(table, "--separator", " ") == [
        {"id": 1, "name": "Anna", "age": 30},
        {"id": 2, "name": "Bo", "age": 4},
    ]
    code, _, err = load(table, "--auto-id", "--format", "csv")
    assert code == 2 and "the columns may be separated by spaces. If so, use --separator ' '" in err
    assert {"id": "1 2 3"} in rows("id\n1 2 3\n", "--separator", ",", "--types", "id=string")


def test_decimal_commas(rows):
    table = "id;price;weight\n1;1.234,50;1.250\n2;0,5;20\n"
    assert [(row["price"], row["weight"]) for row in rows(table)] == [(1234.5, 1250), (0.5, 20)]


AMBIGUOUS = {
    "dates": (
        "id,on\n1,03/04/2024\n",
        "line 2: 03/04/2024 in column 'on' is ambiguous: it may start with the day or the month",
        ["--dates", "dmy"],
        dt.date(2024, 4, 3),
    ),
    "thousands": (
        "id;on\n1;1.234\n",
        "line 2: 1.234 in column 'on' is ambiguous: it may have a decimal mark",
        ["--decimal", ","],
        1234,
    ),
    "separators": (
        "id;n,on\n1;2,3\n",
        "a comma or a semicolon. Specify it with --separator",
        ["--separator", ";", "--header", "id,on"],
        None,
    ),
}


@pytest.mark.parametrize("what", AMBIGUOUS)
def test_ambiguous_table_requires_an_option(what, load, rows, tmp_path):
    table, message, options, value = AMBIGUOUS[what]
    code, _, err = load(table, "--id-field", "id")
    assert code == 2 and message in err
    assert not (tmp_path / "data").exists()
    if value is not None:
        assert rows(table, *options)[0]["on"] == value


WRONG = {
    "a long row": ("id,n\n1,2\n2,3,4\n", "line 3: the row has 3 cells, but the header has only 2"),
    "an open quote": ('id,n\n1,"2\n3,4\n', "line 2: invalid CSV"),
}


@pytest.mark.parametrize("what", WRONG)
def test_malformed_table_reports_the_line(what, load):
    table, message = WRONG[what]
    code, _, err = load(table, "--id-field", "id", name="table.csv")
    assert code == 2 and message in err and len(err.splitlines()) == 1


def test_multiline_cells(rows):
    assert rows('id,text\n1,"two\nlines, ""quoted"""\n') == [
        {"id": 1, "text": 'two\nlines, "quoted"'}
    ]


TYPED = [
    {"id": 1, "name": "Anna", "n": 1.5, "on": dt.date(2024, 2, 29), "tags": ["a"]},
    {"id": 2, "name": None, "n": 2.5, "on": None, "tags": []},
]


@pytest.mark.parametrize("format", ["parquet", "feather", "stream", "gzipped parquet"])
def test_columnar_files(format, rows):
    table, file = pa.Table.from_pylist(TYPED), io.BytesIO()
    if format == "feather":
        feather.write_feather(table, file)
    elif format == "stream":
        with pa.ipc.new_stream(file, table.schema) as writer:
            writer.write(table)
    else:
        parquet.write_table(table, file)
    data = file.getvalue()
    assert rows(gzip.compress(data) if "gzipped" in format else data) == TYPED


def parquet_of(**columns):
    file = io.BytesIO()
    parquet.write_table(pa.table(columns), file)
    return file.getvalue()


def test_maps_are_objects(rows):
    maps = pa.array([[("a", [(1, 2)])]], pa.map_(pa.string(), pa.map_(pa.int8(), pa.int8())))
    assert rows(parquet_of(id=[1], v=maps)) == [{"id": 1, "v": {"a": {"1": 2}}}]


def test_truncated_nanoseconds_are_reported(rows):
    kind, second = pa.timestamp("ns", "UTC"), dt.datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
    data = parquet_of(id=[1], fine=pa.array([10**9 + 1], kind), whole=pa.array([10**9], kind))
    message = "column 'fine' has nanoseconds, which are truncated to microseconds"
    assert rows(data, message=message) == [{"id": 1, "fine": second, "whole": second}]


@pytest.mark.parametrize(
    "kind, day", [(pa.time32("ms"), 864 * 10**5), (pa.time64("ns"), 864 * 10**11)]
)
def test_the_end_of_a_day_is_not_its_beginning(kind, day, rows):
    data = parquet_of(id=[1, 2, 3], v=pa.array([day, 0, None], kind))
    assert [row["v"] for row in rows(data)] == ["24:00:00", "00:00:00", None]


def test_export_rejects_unknown_extensions_and_reports_renamed_sheets(tmp_path, capsys):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("c" * 40).put("a", {"n": 1})
    for name in "o.xls", "o.csv.zip":
        assert main(["export", "-d", str(tmp_path / "data"), "-o", str(tmp_path / name)]) == 2
        assert "is not that of a supported format. Use --format" in capsys.readouterr().err
        assert not (tmp_path / name).exists()
    for name, note in {"o.xlsx": f"the sheet is named '{'c' * 31}'", "o.gz": ""}.items():
        assert main(["export", "-d", str(tmp_path / "data"), "-o", str(tmp_path / name)]) == 0
        err = capsys.readouterr().err
        assert note in err and bool(note) == bool(err)


def test_pandas_periods_are_rejected_unless_their_integers_are_requested(load, rows, tmp_path):
    pandas = pytest.importorskip("pandas")
    data = pandas.DataFrame({"id": [1], "month": [pandas.Period("1970-03")]}).to_parquet()
    code, _, err = load(data, "--id-field", "id")
    assert code == 2 and "column 'month' has an extension type, such as a pandas period" in err
    assert not (tmp_path / "data").exists()
    assert rows(data, "--types", "month=int") == [{"id": 1, "month": 2}]


def test_only_the_unreadable_row_is_skipped(load, tmp_path):
    with closing(sqlite3.connect(tmp_path / "base")) as base, base:
        base.executescript(
            "CREATE TABLE t(id, v); INSERT INTO t VALUES (1, ''), (2, CAST(x'e5' AS TEXT)), (3, '')"
        )
    base.close()
    far = parquet_of(id=[1, 2, 3], v=pa.array([0, 2**31 - 1, 0], pa.date32()))
    for data, message in (
        (far, "cannot read a value"),
        ((tmp_path / "base").read_bytes(), "column 'v' is not valid UTF-8"),
    ):
        code, out, err = load(data, "--id-field", "id", "--on-error", "skip")
        assert (code, out) == (1, "2 documents imported\n") and f"row 2: {message}" in err


@pytest.mark.parametrize(
    "data, name",
    [
        ('{"n": 2, "jobs": [{"id": 1},\n{"id": 2}]}', "a.json"),
        ("n: 2\njobs:\n- id: 1\n- id: 2\n", "a.yaml"),
    ],
)
def test_a_list_inside_an_object(data, name, load, rows):
    code, _, err = load(data, "--id-field", "id", name=name)
    assert (
        code == 2
        and "id field 'id' not found. The document's fields are: 'n', 'jobs'. Use --table jobs"
        in err
    )
    code, _, err = load(data, "--id-field", "id", "--table", "n", name=name)
    assert code == 2 and "list 'n' not found. Available lists: 'jobs'" in err
    assert rows(data, "--table", "jobs", name=name) == [{"id": 1}, {"id": 2}]


@pytest.mark.parametrize(
    "data, name", [("- {id: 1, n: 1.5e-999}\n", "a.yaml"), ('{"id": 1, "n": 1.5e-999}', "a.json")]
)
def test_float_underflow_is_not_imported_as_zero(data, name, load, rows):
    code, _, err = load(data, "--id-field", "id", name=name)
    assert code == 2 and "1.5e-999" in err.lower()
    assert rows(data.replace("1.5", "0.0"), name=name) == [{"id": 1, "n": 0.0}]
    assert rows("id,text\n1,1.5e-999\n") == [{"id": 1, "text": "1.5e-999"}]


def test_mongodb_dump_and_export_give_the_same_documents(rows):
    json_util = pytest.importorskip("bson.json_util")
    oid, uuid = bson.ObjectId(), UUID(int=7)
    document = {
        "id": 1,
        "owner": bson.DBRef("users", oid),
        "raw": b"x",
        "key": bson.Binary.from_uuid(uuid),
    }
    found = {"id": 1, "owner": {"$ref": "users", "$id": str(oid)}, "raw": b"x", "key": str(uuid)}
    assert rows(bson.encode(document)) == rows(json_util.dumps(document)) == [found]
    older = json_util.dumps(document, json_options=json_util.LEGACY_JSON_OPTIONS)
    assert rows(older) == [{**found, "key": uuid.bytes}]


def workbook(*sheets):
    book, file = openpyxl.Workbook(), io.BytesIO()
    for number, table in enumerate(sheets):
        sheet = book.active if number == 0 else book.create_sheet("More")
        for row in table:
            sheet.append(row)
    book.save(file)
    return file.getvalue()


def test_workbooks(rows, load):
    table = [["Members"], [], ["id", "name", "on"], [1, "0150", dt.datetime(2024, 2, 29, 9, 30)]]
    found = [{"id": 1, "name": "0150", "on": table[-1][-1]}]
    message = (
        "skipped 1 row above the header ('Members'): row 3 is used as the header ('id', 'name', "
        "'on'). Use --header-row to change that"
    )
    assert rows(workbook(table), message=message) == found
    both = workbook(table, [["id"], [7]])
    code, _, err = load(both, "--id-field", "id")
    assert (
        code == 2
        and "more than one sheet has data ('Sheet', 'More'). Select one with --table" in err
    )
    assert rows(both, "--table", "More") == [*found, {"id": 7}]


def test_an_uncalculated_formula_makes_its_row_invalid(load, rows, tmp_path):
    book = workbook([["id", "n", "twice"], [1, 2, "=B2*2"]])
    code, _, err = load(book, "--id-field", "id")
    assert code == 2 and "row 2: the formula in C2 has no calculated value" in err
    assert not (tmp_path / "data").exists()
    assert rows(book, "--range", "A:B") == [{"id": 1, "n": 2}]


def test_mongodb_dumps(rows):
    at = dt.datetime(2024, 2, 29, 12, tzinfo=UTC)
    oid = bson.ObjectId()
    documents = [
        {"id": 1, "o": oid, "at": at, "price": bson.Decimal128("1.5")},
        {"id": 2, "b": b"\0"},
    ]
    found = [{"id": 1, "o": str(oid), "at": at, "price": 1.5}, {"id": 2, "b": b"\0"}]
    data = b"".join(map(bson.encode, documents))
    assert rows(data) == found
    assert rows(gzip.compress(data), name="users.bson.gz")[:2] == found


@pytest.mark.parametrize("format", ["json", "bson"])
def test_only_the_too_deeply_nested_document_is_skipped(format, load):
    deep = bson.encode({})
    for _ in range(600):
        deep = (len(deep) + 8).to_bytes(4, "little") + b"\x03a\0" + deep + b"\0"
    data = (
        deep + bson.encode({"n": 1})
        if format == "bson"
        else '{"a":' * 600 + "1" + "}" * 600 + '\n{"n": 1}'
    )
    code, out, err = load(data, "--auto-id", "--on-error", "skip", "--format", format)
    assert (code, out) == (1, "1 document imported\n") and "nested" in err


def test_object_ids_can_be_mixed_with_integer_ids(load, tmp_path):
    dump = bson.encode({"_id": bson.ObjectId("5f0000000000000000000001")}) + bson.encode({"_id": 5})
    assert load(dump, "--id-field", "_id")[0] == 0
    with velocity.open(tmp_path / "data") as db:
        assert list(db["c"]) == ["5", "5f0000000000000000000001"]


def test_sqlite_tables(tmp_path, rows, load):
    with closing(sqlite3.connect(tmp_path / "app.db")) as base, base:
        base.execute("CREATE TABLE users (id, name)")
        base.execute("INSERT INTO users VALUES (1, 'Anna')")
    data = (tmp_path / "app.db").read_bytes()
    assert rows(data) == [{"id": 1, "name": "Anna"}]
    with closing(sqlite3.connect(tmp_path / "app.db")) as base, base:
        base.execute('CREATE TABLE "odd "" name" (id)')
        base.execute('INSERT INTO "odd "" name" VALUES (2)')
    data = (tmp_path / "app.db").read_bytes()
    code, _, err = load(data, "--id-field", "id")
    assert code == 2 and "more than one table" in err and "users" in err
    assert rows(data, "--table", 'odd " name')[1] == {"id": 2}


def test_compressed_sqlite_file(tmp_path, rows):
    with closing(sqlite3.connect(tmp_path / "app.db")) as base, base:
        base.execute("CREATE TABLE users (id, name)")
        base.execute("INSERT INTO users VALUES (1, 'Anna')")
    assert rows(gzip.compress((tmp_path / "app.db").read_bytes())) == [{"id": 1, "name": "Anna"}]


NOT_TEXT = "the file is neither UTF-8 text nor a supported binary format"
UNSUPPORTED = {
    "a mongodump archive": b"\x6d\xe2\x99\x81\x63\0\0\0\x10" + bytes(50),
    "a web page": b"\n<!DOCTYPE html>\n<html><body>Sign in, please</body></html>\n",
    "a PNG image": b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR" + bytes(50),
    "an executable": b"\x7fELF\x02\x01\x01\0\xd0\0",
    "a PDF": b"%PDF-1.7\n%\xe2\xe3\xcf\xd3\n",
}


@pytest.mark.parametrize("name", ["f.csv", "f.json", "f"])
@pytest.mark.parametrize("what", UNSUPPORTED)
def test_unsupported_file_types_are_identified(what, name, load):
    code, _, err = load(UNSUPPORTED[what], "--auto-id", name=name)
    message = NOT_TEXT if what == "an executable" else f"cannot import {what}"
    assert code == 2 and message in err


def test_cell_may_contain_nul(rows, tmp_path):
    assert rows("id,text\n1,a\0b\n2,c\n") == [{"id": 1, "text": "a\0b"}, {"id": 2, "text": "c"}]
    assert main(["export", "c", "-o", str(tmp_path / "out.csv")]) == 0
    assert b"a\0b" in (tmp_path / "out.csv").read_bytes()


def test_nul_bytes_in_the_header_are_rejected(load):
    assert "neither UTF-8 text" in load(bytes(600), "--auto-id", name="data.csv")[2]


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["", ".gz", ".bz2", ".xz", ".zst"])
@pytest.mark.parametrize("name", ["c.jsonl", "c.csv", "c.xlsx", "c.parquet", "c.sqlite"])
def test_export_format_follows_the_file_extension(name, ending, tmp_path, load):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("c").put("a", {"n": 1})
    file = tmp_path / (name + ending)
    assert main(["export", "c", "-o", str(file)]) == 0
    magic = {
        "": b"",
        ".gz": b"\x1f\x8b",
        ".bz2": b"BZh",
        ".xz": b"\xfd7zXZ",
        ".zst": b"(\xb5/\xfd",
    }[ending]
    assert file.read_bytes().startswith(magic)
    assert b'"fields"' not in file.read_bytes() or name == "c.jsonl"
    by = [] if name == "c.jsonl" else ["--id-field", "_id"]
    assert load(file.read_bytes(), *by, name=f"read{name}{ending}")[:2] == (
        0,
        "1 document imported\n",
    )


def test_corrupt_sqlite_file_is_reported(load):
    code, _, err = load(b"SQLite format 3\0" + b"x" * 5000)
    assert code and "SQLite: file is not a database" in err and "Traceback" not in err


def test_yaml(rows, load):
    text = "- id: 1\n  country: no\n  every: 12:30\n- id: 2\n  country: yes\n"
    found = [{"id": 1, "country": "no", "every": "12:30"}, {"id": 2, "country": "yes"}]
    assert rows(text) == found
    assert rows("id: 1\ncountry: no\n", name="jobs.yaml")[0] == {"id": 1, "country": "no"}
    bomb = "a0: &a0 [x, x]\n" + "".join(
        f"a{n}: &a{n} [*a{n - 1}, *a{n - 1}]\n" for n in range(1, 60)
    )
    for wrong, message in {
        bomb: "values with aliases expanded",
        "a: &a [*a]": "alias",
        "a: 1\na: 2": "line 2",
    }.items():
        code, _, err = load(wrong, "--id-field", "id", name="jobs.yaml")
        assert code == 2 and message in err


@pytest.mark.parametrize(
    "data, format",
    [("- {id: 1, n: 1e999}\n", "yaml"), ('{"id": 1, "n": {"$numberDouble": "-1e999"}}', "json")],
)
def test_float_overflow_is_rejected(data, format, load, rows):
    code, _, err = load(data, "--id-field", "id", "--format", format)
    assert code == 2 and "too large for a float" in err
    infinite = data.replace("-1e999", "-Infinity").replace("1e999", ".inf")
    assert rows(infinite, "--format", format)[0]["n"] in (float("inf"), float("-inf"))


@pytest.mark.parametrize("value", [Decimal("0.10"), Decimal(7), Decimal("12345678901234567.891")])
def test_decimals_keep_their_digits(value, rows):
    file = io.BytesIO()
    parquet.write_table(pa.Table.from_pylist([{"id": "a", "n": value}]), file)
    assert repr(rows(file.getvalue())) == repr([{"id": "a", "n": value}])


def test_decimals_that_would_lose_digits_are_rejected(load):
    file, value = io.BytesIO(), Decimal("1" * 35)
    parquet.write_table(pa.Table.from_pylist([{"id": "a", "n": value}]), file)
    code, _, err = load(file.getvalue(), "--id-field", "id")
    assert code == 2 and "row 1: " in err and "34" in err


LINES = '{"id": 1}\n{"id": 2, "n": 1e999}\n{"id": 3, "n": }\n{\n{"id": 4}\n[5]\n{"id": 6}\n'


def test_invalid_json_lines_are_skipped(load, rows, tmp_path):
    code, out, err = load(LINES, "--id-field", "id", "--on-error", "skip")
    assert (code, out) == (1, "3 documents imported\n")
    for line, why in {
        2: "too large",
        3: "invalid JSON",
        4: "invalid JSON",
        6: "a document must be an object",
    }.items():
        assert f"line {line}: " in err and why in err
    assert "invalid documents skipped: 4\n" in err


ROWS = 'id,n\n1,1\n2,3,4\n3,"x"y\n4,5\n5,"6\n6,7\n'


def test_invalid_csv_rows_are_skipped(load, tmp_path):
    code, out, err = load(ROWS, "--id-field", "id", "--on-error", "skip")
    assert (code, out) == (1, "2 documents imported\n")
    assert (
        "line 3: the row has 3 cells, but the header has only 2" in err
        and "line 4: invalid CSV" in err
    )
    assert "line 6: invalid CSV: unexpected end of data (the row continues to line 7)" in err
    assert "invalid documents skipped: 3\n" in err
    with velocity.open(tmp_path / "data") as db:
        assert {document.id: document["n"] for document in db["c"].scan()} == {"1": 1, "4": 5}


def test_unreadable_rest_of_a_file_is_reported(load, rows):
    code, out, err = load(
        '[{"id": 1}, {"id": 2, "n": }, {"id": 3}]', "--id-field", "id", "--on-error", "skip"
    )
    assert (code, out) == (
        1,
        "1 document imported\n",
    ) and "the file is unreadable after line 1, document 2" in err


def test_unknown_msgpack_extension_is_skipped(load):
    msgpack = pytest.importorskip("msgpack")
    values = {"id": "a"}, {"id": "b", "x": msgpack.ExtType(5, b"x")}, {"id": "c"}
    data = b"".join(map(msgpack.packb, values))
    code, out, err = load(data, "--id-field", "id", "--on-error", "skip")
    assert (code, out) == (
        1,
        "2 documents imported\n",
    ) and "line 2: unsupported msgpack extension type 5" in err


def test_insert_only_keeps_existing_documents(load, rows):
    assert rows("id,n\n1,old\n") == [{"id": 1, "n": "old"}]
    code, out, err = load("id,n\n1,new\n2,new\n", "--id-field", "id", "--insert-only")
    assert (code, out) == (0, "1 document imported\n")
    assert "documents skipped because their id exists: 1\n" in err
    assert [row["n"] for row in rows("id,n\n3,x\n")] == ["old", "new", "x"]


def test_dry_run_reports_the_same_as_an_import(load, tmp_path, capsys):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("c", consistency="eventual").put("1", {"id": 1})
    assert main(["export", "--schemas", "-o", str(tmp_path / "all")]) == 0
    assert load((tmp_path / "all").read_bytes(), "--dry-run")[:2] == (
        0,
        "1 document would be imported\n",
    )
    two = '{"id": 1}\n{"id": 2}'
    dry_run = load(two, "--id-field", "id", "--insert-only", "--dry-run")
    done = load(two, "--id-field", "id", "--insert-only")
    assert dry_run[::2] == done[::2] and dry_run[1].endswith("\n1 document would be imported\n")
    assert done[1] == "1 document imported\n"


def test_skip_option_passes_over_an_invalid_line(rows):
    lines = '{"id": 1}\n{"id": }\n{"id": 3}'
    assert rows(lines, "--skip", "2") == [{"id": 3}]


def test_blank_cell_is_null_in_a_numeric_column_only(rows):
    message = "column 'n': cells with only spaces, as in line 3, are imported as null"
    message += ". To keep them, use --types n=string"
    assert rows("id,n\n1,5\n2,  \n", message=message) == [{"id": 1, "n": 5}, {"id": 2, "n": None}]
    assert rows("id,t\n1,a\n2,  \n", "--clean") == [{"id": 1, "t": "a"}, {"id": 2, "t": ""}]


def test_two_digit_years_are_reported(load):
    message = "use --date-format v=%d/%m/%y or --date-format v=%m/%d/%y"
    assert message in load("id,v\n1,03/04/24\n", "--id-field", "id", "--dates", "dmy")[2]
    assert "--date-format" not in load("id,v\n1,99.99.24\n", "--id-field", "id")[2]


def test_dry_run_stores_nothing(load, tmp_path):
    code, out, err = load(CLEAN, "--id-field", "id", "--dry-run")
    *_, age, _, count = out.splitlines()
    assert (code, count, err) == (0, "2 documents would be imported", "")
    assert age.split() == ["age", "age", "int", "data", "30"]
    assert not (tmp_path / "data").exists()
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("c", {"fields": {"name": {"type": "int"}}})
    code, _, err = load(CLEAN, "--id-field", "id", "--dry-run")
    assert code == 2 and "line 2" in err and "'name'" in err


AT = dt.datetime(2024, 2, 29, 12, 0, 0, 123456, tzinfo=UTC)
KEPT = {
    "a": {"name": "=1+1", "n": 5, "f": 0.1, "ok": True, "gone": None, "at": AT},
    "b": {"name": "+47 912", "n": -(1 << 62), "f": 2.0, "ok": False, "tags": ["x", {"y": 1}]},
    "c": {"name": "0150, \"quoted\"\nand 'more'", "n": 0, "f": -1.5, "ok": True},
}


@pytest.fixture
def copied(tmp_path, capsys):
    """Export a collection, import the file, and return the imported documents."""

    def copied(fields, format, *options):
        for name in ("one", "two"):
            with velocity.open(tmp_path / name) as db:
                db.create_collection("c", if_not_exists=True).put_many(
                    fields.items() if name == "one" else []
                )
        file = str(tmp_path / f"out.{format}")
        assert (
            main(
                [
                    "export",
                    "c",
                    "-d",
                    str(tmp_path / "one"),
                    "-o",
                    file,
                    "--format",
                    format,
                    *options,
                ]
            )
            == 0
        )
        assert (
            main(
                [
                    "import",
                    file,
                    "-d",
                    str(tmp_path / "two"),
                    "-c",
                    "c",
                    "--id-field",
                    options[1] if options else "_id",
                ]
            )
            == 0
        )
        assert [
            note
            for note in capsys.readouterr().err.splitlines()
            if not re.search("is imported as strings|^velocity export: ", note)
        ] == []
        with velocity.open(tmp_path / "two") as db:
            return {document.id: document.fields for document in db["c"].scan()}

    return copied


@pytest.mark.slow
@pytest.mark.parametrize(
    "format", ["json", "msgpack", "bson", "csv", "tsv", "xlsx", "sqlite", "parquet", "arrow"]
)
def test_every_export_format_round_trips(format, copied):
    there = copied(
        {id: {k: v for k, v in fields.items() if k != "tags"} for id, fields in KEPT.items()},
        format,
        "--id-field",
        "key",
    )
    assert list(there) == list(KEPT)
    for id, fields in KEPT.items():
        for name in ("name", "n", "f"):
            found = there[id][name]
            assert (int(found) if name == "n" else found) == fields[name]
        assert there[id]["ok"] == fields["ok"]
    at = there["a"]["at"]
    if format == "bson":
        assert at == AT.replace(microsecond=123000)
    else:
        assert (dt.datetime.fromisoformat(at) if isinstance(at, str) else at) == AT


def test_lists_in_tables_are_json(copied):
    assert copied(KEPT, "csv")["b"]["tags"] == '["x", {"y": 1}]'


def test_a_copy_with_schemas_and_indexes(tmp_path, capsys):
    schema = velocity.Schema("jobs").add_field("n", velocity.FieldType.INT, required=True)
    with velocity.open(tmp_path / "one") as db:
        jobs = db.create_collection("jobs", schema, consistency="strong")
        jobs.create_index(["n", "-at"], where={"at": {"$gt": AT}})
        jobs.put("a", {"n": 1, "at": AT}, ttl=3600)
        before = jobs["a"].expires
    assert (
        main(["export", "--schemas", "-d", str(tmp_path / "one"), "-o", str(tmp_path / "all")]) == 0
    )
    assert main(["import", "-d", str(tmp_path / "two"), str(tmp_path / "all")]) == 0
    with velocity.open(tmp_path / "one") as one, velocity.open(tmp_path / "two") as two:
        for here, there in zip(one["jobs"].indexes, two["jobs"].indexes, strict=True):
            assert (here.fields, here.where, here.name) == (there.fields, there.where, there.name)
        assert two["jobs"].schema == schema
        assert two["jobs"].consistency == "strong"
        assert (two["jobs"]["a"].fields, two["jobs"]["a"].expires) == ({"n": 1, "at": AT}, before)


def test_a_copy_keeps_the_name_of_a_schema(tmp_path):
    with velocity.open(tmp_path / "one") as db:
        db.create_collection("users", {"name": "User", "fields": {"age": "INT"}})
    assert (
        main(["export", "--schemas", "-d", str(tmp_path / "one"), "-o", str(tmp_path / "all")]) == 0
    )
    assert main(["import", "-d", str(tmp_path / "two"), str(tmp_path / "all")]) == 0
    with velocity.open(tmp_path / "two") as db:
        assert db["users"].schema.name == "User"


def test_export_rejects_several_collections_and_id_field_conflicts(tmp_path, capsys):
    with velocity.open(tmp_path / "one") as db:
        db.create_collection("a").put("x", {"id": "y"})
        db.create_collection("b")
    for arguments, message in {
        ("--format", "csv"): "requires exactly one collection, got a, b",
        (
            "a",
            "--id-field",
            "id",
        ): "document 'x' in 'a' already has a field 'id' with a different value ('y')",
    }.items():
        assert (
            main(["export", "-d", str(tmp_path / "one"), "-o", str(tmp_path / "f"), *arguments])
            == 2
        )
        assert message in capsys.readouterr().err
        assert not (tmp_path / "f").exists()


@pytest.mark.parametrize("format", ["csv", "parquet", "arrow"])
@pytest.mark.parametrize("own", ["a@x", 5.0])
def test_export_id_field_may_exist_in_some_documents(own, format, copied):
    id = "a@x" if own == "a@x" else "5"
    there = copied({id: {"k": own, "n": 1}, "b@x": {"n": 2}}, format, "--id-field", "k")
    assert there == {id: {"k": id, "n": 1}, "b@x": {"k": "b@x", "n": 2}}


@pytest.mark.parametrize("format", ["csv", "parquet", "arrow"])
@pytest.mark.parametrize("name", ["email", "_id"])
def test_export_rejects_an_id_field_with_another_value(name, format, tmp_path, capsys):
    with velocity.open(tmp_path / "one") as db:
        unchecked(db.create_collection("c").put_many, [("a", {name: "a"}), ("b", {name: "c"})])
    file = str(tmp_path / "file")
    assert (
        main(
            [
                "export",
                "c",
                "-d",
                str(tmp_path / "one"),
                "-o",
                file,
                "--format",
                format,
                "--id-field",
                name,
            ]
        )
        == 2
    )
    assert (
        f"document 'b' in 'c' already has a field {name!r} with a different value ('c')"
        in capsys.readouterr().err
    )


@pytest.mark.parametrize("format", ["parquet", "arrow"])
def test_mixed_type_columns_are_exported_as_strings(format, tmp_path, capsys):
    with velocity.open(tmp_path / "one") as db:
        db.create_collection("a").put_many(
            [("x", {"v": 1, "n": 1, "o": {}}), ("y", {"v": ["z"], "n": 2.5, "o": None})]
        )
    file = str(tmp_path / f"a.{format}")
    assert main(["export", "-d", str(tmp_path / "one"), "a", "--format", format, "-o", file]) == 0
    assert (
        f"column 'v' is exported as strings because {format} has no type" in capsys.readouterr().err
    )
    assert main(["import", "-d", str(tmp_path / "two"), "-c", "a", "--id-field", "_id", file]) == 0
    with velocity.open(tmp_path / "two") as db:
        x, y = db["a"].get_many(["x", "y"])
    assert x.fields == {"_id": "x", "v": "1", "n": 1.0, "o": "{}" if format == "parquet" else {}}
    assert y.fields == {"_id": "y", "v": '["z"]', "n": 2.5, "o": None}


PEOPLE = (
    "id,name,age,joined\nx1,Ann Lee,34,2024-02-29\nx2,Bo Å,41,2023-11-05\nx3,Cy,29,2022-07-14\n"
)
PEOPLE_STORED = [
    {"id": "x1", "name": "Ann Lee", "age": 34, "joined": dt.date(2024, 2, 29)},
    {"id": "x2", "name": "Bo Å", "age": 41, "joined": dt.date(2023, 11, 5)},
    {"id": "x3", "name": "Cy", "age": 29, "joined": dt.date(2022, 7, 14)},
]
KEEP = "Use --no-guess to keep it"
AROUND = {  # extra rows around a table, and the note that import prints
    "totals": (
        PEOPLE + "Total,,104,\n",
        f"line 5: skipped a row of totals ('Total', '104'). {KEEP}",
    ),
    "totals, empty rows": (
        PEOPLE + ",,,\nSumme:,,104,\n,,,\n",
        f"line 6: skipped a row of totals ('Summe:', '104'). {KEEP}",
    ),
    "units": (
        PEOPLE.replace("\n", "\n,,(years),\n", 1),
        f"line 2: skipped a row of units ('(years)'). {KEEP}",
    ),
    "spaces, a quote": (PEOPLE.replace(",", ", ").replace(" Ann Lee", '"Ann Lee"'), ""),
}


@pytest.mark.parametrize("what", AROUND)
def test_totals_and_units_are_skipped(what, rows):
    text, message = AROUND[what]
    assert rows(text, message=message) == PEOPLE_STORED


def test_totals_row_in_a_workbook_is_skipped(rows):
    table = [[None, *line.split(",")] for line in PEOPLE.splitlines()]
    for row in table[1:]:
        row[3] = int(row[3])
        row[4] = dt.date.fromisoformat(row[4])
    message = f"row 6: skipped a row of totals ('Total', '104'). {KEEP}"
    assert (
        rows(workbook([[], *table, [None, "Total", None, 104]]), message=message) == PEOPLE_STORED
    )


NO_TOTALS = {
    "a name": "id,n\nSum Ting,1\nTotal Recall,2\n",
    "all cells": "id,n,m\na,1,1\nb,2,2\ntotal,3,3\n",
    "the only row": "id,n\ntotal,\n",
    "gaps elsewhere": "id,n,m\na,1,\nb,,2\ntotal,3,\n",
}


@pytest.mark.parametrize("what", NO_TOTALS)
def test_rows_that_only_resemble_totals_are_kept(what, rows):
    assert len(rows(NO_TOTALS[what])) == NO_TOTALS[what].count("\n") - 1


def test_cell_that_prevents_a_numeric_column_is_reported(load, rows):
    _, _, err = load("id,v\n1,1.5\n2,n/a\n3,2.5\n", "--id-field", "id")
    assert "column 'v' is imported as strings because line 3 has 'n/a'. Use --null n/a" in err
    assert [row["v"] for row in rows("id,v\n1,1.5\n2, n/a\n3,-\n", "--null", "n/a,-")] == [
        1.5,
        None,
        None,
    ]
    _, _, err = load(workbook([["id", "v"], ["a", "34"], ["b", "41"]]), "--id-field", "id")
    assert (
        "column 'v' is imported as strings because the sheet stores" in err
        and "'34' (row 2)" in err
    )
    assert rows("id,w\n1,1.5\n2,NaN\n3,-inf\n")[2]["w"] == float("-inf")


DOUBTFUL = {  # a table with a column that could be misread, its values, and the note
    "brackets": (
        "id,v\n1,(3.25)\n2,1.5\n",
        [-3.25, 1.5],
        "'(3.25)' in line 2 is read as a negative number",
    ),
    "a trailing minus": (
        "id;v\n1;2\n2;1.234,50-\n",
        [2.0, -1234.5],
        "'1.234,50-' in line 3 is read as a neg",
    ),
    "days of a spreadsheet": ("id,born\n1,32932\n", [32932], "32932 in line 2 would be 1990-02-28"),
    "moments of a spreadsheet": (
        "id;when\n1;45293,4375\n",
        [45293.4375],
        "45293,4375 in line 2 would be 2024-01-02",
    ),
    "a long number in a narrow cell": (
        "id,v\n1,4.79123E+11\n",
        [479123e6],
        "4.79123E+11 in line 2 appears to have been rounded",
    ),
    "half of it words": (
        "id,v\n1,a\n2,5\n",
        ["a", "5"],
        "is imported as strings because line 2 has 'a'",
    ),
}


@pytest.mark.parametrize("what", DOUBTFUL)
def test_doubtful_values_are_reported(what, load, tmp_path):
    table, values, message = DOUBTFUL[what]
    code, _, err = load(table, "--id-field", "id")
    assert code == 0 and message in err
    with velocity.open(tmp_path / "data") as db:
        assert [list(document.fields.values())[1] for document in db["c"].scan()] == values


def test_date_inside_another_word_is_not_a_date_column(load):
    _, _, err = load("id,candidates,dueDate\n1,32932,32932\n", "--id-field", "id")
    assert "'dueDate' is imported as numbers" in err and "candidates" not in err


def test_infinity_without_a_known_decimal_mark(rows):
    assert [row["v"] for row in rows("id;v\n1;2\n2;inf\n")] == [2.0, float("inf")]


ODD = {"id": "1", "city": " Oslo ", "name": "Ann\u00a0Lee", "in": {"e\u0301": ["e\u0301"]}}


def test_strings_are_cleaned_only_on_request(rows):
    text = json.dumps(ODD)
    assert rows(text) == [ODD]
    assert rows(text, "--clean") == [
        {"id": "1", "city": "Oslo", "name": "Ann Lee", "in": {"é": ["é"]}}
    ]


def test_file_extension_is_a_hint(load, rows):
    assert rows(PEOPLE.replace(",", ";"), name="people.tsv") == PEOPLE_STORED
    _, _, err = load("// exported, with a comment\n{}\n", "--id-field", "id", name="people.json")
    assert "line 1: invalid JSON: a document must start with '{', got '// exported" in err
