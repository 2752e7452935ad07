"""put_arrow and import_file store the same values. to_arrow and an export give the same types."""

import subprocess
import sys
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from support.store import emptied
from support.waiting import DEADLINE

pa = pytest.importorskip("pyarrow", "20")
parquet = pytest.importorskip("pyarrow.parquet")

pytestmark = pytest.mark.filterwarnings("ignore::velocity.UsageWarning")

SUMMER = 1_782_858_600  # 00:30 on 1 July in Oslo, in seconds
PER_SECOND = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
ZONES = [None, "UTC", "Etc/UTC", "+00:00", "-03:30", "Europe/Oslo"]


def integers(kind):
    bits = min(kind.bit_width - pa.types.is_signed_integer(kind), 63)
    return pa.array(
        [-(1 << bits) if pa.types.is_signed_integer(kind) else 0, (1 << bits) - 1], kind
    )


def decimals(kind, *texts):
    return pa.array(map(Decimal, texts), kind)


def leaves():
    """Yield arrays of two values."""
    yield pa.nulls(2)
    yield pa.array([True, False])
    for bits in 8, 16, 32, 64:
        yield from (integers(pa.type_for_alias(f"{sign}int{bits}")) for sign in ("", "u"))
    for kind in pa.float16(), pa.float32(), pa.float64():
        yield pa.array([0.1, float("-inf")]).cast(kind)
    for kind in pa.string(), pa.large_string(), pa.string_view():
        yield pa.array(["", "longer than twelve bytes: é"], kind)
    for kind in pa.binary(), pa.large_binary(), pa.binary_view(), pa.binary(2):
        yield pa.array([b"\0\xff", b"ab"], kind)
    for make in pa.decimal32, pa.decimal64, pa.decimal128, pa.decimal256:
        yield from (decimals(make(9, 2), "-19.90", "3"), decimals(make(8, -2), "1.2E+3", "0"))
    yield decimals(pa.decimal128(38, 18), "123456789012345.67", "0.30000000000000004")
    yield decimals(pa.decimal256(76, 40), "1E-30", "-0.5")
    yield decimals(pa.decimal256(75, 0), "1E+40", "1E+19")
    yield pa.array([date.min, date.max], pa.date32())
    yield pa.array([-86_400_000, 0], pa.date64())
    for unit, ticks in PER_SECOND.items():
        yield from (pa.array([SUMMER * ticks + 1, -1], pa.timestamp(unit, each)) for each in ZONES)
        yield pa.array([300 * ticks + 1, -1], pa.duration(unit))
        yield pa.array([34_200 * ticks + 1, 0], (pa.time32 if ticks < 10**6 else pa.time64)(unit))
    for months in 0, 2:
        yield pa.array([(months, 1, 5), (months, 0, 0)], pa.month_day_nano_interval())
    yield pa.array([UUID(int=1).bytes, UUID(int=1 << 127).bytes], pa.uuid())
    yield pa.array(['{"a": 1}', "[]"], pa.json_())
    yield pa.array([1, 0], pa.int8()).cast(pa.bool8())
    yield pa.array([6.5, 1.0]).cast(pa.opaque(pa.float64(), "length", "vendor"))
    yield pa.array([[1, 2], [3, 4]], pa.list_(pa.int8(), 2)).cast(
        pa.fixed_shape_tensor(pa.int8(), [2])
    )


def in_dictionary(values):
    values = getattr(values, "storage", values)  # an Arrow file cannot hold extension types here
    return pa.DictionaryArray.from_arrays(pa.array([1, None, 0], pa.int8()), values)


SECOND_IS_NULL = pa.array([False, True])
NESTINGS = {
    "alone": lambda values: values,
    "null": lambda values: pa.concat_arrays([pa.nulls(1, values.type), values]),
    "list": lambda values: pa.ListArray.from_arrays([0, None, 0, 2], values),
    "large_list": lambda values: pa.LargeListArray.from_arrays([0, 1, 2, 2], values),
    "fixed_list": lambda values: pa.FixedSizeListArray.from_arrays(values, 1),
    "list_view": lambda values: pa.ListViewArray.from_arrays([1, 0], [1, 2], values),
    "large_list_view": lambda values: pa.LargeListViewArray.from_arrays([1, 0], [1, 2], values),
    "struct": lambda values: pa.StructArray.from_arrays([values], ["a"], mask=SECOND_IS_NULL),
    "repeated_names": lambda values: pa.StructArray.from_arrays([values, values], ["a", "a"]),
    "map": lambda values: pa.MapArray.from_arrays([0, 2, 2], ["b", "a"], values),
    "integer_map": lambda values: pa.MapArray.from_arrays([0, 1, 2], [7, 7], values),
    "dictionary": in_dictionary,
    "runs": lambda values: pa.RunEndEncodedArray.from_arrays([2, 3], values),
    "sparse_union": lambda values: pa.UnionArray.from_sparse(pa.array([0, 0], "int8"), [values]),
    "dense_union": lambda values: pa.UnionArray.from_dense(
        pa.array([0, 0], "int8"), pa.array([0, 1], "int32"), [values]
    ),
    "deep": lambda values: pa.ListArray.from_arrays(
        [0, 2],
        pa.StructArray.from_arrays([pa.MapArray.from_arrays([0, 1, 2], ["k"] * 2, values)], ["m"]),
    ),
}


