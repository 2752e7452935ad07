"""Expressions and stages on decimals, dates and naive datetimes, in an unusable decimal context."""

from contextlib import suppress
from datetime import UTC, date, datetime
from decimal import Decimal as D
from itertools import product

import pytest

import velocity
from support.native_values import unusable_context
from velocity import QueryError, SchemaError
from velocity.py.language.expressions.registry import all_operators

DAY, NOON = date(2026, 1, 31), datetime(2026, 1, 31, 12)
AWARE = NOON.replace(tzinfo=UTC)


@pytest.fixture
def things():
    with velocity.open() as db, unusable_context():
        things = db.create_collection("things")
        things.put("a", {})
        yield things


def evaluate(things, expression):
    return things.aggregate([{"$set": {"v": expression}}])[0].get("v")


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ({"$add": [0.1, 0.2, D("0.00")]}, D("0.30")),
        ({"$multiply": [D("-1.5"), 0]}, D("0.0")),
        ({"$mod": [D("-7.50"), 2]}, D("-1.50")),
        ({"$mod": [D("1E+100"), 7]}, D(10**100 % 7)),
        ({"$abs": D("-19.90")}, D("19.90")),
        ({"$floor": D("-19.90")}, D(-20)),
        ({"$ceil": D("-0.5")}, D(0)),
        ({"$round": [D("2.665"), 2]}, D("2.66")),
        ({"$round": [D("2.5"), D(2)]}, D("2.50")),
        ({"$trunc": [D("-2.679"), 2]}, D("-2.67")),
        ({"$trunc": [2.679, 2]}, 2.67),
        ({"$pow": [D("1.05"), 2]}, D("1.1025")),
        ({"$pow": [D(0), 0]}, D(1)),
        ({"$sqrt": D("2.25")}, 1.5),
        ({"$log10": D(100)}, 2.0),
        ({"$stdDevPop": [D("1.5"), 2.5]}, 0.5),
        ({"$sum": [D("1E+40"), 0.1, D("-1E+40")]}, D("0.1")),
        ({"$median": {"input": [D("0.10"), 0.2], "method": "continuous"}}, D("0.150")),
        ({"$median": {"input": [3.0, D("1.10"), 1], "method": "discrete"}}, D("1.10")),
        ({"$toBool": D("0.00")}, False),
        ({"$toInt": D("-19.90")}, -19),
        ({"$toString": D("1.0E-7")}, "0.00000010"),
        ({"$toDecimal": 19.99}, D("19.99")),
        ({"$convert": {"input": "19.90", "to": 19}}, D("19.90")),
        ({"$convert": {"input": "NaN", "to": "decimal", "onError": 0}}, 0),
        ([{"$type": each} for each in (D(1), DAY, NOON)], ["decimal", "naive_date", "naive_time"]),
        ({"$isNumber": D(1)}, True),
        ({"$setUnion": [[2], [D("2.0")]]}, [2]),
        ({"$subtract": [NOON, DAY]}, 43_200_000),
        ({"$add": [DAY, D(43_200_000)]}, NOON),
        ({"$hour": NOON}, 12),
        ({"$dateAdd": {"startDate": DAY, "unit": "month", "amount": 1}}, date(2026, 2, 28)),
        ({"$dateAdd": {"startDate": DAY, "unit": "hour", "amount": 12}}, NOON),
        ({"$dateTrunc": {"date": NOON, "unit": "year"}}, datetime(2026, 1, 1)),
        ({"$dateTrunc": {"date": DAY, "unit": "hour"}}, datetime(2026, 1, 31)),
        ({"$dateDiff": {"startDate": DAY, "endDate": NOON, "unit": "hour"}}, 12),
        ([{"$dateToString": {"date": DAY}}, {"$toString": DAY}], ["2026-01-31"] * 2),
        ([{"$dateToString": {"date": NOON}}, {"$toString": NOON}], ["2026-01-31T12:00:00.000"] * 2),
        ({"$toLong": date(1970, 1, 2)}, 86_400_000),
        ({"$toDate": DAY}, DAY),
    ],
)
def test_expressions(things, expression, expected):
    assert repr(evaluate(things, expression)) == repr(expected)


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        ({"$add": [D(1), float("inf")]}, "finite"),
        ({"$sum": [float("nan"), D(1)]}, "finite"),
        ({"$multiply": [D("1E+100"), D("1E+100")]}, "out of range"),
        ({"$toDecimal": "1e999999999999999999999"}, "out of range"),
        ({"$pow": [D(-1), 0.5]}, "fractional"),
        ({"$divide": [1, D("0.0")]}, "zero"),
        ({"$subtract": [AWARE, NOON]}, "cannot combine"),
        ({"$dateDiff": {"startDate": DAY, "endDate": AWARE, "unit": "day"}}, "cannot combine"),
        ({"$year": {"date": DAY, "timezone": "UTC"}}, "timezone cannot"),
        ({"$dateTrunc": {"date": NOON, "unit": "day", "timezone": "+02"}}, "timezone cannot"),
        ({"$dateToString": {"date": NOON, "format": "%z"}}, "%z cannot"),
    ],
)
def test_errors(things, expression, message):
    with pytest.raises(QueryError, match=message):
        evaluate(things, expression)


