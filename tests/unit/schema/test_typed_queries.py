"""Queries on values that a typed collection stores as strings are right or rejected."""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated

import pytest

import velocity
from velocity import QueryError

pydantic = pytest.importorskip("pydantic")

Stamp = Annotated[datetime, pydantic.PlainSerializer(lambda at: int(at.timestamp()))]
AT = datetime(2024, 1, 1, tzinfo=UTC)
ONE = Decimal(1)
Text = Annotated[Decimal, pydantic.PlainSerializer(str)]


class Options(dict):
    """The keyword arguments of a call."""


class Line(pydantic.BaseModel):
    price: Text = ONE
    seconds: timedelta = timedelta(0)


class Order(pydantic.BaseModel):
    total: Text | None = None
    share: Fraction = Fraction(1)
    rate: Annotated[Decimal, pydantic.PlainSerializer(float)] = ONE
    wait: timedelta = timedelta(0)
    host: IPv4Address | None = None
    due: date | None = None
    stamp: Stamp = AT
    stamps: list[Stamp] = []
    paths: dict[int, Path] = {}
    serial: Annotated[int, pydantic.PlainSerializer(str)] = 0
    numbers: pydantic.Json[list[int]] = []
    local: pydantic.NaiveDatetime | None = None
    prices: list[Text] = []
    lines: list[Line] = []


@pytest.fixture
def orders():
    with velocity.open() as db:
        yield db.create_collection("c", type=Order)


REJECTED = [
    ("find", {"total": {"$gt": ONE}}),
    ("find", {"total": {"$gt": 1}}),
    ("find", {"serial": {"$gt": 9}}),
    ("find", {"total": ONE}),
    ("count", {"$or": [{"share": {"$not": {"$lt": Fraction(1)}}}]}),
    ("count", {"host": {"$gte": IPv4Address("9.0.0.0")}}),
    ("count", {"lines.0.price": {"$lte": "1"}}),
    ("count", {"lines": {"$elemMatch": {"price": {"$lt": ONE}}}}),
    ("count", {"prices": [ONE]}),
    ("count", {"$expr": {"$gt": ["$total", "$rate"]}}),
    ("find", {}, Options(sort="-total")),
    ("cursor", {}, Options(sort=[("lines.price", 1)])),
    ("find_one_and_delete", {}, Options(sort="share")),
    ("delete_where", {"total": {"$lt": ONE}}),
    ("watch", {"total": {"$lt": ONE}}),
    ("update", "a", {"$max": {"total": ONE}}),
    ("update", "a", {"$inc": {"lines.$[].price": 1}}),
    ("update", "a", {"$addToSet": {"prices": ONE}}),
    ("update", "a", {"$push": {"lines": {"$each": [], "$sort": {"price": 1}}}}),
    ("update", "a", [{"$set": {"total": {"$max": ["$total", ONE]}}}]),
    ("update_where", {}, {"$pull": {"prices": {"$gt": ONE}}}),
    ("aggregate", [{"$group": {"_id": None, "sum": {"$sum": "$total"}}}]),
    ("aggregate", [{"$group": {"_id": "$total"}}]),
    ("aggregate", [{"$project": {"t": "$total"}}, {"$sort": {"t": 1}}]),
    ("aggregate", [{"$unwind": "$lines"}, {"$replaceWith": "$lines"}, {"$sort": {"price": 1}}]),
    (
        "update",
        "a",
        [{"$set": {"lines": {"$filter": {"input": "$lines", "cond": "$$this.price"}}}}],
    ),
    ("find", {}, Options(sort="lines")),
    ("find", {}, Options(fields={"rate": {"$max": "$prices"}})),
    ("count", {"$jsonSchema": {"properties": {"total": {"minimum": 5}}}}),
    ("aggregate", [{"$group": {"_id": None, "t": {"$push": "$total"}}}, {"$sort": {"t.0": 1}}]),
    ("aggregate", [{"$setWindowFields": {"output": {"t": {"$max": "$total"}}}}]),
    ("aggregate", [{"$fill": {"sortBy": {"total": 1}, "output": {"due": {"method": "locf"}}}}]),
]


@pytest.mark.parametrize("call", REJECTED, ids=[call[0] for call in REJECTED])
def test_comparison_as_text_is_rejected(orders, call):
    orders["a"] = Order(total=ONE)
    *args, options = call[1:] if type(call[-1]) is Options else (*call[1:], {})
    with pytest.raises(QueryError, match="stored as strings"):
        getattr(orders, call[0])(*args, **options)
    assert orders.untyped["a"].version == 1


def test_filter_that_contains_itself_is_rejected(orders):
    filter = {"$and": []}
    filter["$and"].append(filter)
    with pytest.raises(QueryError, match="nested too deeply"):
        orders.find(filter)


def test_array_filters_are_checked(orders):
    orders["a"] = Order(lines=[Line(), Line(seconds=1)])
    update = {"$set": {"lines.$[line].seconds": timedelta(seconds=5)}}
    orders.update("a", update, array_filters=[{"line.seconds": timedelta(0)}])
    assert [line["seconds"] for line in orders.untyped["a"]["lines"]] == [5, 1]
    with pytest.raises(QueryError, match="stored as strings"):
        orders.update("a", update, array_filters=[{"line.price": {"$gt": 1}}])


def test_values_that_are_stored_in_order_can_be_compared(orders):
    for n in (9, 10):
        span = timedelta(seconds=n)
        orders[str(n)] = Order(
            total=n, rate=n, due=date(2024, n, 1), stamp=AT + span, lines=[Line(seconds=span)]
        )
    limits = {"rate": Decimal(9), "due": date(2024, 9, 1), "lines.seconds": timedelta(seconds=9)}
    for path, limit in (limits | {"stamp": AT + timedelta(seconds=9)}).items():
        assert orders.find({path: {"$gt": limit}}).ids == ["10"], path
        assert orders.find(sort=path).ids == ["9", "10"]
    converted = [{"$set": {"total": {"$toDouble": "$total"}}}, {"$sort": {"total": 1}}]
    assert [each["total"] for each in orders.aggregate(converted)] == [9.0, 10.0]


def test_serializers_apply_to_primitives(orders):
    orders["a"] = Order(serial=2**70)
    orders.update_where({"serial": 2**70}, {"serial": 5, "numbers": [1]})
    assert (orders.untyped["a"]["serial"], orders["a"].numbers) == ("5", [1])


def test_a_range_of_naive_datetimes(orders):
    orders.put_many({str(n): Order(local=datetime(2024, n, 1)) for n in (9, 10)})
    assert orders.find({"local": {"$gt": datetime(2024, 9, 1)}}).ids == ["10"]


def test_updates_use_the_serializers_of_their_fields(orders):
    orders["a"] = Order()
    orders.update("a", {"paths": {1: Path("a")}, "wait": timedelta(days=1)})
    orders.update("a", {"$set": {"paths.2": Path("b")}, "$push": {"stamps": AT, "lines": Line()}})
    changed = {"paths": {1: "a", 2: "b"}, "wait": "P1D", "stamps": [AT], "lines": [Line()]}
    orders["b"] = Order(**changed)
    assert orders.untyped["a"].fields == orders.untyped["b"].fields
    assert orders.count({"stamps": AT, "paths.1": Path("a"), "wait": timedelta(days=1)}) == 2
