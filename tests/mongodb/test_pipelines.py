"""Ordinary reports run in MongoDB, and the others fetch only the fields that they read."""

from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal

import pymongo
import pytest

import velocity
from support.mongodb import TIMEOUT, new_database, new_servers
from support.mongodb_traffic import received
from velocity import PerformanceWarning, QueryError

SIZE = 1200
START = datetime(2026, 1, 1, tzinfo=UTC)
ITEMS = ["pen", "ink", "pad"]


def order(n: int) -> dict:
    at = START + timedelta(hours=3 * n, microseconds=n)
    net = Decimal(n * 37 % 5000 - 100).scaleb(-2)
    return {
        "n": n,
        "customer": f"c{n % 7}",
        "total": n * 7919 % 10007 / 100,
        "net": net,
        "at": at.astimezone(timezone(timedelta(hours=n % 3))),
        "day": at.date(),
        "items": ITEMS[n % 4 :],
        "lines": [{"price": net, "quantity": each + 1} for each in range(n % 3)],
    }


@pytest.fixture(scope="module")
def shared_url():
    with new_database() as url:
        yield url


@pytest.fixture(scope="module")
def both(shared_url):
    """The embedded engine and MongoDB, which also has expired documents."""
    with velocity.connect(shared_url, timeout=TIMEOUT) as db, velocity.open() as own:
        for each in (own, db):
            orders = each.create_collection("orders")
            orders.put_many((f"{n:04}", order(n)) for n in range(SIZE))
            customers = each.create_collection("customers")
            customers.put_many((f"c{n}", {"city": "AB"[n % 2]}) for n in range(6))
            each.create_collection("values", shard=False)
        db["orders"].put("expired", order(0), ttl=1e-6)
        db["customers"].put("c6", {"city": "expired"}, ttl=1e-6)
        yield own, db


@pytest.fixture
def orders(both):
    return both[1]["orders"]


def by(key, **fields) -> list:
    return [{"$group": {"_id": key, **fields}}, {"$sort": {"_id": 1}}]


def join(**changes) -> dict:
    paths = {"localField": "customer", "foreignField": "_id", "as": "buyer"}
    return {"$lookup": {"from": "customers", **paths, **changes}}


