"""import keeps the values of typed files, reports what it changes, or rejects it with the cause."""

import datetime as dt
import io
import itertools
import json
import re
import zipfile
from decimal import Decimal

import pytest

import velocity
from velocity.py.tools.cli import main

bson = pytest.importorskip("bson")
msgpack = pytest.importorskip("msgpack")
openpyxl = pytest.importorskip("openpyxl")
pa = pytest.importorskip("pyarrow")
feather = pytest.importorskip("pyarrow.feather")
parquet = pytest.importorskip("pyarrow.parquet")
pytest.importorskip("ruamel.yaml")
UTC = dt.UTC
SKIP = "--on-error", "skip"


@pytest.fixture
def load(tmp_path, capsys):
    """Import data, or an existing path, into a new database. Return its documents and stderr."""
    numbers = itertools.count()

    def load(name, data, *options, code=0):
        if data is not None:
            (tmp_path / name).write_bytes(data if isinstance(data, bytes) else data.encode())
        directory = tmp_path / f"data{next(numbers)}"
        ids = [] if "--id-field" in options else ["--auto-id"]
        got = main(
            ["import", str(tmp_path / name), "-d", str(directory), "-c", "c", *ids, *options]
        )
        error = re.sub(".*For date values.*\n", "", capsys.readouterr().err)  # test_import_plan.py
        assert got == code, error
        with velocity.open(directory) as db:
            return [each.fields for each in db["c"].scan()] if "c" in db else [], error

    return load


def parquet_of(table, **options):
    file = io.BytesIO()
    parquet.write_table(pa.table(table), file, **options)
    return file.getvalue()


def test_int96_dates_far_from_today(load):
    times = [dt.datetime(1, 1, 1), dt.datetime(9999, 12, 31, 0, 0, 0, 1)]
    table = {"at": times, "in": [{"all": [each]} for each in times]}
    data = parquet_of(table, use_deprecated_int96_timestamps=True)
    assert load("a.parquet", data) == ([{"at": t, "in": {"all": [t]}} for t in times], "")


@pytest.mark.parametrize("int96", [False, True])
def test_nested_nanoseconds_are_reported(int96, load):
    kind = pa.struct({"all": pa.list_(pa.timestamp("ns"))})
    table = {"in": pa.array([{"all": [1001]}], kind), "whole": pa.array([{"all": [1000]}], kind)}
    found, notes = load("a.parquet", parquet_of(table, use_deprecated_int96_timestamps=int96))
    assert found == [dict.fromkeys(table, {"all": [dt.datetime(1970, 1, 1, microsecond=1)]})]
    assert "column 'in.all" in notes and "nanoseconds" in notes and "whole" not in notes


@pytest.mark.slow
@pytest.mark.parametrize("format", ["parquet", "arrow", "stream"])
def test_pandas_range_index(format, load):
    pandas = pytest.importorskip("pandas")

    def read(index):
        table, file = pa.Table.from_pandas(pandas.DataFrame({"v": [1, 2]}, index)), io.BytesIO()
        if format == "parquet":
            return load("file", parquet_of(table, row_group_size=1))
        with (pa.ipc.new_file if format == "arrow" else pa.ipc.new_stream)(file, table.schema) as w:
            w.write_table(table, max_chunksize=1)
        return load("file", file.getvalue())

    plain = [{"v": 1}, {"v": 2}]
    assert read(pandas.RangeIndex(9, 0, -5, name="k")) == ([{"k": 9, "v": 1}, {"k": 4, "v": 2}], "")
    assert read(pandas.RangeIndex(2)) == (plain, "")
    for index in pandas.RangeIndex(5, 7), pandas.RangeIndex(2, name="v"):
        found, notes = read(index)
        assert found == plain and "the pandas index range(" in notes