@pytest.fixture
def db(scratch):
    return scratch.open()


@pytest.fixture
def pair(db):
    """Collections for put_arrow and for import_file."""
    return [db.create_collection(name) for name in ("put", "imported")]


def table_of(column):
    return pa.table({"id": [str(row) for row in range(len(column))], "value": column})


def written(table, path):
    if path.suffix == ".parquet":
        parquet.write_table(table, path)
        return path
    with pa.ipc.new_file(path, table.schema) as file:
        file.write_table(table)
    return path


def stored(collection):
    """Show the types, the scales and the UTC offsets, which == ignores."""
    return [(document.id, repr(document.fields)) for document in collection.scan()]


def assert_same_values(pair, table, path, **options):
    put, imported = pair
    for each in pair:
        each.clear()
    imported.import_file(written(table, path), id_field="id", **options)
    assert put.put_arrow(table, "id", **options) == len(table)
    assert stored(put) == stored(imported), table.schema


def assert_same_types(collection, path):
    collection.export_file(path)
    read = parquet.read_table if path.suffix == ".parquet" else pa.ipc.open_file
    assert read(path).schema.types == collection.to_arrow().schema.types


@pytest.mark.slow
@pytest.mark.needs("native_types")
@pytest.mark.parametrize("nesting", NESTINGS)
def test_every_type(pair, nesting, tmp_path):
    for values in leaves():
        is_naive = getattr(values.type, "tz", "") is None
        table = table_of(NESTINGS[nesting](values))
        for zone in ["+02:00", None] if is_naive else [None]:
            assert_same_values(pair, table, tmp_path / "in.arrow", timezone=zone)
            assert_same_types(pair[0], tmp_path / "out.arrow")


def test_columns_that_the_core_declines_among_others(pair, tmp_path):
    table = pa.table(
        {
            "zoned": pa.array([SUMMER] * 3, pa.timestamp("s", "Europe/Oslo")),
            "id": ["a", "b", "c"],
            "duration": [None, timedelta(minutes=5), timedelta(1)],
            "n": [1, 2, 3],
            "map": pa.array([[], [("k", "v")], None], pa.map_(pa.string(), pa.string())),
        }
    )
    chunks = pa.Table.from_batches(table.to_batches(max_chunksize=2)).slice(1)
    assert_same_values(pair, chunks, tmp_path / "in.parquet")
    assert_same_types(pair[0], tmp_path / "out.parquet")
    assert str(pair[0]["b"]["zoned"]) == "2026-07-01 00:30:00+02:00"
    assert pair[0].count({"duration": 300, "n": 2, "map.k": "v"}) == 1


def test_slices_of_runs_and_unions(db):
    codes = pa.array([5, 2, 5, 2], "int8")
    members = [pa.array([timedelta(seconds=n) for n in range(4)]), pa.array([10, 11, 12, 13])]
    named = ["time", "n"], [5, 2]
    columns = {
        "_id": list("abcd"),
        "runs": pa.RunEndEncodedArray.from_arrays([1, 2, 4], ["x", "y", "z"]),
        "sparse": pa.UnionArray.from_sparse(codes, members, *named),
        "dense": pa.UnionArray.from_dense(codes, pa.array([0, 0, 1, 1], "int32"), members, *named),
    }
    items = db.create_collection("items")
    items.put_arrow(pa.table(columns).slice(1, 2))
    assert [list(each.fields.values()) for each in items.scan()] == [["y", 11, 10], ["z", 2, 1]]


def test_nanoseconds_before_1970_are_dropped(pair, tmp_path):
    table = table_of(pa.array([-1], pa.timestamp("ns", "UTC")))
    assert_same_values(pair, table, tmp_path / "in.parquet")
    assert str(pair[1]["0"]["value"]) == "1969-12-31 23:59:59.999999+00:00"