FEW = {"$match": {"n": {"$lt": 20}}}
ONE = {"$match": {"_id": "0005"}}
OSLO = {"date": "$at", "timezone": "Europe/Oslo"}
AMOUNT = {"$multiply": ["$lines.price", "$lines.quantity"]}
AMOUNTS = {"$map": {"input": "$lines", "in": {"$multiply": ["$$this.price", "$$this.quantity"]}}}
REPORTS = {
    "mean": [FEW, *by("$customer", orders={"$count": {}}, mean={"$avg": "$total"})],
    "top": [by("$customer", sum={"$sum": "$total"})[0], {"$sort": {"sum": -1}}, {"$limit": 3}],
    "join": [ONE, join(), {"$project": {"buyer": 1}}],
    "join and group": [FEW, join(), {"$unwind": "$buyer"}, *by("$buyer.city", n={"$sum": 1})],
    "group and join": [*by("$customer"), join(localField="_id")],
    "unwind": [{"$unwind": "$items"}, {"$sortByCount": "$items"}],
    "sold": [{"$unwind": "$items"}, *by("$items", sold={"$sum": {"$multiply": ["$total", 1.25]}})],
    "map": [ONE, {"$project": {"items": {"$map": {"input": "$items", "in": {"$toUpper": "$$this"}}}}}],
    "gross": [ONE, {"$project": {"gross": {"$round": [{"$multiply": ["$net", Decimal("1.25")]}, 2]}}}],
    "dates": by({"$dateTrunc": {"date": "$day", "unit": "month"}}, a={"$sum": "$net"}, b={"$avg": "$net"}),
    "stored dates": by("$day", net={"$sum": {"$multiply": ["$net", 1.1]}}),
    "local days": [{"$sortByCount": {"$dateToString": {**OSLO, "format": "%Y-%m-%d"}}}],
    "local midnights": by({"$dateTrunc": {**OSLO, "unit": "day"}}, sum={"$sum": "$total"}),
    "year and month": by({"year": {"$year": OSLO}, "month": {"$month": OSLO}}, n={"$sum": "$n"}),
    "lines": [{"$unwind": "$lines"}, *by({"$month": "$at"}, total={"$sum": AMOUNT})],
    "lines in place": by("$customer", total={"$sum": {"$sum": AMOUNTS}}),
    "condition": by(None, large={"$sum": {"$cond": [{"$gt": ["$total", 50]}, "$net", 0]}}),
    "extremes": by("$customer", first={"$min": "$at"}, last={"$max": "$day"}),
    "latest": [{"$sort": {"at": -1}}, *by("$customer", it={"$first": "$$ROOT"}), {"$replaceWith": "$it"}],
    "sets": by({"$month": "$day"}, who={"$addToSet": "$customer"}, sum={"$sum": "$total"}),
    "two sets": by("$customer", days={"$addToSet": "$day"}, items={"$addToSet": {"$first": "$items"}}),
    "set and list": by(None, who={"$addToSet": "$customer"}, all={"$push": "$n"}),
    "documents and sum": [FEW, {"$sort": {"n": 1}}, *by(None, all={"$push": "$$ROOT"}, sum={"$sum": {"$sum": AMOUNTS}})],
    "top of each": by("$customer", top={"$topN": {"n": 2, "sortBy": {"day": -1}, "output": "$$ROOT"}}),
    "nested join": [FEW, {"$unwind": "$lines"}, join(**{"as": "lines.buyer"}), *by({"$first": "$lines.buyer.city"})],
    "moved time": by({"$hour": {"$add": ["$at", 3_600_000]}}, n={"$sum": 1}),
    "overdue": [{"$match": {"$expr": {"$lt": [{"$add": ["$at", 10**9]}, START + timedelta(20)]}}}, {"$count": "n"}],
    "month from parts": by({"$dateFromParts": {"year": {"$year": "$at"}, "month": {"$month": "$at"}}}),
    "later months": [{"$set": {"m": {"$dateTrunc": {**OSLO, "unit": "month"}}}}, {"$match": {"m": {"$gt": START}}}, *by("$m")],
    "ties": [{"$set": {"k": {"$mod": ["$n", 5]}}}, {"$sort": {"k": -1}}, {"$skip": 9}, {"$limit": 4}],
    "$expr": [{"$match": {"$expr": {"$gt": [{"$add": ["$total", 1]}, "$net"]}}}, {"$count": "n"}],
    "$bucket": [{"$bucket": {"groupBy": "$total", "boundaries": [0, 10, 50], "default": "more"}}],
    "$facet": [{"$facet": {"page": [{"$limit": 2}], "total": [{"$count": "n"}]}}],
    "literals": [ONE, {"$project": {"_v": {"$literal": {"$add": ["$n", "$$ROOT"], "a.b": 1}}}}],
}  # fmt: skip


@pytest.mark.parametrize("name", REPORTS)
def test_a_report_transfers_only_its_result(both, orders, name):
    pipeline = REPORTS[name]
    with received() as rows:
        found = orders.aggregate(pipeline)
    assert repr(found) == repr(both[0]["orders"].aggregate(pipeline))
    assert len(rows) == len(found) > 0
    assert orders.explain(pipeline=pipeline)["pipeline"]["remaining"] == []


def test_a_join_without_an_index_is_pushed_down_for_few_rows(orders):
    itself = join(**{"from": "orders"}, localField="n", foreignField="n")
    with received() as rows:
        [row] = orders.aggregate([ONE, itself])
    assert (row["buyer"], len(rows)) == ([{"_id": "0005", **order(5)}], 3)
    assert "without an index" in orders.explain(pipeline=[itself])["why"]


def test_a_cached_pipeline_takes_new_operands(orders):
    for factor in (2, 3.5):
        pipeline = [ONE, {"$project": {"_id": 0, "n": {"$multiply": ["$n", factor]}}}]
        assert orders.aggregate(pipeline) == [{"n": 5 * factor}]


@pytest.mark.parametrize("path", ["items", "lines.quantity", "day", "absent"])
def test_distinct_transfers_only_the_values(both, orders, path):
    with received() as rows:
        found = orders.distinct(path, {"_id": {"$gt": "0003"}})
    assert repr(found) == repr(both[0]["orders"].distinct(path, {"_id": {"$gt": "0003"}}))
    assert len(rows) <= len(found) + 1


def test_a_condition_transfers_only_its_matches(orders):
    with received() as rows:
        found = orders.find({"$expr": {"$lt": [{"$multiply": ["$n", "$n"]}, 9]}})
    assert len(found) == len(rows) == 3


def test_a_condition_on_a_computed_time_has_a_plan(db):
    events = db.create_collection("events")
    events.create_index("n")
    events["a"] = {"n": 1, "at": START}
    filter = {"$expr": {"$eq": [{"$dateTrunc": {"date": "$at", "unit": "day"}}, START]}}
    assert events.explain(filter)["returned"] == 1
    assert len(list(events.cursor(filter, sort="n"))) == 1