def test_repeated_column_names_are_numbered(load):
    columns = [pa.array([1]), pa.array([2])]
    twice = pa.StructArray.from_arrays(columns, ["n", "n"])
    both = {"n": 1, "n_2": 2}
    for table, expected in (pa.table(columns, ["n", "n"]), both), ({"in": twice}, {"in": both}):
        found, notes = load("a.parquet", parquet_of(table))
        assert found == [expected] and "repeat a name are imported as 'n_2'" in notes


def test_duckdb_types(load, tmp_path):
    with pytest.importorskip("duckdb").connect() as connection:
        connection.sql(
            "SELECT map {'k': 'x'} m, {'s': 'y', 'i': [INTERVAL 90 MINUTE]} took, "
            "INTERVAL '14 months 2 days 1.5 seconds' term, '[1]'::JSON j, 19.90::DECIMAL(9, 2) d"
        ).write_parquet(str(tmp_path / "a.parquet"))
    found, notes = load("a.parquet", None)
    took, d = {"s": "y", "i": [5400]}, Decimal("19.90")
    assert found == [{"m": {"k": "x"}, "took": took, "term": "P14M2DT1.5S", "j": "[1]", "d": d}]
    assert "column 'term': intervals with months" in notes and "took" not in notes


def test_nested_arrow_types_with_nulls(load):
    columns = {
        "map": ([[("a", 1)], None, []], pa.map_(pa.string(), pa.int8())),
        "pair": ([[1, 2], None, [3, None]], pa.list_(pa.int8(), 2)),
        "struct": ([{"a": ["x"]}, None, {"a": None}], pa.struct({"a": pa.large_list(pa.string())})),
        "category": (["x", None, "x"], pa.dictionary(pa.int8(), pa.string())),
        "view": ([["x"], None, []], pa.list_view(pa.string_view())),
    }
    table, file = pa.table({name: pa.array(*each) for name, each in columns.items()}), io.BytesIO()
    feather.write_feather(table, file)
    assert load("a.arrow", file.getvalue()) == (table.to_pylist(maps_as_pydicts="strict"), "")


def test_polars_categories(load, tmp_path):
    polars = pytest.importorskip("polars")
    frame = polars.DataFrame({"c": polars.Series(["a", None], dtype=polars.Categorical)})
    frame.write_ipc(tmp_path / "a.arrow")
    assert load("a.arrow", None) == (frame.to_dicts(), "")


def test_unsigned_integers_are_exact_or_rejected(load):
    data = parquet_of({"n": pa.array([2**64 - 1, 2**63 - 1], pa.uint64())})
    found, error = load("a.parquet", data, *SKIP, code=1)
    assert found == [{"n": 2**63 - 1}] and "row 1: " in error and "2**63" in error


def test_long_decimals_can_be_imported_as_strings(load):
    text = "123456789012345678901234567890123.121"
    data = parquet_of({"d": [Decimal(text)]})
    assert "d: decimals must be" in load("a.parquet", data, code=2)[1]
    assert load("a.parquet", data, "--types", "d=string") == ([{"d": text}], "")


def write_parts(root, parts):
    for path, data in parts.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_bytes(data if isinstance(data, bytes) else parquet_of(data))


def test_partitioned_parquet_directory(load, tmp_path):
    parts = {
        "year=2024/zip=0150/city=a%2Fb/part-10.parquet": {"n": [2]},
        "year=2024/zip=0150/city=a%2Fb/part-2.parquet": {"n": [1]},
        "year=2024/zip=0150/city=a%2Fb/.part-2.parquet.crc": b"crc",
        "year=__HIVE_DEFAULT_PARTITION__/zip=7030/city=x/000000_0": {"n": [3], "zip": [7030]},
        "_temporary/0/part-0.parquet": {"n": [4]},
        "_SUCCESS": b"",
    }
    write_parts(tmp_path / "sales", parts)
    keys = {"year": 2024, "zip": "0150", "city": "a/b"}
    last = {"year": None, "zip": 7030, "city": "x", "n": 3}
    assert load("sales", None) == ([{**keys, "n": 1}, {**keys, "n": 2}, last], "")
    assert "'city=a%2Fb' is not imported" in load(f"sales/{next(iter(parts))}", None)[1]