@pytest.mark.slow
@settings(deadline=None)
@given(
    number=st.floats(-1e30, 1e30).map(repr) | st.integers(-(10**20), 10**20).map(str),
    shift=st.integers(-20, 5),
)
def test_decimals_of_any_scale(db, tmp_path, number, shift):
    sign, digits, exponent = Decimal(number).as_tuple()
    scale = min(-exponent - shift, 60)
    value = Decimal((sign, digits, -scale))
    table = table_of(pa.array([value], pa.decimal256(76, scale)))
    put, imported = emptied(db, "put"), emptied(db, "imported")
    path = written(table, tmp_path / "in.arrow")
    if imported.import_file(path, id_field="id", on_error="skip").invalid:
        with pytest.raises(velocity.SchemaError):
            put.put_arrow(table, "id")
    else:
        put.put_arrow(table, "id")
    assert stored(put) == stored(imported)


@pytest.mark.parametrize("name", ["in.arrow", "in.parquet"])
def test_repeated_column_names_are_numbered(pair, tmp_path, name):
    table = pa.table([["x"], [1], ["two"], [3], [4]], ["id", "a", "a", "a_2", "id"])
    assert_same_values(pair, table, tmp_path / name)
    assert pair[0]["x"].fields == {"id": "x", "a": 1, "a_3": "two", "a_2": 3, "id_2": 4}


@pytest.mark.parametrize("ids", [["a", "b"], [7, -8]])
def test_a_declined_column_supplies_the_ids(db, ids):
    items = db.create_collection("items")
    items.put_arrow(pa.table({"_id": pa.RunEndEncodedArray.from_arrays([1, 2], ids)}))
    assert items.get_many(map(str, ids)).count(None) == 0


def maps(values, kind):
    return pa.array([[("k", value)] for value in values], pa.map_(pa.string(), kind))


@pytest.mark.parametrize(
    ("column", "reason"),
    [
        (maps([0] * 12_000 + [1 << 63], pa.uint64()), "row 12001, column 'value'"),
        (maps([0, 2_932_897], pa.date32()), "row 2, .*years 1 and 9999.*'value'"),
        (maps([Decimal("1" * 35)], pa.decimal128(38, 0)), "row 1, column 'value'"),
    ],
)
def test_an_invalid_value_in_a_declined_column_is_located(db, column, reason):
    with pytest.raises(velocity.SchemaError, match=reason):
        db.create_collection("items").put_arrow(table_of(column), "id")


@pytest.mark.parametrize("value", [Decimal("1.5"), date(2026, 3, 1), datetime(2026, 3, 1)], ids=str)
def test_a_legacy_collection_rejects_native_values(db, tmp_path, value):
    items = db._create_legacy("items")
    for table in table_of([value]), table_of(maps([value], pa.scalar(value).type)):
        with pytest.raises(velocity.SchemaError, match="migrate_types"):
            items.put_arrow(table, "id")
        with pytest.raises(velocity.SchemaError, match="migrate_types"):
            items.import_file(written(table, tmp_path / "in.parquet"), id_field="id")
    assert len(items) == 0


def test_an_error_of_the_producer_is_reported(db):
    table = table_of(pa.array([timedelta(1)]))

    def batches():
        yield from table.to_batches()
        raise RuntimeError("no more rows")

    with pytest.raises(velocity.SchemaError, match="cannot read the Arrow stream.*no more rows"):
        db.create_collection("items").put_arrow(
            pa.RecordBatchReader.from_batches(table.schema, batches()), "id"
        )


def at(offset):
    return datetime(2026, 7, 1, tzinfo=timezone(timedelta(seconds=offset)))


@pytest.mark.needs("native_types")
@pytest.mark.parametrize(
    "values",
    [
        [1, 2.5], [1, Decimal("1E+40")], [date(2026, 1, 1), datetime(2026, 1, 1)], [None, None],
        [at(7200), at(0)], [at(0), at(7200)], [at(1172)], [[], None], [{"b": "x"}, {"a": b""}],
    ],
    ids=repr,
)  # fmt: skip
@pytest.mark.parametrize("is_nested", [False, True])
def test_mixed_values_have_one_type(db, tmp_path, values, is_nested):
    items = db.create_collection("items")
    items.put_many((str(n), {"v": [v] if is_nested else v}) for n, v in enumerate(values))
    assert_same_types(items, tmp_path / "out.parquet")