@pytest.mark.slow
def test_every_operator_returns_a_storable_value_or_raises_query_error(things):
    values = [D("-19.90"), D("0.00"), D("9" * 34 + "E+127"), D("1E-128"), D(f"1.{1:033}"), 0.5]
    values += [float("nan"), date.max, datetime.min, AWARE]
    for name, arguments in product(all_operators(), [*product(values), *product(values, values)]):
        with suppress(QueryError):
            things.put("a", {"result": evaluate(things, {name: list(arguments)})})
    assert things["a"].version > 1000


@pytest.mark.parametrize("value", [D("NaN"), D("sNaN"), D("Infinity"), D("1" * 35), D("1E+999999")])
def test_operands_must_be_storable(things, value):
    for stage in [
        {"$set": {"v": {"$add": [1, value]}}},
        {"$match": {"v": value}},
        {"$match": {"$jsonSchema": {"minimum": value}}},
        {"$densify": {"field": "v", "range": {"step": value, "bounds": "full"}}},
        {"$densify": {"field": "v", "range": {"step": 1, "bounds": [0, value]}}},
    ]:
        with pytest.raises(QueryError):
            things.aggregate([stage])
    for name in ("$inc", "$mul", "$min", "$pull"):
        with pytest.raises(SchemaError):
            things.update("a", {name: {"v": value}})


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ({"$sum": "$v", "window": {"range": [-1, 0], "unit": "day"}}, D("4.10")),
        ({"$avg": "$v"}, D("2.60")),
        ({"$derivative": {"input": "$v", "unit": "day"}}, D("1.50")),
        ({"$integral": {"input": "$v", "unit": "day"}}, D("5.20")),
        ({"$expMovingAvg": {"input": "$v", "N": 3}}, D("2.6")),
        ({"$covariancePop": [D(1), "$v"]}, 0.0),
    ],
)
def test_windows(things, output, expected):
    rows = [{"t": DAY, "v": 1.1}, {"t": NOON}, {"t": date(2026, 2, 2), "v": D("4.10")}]
    window = {"sortBy": {"t": 1}, "output": {"o": output, "filled": {"$linearFill": "$v"}}}
    found = things.aggregate([{"$documents": rows}, {"$setWindowFields": window}])
    assert (found[2]["o"], type(found[2]["o"])) == (expected, type(expected))
    assert found[1]["filled"] == D("1.85")
    with pytest.raises(QueryError, match="cannot combine"):
        things.aggregate([{"$documents": [*rows, {"t": AWARE}]}, {"$setWindowFields": window}])


def run(things, values, stage, field):
    rows = things.aggregate([{"$documents": [{"v": each} for each in values]}, stage])
    return [row[field] for row in rows]


def test_a_window_over_a_range_of_decimals(things):
    output = {"n": {"$count": {}, "window": {"range": [D("-0.10"), 0.0]}}}
    stage = {"$setWindowFields": {"sortBy": {"v": 1}, "output": output}}
    assert run(things, [D("0.20"), D("0.30"), 0.5], stage, "n") == [1, 2, 1]


def test_densify(things):
    def densified(values, **range):
        return run(
            things, values, {"$densify": {"field": "v", "range": {"bounds": "full", **range}}}, "v"
        )

    assert densified([D("0.10"), 0.45], step=0.1) == [*map(D, ["0.1", "0.2", "0.3", "0.4"]), 0.45]
    assert densified([NOON, date(2026, 1, 30)], step=1, unit="day") == [
        date(2026, 1, 30),
        DAY,
        NOON,
    ]
    with pytest.raises(QueryError, match="cannot combine"):
        densified([DAY, AWARE], step=1, unit="day")


def test_buckets(things):
    stage = {"$bucket": {"groupBy": "$v", "boundaries": [0, D("19.99"), 50.0]}}
    assert run(things, [19.99, D("19.99"), 20], stage, "count") == [1, 2]
    stage = {"$bucket": {"groupBy": "$v", "boundaries": [DAY, NOON], "default": None}}
    assert run(things, [DAY, NOON, AWARE], stage, "count") == [2, 1]
    stage = {"$bucketAuto": {"groupBy": "$v", "buckets": 2, "granularity": "1-2-5"}}
    bounds = [{"min": D("0.05"), "max": D("0.2")}, {"min": D("0.2"), "max": 5.0}]
    assert run(things, [D("0.10"), 3.0], stage, "_id") == bounds


def test_a_cached_pipeline_checks_a_recreated_collection():
    union = {"$unionWith": {"coll": "other", "pipeline": [{"$set": {"v": D("0.1")}}]}}
    with velocity.open() as db:
        source = db.create_collection("source")
        for _ in range(2):
            db.create_collection("other").put("a", {})
            assert source.aggregate([union])[0]["v"] == D("0.1")
            db.drop_collection("other")
            db._create_legacy("other").put("a", {})
            with pytest.raises(velocity.QueryError, match="migrate_types"):
                source.aggregate([union])
            db.drop_collection("other")