@pytest.mark.parametrize(
    "path, data, message",
    [
        ("_delta_log/0.json", b"{}", "cannot import a versioned table (Delta Lake)"),
        ("users.bson", b"\5\0\0\0\0", "users.bson is not a Parquet file"),
        ("b.parquet", b"PAR1 and no more", "b.parquet: the parquet file is truncated"),
    ],
    ids=["delta", "other file", "truncated"],
)
def test_directory_that_cannot_be_imported(path, data, message, load, tmp_path):
    write_parts(tmp_path / "sales", {"a.parquet": {"n": [1]}, path: data})
    assert message in load("sales", None, code=2)[1]


def workbook(rows, change=lambda sheet: None):
    book, file = openpyxl.Workbook(), io.BytesIO()
    for row in rows:
        book.active.append(row)
    change(book.active)
    book.save(file)
    return file.getvalue()


def edited(data, part, old, new):
    file = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(data)) as source, zipfile.ZipFile(file, "w") as target:
        assert old in source.read(part)
        for name in source.namelist():
            content = source.read(name)
            target.writestr(name, content.replace(old, new) if name == part else content)
    return file.getvalue()


CELLS = [
    (501, "00000", "00501", "format '00000'"),
    (2138, "00000\\-0000", "00000-2138", "become strings"),
    (123456, '"ID-"0000', "ID-123456", "become strings"),
    (8.45, "000.00", "008.45", "become strings"),
    (8.456, "000.00", 8.456, "without its format"),
    (0.155, "0.0%", 0.155, ""),
    (1234.567, '#,##0.00 "hours"', 1234.567, ""),
    (45293, "YYYY-MM-DD HH:MM:SS", dt.datetime(2024, 1, 2), ""),
    (45293, "[$-th-TH]d mmm yyyy", dt.date(2024, 1, 2), ""),
    (45293.5, "yyyy-mm-dd", dt.datetime(2024, 1, 2, 12), ""),
    (0.5, "h:mm AM/PM", "12:00:00", ""),
    (1.5, "[h]:mm", 129600, ""),
    (60, "yyyy-mm-dd", 60, "not a valid date"),
    (20240102, "yyyy-mm-dd", 20240102, "not a valid date"),
    ("a_x000D_\nb_x005F_x000D_ x005F_", "@", "a\r\nb_x000D_ x005F_", ""),
    ("#DIV/0!", "General", "#DIV/0!", "--null '#DIV/0!'"),
]


@pytest.mark.parametrize("stored, format, value, note", CELLS, ids=range(len(CELLS)))
def test_excel_cell(stored, format, value, note, load):
    data = workbook([["v"], [stored]], lambda sheet: setattr(sheet["A2"], "number_format", format))
    found, notes = load("a.xlsx", data, "--header-row", "1")
    assert found == [{"v": value}] and note in notes and bool(note) == bool(notes)


def test_merged_cells_apply_to_each_of_their_rows(load):
    rows = [["region", "town"], ["North", "Alta"], [None, "Bodo"], [None, "Lund"]]
    found, notes = load("a.xlsx", workbook(rows, lambda sheet: sheet.merge_cells("A2:A3")))
    assert [row["region"] for row in found] == ["North", "North", None] and "A2:A3" in notes


def test_options_for_tables_apply_to_a_sheet(load):
    data = workbook([["Report", "2024"], ["zip", "n"], [150, "#N/A"], ["Total", "2"]])
    options = "--header-row", "2", "--no-guess", "--types", "zip=string,n=int", "--null", "#N/A"
    assert load("a.xlsx", data, *options)[0] == [
        {"zip": "150", "n": None},
        {"zip": "Total", "n": 2},
    ]