WITHOUT_PYARROW = """
import sys
sys.modules["pyarrow"] = None
import datetime, polars, velocity

items = velocity.open().create_collection("items")
frame = polars.DataFrame({"_id": ["a"], "at": [datetime.datetime(2026, 7, 1, 0, 30)]})
items.put_arrow(frame.with_columns(polars.col("at").dt.replace_time_zone("Europe/Oslo")))
print(items["a"]["at"])
try:
    items.put_arrow(frame.with_columns(polars.col("at").dt.time()))
except velocity.SchemaError as error:
    print(error)
"""


@pytest.mark.slow
def test_without_pyarrow_zoned_times_keep_their_instant():
    pytest.importorskip("polars")
    command = [sys.executable, "-c", WITHOUT_PYARROW]
    output = subprocess.check_output(command, text=True, timeout=DEADLINE)
    assert output.startswith("2026-06-30 22:30:00+00:00\n") and "requires pyarrow" in output


@pytest.mark.parametrize("zone", ["UTC+09:00", "Nowhere/Town", "Europe/Oslo"])
def test_times_that_their_zone_cannot_express_keep_their_instant(db, tmp_path, zone):
    never = datetime.max.replace(tzinfo=UTC)
    times = pa.array([never, None]).cast(pa.timestamp("us", zone))
    parquet.write_table(table := pa.table({"_id": ["a", "b"], "at": times}), tmp_path / "t.parquet")
    put, imported = db.create_collection("put"), db.create_collection("imported")
    put.put_arrow(table)
    imported.import_file(tmp_path / "t.parquet", id_field="_id")
    assert [each["at"] for each in (*put.scan(), *imported.scan())] == [never, None] * 2


def test_zoned_times_have_the_offset_of_their_season(db):
    hours = [1_792_886_400 + 3600 * n for n in range(3)]  # clocks are set back after the first
    times = pa.array([*hours, 4_118_083_200], pa.timestamp("s", "Europe/Oslo"))
    (c := db.create_collection("c")).put_arrow(pa.table({"_id": [*"abcd"], "at": times}))
    assert [each["at"].isoformat() for each in c.scan()] == [
        each.isoformat() for each in times.to_pylist()
    ]


def test_a_type_that_pyarrow_lacks_is_rejected(db):
    polars = pytest.importorskip("polars")
    frame = polars.DataFrame({"_id": ["a"], "n": polars.Series([1], dtype=polars.Int128)})
    with pytest.raises(velocity.SchemaError):
        db.create_collection("c").put_arrow(frame)


def test_long_integers_among_floats_are_not_rounded(db):
    (c := db.create_collection("c")).put_many({"a": {"n": 2**53 + 1}, "b": {"n": 0.5}})
    with pytest.raises(velocity.QueryError, match="'n' to one Arrow type.*Use to_pandas"):
        c.to_arrow()
    assert c.column("n").tolist() == [2**53 + 1, 0.5]


@dataclass
class Order:
    code: str
    count: int | None
    price: Decimal
    day: date
    at: datetime


def test_typed_collections_convert_columns_to_their_fields(db, tmp_path):
    """These are the types that pandas gives such columns."""
    noon = datetime(2026, 1, 2, 12)
    table = pa.table({
        "_id": ["a", "b"], "code": [7, 8], "count": [3.0, None], "at": [noon] * 2,
        "price": [Decimal("19.90"), Decimal("12345678901234567.89")],
        "day": [datetime(2026, 1, 2)] * 2,
    })  # fmt: skip
    parquet.write_table(table, path := tmp_path / "t.parquet")
    put, imported = (db.create_collection(name, type=Order) for name in ("put", "imported"))
    put.put_arrow(table, timezone="UTC")
    imported.import_file(path, id_field="_id", timezone="UTC")
    at = noon.replace(tzinfo=UTC)
    assert repr(put["a"]) == repr(Order("7", 3, Decimal("19.90"), noon.date(), at))
    assert repr(list(put.values())) == repr(list(imported.values()))
    with pytest.raises(velocity.SchemaError, match="document 'a'"):
        put.put_arrow(table.set_column(2, "count", pa.array([3.5, 1])))


@pytest.mark.parametrize("values", [[1, 2], [[], [], [1]], [None, {"a": 1}]], ids=str)
def test_a_single_column_is_not_a_table(db, values):
    with pytest.raises(velocity.SchemaError):
        (c := db.create_collection("c")).put_arrow(pa.chunked_array([values]), auto_id=True)
    assert len(c) == 0


def test_repeated_names_of_a_pandas_frame_are_numbered(db):
    frame = pytest.importorskip("pandas").DataFrame([["x", 1, 2]], columns=["_id", "a", "a"])
    (c := db.create_collection("c")).put_arrow(frame)
    assert c["x"].fields == {"a": 1, "a_2": 2}
