"""The conversions of migrate_types."""

from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal, localcontext

import pytest
from hypothesis import given
from hypothesis import strategies as st

from velocity import Schema, SchemaError
from velocity.py.schema.migration import TypeMigration
from velocity.py.schema.type_paths import checked_types

OFFSETS = st.integers(-1439, 1439).map(lambda minutes: timezone(timedelta(minutes=minutes)))


def converted(name, value):
    fields = {"x": value}
    with localcontext() as context:
        context.prec = 1
        TypeMigration("c", {"x": name}, None).convert("a", fields)
    return fields["x"]


@given(
    st.decimals(-(10**20), 10**20, places=9)
    | st.dates()
    | st.datetimes(timezones=st.none() | OFFSETS)
)
def test_a_string_reads_back_as_its_value(value):
    assert str(new := converted("decimal|date|naive_time|time", str(value))) == str(value)
    assert type(new) is type(value)


@given(st.timedeltas())
def test_the_durations_of_default_str(value):
    assert converted("duration", str(value)) * 10**6 == value // timedelta(microseconds=1)


@given(st.timedeltas())
def test_the_durations_of_pydantic(value):
    text = pytest.importorskip("pydantic").TypeAdapter(timedelta).dump_python(value, mode="json")
    assert converted("duration", text) * 10**6 == value // timedelta(microseconds=1)


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("decimal", ["", "NaN", "1_0", "1,5", "1" * 35, "1e999", True, float("inf"), {}, b"1"]),
        ("date", ["2026-02-30", "20260301", "2026-03-01T00:00:01", "2026-03-01T00:00Z", 1]),
        ("naive_time", ["2026-03-01T08:00:00.1234567", datetime.now(UTC)]),
        ("time", ["2026-03-01T08:00", "2026-03-01T08:00+24:00"]),
        ("duration", ["P", "PT", "P1M"]),
    ],
)
def test_nothing_is_rounded_or_guessed(name, values):
    for value in values:
        with pytest.raises(SchemaError, match="in document 'a', field 'x' cannot be converted"):
            converted(name, value)


@pytest.mark.parametrize(
    "types",
    [None, ["x"], {"x": "money"}, {"x": Decimal}, {"x": "@y"}, {"_id": "date"}, {"a..b": "date"}],
)
def test_invalid_arguments(types):
    with pytest.raises(SchemaError):
        checked_types(types)


def test_index_filters():
    def filter(net, due, type):
        return {
            "$or": [{"lines.0.net": {"$in": [net, None]}}, {"lines": {"$elemMatch": {"net": net}}}],
            "due": {"$not": {"$lt": due}, "$type": type, "$exists": True},
            "note": {"$regex": "1"},
        }

    convert = TypeMigration("c", {"lines.net": "decimal", "due": "date"}, None).index_filter
    expected = filter(Decimal("1.5"), date(2026, 3, 1), "naive_date")
    assert convert("i", filter("1.5", "2026-03-01", "string")) == expected
    for where in {"due": {"$regex": "^2"}}, {"due": "soon"}, {"$expr": {"$gt": ["$due", "2"]}}:
        with pytest.raises(SchemaError, match="Drop the index"):
            convert("i", where)


@pytest.mark.parametrize("option", [{"fulltext": True}, {"default": "free"}])
def test_a_schema_that_cannot_be_converted(option):
    with pytest.raises(SchemaError, match="in its schema, field 'x'"):
        TypeMigration("c", {"x": "decimal"}, Schema().add_field("x", "string", **option))
