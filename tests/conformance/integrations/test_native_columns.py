"""Decimals, dates and naive datetimes in NumPy arrays, Arrow tables and DataFrames."""

from datetime import UTC, date, datetime
from decimal import Decimal, localcontext

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from velocity.py.api.dataframes.arrow_types import array_of

pa = pytest.importorskip("pyarrow")
native = pytest.mark.needs("native_types")

DAY, NAIVE = date(1969, 3, 1), datetime(2026, 3, 1, 9, 30, 0, 1)
ROW = {"net": Decimal("19.90"), "day": DAY, "at": NAIVE}
DECIMALS = st.builds(
    lambda digits, exponent: Decimal(f"{digits}E{exponent}"),
    st.integers(-999, 999) | st.integers(1 - 10**34, 10**34 - 1),
    st.integers(-4, 0) | st.integers(-39, 3),
)
LEAVES = DECIMALS, DECIMALS | st.integers(-9, 2**63 - 1), st.dates(), st.dates() | st.datetimes()


def filled(db, values):
    items = db.create_collection("items")
    items.put_many({f"{n:03}": {"v": value} for n, value in enumerate(values)})
    return items


@native
def test_each_library_gets_its_own_types(db):
    items = filled(db, [])
    items.put_many({"a": {**ROW, "lines": [ROW]}, "b": {}})
    table = items.to_arrow(list(ROW))
    assert table.schema.types[1:] == [pa.decimal128(38, 2), pa.date32(), pa.timestamp("us")]
    for name, dtype in zip(ROW, ["object", "datetime64[D]", "datetime64[us]"]):
        array = items.column(name)
        assert array.dtype == dtype and array.compressed().tolist() == [ROW[name]]
    copy = db.create_collection("copy")
    assert copy.put_arrow(items.to_arrow([*ROW, "lines"], {"day": DAY})) == 1
    assert copy["a"].fields == items["a"].fields and str(copy["a"]["net"]) == "19.90"
    pytest.importorskip("pandas")
    for frame in items.to_pandas(filter={"day": DAY}), items.find({"day": DAY}).to_pandas():
        assert frame["day"].dt.month[0] == 3 and frame["at"][0] == NAIVE
        assert str(frame["net"].sum()) == "19.90" and frame["lines"][0] == [ROW]


@given(st.data(), st.sampled_from(LEAVES), st.booleans())
@settings(max_examples=60, deadline=None)
def test_the_core_agrees_with_python_and_values_return_equal(data, leaves, is_nested):
    leaves |= st.none()
    nested = st.none() | st.lists(st.fixed_dictionaries({"x": leaves}), max_size=3)
    values = data.draw(st.lists(nested if is_nested else leaves, min_size=1, max_size=6))
    with velocity.open() as db, localcontext() as context:
        context.prec = 2
        table = filled(db, values).to_arrow(["v"])
        table.validate(full=True)
        in_order = [values[int(id)] for id in table["_id"].to_pylist()]
        assert table["v"].chunk(0) == array_of(pa, "v", in_order)
        copy = db.create_collection("copy")
        copy.put_arrow(table)
        assert all(copy.count({"_id": f"{n:03}", "v": v}) for n, v in enumerate(values))


@native
@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ([Decimal("1E+60"), Decimal("1E-20")], "need 81 digits"),
        ([Decimal("1.5"), 1.5], "Decimal and float"),
        ([[NAIVE], [NAIVE.replace(tzinfo=UTC)]], "datetime and naive datetime"),
        ([DAY, 3], "date and int"),
        ([DAY, Decimal(1)], "Decimal and date"),
    ],
)
def test_values_without_a_common_type_are_never_coerced(db, values, reason):
    items = filled(db, values)
    with pytest.raises(velocity.QueryError, match=reason):
        items.to_arrow()
    assert sorted(map(repr, items.column("v"))) == sorted(map(repr, values))


@native
def test_put_arrow_reads_every_width(db):
    items = filled(db, [])
    for make in pa.decimal32, pa.decimal64, pa.decimal128, pa.decimal256:
        for text, scale in ("-19.90", 2), ("1.2E+3", -2):
            column = pa.array([None, Decimal(text)], make(9, scale))[1:]
            items.put_arrow(pa.table({"_id": ["a"], "v": column}))
            assert str(items["a"]["v"]) == text
    with pytest.raises(velocity.SchemaError, match="row 1, column 'v': .* at most 34 digits"):
        items.put_arrow(pa.table({"_id": ["a"], "v": [Decimal("1" * 35)]}))


@native
def test_put_arrow_applies_a_time_zone_and_takes_dates_as_ids(db):
    items = filled(db, [])
    table = pa.table({"day": pa.array([DAY], pa.date64()), "at": [NAIVE]})
    items.put_arrow(table, "day", timezone="UTC")
    assert items["1969-03-01"].fields == {"day": DAY, "at": NAIVE.replace(tzinfo=UTC)}
