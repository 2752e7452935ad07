"""put_arrow: rows of tables become the documents that put would store."""

import datetime as dt
import subprocess
import sys
from decimal import Decimal
from types import SimpleNamespace
from uuid import UUID

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from support.store import emptied
from support.waiting import DEADLINE

pa = pytest.importorskip("pyarrow")

UTC = dt.UTC
TIMES = st.datetimes(dt.datetime(1900, 1, 1), dt.datetime(2200, 1, 1), timezones=st.just(UTC))
COLUMNS = {
    "int": (pa.int64(), st.integers(-(1 << 63), (1 << 63) - 1)),
    "small": (pa.uint8(), st.integers(0, 255)),
    "float": (pa.float64(), st.floats(allow_nan=False)),
    "text": (pa.string(), st.text(max_size=300)),
    "view": (pa.string_view(), st.text(max_size=30)),
    "bytes": (pa.large_binary(), st.binary(max_size=300)),
    "ok": (pa.bool_(), st.booleans()),
    "at": (pa.timestamp("us", "UTC"), TIMES),
    "decimal": (pa.decimal128(38, 6), st.decimals(-(10**9) + 1, 10**9 - 1, places=6)),
    "sum": (pa.decimal128(38, 0), st.integers(-(1 << 63), (1 << 63) - 1).map(Decimal)),
    "list": (pa.list_(pa.int16()), st.lists(st.none() | st.integers(-300, 300))),
    "object": (
        pa.struct([("x", pa.large_string()), ("y", pa.list_(pa.struct([("z", pa.int8())])))]),
        st.fixed_dictionaries(
            {
                "x": st.none() | st.text(),
                "y": st.lists(st.fixed_dictionaries({"z": st.integers(0, 9)})),
            }
        ),
    ),
}
ROWS = st.lists(
    st.fixed_dictionaries({name: st.none() | values for name, (_, values) in COLUMNS.items()}),
    max_size=8,
)


@pytest.mark.slow
@pytest.mark.needs("native_types")
@settings(deadline=None)
@given(rows=ROWS, cut=st.integers(0, 3), chunk=st.integers(1, 4))
def test_rows_are_stored_like_put(rows, cut, chunk, db):
    types = pa.schema(
        [("_id", pa.string()), *((name, kind) for name, (kind, _) in COLUMNS.items())]
    )
    table = pa.Table.from_pylist([{"_id": f"d{n}", **row} for n, row in enumerate(rows)], types)
    table = pa.Table.from_batches(table.to_batches(max_chunksize=chunk), types).slice(cut)
    put, came = emptied(db, "put"), emptied(db, "came")
    put.put_many((f"d{n}", row) for n, row in enumerate(rows) if n >= cut)
    assert came.put_arrow(table) == len(put)
    assert [(d.id, d.fields) for d in came.scan()] == [(d.id, d.fields) for d in put.scan()]


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def c(db):
    return db.create_collection("c")


def test_dictionary_columns_and_integer_ids(c):
    names = pa.array(["a", "b", None, "a"]).dictionary_encode()
    assert (
        c.put_arrow(pa.table({"n": pa.array([7, 8, 9, 10], pa.uint32()), "name": names}), "n") == 4
    )
    assert [d["name"] for d in c.get_many(["7", "8", "9", "10"])] == ["a", "b", None, "a"]
    assert c["7"].fields == {"n": 7, "name": "a"}
    assert (
        c.put_arrow(pa.table({"_id": names[:2], "h": pa.array([1.5, -0.0]).cast(pa.float16())}))
        == 2
    )
    assert c["a"].fields == {"h": 1.5}


@pytest.mark.needs("native_types")
@pytest.mark.parametrize("kind", [pa.date32(), pa.date64()], ids=str)
def test_dates_become_strings_only_as_ids(c, kind):
    dates = [dt.date.min, dt.date(1969, 12, 31), dt.date(2024, 2, 29), dt.date.max]
    c.put_arrow(pa.table({"day": pa.array(dates, kind)}), "day")
    assert [(d.id, d["day"]) for d in c.scan()] == [(str(day), day) for day in dates]


def test_uuids_are_stored_as_strings(c):
    one = UUID("123e4567-e89b-12d3-a456-426614174000")
    c.put_arrow(
        pa.table(
            {"id": pa.array([one.bytes], pa.uuid()), "raw": pa.array([one.bytes], pa.binary(16))}
        ),
        "id",
    )
    assert c[str(one)].fields == {"id": str(one), "raw": one.bytes}


def test_pandas_index_and_extension_types(c):
    pandas = pytest.importorskip("pandas")
    frame = pandas.DataFrame({"name": list("abcd"), "n": [4, 1, 3, 2]}).sort_values("n")
    c.put_arrow(frame, "name")
    assert c["a"].fields == {"name": "a", "n": 4}
    c.put_arrow(frame.set_index("n"), "n")
    assert c["4"].fields == {"name": "a", "n": 4}
    with pytest.raises(velocity.SchemaError, match="column 'month' has an extension type"):
        c.put_arrow(frame.assign(month=pandas.Period("2024-01")), "name")
    assert "month" not in c["a"]


def test_arrow_export_round_trips(db, c):
    c.put_many((f"d{n}", {"n": n, "deep": {"list": [n]}}) for n in range(10_000))
    copy = db.create_collection("copy")
    assert copy.put_arrow(c) == 10_000
    assert copy["d9999"].fields == c["d9999"].fields


