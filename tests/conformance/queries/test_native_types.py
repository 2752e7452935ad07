"""Filters, updates and pipelines on decimals, dates and naive datetimes."""

from datetime import UTC, date, datetime
from decimal import Decimal as D

import pytest

from support.backends import cases
from support.waiting import DEADLINE
from velocity import BatchOperation, QueryError, SchemaError, UniqueError

pytestmark = [
    pytest.mark.needs("native_types"),
    pytest.mark.filterwarnings("ignore::velocity.UsageWarning"),  # fields mix types on purpose
]

DAY, MIDNIGHT, NOON = date(2026, 3, 1), datetime(2026, 3, 1), datetime(2026, 3, 1, 12)
AWARE = MIDNIGHT.replace(tzinfo=UTC)
ASCENDING = {
    "debt": D("-0.10"), "two": D("2.00"), "float": 19.99, "price": D("19.99"), "int": 20,
    "text": "19.99", "aware": AWARE, "day": DAY, "noon": NOON,
}  # fmt: skip


@pytest.fixture(params=[None, str], ids=["no default", "default=str"])
def db(request, scratch):
    return scratch.open(default=request.param)


@pytest.fixture
def orders(db):
    orders = db.create_collection("orders")
    orders.put("a", {"net": D("19.90"), "day": DAY, "parts": [D("0.10"), D("0.20")]})
    orders.put("b", {"net": D("0.10"), "day": date(2026, 3, 31)})
    orders.put("c", {"net": D("2.00"), "day": date(2026, 4, 1)})
    return orders


def ids(documents):
    return " ".join(each.id for each in documents)


def same(found, expected):
    """Equality would ignore types and scales."""
    assert repr(found) == repr(expected)


@pytest.mark.parametrize("index", [None, "v", "-v"])
def test_filters_and_sorts(db, index):
    things = db.create_collection("things")
    things.put_many((id, {"v": value}) for id, value in ASCENDING.items())
    if index:
        things.create_index(index)
    for condition, expected in 2 * [
        (2, "two"),
        (D("20.0"), "int"),
        (D("19.990"), "price"),
        (19.99, "float"),
        ({"$gt": 19.99}, "price int"),
        ({"$lt": D("19.99")}, "debt two float"),
        ({"$gt": D("-0.1"), "$lte": D("19.99")}, "two float price"),
        ({"$in": [D(2), MIDNIGHT]}, "two day"),
        ({"$gte": DAY, "$lt": date(2026, 4, 1)}, "day noon"),
        ({"$lt": NOON}, "day"),
        ({"$gte": AWARE}, "aware"),
        ({"$mod": [2, 1]}, "float price"),
        ({"$type": "decimal"}, "debt two price"),
        ({"$type": "number"}, "debt two float price int"),
        ({"$type": "date"}, "aware"),
        ({"$type": "naive_date"}, "day"),
        ({"$type": "naive_time"}, "noon"),
    ]:
        assert ids(things.find({"v": condition}, sort="v")) == expected, condition
        assert things.count({"v": condition}) == len(expected.split()), condition
    assert ids(things.find(sort="-v")).split() == list(ASCENDING)[::-1]
    same(things.distinct("v"), list(ASCENDING.values()))


def test_every_read_takes_native_operands(orders):
    large = {"net": {"$gt": D("0.10")}}
    assert ids(orders.cursor(large, sort="-net", batch_size=1)) == "a c"
    assert orders.find_one({"_id": {"$gte": "a"}, "day": DAY}).id == "a"
    assert orders.distinct("day", large) == [DAY, date(2026, 4, 1)]
    assert ids(orders.find({"$expr": {"$eq": [{"$add": ["$net", D("0.2")]}, D("0.3")]}})) == "b"
    assert ids(orders.find({"$expr": {"$eq": ["$net", {"$toDecimal": "0.1"}]}})) == "b"
    rule = {"bsonType": "decimal", "minimum": D("0.2"), "multipleOf": D("0.25")}
    assert ids(orders.find({"$jsonSchema": {"properties": {"net": rule}}})) == "c"
    for fields in (["parts.$"], {"parts": {"$elemMatch": {"$gt": D("0.1")}}}):
        same(orders.find_one({"parts": D("0.2")}, fields=fields)["parts"], [D("0.20")])


@pytest.mark.needs("unique_indexes")
def test_unique_and_partial_indexes(orders):
    orders.create_index("net", unique=True, where={"day": {"$gt": DAY}})
    orders.put("d", {"net": 2, "day": MIDNIGHT})
    with pytest.raises(UniqueError):
        orders.put("e", {"net": 2, "day": NOON})
    assert ids(orders.find({"net": 2, "day": {"$gte": NOON}})) == "c"
    assert orders.count({"net": 2, "day": {"$gte": MIDNIGHT}}) == 2
    assert orders.indexes[0].where == {"day": {"$gt": DAY}}


