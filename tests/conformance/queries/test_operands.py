"""Queries convert operands as the schema does, and reject those that cannot match."""

from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from support.waiting import run_async
from velocity import BatchOperation, FieldType, QueryError, Schema

NAIVE, AWARE = datetime(2026, 3, 1), datetime(2026, 3, 1, tzinfo=UTC)
SALE = {"local": NAIVE, "at": AWARE, "lines": [{"net": Decimal("19.99")}], "weight": 0.1}
RIGHT = {"local": date(2026, 3, 1), "at": AWARE, "lines.net": {"$gt": 19.5}, "weight": 0.1}
WRONG = [
    {"local": {"$gte": AWARE}},
    {"$or": [{"at": {"$in": [NAIVE]}}]},
    {"lines": {"$elemMatch": {"net": 19.99}}},
]
QUERIES = [
    lambda c, filter: c.count(filter),
    lambda c, filter: c.find(filter=filter, timeout=60),
    lambda c, filter: c.find_one(filter),
    lambda c, filter: c.distinct("weight", filter),
    lambda c, filter: c.aggregate([{"$match": filter}]),
    lambda c, filter: c.find_one_and_update(filter, {"n": 1}),
    lambda c, filter: c.update_where(filter, {"n": 1}),
    lambda c, filter: c.update_where(filter, {"n": 1}, batch_size=5),
]


TEXT = "2026-03-01T01:00:00+01:00"
EVENTS = Schema("events").add_field("at", FieldType.TIME)


@dataclass
class Sale:
    local: datetime
    net: Decimal = Decimal(0)
    weight: float = 0.1
    n: int | None = None


@pytest.mark.needs("native_types", "atomic")
def test_operands_of_another_kind(scratch):
    db = scratch.open()
    sales = db.create_collection("c")
    sales.put("a", SALE)
    for query in QUERIES:
        assert query(sales, RIGHT) and query(sales, RIGHT)  # with a cached plan
        for filter in WRONG:
            with pytest.raises(QueryError, match="time zone|be a Decimal"):
                query(sales, filter)
        with pytest.raises(QueryError, match="time zone"):
            query(db.collection("c", type=Sale), WRONG[0])
    for delete in sales.delete_where, sales.find_one_and_delete:
        with pytest.raises(QueryError):
            delete({"at": {"$ne": NAIVE}})
    with pytest.raises(QueryError), db.transaction() as tx:
        tx.count("c", WRONG[0])
    assert len(sales) == 1


@pytest.mark.needs("native_types", "atomic")
def test_operands_in_expressions(scratch):
    """Every aware datetime is less than every date, so such a filter matches all or nothing."""
    sales = scratch.open().create_collection("c")
    sales.put("a", SALE)
    last_week = {"$dateSubtract": {"startDate": "$$NOW", "unit": "week", "amount": 1}}
    for expression in [
        {"$lt": ["$at", date(2000, 1, 1)]},
        {"$lt": ["$local", "$$NOW"]},
        {"$and": [{"$not": {"$gt": [last_week, "$local"]}}]},
        {"$in": [19.99, "$lines.net"]},
    ]:
        for query in sales.count, sales.delete_where:
            with pytest.raises(QueryError, match="time zone|be a Decimal"):
                query({"$expr": expression})
    assert sales.count({"$expr": {"$and": [{"$ne": ["$at", "$$NOW"]}, {"$eq": ["$local", NAIVE]}]}})
    with pytest.raises(QueryError, match=r"pass date\.today\(\)"):
        sales.aggregate([{"$set": {"age": {"$subtract": ["$$NOW", "$local"]}}}])


@pytest.mark.needs("native_types", "atomic")
def test_operands_with_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            sales = await db.create_collection("c")
            await sales.put("a", SALE)
            for query in QUERIES:
                assert await query(sales, RIGHT)
                with pytest.raises(QueryError, match="time zone"):
                    await query(sales, WRONG[0])
                with pytest.raises(QueryError, match="must be a string"):
                    await query(sales, {"_id": 7})
            with pytest.raises(QueryError, match="time zone"):
                await db.batch([BatchOperation("delete", "c", filter={"at": {"$ne": NAIVE}})])
            events = await db.create_collection("events", EVENTS)
            await events.put("a", {"at": TEXT, "weight": 1})
            for query in QUERIES * 2:
                assert await query(events, {"at": TEXT})

    run_async(main())


