"""Queries warn of operands and joins that cannot give the intended result."""

from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from support.waiting import run_async
from velocity import QueryError, UsageWarning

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


@dataclass
class Sale:
    local: datetime
    net: Decimal = Decimal(0)


@pytest.mark.needs("native_types", "atomic")
def test_operands_of_another_kind(scratch):
    db = scratch.open()
    sales = db.create_collection("c", native_types=True)
    sales.put("a", SALE)
    for query in QUERIES:
        assert query(sales, RIGHT) and query(sales, RIGHT)  # with a cached plan
        for filter in WRONG:
            with pytest.raises(UsageWarning, match="time zone|Decimal operand"):
                query(sales, filter)
        with pytest.raises(UsageWarning, match="time zone"):
            query(db.collection("c", type=Sale), WRONG[0])
    for delete in sales.delete_where, sales.find_one_and_delete:
        with pytest.raises(UsageWarning):
            delete({"at": {"$ne": NAIVE}})
    with pytest.raises(UsageWarning), db.transaction() as tx:
        tx.count("c", WRONG[0])
    assert len(sales) == 1


@pytest.mark.needs("native_types", "atomic")
def test_operands_in_expressions(scratch):
    """Every aware datetime is less than every date, so such a filter matches all or nothing."""
    sales = scratch.open().create_collection("c", native_types=True)
    sales.put("a", SALE)
    last_week = {"$dateSubtract": {"startDate": "$$NOW", "unit": "week", "amount": 1}}
    for expression in [
        {"$lt": ["$at", date(2000, 1, 1)]},
        {"$lt": ["$local", "$$NOW"]},
        {"$and": [{"$not": {"$gt": [last_week, "$local"]}}]},
        {"$in": [19.99, "$lines.net"]},
    ]:
        for query in sales.count, sales.delete_where:
            with pytest.raises(UsageWarning, match="time zone|Decimal operand"):
                query({"$expr": expression})
    assert sales.count({"$expr": {"$and": [{"$ne": ["$at", "$$NOW"]}, {"$eq": ["$local", NAIVE]}]}})
    with pytest.raises(QueryError, match=r"pass date\.today\(\)"):
        sales.aggregate([{"$set": {"age": {"$subtract": ["$$NOW", "$local"]}}}])


@pytest.mark.needs("native_types", "atomic")
def test_operands_with_asyncio(scratch):
    async def main():
        async with scratch.open_async() as db:
            sales = await db.create_collection("c", native_types=True)
            await sales.put("a", SALE)
            for query in QUERIES:
                assert await query(sales, RIGHT)
                with pytest.warns(UsageWarning) as caught:
                    assert not await query(sales, WRONG[0])
                assert caught[0].filename == __file__

    run_async(main())


@dataclass
class Order:
    net: Decimal


@pytest.mark.needs("lasting_handles")
def test_join_with_decimals_that_are_strings(scratch):
    db = scratch.open()
    db.create_collection("orders", type=Order).add(Order(Decimal("9.50")))
    typed = db.create_collection("c", type=Order)
    typed.add(Order(Decimal(1)))
    join = {"$lookup": {"from": "orders", "pipeline": [], "as": "o"}}
    total = [join, {"$project": {"n": {"$sum": "$o.net"}}}]
    for handle in typed, typed.untyped:
        assert handle.aggregate([join, {"$project": {"n": {"$size": "$o"}}}])[0]["n"] == 1
        with pytest.warns(UsageWarning, match="join with 'orders'.*native_types"):
            handle.aggregate(total)
    db.drop_collection("orders")
    db.create_collection("orders").add({"net": 2})
    assert typed.aggregate(total)[0]["n"] == 2