def test_links_and_comments_are_reported(load):
    def annotate(sheet):
        sheet["A2"].hyperlink = "https://example.com"
        sheet["A2"].comment = openpyxl.comments.Comment("checked", "")

    found, notes = load("a.xlsx", workbook([["site"], ["home"]], annotate))
    assert found == [{"site": "home"}] and "hyperlinks, as in A2" in notes and "comments" in notes


def test_dates_of_a_1904_workbook(load):
    def use_1904(sheet):
        sheet.parent.epoch = dt.datetime(1904, 1, 1)

    data = workbook([["on"], [dt.date(2024, 2, 29)]], use_1904)
    assert load("a.xlsx", data) == ([{"on": dt.date(2024, 2, 29)}], "")


def test_rows_that_are_stored_out_of_order_are_kept(load):
    data = workbook([["n"], [1], [2]])
    data = edited(data, "xl/worksheets/sheet1.xml", b'<row r="2">', b'<row r="9">')
    assert load("a.xlsx", data)[0] == [{"n": 1}, {"n": 2}]


def test_chart_is_not_a_sheet_to_import(load):
    data = workbook([["n"], [1]], lambda sheet: sheet.parent.create_chartsheet("Plot", 0))
    assert load("a.xlsx", data)[0] == [{"n": 1}]
    assert "Available sheets: 'Sheet'" in load("a.xlsx", data, "--table", "Plot", code=2)[1]


def test_bson_ids_of_64_bits(load):
    documents = [{"_id": bson.Int64(5)}, {"_id": 6}, {"_id": 6_000_000_000}]
    data = b"".join(map(bson.encode, documents))
    assert load("a.bson", data, "--id-field", "_id") == (documents, "")


INVALID = {  # the second of three documents, and the cause
    "bson far date": (bson.encode({"v": bson.DatetimeMS(2**50)}), "between the years 1 and 9999"),
    "bson duplicate": (bson.encode({"a": 1, "b": 2}).replace(b"b\0", b"a\0"), "duplicate field"),
    "bson utf-8": (bson.encode({"v": "x"}).replace(b"x", b"\xff"), "invalid BSON"),
    "bson scope": (bson.encode({"v": bson.Code("x", {"x": 1})}), "unsupported type Code"),
    "msgpack duplicate": (msgpack.packb({1: 1, "1": 2}), "duplicate field '1'"),
    "msgpack far date": (msgpack.packb({"v": msgpack.Timestamp(2**40)}), "between the years"),
    "msgpack utf-8": (b"\x81\xa1v\xa1\xff", "invalid msgpack"),
    "json duplicate": ('{"in": {"a": 1, "a": 2}}', "duplicate field 'a'"),
    "json long integer": ('{"v": ' + "9" * 5000 + "}", "5,000 characters"),
    "json fraction": ('{"v": {"$numberLong": 1.5}}', "invalid $numberLong"),
    "json far date": ('{"v": {"$date": {"$numberLong": "253402300800000"}}}', "between the years"),
    "yaml duplicate": ("{1: a, '1': b}", "duplicate field '1' in line 2"),
    "yaml tag": ("{v: !Ref x}", "unsupported tag '!Ref'"),
    "yaml string": ("v:\u00a0x", "got the string 'v:\\xa0x' in line 2"),
    "yaml date": ("{v: 2023-02-29}", "'2023-02-29' is not a valid timestamp"),
    "yaml long integer": ("{v: 0x" + "f" * 5000 + "}", "integers must be between"),
}


@pytest.mark.parametrize("what", INVALID)
def test_invalid_document_does_not_hide_the_next(what, load):
    (invalid, cause), format = INVALID[what], what.split()[0]
    if isinstance(invalid, str):
        data = f'[{{"n": 1}},\n{invalid},\n{{"n": 1}}]'
    else:
        valid = (bson.encode if format == "bson" else msgpack.packb)({"n": 1})
        data = valid + invalid + valid
    found, error = load(f"a.{format}", data, *SKIP, code=1)
    assert found == [{"n": 1}] * 2 and cause in error