WRONG = {
    "a far date": (
        {"_id": ["a"], "d": pa.array([2_932_897], pa.date32())},
        "row 1, column 'd': dates must be in the years 1 to 9999",
    ),
    "no ids": ({"id": ["a"]}, "id column '_id' does not exist.* id_field"),
    "a null id": (
        {"_id": [*map(str, range(5000)), None]},
        "row 5001, column '_id': id must not be null",
    ),
    "a float id": ({"_id": [1.5]}, "row 1, column '_id': id must be a string or an integer"),
    "too large": (
        {"_id": ["a"], "n": pa.array([1 << 63], pa.uint64())},
        "row 1, column 'n': integers must be at most",
    ),
    "too many digits": (
        {"_id": ["a"], "n": [Decimal("1" * 35)]},
        "row 1, column 'n': .*34",
    ),
    "too long": (
        {"_id": ["a"], "n": ["x" * (17 << 20)]},
        "row 1, column 'n': a document must be at most 16 MiB",
    ),
}


@pytest.mark.parametrize("what", WRONG)
def test_error_identifies_the_row_and_column(what, c):
    columns, message = WRONG[what]
    with pytest.raises(velocity.SchemaError, match=message):
        c.put_arrow(pa.table(columns))


def test_non_arrow_input_is_rejected(c):
    with pytest.raises(velocity.SchemaError, match="Arrow stream interface, got list"):
        c.put_arrow([{"_id": "a"}])


@pytest.mark.needs("unique_indexes")
def test_rows_are_checked_against_the_schema_and_unique_indexes(db):
    schema = (
        velocity.Schema("s")
        .add_field("n", velocity.FieldType.INT, unique=True)
        .add_field("x", velocity.FieldType.INT, default=5)
    )
    s = db.create_collection("s", schema)
    s.put_arrow(pa.table({"_id": ["a", "b"], "n": [1, 2]}))
    assert s["a"].fields == {"n": 1, "x": 5} and s.find_one({"n": 2}).id == "b"
    with pytest.raises(velocity.UniqueError):
        s.put_arrow(pa.table({"_id": ["c"], "n": [1]}))
    with pytest.raises(velocity.SchemaError, match="document 'c': .*'n'"):
        s.put_arrow(pa.table({"_id": ["c"], "n": ["one"]}))


@pytest.mark.parametrize("library", ["pandas", "polars", "duckdb"])
def test_tables_of_other_libraries(library, c):
    module = pytest.importorskip(library)
    columns = {"name": ["Anna", "Bo"], "age": [30, 41]}
    if library == "duckdb":
        table = module.sql("SELECT * FROM (VALUES ('Anna', 30), ('Bo', 41)) t(name, age)")
    else:
        table = module.DataFrame(columns)
    assert c.put_arrow(table, id_field="name") == 2
    assert c["Bo"].fields == {"name": "Bo", "age": 41}


@pytest.mark.parametrize("zone, hours", [("UTC", 0), ("+02:00", 2), ("-0530", -5.5)])
def test_naive_timestamps_use_the_timezone_argument(c, zone, hours):
    naive, aware = dt.datetime(2024, 2, 29, 12), dt.datetime(2024, 2, 29, 12, tzinfo=UTC)
    frame = pa.table({"_id": ["a"], "at": [naive], "in": [[naive]], "known": [aware]})
    assert c.put_arrow(frame, timezone=zone) == 1
    meant = aware - dt.timedelta(hours=hours)
    assert c["a"].fields == {"at": meant, "in": [meant], "known": aware}


@pytest.mark.parametrize("zone", ["Europe/Oslo", "", 2])
def test_timezone_must_be_a_fixed_offset(c, zone):
    with pytest.raises(velocity.SchemaError, match="timezone must be .* such as '.02:00'"):
        c.put_arrow(pa.table({"_id": ["a"]}), timezone=zone)


@pytest.mark.parametrize("kind", ["Table", "RecordBatchReader", "polars", "pandas"])
def test_dollar_column_name_is_rejected(db, kind):
    data = pa.table({"_id": ["a"], "$x": [1]})
    if kind in ("polars", "pandas"):
        data = pytest.importorskip(kind).DataFrame({"_id": ["a"], "$x": [1]})
    things = db.create_collection("things")
    with pytest.raises(
        velocity.SchemaError,
        match=r"column '\$x': top-level field names must not start with \$",
    ):
        things.put_arrow(data.to_reader() if kind == "RecordBatchReader" else data)
    assert len(things) == 0


def test_a_stream_that_was_consumed_is_rejected(db):
    capsule = pa.table({"_id": ["a"]}).__arrow_c_stream__()
    source = SimpleNamespace(__arrow_c_stream__=lambda: capsule)
    rows = db.create_collection("rows")
    assert rows.put_arrow(source) == 1
    with pytest.raises(velocity.SchemaError, match="already been consumed"):
        rows.put_arrow(source)


SCANNER = """
import os, threading, pyarrow as pa, pyarrow.dataset as ds, velocity

def scanner(ids):
    def batches():  # runs in a thread of Arrow, which the stream's callbacks wait for
        for n in range(100):
            threading.Event().wait(0.001)
            yield pa.record_batch({"_id": [id and f"{id}{n}" for id in ids]})
    return ds.Scanner.from_batches(batches(), schema=pa.schema({"_id": pa.string()})).to_reader()

rows = velocity.open().create_collection("rows")
try:
    rows.put_arrow(scanner(["a", ""]))  # released before its end
except velocity.VelocityError:
    print(rows.put_arrow(scanner(["a", "b"])), flush=True)
os._exit(0)  # Arrow may still run the abandoned generator, which breaks the interpreter's shutdown
"""


def test_a_producer_whose_threads_need_the_gil(tmp_path):
    pytest.importorskip("pyarrow.dataset")
    with open(tmp_path / "output", "w") as output:
        subprocess.run([sys.executable, "-c", SCANNER], stdout=output, check=True, timeout=DEADLINE)
    assert (tmp_path / "output").read_text() == "200\n"