UPDATES = [
    (D("19.90"), {"$inc": {"v": D("0.10")}}, D("20.00")),
    (D("0.2"), {"$inc": {"v": 0.1}}, D("0.3")),
    (0.1, {"$inc": {"v": D("0.20")}}, D("0.30")),
    (D("0.50"), {"$inc": {"v": 1}}, D("1.50")),
    (D("19.90"), {"$mul": {"v": 1.1}}, D("21.890")),
    (D("9" * 34), {"$mul": {"v": D("0.5")}}, D("5" + "0" * 33)),
    (19.99, {"$max": {"v": D("19.99")}}, D("19.99")),
    (NOON, {"$min": {"v": DAY}}, DAY),
    (D("2.0"), {"$set": {"v": D("2.00")}}, D("2.00")),
    (MIDNIGHT, {"$set": {"v": DAY}}, DAY),
    ([2, DAY], {"$addToSet": {"v": {"$each": [D(2), MIDNIGHT, NOON]}}}, [2, DAY, NOON]),
    ([D("0.1"), 0.1], {"$pull": {"v": {"$gt": D("0.1")}}}, [D("0.1")]),
    ([{"on": DAY}, {"on": NOON}], {"$pull": {"v": {"on": MIDNIGHT}}}, [{"on": NOON}]),
    ([2, DAY, 3], {"$pullAll": {"v": [D(2), MIDNIGHT]}}, [3]),
    ([19.99], {"$push": {"v": {"$each": [D("19.99")], "$sort": -1}}}, [D("19.99"), 19.99]),
    ("1.50", [{"$set": {"v": {"$add": [{"$toDecimal": "$v"}, D(1)]}}}], D("2.50")),
]
WRITERS = {
    "update": lambda db, update: db["orders"].update("x", update),
    "where": lambda db, update: db["orders"].update_where({"on": DAY}, update),
    "claim": lambda db, update: db["orders"].find_one_and_update({"on": DAY}, update),
    "transaction": lambda db, update: db.run_transaction(lambda t: t.update("orders", "x", update)),
    "batch": lambda db, update: db.batch(
        [BatchOperation("update", "orders", filter={"on": DAY}, fields=update)]
    ),
    "transact": lambda db, update: db.transact(
        [{"collection": "orders", "id": "x", "fields": {"on": MIDNIGHT}}],
        [BatchOperation("update", "orders", "x", update)],
    ),
}


@pytest.mark.parametrize("writer", cases(WRITERS, atomic=["claim", "transaction", "transact"]))
def test_updates(db, orders, writer):
    for old, update, new in UPDATES:
        orders.put("x", {"v": old, "on": DAY})
        WRITERS[writer](db, update)
        same(orders["x"]["v"], new)


def test_inc_is_exact_or_raises(orders):
    for amount in (D("1E+40"), D("1E-40"), float("inf"), float("nan")):
        with pytest.raises(QueryError, match="decimal"):
            orders.update("a", {"$inc": {"net": amount}})
    assert orders["a"].version == 1


def test_positions_and_upserts(orders):
    orders.update_where({"parts": D("0.2")}, {"$inc": {"parts.$": D(1)}})
    orders.update("a", {"$mul": {"parts.$[p]": 3}}, array_filters=[{"p": {"$lt": D(1)}}])
    same(orders["a"]["parts"], [D("0.30"), D("1.20")])
    for _ in range(2):
        orders.update_where({"day": NOON}, {"$inc": {"net": D("0.10")}}, upsert=True)
    same(orders.find_one({"day": NOON}).to_dict(), {"day": NOON, "net": D("0.20")})


@pytest.mark.needs("queries_in_transactions")
def test_a_transaction_finds_its_own_writes(db, orders):
    with db.transaction() as transaction:
        transaction.put("orders", "d", {"net": 19.9})
        assert transaction.compare_and_swap("orders", "c", {"net": D(2)}, {"net": D("0.05")})
        large = {"net": {"$gte": D("0.1")}}
        assert ids(transaction.find("orders", large, sort="-net")) == "a d b"
        assert transaction.count("orders", large) == 3
    same(orders["c"]["net"], D("0.05"))


@pytest.mark.needs("watch")
@pytest.mark.parametrize("more", [{}, {"_id": "d"}])
def test_watch(orders, more):
    with orders.watch({"net": {"$gt": D(5)}, **more}) as changes:
        orders.put("d", {"net": D("5.00")})
        orders.put("d", {"net": D("5.01")})
        same(changes.next(timeout=DEADLINE).document["net"], D("5.01"))