EPOCH = dt.datetime(1970, 1, 1, tzinfo=UTC)
VALUES = [  # a format, a value in it, what is stored, and the note
    ("json", "0.10000000000000001", 0.1, ""),
    ("json", "12345678901234567.89", 12345678901234568, "are rounded"),
    ("json", '{"$date": "1970-01-01T00:00:00.000000001Z"}', EPOCH, "nanoseconds"),
    ("json", '{"$timestamp": {"t": 0, "i": 2}}', EPOCH, "increment"),
    ("bson", bson.Binary(b"x", 128), b"x", "subtype 128"),
    ("bson", {"$ref": "a", "$id": 1, "$db": None}, {"$ref": "a", "$id": 1, "$db": None}, ""),
    ("msgpack", [msgpack.Timestamp(0, 1)], [EPOCH], "nanoseconds"),
    ("yaml", "[02138, +4791234567, 008.45]", ["02138", "+4791234567", "008.45"], "field 'v'"),
    ("yaml", "[0, -1, 0.5, 1.0e+20, -.inf]", [0, -1, 0.5, 1e20, float("-inf")], ""),
    ("yaml", "1.10", 1.1, "1.10 is imported as the number 1.1"),
    ("yaml", "0x1F", 31, "0x1F is imported as the number 31"),
    ("yaml", "0.12345678901234567891", 0.12345678901234568, "are rounded"),
    ("yaml", "1970-01-01T00:00:00.0000009Z", EPOCH, "nanoseconds"),
    ("yaml", "{010: a, true: b, 2024-02-29: =}", {"010": "a", "true": "b", "2024-02-29": "="}, ""),
    ("yaml", "[&a {x: 1, y: 1}, {y: 2, <<: [*a, {x: 3}]}]", [{"x": 1, "y": n} for n in (1, 2)], ""),
    ("yaml", "[!!str 1, !!int '010', !!omap [a: 1]]", ["1", 10, {"a": 1}], ""),
]


@pytest.mark.parametrize("format, written, value, note", VALUES, ids=range(len(VALUES)))
def test_value_is_kept_or_reported(format, written, value, note, load):
    pack = {"bson": bson.encode, "msgpack": msgpack.packb}.get(format)
    found, notes = load(f"a.{format}", pack({"v": written}) if pack else f'{{"v": {written}}}')
    assert found == [{"v": value}] and note in notes and bool(note) == bool(notes)


def test_lines_that_are_skipped_with_invalid_json_are_reported(load):
    found, notes = load("a.json", '{"n": }\n {"n": 1}\n{"n": 2}', *SKIP, code=1)
    assert found == [{"n": 2}] and "lines 1 to 2" in notes


def test_yaml_version_directive_and_empty_documents(load):
    text = "---\nv: no\n---\n# disabled\n...\n%YAML 1.1\n---\nv: no\n"
    assert load("a.yaml", text) == ([{"v": "no"}, {"v": False}], "")


@pytest.mark.parametrize("count", [2, 20])
@pytest.mark.parametrize("name", ["a.msgpack", "file"])
def test_msgpack_array(name, count, load):
    documents = [{"n": n} for n in range(count)]
    assert load(name, msgpack.packb(documents)) == (documents, "")


@pytest.mark.parametrize("format", ["json", "msgpack", "yaml"])
def test_list_among_other_fields(format, load):
    page = {"total": 2, "tags": [{"n": 0}], "rows": [{"n": 1}, {"n": 2}], "next": {"rows": [3]}}
    data = msgpack.packb(page) if format == "msgpack" else json.dumps(page, indent=1)
    assert load(f"a.{format}", data, "--table", "rows") == (page["rows"], "")
    error = load(f"a.{format}", data, "--table", "total", code=2)[1]
    assert "Available lists: 'tags', 'rows'" in error