@pytest.mark.needs("native_types", "atomic")
def test_an_error_requires_that_no_value_can_match(scratch):
    sales = scratch.open().create_collection("c")
    sales.put_many((f"s{n}", {"at": AWARE, "net": Decimal("0.1")}) for n in range(500))
    odd = {"at": NAIVE, "net": 0.1}
    for name, value in [*odd.items()] * 3:
        with pytest.raises(QueryError):
            sales.count({name: value})
    assert sales.count({"$or": [{"at": NAIVE}, {"at": AWARE}]}) == 500
    sales.put("z", odd)
    assert sales.count(odd) == 1 and sales.count({"at": AWARE}) == 500


@pytest.mark.needs("atomic")
def test_an_id_is_a_string(db, users):
    users.put("7", {})
    for id in 7, 7.0, ["7"], {"$nin": [*"abc" * 200, 7]}, {"$not": {"$gt": 7}}:
        for filter in {"_id": id}, {"$nor": [{"_id": id}]}:
            for query in [*QUERIES, lambda c, filter: c.delete_where(filter)]:
                with pytest.raises(QueryError, match="'_id' must be a string"):
                    query(users, filter)
    with pytest.raises(QueryError, match="'_id' must be a string"):
        db.batch([BatchOperation("delete", "users", filter={"_id": {"$ne": 7}})])
    assert users["7"].version == users.count({"_id": {"$ne": None}}) == 1
    users.put("7", {"n": 7, "part": {"_id": 7}})
    assert users.count({"part": {"_id": 7}, "_id": {"$exists": True, "$regex": "7"}}) == 1
    join = {"$lookup": {"from": "users", "localField": "n", "foreignField": "_id", "as": "o"}}
    assert users.aggregate([join, {"$group": {"_id": "$n"}}, {"$match": {"_id": 7}}])


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_a_schema_converts_strings_for_times(scratch):
    db = scratch.open()
    events = db.create_collection("events")
    assert not events.count({"at": TEXT})
    events.evolve(EVENTS)
    events.put("a", {"at": TEXT, "note": TEXT, "weight": 1})
    for query in QUERIES:
        assert query(events, {"at": TEXT, "note": TEXT})
        assert query(events, {"$or": [{"at": {"$in": [None, "2026-03-01T00:00:00Z"]}}]})
        with pytest.raises(QueryError, match="invalid operand '2026-03-01'"):
            query(events, {"at": {"$gte": "2026-03-01"}})
    assert db.run_transaction(lambda tx: tx.count("events", {"at": TEXT})) == 1
    assert db.batch([BatchOperation("delete", "events", filter={"at": {"$ne": TEXT}})]) == [0]
    assert not events.delete_where({"at": {"$ne": TEXT}})
    for text in "2026-03", "2026/03/01", "3/1/2026", "2026", "yesterday", "":
        with pytest.raises(QueryError, match="invalid operand"):
            events.delete_where({"at": {"$ne": text}})
    db.create_collection("others", EVENTS)
    for query in QUERIES:
        with pytest.raises(QueryError, match="invalid operand"):
            query(db["others"], {"at": {"$nin": ["yesterday"]}})


@pytest.mark.needs("atomic", "queries_in_transactions")
def test_a_converted_operand_finds_the_writes_of_its_transaction(scratch):
    db = scratch.open()
    db.create_collection("events", EVENTS)
    with db.transaction() as tx:
        assert tx.find_one("events", {"at": TEXT}) is None
        tx.put("events", "a", {"at": TEXT})
        for _ in range(3):
            assert tx.find_one("events", {"at": TEXT}).id == "a"


@pytest.mark.needs("native_types", "atomic")
def test_a_schema_converts_operands_of_native_types(scratch):
    schema = Schema("c").add_field("net", "decimal").add_field("day", "date")
    sales = scratch.open().create_collection("c", schema)
    sales.put("a", written := {"net": 19.99, "day": "2026-03-01"})
    assert sales.count(written) == sales.count({"net": {"$gte": "19.99", "$lt": 1e999}}) == 1
    with pytest.raises(QueryError, match="be a Decimal"):
        sales.count({"$expr": {"$eq": ["$net", 19.99]}})