def test_monthly_report(orders):
    month = {"$dateTrunc": {"date": "$day", "unit": "month"}}
    group = {"$group": {"_id": month, "sum": {"$sum": "$net"}, "mean": {"$avg": "$net"}}}
    march = {"_id": DAY, "sum": D("20.00"), "mean": D("10.00")}
    april = {"_id": date(2026, 4, 1), "sum": D("2.00"), "mean": D("2.00")}
    for start, expected in (DAY, [march, april]), (date(2026, 4, 1), [april]):
        pipeline = [{"$match": {"day": {"$gte": start}}}, group, {"$sort": {"_id": 1}}]
        same(orders.aggregate(pipeline), expected)
    orders.put("d", {"net": 0.1})
    total = {"$group": {"_id": None, "sum": {"$sum": "$net"}, "first": {"$min": "$day"}}}
    same(orders.aggregate([total]), [{"_id": None, "sum": D("22.10"), "first": DAY}])


def test_a_join_compares_decimals_with_integers(db, orders):
    counts = db.create_collection("counts")
    counts.put_many([("text", {"n": "19.90"}), *((str(n), {"n": n}) for n in range(100))])
    counts.create_index("n")
    join = {"from": "counts", "localField": "net", "foreignField": "n", "as": "m"}
    for more in ({}, {"pipeline": [{"$limit": 5}]}):
        rows = orders.aggregate([{"$lookup": join | more}])
        assert [[each["_id"] for each in row["m"]] for row in rows] == [[], [], ["2"]]
    back = {"from": "orders", "localField": "n", "foreignField": "net", "as": "m"}
    matched = {"$match": {"$expr": {"$gt": [{"$sum": "$m.net"}, 1]}}}
    total = {"$group": {"_id": None, "sum": {"$sum": {"$sum": "$m.net"}}}}
    for more in ({}, {"pipeline": [{"$match": {"day": {"$gt": DAY}}}]}):
        same(counts.aggregate([{"$lookup": back | more}, matched, total])[0]["sum"], D("2.00"))


def test_a_pipeline_converts_the_strings_of_a_legacy_collection(scratch):
    db = scratch.open()
    db.create_collection("native").put("a", {"v": D("0.10")})
    db._create_legacy("legacy").put("a", {"v": "0.10"})
    stages = {
        "native": [{"$match": {"v": D("0.10")}}],
        "legacy": [{"$project": {"v": {"$toDecimal": "$v"}}}],
    }
    for first, second in 2 * [("native", "legacy"), ("legacy", "native")]:
        union = {"$unionWith": {"coll": second, "pipeline": stages[second]}}
        same([row["v"] for row in db[first].aggregate([*stages[first], union])], 2 * [D("0.10")])


@pytest.mark.needs("pipeline_outputs")
def test_an_output_has_native_types(db, orders):
    for stage in ("$out", "$merge"):
        orders.aggregate([{"$group": {"_id": "$day", "v": {"$sum": "$net"}}}, {stage: stage[1:]}])
        assert db[stage[1:]].native_types
        same(db[stage[1:]]["2026-03-01"]["v"], D("19.90"))


@pytest.mark.needs("pipeline_outputs")
def test_native_values_cannot_be_written_to_a_legacy_collection(db, orders):
    legacy = db._create_legacy("legacy")
    for stage in (
        {"$out": "legacy"},
        {"$merge": "legacy"},
        {"$merge": {"into": "legacy", "on": "net"}},
    ):
        with pytest.raises((QueryError, SchemaError), match="migrate_types"):
            orders.aggregate([stage])
    assert len(legacy) == 0
    legacy.aggregate([{"$unionWith": "orders"}, {"$out": "new"}])
    assert db["new"]["a"]["net"] == D("19.90")
    orders.aggregate([{"$project": {"net": {"$toString": "$net"}}}, {"$out": "legacy"}])
    assert legacy["a"]["net"] == "19.90"


@pytest.mark.parametrize("value", [D(2), DAY, NOON])
def test_a_legacy_collection_rejects_native_operands(scratch, value):
    legacy = scratch.open()._create_legacy("legacy")
    legacy.put("a", {"n": 2, "list": [2]})
    for filter in {"n": value}, {"$expr": {"$eq": [{"$add": ["$n"]}, value]}}:
        with pytest.raises(QueryError):
            legacy.find(filter)
        with pytest.raises(QueryError):
            legacy.aggregate([{"$limit": 1}, {"$match": filter}])
    for operator, path in ("$inc", "n"), ("$min", "n"), ("$pull", "list"), ("$addToSet", "list"):
        with pytest.raises((QueryError, SchemaError)):
            legacy.update("a", {operator: {path: value}})
    assert legacy["a"].version == 1