@pytest.mark.slow
@pytest.mark.parametrize("other", ["$addToSet", "$push"])
def test_a_large_set_beside_another_accumulator(both, other):
    """Work that is quadratic in the size of the set would take minutes."""
    values, size = both[1]["values"], 50_000
    values.clear()
    values["a"] = {"x": list(range(size))}
    group = by(None, a={"$addToSet": "$x"}, b={other: "$x"})
    sizes = {"$project": {"_id": 0, "a": {"$size": "$a"}, "b": {"$size": "$b"}}}
    with received() as rows:
        found = values.aggregate([{"$unwind": "$x"}, *group, sizes], timeout=60)
    assert found == [{"a": size, "b": size}]
    assert rows[0]["a"] == size


# --- stages in the client ---

DEVIATION = by("$customer", spread={"$stdDevPop": "$total"})


@pytest.mark.parametrize("before", [[], [{"$set": {"total": "$n"}}]])
def test_the_client_gets_only_the_fields_that_it_reads(both, orders, before):
    pipeline = [*before, *DEVIATION]
    with received() as rows:
        assert orders.aggregate(pipeline) == both[0]["orders"].aggregate(pipeline)
    assert set().union(*rows) == {"_id", "_v", "customer", "total"}
    plan = orders.explain(pipeline=pipeline)
    assert plan["pipeline"]["remaining"] == ["$group", "$sort"]
    assert plan["engine"]["fields"] == ["customer", "total"]
    assert "$stdDevPop" in plan["why"]
    assert "$stdDevPop" in plan["warning"]


def test_a_stage_in_the_client_is_reported(both, shared_url):
    with velocity.connect(shared_url, timeout=TIMEOUT) as db:  # a client warns once for each cause
        with pytest.warns(PerformanceWarning, match=r"1,200 documents.*\$stdDevPop"):
            db["orders"].aggregate(DEVIATION)
        assert db.slow_queries()[0]["call"] == "aggregate"


def test_a_guard_after_a_group_leaves_the_group_in_mongodb(both, orders):
    with received() as rows:
        assert orders.aggregate(by("$items")) == both[0]["orders"].aggregate(by("$items"))
    assert len(rows) == 4


@pytest.mark.parametrize("after", [{"$match": {"n": 1}}, {"$count": "n"}, {"$skip": SIZE}])
def test_an_error_in_a_row_that_is_dropped_later_is_raised(orders, after):
    with pytest.raises(QueryError, match=r"stage 0: .*cannot divide by zero"):
        orders.aggregate([{"$set": {"x": {"$divide": [1, "$n"]}}}, after])


@pytest.mark.parametrize(
    "values",
    [
        [0.1, 0.2, -0.3],
        [1e16, 0.7, 1.0, -1e16],
        [1e-9, 3e-10, 7e-11, 1.1e-9],
        [2**63 - 1, 2**63 - 1, 1025],
        [1e308, 1e308, float("nan")],
        [Decimal("1E+30"), Decimal("1E-10"), Decimal("-1E+30")],
        [Decimal("0.10"), 0.1, 3],
        [Decimal("-0.00"), Decimal("1E+3"), 2],
        [Decimal("1E-100"), Decimal("3E-100")],
    ],
    ids=repr,
)
def test_arithmetic_at_the_limits_of_its_types(both, values):
    for db in both:
        db["values"].clear()
        db["values"].put_many((str(at), {"x": each}) for at, each in enumerate(values))
    for pipeline in (
        by(None, sum={"$sum": "$x"}, mean={"$avg": "$x"}),
        [{"$set": {"x": {"$multiply": ["$x", "$x", -1]}}}],
    ):
        wanted, found = (repr(db["values"].aggregate(pipeline)) for db in both)
        assert found == wanted


