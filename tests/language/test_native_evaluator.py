"""The core computes common reports on decimals and dates, with the results of Python's stages."""

import random
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal

import pytest

import velocity
from support.native_values import rank
from support.python_calls import python_calls
from velocity import QueryError

DAY, NOON = date(1969, 12, 1), datetime(1969, 12, 1, 12)


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


@pytest.fixture
def sales(db):
    sales = db.create_collection("sales")
    sales.add_many(
        {
            "net": Decimal(f"{n * n * 7 - 900}E-2"),
            "count": n % 9 + 1,
            "day": DAY + timedelta(n % 60),
            "at": NOON + timedelta(hours=n),
        }
        for n in range(500)
    )
    return sales


def in_python(collection, stage):
    return collection.aggregate([{"$facet": {"rows": [stage]}}])[0]["rows"]


@pytest.mark.parametrize(
    "accumulator",
    [
        {"$sum": {"$divide": ["$net", "$count"]}},
        {"$sum": {"$multiply": ["$net", "$count", 1.19]}},
        {"$avg": {"$subtract": ["$net", {"$divide": ["$net", Decimal("1.19")]}]}},
        {"$sum": {"$multiply": [{"$divide": ["$net", 365]}, 30]}},
        {"$sum": {"$floor": "$net"}},
        {"$avg": {"$subtract": ["$at", "$day"]}},
        {"$max": {"$add": ["$day", 1000]}},
    ],
)
def test_a_report_needs_no_python_for_each_document(sales, accumulator):
    stage = {"$group": {"_id": None, "v": accumulator}}
    assert repr(sales.aggregate([stage])) == repr(in_python(sales, stage))
    assert len(python_calls(lambda: sales.aggregate([stage]))) < len(sales)


def number(rng):
    """Return a number other than zero, often one that leads to a tie or a carry."""
    size = 10 ** rng.choice([1, 2, 16, 17, 18, 19, 33, 34, rng.randrange(1, 35)])
    digits = rng.choice(
        [rng.randrange(1, size), size - 1, size // 2, size // 2 + 1, size // 10, 2**63, 2, 8]
    )
    value = Decimal(f"{rng.choice('+-')}{digits}E{rng.choice([0, -1, rng.randrange(-36, 4)])}")
    return rng.choice([value, value, value, float(value), rng.randrange(1, 99)])


@pytest.mark.parametrize("count", [1000, pytest.param(10_000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("seed", [0], indirect=True)
def test_rounding(db, seed, count):
    rng, things = random.Random(seed), db.create_collection("things")
    things.add_many({name: number(rng) for name in "abc"} for _ in range(count))
    for expression in [
        *({name: "$a"} for name in ("$floor", "$ceil", "$add")),
        *({name: ["$a", "$b"]} for name in ("$add", "$subtract", "$multiply", "$divide")),
        *({name: ["$a", "$b", "$c"]} for name in ("$add", "$multiply", "$sum", "$avg")),
        {"$divide": [Decimal("0.00"), "$a"]},
    ]:
        stage = {"$set": {"v": expression}}
        expected = {row["_id"]: row["v"] for row in in_python(things, stage)}
        for row in things.aggregate([stage]):
            assert repr(row["v"]) == repr(expected[row["_id"]]), (expression, row)


@pytest.mark.parametrize("field", ["net", "day", "at"])
@pytest.mark.parametrize(
    "other",
    [DAY, Decimal("-9.000001"), Decimal("-9.0000001"), Decimal("1E+30"), -9.5]
    + [NOON.replace(tzinfo=timezone(timedelta(hours=1)))],
)
def test_first_documents_of_a_sort(sales, field, other):
    sales.add({field: other})
    sales.add({})
    ordered = [None, *sorted(rank(each[field]) for each in sales.values() if field in each)]
    for sign in (1, -1) * 3:  # repeated calls use cached columns
        found = sales.find(sort={field: sign}, limit=12)
        assert [rank(each[field]) if field in each else None for each in found] == (
            ordered[::sign][:12]
        )


def test_native_operands_are_parameters(db, sales):
    def run(collection, value):
        return collection.aggregate([{"$limit": 1}, {"$set": {"v": {"$ifNull": ["$v", value]}}}])

    run(sales, 1)
    for value in Decimal("1.0"), Decimal("1.00"), 1.0, DAY, datetime(1969, 12, 1):
        assert "compile_stages" not in python_calls(lambda value=value: run(sales, value))
        assert repr(run(sales, value)[0]["v"]) == repr(value)
    with pytest.raises(QueryError, match="must be finite"):
        run(sales, Decimal("NaN"))
    filter = {"$expr": {"$lt": [{"$add": ["$net", 9]}, Decimal("0.07")]}}
    assert sales.count(filter) == 1
    with pytest.raises(QueryError, match="migrate_types"):
        db._create_legacy("legacy").count(filter)