@pytest.mark.parametrize(
    ("zone", "day"),
    [
        ("UTC", "1968-12-31"),
        ("-03:30", "1969-12-31"),
        ("UTC", "9000-12-31"),
        ("Europe/Oslo", "2026-03-28"),
        ("America/Sao_Paulo", "2018-11-03"),  # the next midnight does not exist
        ("America/Sao_Paulo", "2018-02-17"),
        ("America/Havana", "2020-10-31"),  # it occurs twice
        ("Atlantic/Azores", "2021-10-30"),
        ("Asia/Amman", "2020-10-29"),
        ("Pacific/Apia", "2011-12-29"),  # the next day does not exist
    ],
)
def test_dates_around_midnight(both, zone, day):
    start = datetime.fromisoformat(f"{day}T12:00+00:00")
    times = [start + timedelta(hours=n // 2, microseconds=-(n % 2)) for n in range(60)]
    for db in both:
        db["values"].clear()
        db["values"].put_many((f"{n:02}", {"at": each}) for n, each in enumerate(times))
    local, fields = {"date": "$at", "timezone": zone}, {}
    fields["text"] = {"$dateToString": {**local, "format": "%Y %j %H %M %S %L"}}
    for unit in ("day", "week", "month"):
        span = {"startDate": start, "endDate": "$at", "unit": unit, "timezone": zone}
        fields[unit] = {"$dateTrunc": {**local, "unit": unit}}
        fields[f"{unit}s"] = {"$dateDiff": span}
        fields[f"next {unit}"] = {"$dateAdd": {"startDate": "$at", "unit": unit, "amount": 2}}
    wanted, found = (db["values"].aggregate([{"$set": fields}]) for db in both)
    for ours, theirs in zip(wanted, found, strict=True):
        assert theirs == ours
    assert both[1]["values"].explain(pipeline=[{"$set": fields}])["pipeline"]["remaining"] == []


@pytest.mark.parametrize(
    "value",
    [
        "2024-02-29", "1969-12-31 23:59:59.0809", "2026-03-05T13:45:30.123456789-03:30",
        "2026-03-05T00:00:00Z", 1_772_718_330_123, -1, None,
    ],
)  # fmt: skip
def test_mongodb_converts_a_value_to_a_time(both, value):
    pipeline = [
        ONE,
        {"$set": {"x": value}},
        {"$set": {"x": {"$toDate": {"$ifNull": ["$x", "$y"]}}}},
    ]
    wanted, found = (repr(db["orders"].aggregate(pipeline)) for db in both)
    assert found == wanted
    assert both[1]["orders"].explain(pipeline=pipeline)["pipeline"]["remaining"] == []


@pytest.mark.parametrize("value", ["2026-02-29", "2026-04-31T00:00:00Z", "soon", 2**62, True])
def test_an_invalid_time_is_an_error(both, value):
    values, time = both[1]["values"], {"$toDate": "$x"}
    values.clear()
    values["a"] = {"x": value}
    with pytest.raises(QueryError):
        values.aggregate(by(time))
    with pytest.raises(QueryError):
        values.find({"$expr": {"$lt": [time, START]}})


# --- cursors and samples ---


@pytest.mark.parametrize(
    ("pipeline", "most"),
    [
        (REPORTS["top"], 3),
        ([{"$unwind": "$items"}, FEW], 30),
        ([{"$project": {"at": 1}}], 100),
        (by("$at"), SIZE),
    ],
)
def test_the_first_batch_of_a_cursor(both, orders, pipeline, most):
    with received() as rows, orders.aggregate_cursor(pipeline, batch_size=10) as cursor:
        first = next(cursor)
        assert len(rows) <= most
        assert repr([first, *cursor]) == repr(both[0]["orders"].aggregate(pipeline))


def test_a_sample_reads_few_documents(orders):
    pipeline, seen = [{"$sample": {"size": 3}}], set()
    for _ in range(5):
        with received() as rows:
            found = {row.pop("_id"): row for row in orders.aggregate(pipeline)}
        assert (len(found), len(rows) <= 8) == (3, True)
        assert all(row == order(int(id)) for id, row in found.items())
        seen.update(found)
    assert len(seen) > 3
    assert orders.explain(pipeline=pipeline)["documents_examined"] <= 10


@pytest.mark.parametrize("size", [5, 6, 7, 2**62])
def test_a_sample_has_no_duplicates_or_expired_documents(both, size):
    ids = [row["_id"] for row in both[1]["customers"].aggregate([{"$sample": {"size": size}}])]
    assert len(ids) == len(set(ids) - {"c6"}) == min(size, 6)


@pytest.mark.slow
def test_a_sample_succeeds_when_mongodb_draws_only_duplicates():
    with new_servers("enableTestCommands=1") as servers:
        [port] = servers.replica_set("rs")
        url = f"mongodb://127.0.0.1:{port}/shop"
        with velocity.connect(url, timeout=TIMEOUT) as db, pymongo.MongoClient(url) as client:
            db.create_collection("items")["a"] = {}
            data = {"failCommands": ["aggregate"], "errorCode": 28799}
            client.admin.command("configureFailPoint", "failCommand", mode={"times": 1}, data=data)
            assert db["items"].aggregate([{"$sample": {"size": 1}}]) == [{"_id": "a"}]
